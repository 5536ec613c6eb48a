//! The forms for a transfer and for a hold.

use super::{Check, Draft, MoneyForm, Plan};
use crate::json::Json as _;
use crate::money::transfer::{figure, party_facts};
use crate::ui;
use crate::visitor::Visitor;
use axum::http::Method;
use jiff::Timestamp;
use jiff::civil::DateTime;
use jiff::tz::Offset;
use maud::{Markup, html};
use serde_json::{Value, json};

const DAY_S: u32 = 86_400;
const HOLD_DAYS_MAX: u32 = 3_650;

fn common_fields(draft: &Draft) -> Markup {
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
    }
}

/// The body of `putTransfer`, from the fields that both forms have.
async fn common_body(draft: &mut Draft) -> Option<Value> {
    let from = draft.account("from", None).await;
    let to = draft
        .account("to", from.as_ref().map(|account| &account["ledger"]))
        .await;
    let (code, metadata, from) = (draft.code(), draft.metadata(), from?);
    let amount = draft.amount("amount", &from)?;
    Some(json!({
        "id": draft.get("id"),
        "debit_account_id": from["id"],
        "credit_account_id": to?["id"],
        "amount": amount.to_string(),
        "ledger": from["ledger"],
        "code": code?,
        "metadata": metadata,
    }))
}

/// Shows a transfer's amount, accounts and description, followed by `more`.
pub(super) fn summary(draft: &Draft, transfer: &Value, more: Option<(String, Markup)>) -> Markup {
    let mut facts = party_facts(&draft.v, &draft.directory, transfer);
    facts.extend(more);
    html! { (figure(&draft.v, &draft.directory, transfer)) (ui::facts(&facts)) }
}

/// The plan that books `transfer` under the draft's id.
pub(super) fn put_transfer(draft: &Draft, transfer: Value, summary: Markup, done: &'static str) -> Plan {
    let result = format!("transfers/{}", draft.get("id"));
    Plan {
        summary,
        check: Check::Transfer(transfer.clone()),
        requests: vec![(Method::PUT, format!("/v1/{result}"), transfer)],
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
        .and_then(|time| Offset::UTC.to_timestamp(time))
        .ok();
    // A confirmation may be a repeat that arrives after the due time.
    let time = time.filter(|time| draft.is_confirmed() || *time > Timestamp::now());
    let nanoseconds = time.and_then(|time| u128::try_from(time.as_nanosecond()).ok());
    nanoseconds.or_else(|| draft.reject("due", t!(draft.v, "schedule-error-past")))
}

impl MoneyForm for Transfer {
    const OPERATION: &'static str = "putTransfer";

    fn title(v: &Visitor) -> String {
        t!(v, "new-transfer")
    }

    fn fields(draft: &Draft) -> Markup {
        let v = &draft.v;
        html! {
            (common_fields(draft))
            div.field-row {
                (draft.field("due", t!(v, "schedule-due-field")).kind("datetime-local").hint(t!(v, "schedule-due-hint")))
                (draft.code_field())
            }
        }
    }

    async fn plan(draft: &mut Draft) -> Option<Plan> {
        let due = due_time(draft);
        let mut transfer = common_body(draft).await?;
        if let Some(due) = due {
            transfer["flags"] = json!(["scheduled"]);
            transfer["not_before"] = due.to_string().into();
        }
        let due_row = due.map(|due| (t!(draft.v, "schedule-due"), html! { (draft.v.time(due)) " UTC" }));
        let summary = summary(draft, &transfer, due_row);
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
    const OPERATION: &'static str = "putTransfer";

    fn title(v: &Visitor) -> String {
        t!(v, "place-hold")
    }

    fn prefill(draft: &mut Draft) {
        draft.params.set("days", "7");
    }

    fn fields(draft: &Draft) -> Markup {
        let v = &draft.v;
        html! {
            (common_fields(draft))
            div.field-row {
                (draft.field("days", t!(v, "hold-days")).hint(t!(v, "hold-days-hint")).required())
                (draft.code_field())
            }
        }
    }

    async fn plan(draft: &mut Draft) -> Option<Plan> {
        let days = draft.integer("days", 0..=HOLD_DAYS_MAX);
        let mut hold = common_body(draft).await?;
        hold["flags"] = json!(["pending"]);
        hold["timeout"] = (days? * DAY_S).into();
        let expiry = match hold.number("timeout") {
            0 => t!(draft.v, "hold-never-expires"),
            _ => t!(draft.v, "hold-expires-in", days = days?),
        };
        let summary = summary(
            draft,
            &hold,
            Some((t!(draft.v, "hold-expires"), html! { (expiry) })),
        );
        Some(put_transfer(draft, hold, summary, "held"))
    }
}
