//! The forms for a transfer and for a hold.

use super::{Change, Check, Draft, MoneyForm, Plan};
use crate::money::transfer::{figure, party_facts};
use crate::money::transfers::{Payment, own_facts};
use crate::ui;
use crate::visitor::Visitor;
use api_types::transfers::NewTransfer;
use api_types::values::{Decimal, Id, MinorUnits};
use jiff::Timestamp;
use jiff::civil::DateTime;
use maud::{Html, html};

const DAY_S: u32 = 86_400;
const HOLD_DAYS_MAX: u32 = 3_650;

fn common_fields(draft: &Draft) -> Html {
    let v = &draft.v;
    let account = |name: &str, label: String| {
        draft.account_field(
            name,
            draft.field(name, label).hint(t!(v, "account-hint")).required(),
        )
    };
    html! {
        (account("from", t!(v, "transfer-from")))
        (account("to", t!(v, "transfer-to")))
        (draft.field("amount", t!(v, "amount")).amount().hint(t!(v, "amount-hint")).required())
        (draft.description_field())
        (draft.reference_field())
    }
}

/// The payment and the body of `putTransfer`, from the fields that both forms have.
async fn common_body(draft: &mut Draft) -> Option<(Payment, NewTransfer)> {
    let from = draft.account("from", None).await;
    let to = draft
        .account("to", from.as_ref().map(|account| account.ledger))
        .await;
    let (code, metadata, reference, from) = (draft.code(), draft.metadata(), draft.reference(), from?);
    let amount = draft.amount("amount", from.ledger)?;
    let payment = Payment {
        debit_account_id: from.id,
        credit_account_id: to?.id,
        amount,
        ledger: from.ledger,
        facts: own_facts(&metadata, reference),
        metadata,
        metadata_withheld: None,
    };
    let transfer = NewTransfer {
        reference: payment.facts.reference.clone(),
        ..new_transfer(&payment, code?)
    };
    Some((payment, transfer))
}

/// The transfer that books a payment, without an id.
pub(super) fn new_transfer(payment: &Payment, code: u16) -> NewTransfer {
    NewTransfer {
        debit_account_id: Some(payment.debit_account_id.into()),
        credit_account_id: Some(payment.credit_account_id.into()),
        amount: MinorUnits(payment.amount),
        ledger: Some(payment.ledger),
        code: Some(code),
        metadata: payment.metadata.clone(),
        ..NewTransfer::default()
    }
}

/// Shows a transfer's amount, accounts and description, followed by `more`.
pub(super) fn summary(draft: &Draft, transfer: &Payment, more: Option<(String, Html)>) -> Html {
    let mut facts = party_facts(&draft.v, &draft.directory, transfer);
    facts.extend(more);
    html! { (figure(&draft.v, &draft.directory, transfer)) (ui::facts(&facts)) }
}

/// The plan that books `transfer` under the draft's id.
pub(super) fn put_transfer(
    draft: &Draft,
    mut transfer: NewTransfer,
    summary: Html,
    done: &'static str,
) -> Plan {
    transfer.id = Some(Id(draft.id()));
    let result = format!("transfers/{}", draft.get("id"));
    Plan {
        summary,
        check: Check::Transfer(Box::new(transfer.clone())),
        requests: vec![Change::Transfer(draft.id(), transfer)],
        result,
        done,
    }
}

pub(super) struct Transfer;

/// The due time in nanoseconds, if one was entered.
fn due_time(draft: &mut Draft) -> Option<u128> {
    let text = Some(draft.get("due")).filter(|text| !text.is_empty())?;
    let time = text
        .parse::<DateTime>()
        .and_then(|time| draft.v.zone.to_timestamp(time))
        .ok();
    // A confirmation may be a repeat that arrives after the due time.
    let may_be_repeat = draft.is_confirmed() || draft.get("outcome") == "unknown";
    let time = time.filter(|time| may_be_repeat || *time > Timestamp::now());
    let nanoseconds = time.and_then(|time| u128::try_from(time.as_nanosecond()).ok());
    nanoseconds.or_else(|| draft.reject("due", t!(draft.v, "schedule-error-past")))
}

impl MoneyForm for Transfer {
    type Subject = ();

    const OPERATION: &'static str = "putTransfer";

    fn title(v: &Visitor) -> String {
        t!(v, "new-transfer")
    }

    fn fields(draft: &Draft, _: &()) -> Html {
        let v = &draft.v;
        html! {
            (common_fields(draft))
            div.field-row {
                (draft.field("due", t!(v, "schedule-due-field", zone = v.zone_name())).kind("datetime-local").hint(t!(v, "schedule-due-hint")))
                (draft.code_field())
            }
        }
    }

    async fn plan(draft: &mut Draft, _: &()) -> Option<Plan> {
        let due = due_time(draft);
        let (payment, mut transfer) = common_body(draft).await?;
        if let Some(due) = due {
            transfer.flags = vec!["scheduled".to_owned()];
            transfer.not_before = Some(Decimal(due));
        }
        let due_row = due.map(|due| {
            (
                t!(draft.v, "schedule-due"),
                html! { (draft.v.time(due)) " " (draft.v.zone_name()) },
            )
        });
        let summary = summary(draft, &payment, due_row);
        Some(put_transfer(
            draft,
            transfer,
            summary,
            if due.is_some() { "scheduled" } else { "booked" },
        ))
    }
}

pub(super) struct Hold;

impl MoneyForm for Hold {
    type Subject = ();

    const OPERATION: &'static str = "putTransfer";

    fn title(v: &Visitor) -> String {
        t!(v, "place-hold")
    }

    fn prefill(draft: &mut Draft, _: &()) {
        draft.params.set("days", "7");
    }

    fn fields(draft: &Draft, _: &()) -> Html {
        let v = &draft.v;
        html! {
            (common_fields(draft))
            div.field-row {
                (draft.field("days", t!(v, "hold-days")).hint(t!(v, "hold-days-hint")).required())
                (draft.code_field())
            }
        }
    }

    async fn plan(draft: &mut Draft, _: &()) -> Option<Plan> {
        let days = draft.integer("days", 0..=HOLD_DAYS_MAX);
        let (payment, mut hold) = common_body(draft).await?;
        hold.flags = vec!["pending".to_owned()];
        hold.timeout = Some(days? * DAY_S);
        let expiry = match days? {
            0 => t!(draft.v, "hold-never-expires"),
            _ => t!(draft.v, "hold-expires-in", days = days?),
        };
        let summary = summary(
            draft,
            &payment,
            Some((t!(draft.v, "hold-expires"), html! { (expiry) })),
        );
        Some(put_transfer(draft, hold, summary, "held"))
    }
}
