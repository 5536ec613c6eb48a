//! The form that closes an empty account, with a closing hold of zero. Releasing that hold reopens the account.

use super::draft::WHOLE_FORM;
use super::payment::put_transfer;
use super::{Change, Draft, MoneyForm, Plan, refused};
use crate::json::parse_outcome;
use crate::money::account::is_empty;
use crate::money::directory::metadata_text;
use crate::problem::Problem;
use crate::ui;
use crate::visitor::Visitor;
use api_types::accounts::{AccountPage, StoredAccount};
use api_types::queries::{Order, Query};
use api_types::transfers::{Booking, NewTransfer};
use api_types::values::{Decimal, Id};
use maud::{Html, html};

pub(super) struct CloseAccount;

/// The oldest asset or opening equity account among the ledger's first accounts.
async fn default_counterpart(v: &Visitor, account: &StoredAccount) -> Option<StoredAccount> {
    let query = Query {
        ledger: Some(account.ledger),
        order: Some(Order::OldestFirst),
        ..Query::default()
    };
    let page: AccountPage = v.query_as("/v1/accounts/query", &query).await.ok()?;
    let is_internal = |it: &StoredAccount| {
        it.has_flag("credits_must_not_exceed_debits") || metadata_text(&it.metadata, "opening").is_some()
    };
    page.accounts
        .into_iter()
        .find(|it| it.id != account.id && is_internal(it) && !it.has_flag("closed"))
}

/// The deciding check of the balance. It follows the closing hold, when no payment can arrive any more, and releases
/// that hold unless the account is empty.
pub(super) async fn keep_closed_if_empty(v: &Visitor, account: Decimal, hold: u128) -> Result<(), Problem> {
    let read = v
        .get_as::<StoredAccount>(&format!("/v1/accounts/{account}"))
        .await;
    let account = read
        .ok()
        .filter(|_| !v.is_stale())
        .ok_or_else(Problem::unreadable_outcome)?;
    if !account.has_flag("closed") {
        return Err(refused("account_reopened", true));
    }
    if is_empty(&account) {
        return Ok(());
    }
    let release = NewTransfer {
        pending_id: Some(Id(hold)),
        flags: vec!["void_pending_transfer".to_owned()],
        ..NewTransfer::default()
    };
    // The adjacent id is the same on every retry, and belongs to the hold's shard.
    let response = v.put(&format!("/v1/transfers/{}", hold ^ 1), &release).await;
    Err(match response.and_then(parse_outcome::<Booking>) {
        Ok(_) => refused("account_reopened", true),
        Err(problem) if problem.status.is_server_error() => Problem::unreadable_outcome(),
        Err(_) => refused("closed_with_money", false),
    })
}

impl MoneyForm for CloseAccount {
    type Subject = StoredAccount;

    const OPERATION: &'static str = "putTransfer";

    fn title(v: &Visitor) -> String {
        t!(v, "close-account")
    }

    fn is_finished(account: &StoredAccount) -> bool {
        account.has_flag("closed")
    }

    fn fields(draft: &Draft, account: &StoredAccount) -> Html {
        let v = &draft.v;
        html! {
            (ui::facts(&[(t!(v, "account"), draft.directory.link_with_number(v, account.id))]))
            (draft.account_field("to", draft.field("to", t!(v, "close-counterpart")).hint(t!(v, "close-counterpart-hint"))))
            (draft.description_field())
        }
    }

    async fn plan(draft: &mut Draft, account: &StoredAccount) -> Option<Plan> {
        // A repeated confirmation must reach `keep_closed_if_empty`.
        let is_repeat = draft.is_confirmed() && account.has_flag("closed");
        if !is_empty(account) && !is_repeat {
            return draft.reject(WHOLE_FORM, t!(draft.v, "close-error-not-empty"));
        }
        if draft.get("to").is_empty()
            && let Some(default) = default_counterpart(&draft.v, account).await
        {
            draft.prefill_account("to", &default.id.to_string()).await;
        }
        let counterpart = draft.account("to", Some(account.ledger)).await?;
        let hold = NewTransfer {
            debit_account_id: Some(account.id.into()),
            credit_account_id: Some(counterpart.id.into()),
            ledger: Some(account.ledger),
            code: Some(1),
            flags: vec!["pending".to_owned(), "closing_debit".to_owned()],
            metadata: draft.metadata(),
            ..NewTransfer::default()
        };
        let v = &draft.v;
        let facts = ui::facts(&[
            (t!(v, "account"), draft.directory.link_with_number(v, account.id)),
            (
                t!(v, "close-counterpart"),
                draft.directory.link(v, counterpart.id),
            ),
        ]);
        let summary = html! { (facts) p { (t!(v, "close-consequence")) } };
        let mut plan = put_transfer(draft, hold, summary, "closed");
        plan.result = format!("accounts/{}", account.id);
        plan.requests.push(Change::KeepClosedIfEmpty {
            account: account.id,
            hold: draft.id(),
        });
        Some(plan)
    }
}
