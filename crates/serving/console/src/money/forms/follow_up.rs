//! The forms that act on an earlier transfer: capture, void, refund, reversal and cancellation.

use super::payment::{put_transfer, summary};
use super::{Check, Draft, MoneyForm, Plan};
use crate::json::Json as _;
use crate::money::directory::Directory;
use crate::money::schedule;
use crate::money::transfer::party_facts;
use crate::money::transfers::description_text;
use crate::ui;
use crate::visitor::Visitor;
use axum::http::Method;
use maud::{Markup, html};
use serde_json::{Value, json};

/// The transfer that the form acts on, with the amount that is still at stake.
fn subject_facts(draft: &Draft, label: String, amount: u128) -> Markup {
    let mut facts = party_facts(&draft.v, &draft.directory, &draft.subject);
    facts.push((label, draft.directory.money(&draft.v, &draft.subject, amount)));
    ui::facts(&facts)
}

fn amount_field(draft: &Draft, hint: String) -> ui::Field {
    draft
        .field("amount", t!(draft.v, "amount"))
        .amount()
        .hint(hint)
        .required()
}

/// Suggests a description such as "Refund: Invoice 17".
pub(super) fn suggest_prefixed(draft: &mut Draft, prefix: &str) {
    match description_text(&draft.subject).as_str() {
        "" => draft.suggest_description(prefix),
        original => draft.suggest_description(&format!("{prefix}: {original}")),
    }
}

/// Whether a hold was captured, released or has expired.
fn is_resolved(hold: &Value) -> bool {
    hold["hold"]["state"]
        .as_str()
        .is_some_and(|state| state != "open")
}

/// The plan that captures or voids the subject.
fn resolve_hold(draft: &Draft, flag: &str, amount: u128, metadata: Value, done: &'static str) -> Plan {
    let transfer = json!({
        "id": draft.get("id"),
        "pending_id": draft.subject["id"],
        "amount": amount.to_string(),
        "flags": [flag],
        "metadata": metadata,
    });
    let mut shown = draft.subject.clone();
    shown["amount"] = transfer["amount"].clone();
    shown["metadata"] = transfer["metadata"].clone();
    put_transfer(draft, transfer, summary(draft, &shown, None), done)
}

pub(super) struct Capture;

impl MoneyForm for Capture {
    const OPERATION: &'static str = "putTransfer";
    const SUBJECT: Option<&'static str> = Some("transfers");

    fn title(v: &Visitor) -> String {
        t!(v, "capture-hold")
    }

    fn is_finished(hold: &Value) -> bool {
        is_resolved(hold)
    }

    fn prefill(draft: &mut Draft) {
        let held = match draft.directory.scale(&draft.subject) {
            // A lone group separator would be refused as ambiguous.
            0 => draft.subject.text("amount").to_owned(),
            scale => draft.v.amount(draft.subject.number("amount"), scale),
        };
        draft.params.set("amount", held);
        draft.suggest_description(&description_text(&draft.subject));
    }

    fn fields(draft: &Draft) -> Markup {
        html! {
            (subject_facts(draft, t!(draft.v, "hold-open"), draft.subject.number("amount")))
            (amount_field(draft, t!(draft.v, "capture-hint")))
            (draft.description_field())
        }
    }

    async fn plan(draft: &mut Draft) -> Option<Plan> {
        let (metadata, hold) = (draft.metadata(), draft.subject.clone());
        let amount = draft.amount("amount", &hold)?;
        Some(resolve_hold(
            draft,
            "post_pending_transfer",
            amount,
            metadata,
            "booked",
        ))
    }
}

pub(super) struct Void;

impl MoneyForm for Void {
    const OPERATION: &'static str = "putTransfer";
    const SUBJECT: Option<&'static str> = Some("transfers");
    const HAS_FIELDS: bool = false;

    fn title(v: &Visitor) -> String {
        t!(v, "void-hold")
    }

    fn is_finished(hold: &Value) -> bool {
        is_resolved(hold)
    }

    async fn plan(draft: &mut Draft) -> Option<Plan> {
        Some(resolve_hold(
            draft,
            "void_pending_transfer",
            draft.subject.number("amount"),
            Value::Null,
            "released",
        ))
    }
}

fn is_fully_refunded(transfer: &Value) -> bool {
    transfer["refunds"]["refundable"] == "0"
}

fn refundable(draft: &Draft) -> u128 {
    draft.subject["refunds"].number("refundable")
}

/// The plan that refunds `amount` of the subject, or all that remains.
fn refund(draft: &mut Draft, amount: Option<u128>) -> Plan {
    let mut body = json!({ "id": draft.get("id").to_owned(), "metadata": draft.metadata() });
    let (original, remaining) = (&draft.subject, refundable(draft));
    // The API previews only ordinary transfers, so the preview is of the transfer that the refund will book.
    let opposite = json!({
        "debit_account_id": original["credit_account_id"],
        "credit_account_id": original["debit_account_id"],
        "amount": amount.unwrap_or(remaining).to_string(),
        "ledger": original["ledger"],
        "code": original["code"],
        "metadata": body["metadata"],
    });
    let summary = summary(draft, &opposite, None);
    let check = if original["refund_of"].is_string() {
        Check::Refused("transfer_is_a_refund")
    } else if original["refunds"].is_null() {
        Check::Refused("transfer_not_refundable")
    } else if amount.unwrap_or(1) > remaining {
        Check::Refused("exceeds_refundable_amount")
    } else {
        Check::Transfer(opposite)
    };
    if let Some(amount) = amount {
        body["amount"] = amount.to_string().into();
    }
    let operation = if amount.is_some() { "refunds" } else { "reversal" };
    Plan {
        summary,
        check,
        requests: vec![(
            Method::POST,
            format!("/v1/transfers/{}/{operation}", original.text("id")),
            body,
        )],
        result: format!("transfers/{}", draft.get("id")),
        done: "booked",
    }
}

pub(super) struct Refund;

impl MoneyForm for Refund {
    const OPERATION: &'static str = "refundTransfer";
    const SUBJECT: Option<&'static str> = Some("transfers");

    fn title(v: &Visitor) -> String {
        t!(v, "refund")
    }

    fn is_finished(transfer: &Value) -> bool {
        is_fully_refunded(transfer)
    }

    fn prefill(draft: &mut Draft) {
        suggest_prefixed(draft, &t!(draft.v, "refund"));
    }

    fn fields(draft: &Draft) -> Markup {
        html! {
            (subject_facts(draft, t!(draft.v, "refundable"), refundable(draft)))
            (amount_field(draft, t!(draft.v, "amount-hint")))
            (draft.description_field())
        }
    }

    async fn plan(draft: &mut Draft) -> Option<Plan> {
        let original = draft.subject.clone();
        let amount = draft.amount("amount", &original)?;
        Some(refund(draft, Some(amount)))
    }
}

pub(super) struct Reversal;

impl MoneyForm for Reversal {
    const OPERATION: &'static str = "reverseTransfer";
    const SUBJECT: Option<&'static str> = Some("transfers");

    fn title(v: &Visitor) -> String {
        t!(v, "reversal")
    }

    fn is_finished(transfer: &Value) -> bool {
        is_fully_refunded(transfer)
    }

    fn prefill(draft: &mut Draft) {
        suggest_prefixed(draft, &t!(draft.v, "reversal"));
    }

    fn fields(draft: &Draft) -> Markup {
        html! {
            p { (t!(draft.v, "reversal-hint")) }
            (subject_facts(draft, t!(draft.v, "refundable"), refundable(draft)))
            (draft.description_field())
        }
    }

    async fn plan(draft: &mut Draft) -> Option<Plan> {
        let is_repeat = draft.subject["refunds"]
            .list("ids")
            .contains(&draft.get("id").into());
        if !is_repeat {
            draft.preview_again_if_changed(refundable(draft).to_string());
        }
        Some(refund(draft, None))
    }
}

pub(super) struct Cancellation;

impl MoneyForm for Cancellation {
    const OPERATION: &'static str = "cancelTransfers";
    const HAS_FIELDS: bool = false;

    fn title(v: &Visitor) -> String {
        t!(v, "schedule-cancel")
    }

    async fn plan(draft: &mut Draft) -> Option<Plan> {
        let id = draft.subject.number("id");
        let summary = match schedule::find(&draft.v, id).await {
            Some(row) => {
                draft.directory = Directory::load(&draft.v, std::slice::from_ref(&row))
                    .await
                    .unwrap_or_default();
                summary(
                    draft,
                    &row,
                    Some((
                        t!(draft.v, "schedule-due"),
                        draft.v.time(row.number("not_before")),
                    )),
                )
            }
            None => ui::facts(&[(t!(draft.v, "money-id"), html! { span.id { (id) } })]),
        };
        Some(Plan {
            summary,
            check: Check::Nothing,
            requests: vec![(
                Method::POST,
                "/v1/transfers/cancel".to_owned(),
                json!({ "ids": [id.to_string()] }),
            )],
            result: format!("transfers/{id}"),
            done: "cancelled",
        })
    }
}
