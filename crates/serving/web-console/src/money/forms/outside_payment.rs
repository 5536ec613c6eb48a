//! The form that pays a customer of another bank. Like a payment file, it credits a clearing account and states the payee
//! as the creditor.

use super::draft::WHOLE_FORM;
use super::payment::{new_transfer, put_transfer, summary};
use super::{Draft, MoneyForm, Plan};
use crate::money::account::kind_key;
use crate::money::transfers::{Payment, REFERENCE_CHARS_MAX, is_valid_reference, own_facts};
use crate::problem::Problem;
use crate::visitor::Visitor;
use api_types::account_numbers::{LookupAccountNumbers, NumberInCurrency, NumberRoutes, PayeeBank};
use api_types::accounts::StoredAccount;
use api_types::payments::{Party, PaymentDetails};
use api_types::transfers::NewTransfer;
use axum::http::StatusCode;
use maud::{Html, html};
use payments::{AccountRef, parse_bic};

pub(super) struct OutsidePayment;

struct Payee {
    name: String,
    iban: String,
    bic: Option<String>,
}

fn payee(draft: &mut Draft) -> Option<Payee> {
    let name = draft.get("payee").to_owned();
    if name.is_empty() || !is_valid_reference(&name) {
        let message = t!(draft.v, "money-error-too-long", max = REFERENCE_CHARS_MAX);
        return draft.reject("payee", message);
    }
    let Ok(AccountRef::Iban(iban)) = AccountRef::parse(draft.get("iban")) else {
        return draft.reject("iban", t!(draft.v, "account-iban-error"));
    };
    let Ok(bic) = draft.params.given("bic").map(parse_bic).transpose() else {
        return draft.reject("bic", t!(draft.v, "outside-error-bic"));
    };
    Some(Payee { name, iban, bic })
}

enum Route {
    /// The IBAN is one of this bank's.
    Inside,
    Through(Box<StoredAccount>),
    Unknown,
    /// The IBAN could be that of a hidden account. This depends only on the policies, so it reveals none.
    Restricted,
}

/// Where a payment file would send the payment.
async fn route(v: &Visitor, payee: &Payee, currency: &str) -> Result<Route, Problem> {
    let lookup = LookupAccountNumbers {
        numbers: vec![NumberInCurrency {
            account_number: payee.iban.as_str().into(),
            currency: currency.into(),
        }],
        payee: Some(PayeeBank {
            bic: payee.bic.as_deref().map(Into::into),
        }),
    };
    let found = match v
        .query_as::<NumberRoutes>("/v1/accounts/numbers/lookup", &lookup)
        .await
    {
        Err(problem) if problem.is_forbidden() => return Ok(Route::Restricted),
        found => found?
            .payee
            .ok_or_else(|| Problem::from_status(StatusCode::BAD_GATEWAY))?,
    };
    match found.clearing_account_id {
        _ if found.own => Ok(Route::Inside),
        Some(id) => v.get_as(&format!("/v1/accounts/{id}")).await.map(Route::Through),
        None => Ok(Route::Unknown),
    }
}

async fn clearing_account(draft: &mut Draft, payee: &Payee, ledger: u32) -> Option<StoredAccount> {
    let currency = draft.directory.currency(&draft.v, ledger);
    let found = route(&draft.v, payee, &currency).await;
    match found {
        Err(problem) => draft.reject(WHOLE_FORM, problem.message(draft.v.language)),
        Ok(Route::Restricted) => draft.reject(WHOLE_FORM, t!(draft.v, "outside-error-restricted")),
        Ok(Route::Inside) => draft.reject("iban", t!(draft.v, "outside-error-own")),
        Ok(Route::Through(account)) if draft.get("clearing").is_empty() => {
            // The mapping may have changed since the preview.
            draft.preview_again_if_changed(account.id.to_string());
            draft.directory.add(StoredAccount::clone(&account));
            Some(*account)
        }
        Ok(_) if draft.get("clearing").is_empty() => {
            draft.reject("clearing", t!(draft.v, "outside-error-no-route"))
        }
        Ok(_) => {
            let account = draft.account("clearing", Some(ledger)).await?;
            // The payer's statement would name the payee, while another customer had the money.
            match kind_key(&account.flags) {
                "account-kind-customer" => draft.reject("clearing", t!(draft.v, "outside-error-customer")),
                _ => Some(account),
            }
        }
    }
}

impl MoneyForm for OutsidePayment {
    type Subject = ();

    const OPERATION: &'static str = "putTransfer";

    fn title(v: &Visitor) -> String {
        t!(v, "pay-outside")
    }

    fn fields(draft: &Draft, _: &()) -> Html {
        let v = &draft.v;
        let from = draft
            .field("from", t!(v, "transfer-from"))
            .hint(t!(v, "account-hint"));
        let clearing = draft
            .field("clearing", t!(v, "outside-clearing"))
            .hint(t!(v, "outside-clearing-hint"));
        html! {
            (draft.account_field("from", from.required()))
            (draft.field("payee", t!(v, "transfer-payee")).required())
            (draft.field("iban", t!(v, "outside-iban")).required())
            (draft.field("bic", t!(v, "outside-bic")))
            (draft.field("amount", t!(v, "amount")).amount().hint(t!(v, "amount-hint")).required())
            (draft.description_field())
            (draft.reference_field())
            div.field-row { (draft.account_field("clearing", clearing)) (draft.code_field()) }
        }
    }

    async fn plan(draft: &mut Draft, _: &()) -> Option<Plan> {
        let from = draft.account("from", None).await?;
        let amount = draft.amount("amount", from.ledger);
        let payee = payee(draft)?;
        let clearing = clearing_account(draft, &payee, from.ledger).await?;
        let mut facts = own_facts(&draft.metadata(), draft.reference());
        facts.details = PaymentDetails {
            creditor: Some(Party {
                name: Some(payee.name),
                account_number: Some(payee.iban),
                bank: payee.bic,
                ..Party::default()
            }),
            remittance: facts.description.clone(),
            ..PaymentDetails::default()
        };
        let payment = Payment {
            debit_account_id: from.id,
            credit_account_id: clearing.id,
            amount: amount?,
            ledger: from.ledger,
            metadata: None,
            metadata_withheld: None,
            facts,
        };
        let transfer = NewTransfer {
            reference: payment.facts.reference.clone(),
            details: payment.facts.details.clone(),
            ..new_transfer(&payment, draft.code()?)
        };
        Some(put_transfer(
            draft,
            transfer,
            summary(draft, &payment, None),
            "booked",
        ))
    }
}
