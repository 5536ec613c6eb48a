//! The details of one transfer or transaction.

use super::directory::{Directory, short_id};
use super::transfers::{self, Effect, description, metadata_details};
use super::{done_notice, parse_id, schedule};
use crate::controls::proof;
use crate::json::Json as _;
use crate::layout::PageResult;
use crate::params::Params;
use crate::problem::Problem;
use crate::ui::{self, Tone};
use crate::visitor::Visitor;
use axum::extract::Path;
use maud::{Markup, html};
use serde_json::{Value, json};

pub(super) async fn show(v: Visitor, Path(id): Path<String>, params: Params) -> PageResult {
    let id = parse_id(&id)?;
    let transfer = match v.get(&format!("/v1/transfers/{id}")).await {
        Err(problem) if problem.is_not_found() => {
            return schedule::show_unapplied(&v, id, &params, problem).await;
        }
        result => result?,
    };
    let refunds = refunds(&v, &transfer).await?;
    let directory = Directory::load(&v, std::slice::from_ref(&transfer)).await?;
    let proof = proof::card(&v, id).await;
    let title = match Effect::of(&transfer) {
        Effect::Held => t!(v, "hold"),
        _ if transfer["refund_of"].is_string() => t!(v, "refund"),
        _ => t!(v, "transfer"),
    };
    let body = html! {
        (figure(&v, &directory, &transfer))
        (ui::facts(&facts(&v, &directory, &transfer)))
        (metadata_details(&v, &transfer))
    };
    let content = html! {
        div.stack.narrow {
            (done_notice(&v, &params))
            (actions(&v, &transfer))
            (ui::card_with(&t!(v, "money-details"), status(&v, &transfer), body))
            @if !refunds.is_empty() {
                (ui::card(&t!(v, "refunds"), transfers::table(&v, &directory, &t!(v, "refunds"), &refunds)))
            }
            (proof)
        }
    };
    Ok(v.page(&title, content))
}

async fn refunds(v: &Visitor, transfer: &Value) -> Result<Vec<Value>, Problem> {
    let ids = transfer["refunds"].list("ids");
    if ids.is_empty() || !v.can("lookupTransfers") {
        return Ok(Vec::new());
    }
    Ok(v.query("/v1/transfers/lookup", &json!({ "ids": ids }))
        .await?
        .list("transfers")
        .to_vec())
}

pub(super) fn figure(v: &Visitor, directory: &Directory, transfer: &Value) -> Markup {
    html! {
        p.figure {
            strong { (v.amount(transfer.text("amount"), directory.scale(transfer))) } " "
            bdi.muted { (directory.currency(v, transfer)) }
        }
    }
}

fn status(v: &Visitor, transfer: &Value) -> Markup {
    let refunds = &transfer["refunds"];
    match (
        transfer["hold"].text("state"),
        refunds.number("refunded"),
        refunds.number("refundable"),
    ) {
        ("open", ..) => ui::badge(Tone::Warn, &t!(v, "hold-open")),
        ("posted", ..) => Effect::Captured.badge(v),
        ("voided", ..) => Effect::Released.badge(v),
        ("expired", ..) => Effect::Expired.badge(v),
        (_, 1.., 0) => ui::badge(Tone::Neutral, &t!(v, "transfer-refunded")),
        (_, 1.., _) => ui::badge(Tone::Warn, &t!(v, "transfer-partly-refunded")),
        _ if Effect::of(transfer) == Effect::Booked => ui::badge(Tone::Good, &t!(v, "transfer-booked")),
        _ => Effect::of(transfer).badge(v),
    }
}

fn actions(v: &Visitor, transfer: &Value) -> Markup {
    let is_open = transfer["hold"]["state"] == "open" && v.can("putTransfer");
    let is_refundable = transfer["refunds"].number("refundable") > 0 && transfer["refund_of"].is_null();
    let actions = [
        (is_open, "capture", t!(v, "capture-hold")),
        (is_open, "void", t!(v, "void-hold")),
        (
            is_refundable && v.can("refundTransfer"),
            "refund",
            t!(v, "refund-part"),
        ),
        (
            is_refundable && v.can("reverseTransfer"),
            "reversal",
            t!(v, "reverse"),
        ),
    ];
    html! {
        p.actions {
            @for (_, action, label) in actions.iter().filter(|(is_offered, ..)| *is_offered) {
                a.button href={ "/console/transfers/" (transfer.text("id")) "/" (action) } { (label) }
            }
        }
    }
}

/// A link to another transfer, or nothing if the field is absent or zero.
fn related(row: &Value, field: &str) -> Markup {
    let id = row.text(field);
    html! { @if row.number(field) != 0 { a.id href={ "/console/transfers/" (id) } { (short_id(id)) } } }
}

/// The rows that say who pays whom, and for what.
pub(super) fn party_facts(v: &Visitor, directory: &Directory, transfer: &Value) -> Vec<(String, Markup)> {
    vec![
        (
            t!(v, "transfer-from"),
            directory.link_with_number(v, transfer.text("debit_account_id")),
        ),
        (
            t!(v, "transfer-to"),
            directory.link_with_number(v, transfer.text("credit_account_id")),
        ),
        (t!(v, "money-description"), description(v, transfer)),
    ]
}

fn facts(v: &Visitor, directory: &Directory, transfer: &Value) -> Vec<(String, Markup)> {
    let (hold, refunds) = (&transfer["hold"], &transfer["refunds"]);
    let time =
        |row: &Value, field: &str| html! { @if row[field].is_string() { (v.time(row.number(field))) } };
    let money = |row: &Value, field: &str| html! { @if row.number(field) > 0 { (directory.money(v, transfer, row.number(field))) } };
    let named =
        |field: &str| html! { @if let Some(text) = transfer["metadata"][field].as_str() { bdi { (text) } } };
    let mut facts = party_facts(v, directory, transfer);
    facts.extend([
        (t!(v, "transfer-payee"), named("creditor_name")),
        (t!(v, "transfer-payee-account"), named("creditor_account")),
        (t!(v, "money-time"), time(transfer, "timestamp")),
        (
            t!(v, "hold-expires"),
            if hold["state"] == "open" {
                time(hold, "expires_at")
            } else {
                html! {}
            },
        ),
        (t!(v, "hold-resolved-at"), time(hold, "resolved_at")),
        (t!(v, "hold-posted"), money(hold, "posted_amount")),
        (t!(v, "hold-resolved-by"), related(hold, "resolved_by")),
        (t!(v, "hold"), related(transfer, "pending_id")),
        (t!(v, "refund-of"), related(transfer, "refund_of")),
        (t!(v, "transfer-refunded"), money(refunds, "refunded")),
        (t!(v, "money-code"), html! { (transfer["code"]) }),
        (t!(v, "money-id"), html! { span.id { (transfer.text("id")) } }),
    ]);
    facts
}

pub(super) fn postings_table(v: &Visitor, directory: &Directory, postings: &[Value]) -> Markup {
    let head = html! {
        th { (t!(v, "account")) }
        th.number { (t!(v, "debit")) }
        th.number { (t!(v, "credit")) }
    };
    let rows = html! {
        @for posting in postings {
            tr {
                td { (directory.link_with_number(v, posting.text("account_id"))) }
                @for side in ["debit", "credit"] {
                    td.number { @if posting["side"] == side { (directory.money(v, posting, posting.text("amount"))) } }
                }
            }
        }
    };
    ui::table(&t!(v, "postings"), head, rows)
}

pub(super) async fn show_transaction(v: Visitor, Path(id): Path<String>, params: Params) -> PageResult {
    let id = parse_id(&id)?;
    let transaction = v.get(&format!("/v1/transactions/{id}")).await?;
    let directory = Directory::load(&v, transaction.list("postings")).await?;
    // A reversal refunds every transfer, so the first one shows whether the transaction was reversed.
    let first_id = transaction["transfers"][0].number("id");
    let first = v
        .get(&format!("/v1/transfers/{first_id}"))
        .await
        .unwrap_or_default();
    let is_reversible = first["refund_of"].is_null() && v.can("reverseTransaction");
    let facts = ui::facts(&[
        (t!(v, "money-description"), description(&v, &transaction)),
        (t!(v, "money-time"), v.time(transaction.number("timestamp"))),
        (t!(v, "money-code"), html! { (transaction["code"]) }),
        (t!(v, "money-id"), html! { span.id { (id) } }),
    ]);
    let legs = transfers::table(&v, &directory, &t!(v, "transfers"), transaction.list("transfers"));
    let content = html! {
        div.stack.narrow {
            (done_notice(&v, &params))
            @if first["refunds"].number("refunded") > 0 { (ui::notice(Tone::Neutral, t!(v, "transaction-has-refunds"))) }
            @if is_reversible {
                p.actions { a.button href={ "/console/transactions/" (id) "/reversal" } { (t!(v, "reverse")) } }
            }
            (ui::card(&t!(v, "postings"), postings_table(&v, &directory, transaction.list("postings"))))
            (ui::card(&t!(v, "money-details"), html! { (facts) (metadata_details(&v, &transaction)) }))
            (ui::card(&t!(v, "transfers"), legs))
        }
    };
    Ok(v.page(&t!(v, "transaction"), content))
}
