//! The details of one transfer or transaction.

use super::directory::{Directory, metadata_text, short_id};
use super::transfers::{self, Effect, Payment, description, metadata_details};
use super::{done_notice, parse_id, schedule};
use crate::controls::proof;
use crate::json::parse;
use crate::layout::PageResult;
use crate::params::Params;
use crate::problem::Problem;
use crate::ui::{self, Tone};
use crate::visitor::Visitor;
use api_types::accounts::Side;
use api_types::queries::Lookup;
use api_types::transactions::{Posting, StoredTransaction};
use api_types::transfers::{StoredTransfer, TransferPage};
use api_types::values::{Decimal, Id};
use axum::extract::Path;
use maud::{Markup, html};

pub(super) async fn show(v: Visitor, Path(id): Path<String>, params: Params) -> PageResult {
    let id = parse_id(&id)?;
    let transfer: StoredTransfer = match v.get_as(&format!("/v1/transfers/{id}")).await {
        Err(problem) if problem.is_not_found() => {
            return schedule::show_unapplied(&v, id, &params, problem).await;
        }
        result => result?,
    };
    let refunds = refunds(&v, &transfer).await?;
    let directory = Directory::load(&v, &transfers::account_ids([&transfer])).await?;
    let proof = proof::card(&v, id).await;
    let title = match Effect::of(&transfer) {
        Effect::Held => t!(v, "hold"),
        _ if transfer.refund_of.is_some() => t!(v, "refund"),
        _ => t!(v, "transfer"),
    };
    let body = html! {
        (figure(&v, &directory, &Payment::from(&transfer)))
        (ui::facts(&facts(&v, &directory, &transfer)))
        (metadata_details(&v, &transfer.metadata, &transfer.metadata_withheld))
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

async fn refunds(v: &Visitor, transfer: &StoredTransfer) -> Result<Vec<StoredTransfer>, Problem> {
    let ids: Vec<Id> = transfer
        .refunds
        .iter()
        .flat_map(|it| &it.ids)
        .map(|id| Id(id.0))
        .collect();
    if ids.is_empty() || !v.can("lookupTransfers") {
        return Ok(Vec::new());
    }
    let page: TransferPage = v.query_as("/v1/transfers/lookup", &Lookup { ids }).await?;
    Ok(page.transfers)
}

pub(super) fn figure(v: &Visitor, directory: &Directory, transfer: &Payment) -> Markup {
    html! {
        p.figure {
            strong { (v.amount(transfer.amount, directory.scale(transfer.ledger))) } " "
            bdi.muted { (directory.currency(v, transfer.ledger)) }
        }
    }
}

fn status(v: &Visitor, transfer: &StoredTransfer) -> Markup {
    let hold = transfer.hold.as_ref().map(|hold| hold.state.as_str());
    let refunds = transfer.refunds.as_ref().filter(|it| it.refunded.0 > 0);
    match (hold, refunds.map(|it| it.refundable.0)) {
        (Some("open"), _) => ui::badge(Tone::Warn, &t!(v, "hold-open")),
        (Some("posted"), _) => Effect::Captured.badge(v),
        (Some("voided"), _) => Effect::Released.badge(v),
        (Some("expired"), _) => Effect::Expired.badge(v),
        (_, Some(0)) => ui::badge(Tone::Neutral, &t!(v, "transfer-refunded")),
        (_, Some(_)) => ui::badge(Tone::Warn, &t!(v, "transfer-partly-refunded")),
        _ if Effect::of(transfer) == Effect::Booked => ui::badge(Tone::Good, &t!(v, "transfer-booked")),
        _ => Effect::of(transfer).badge(v),
    }
}

fn actions(v: &Visitor, transfer: &StoredTransfer) -> Markup {
    let is_open = transfer.hold.as_ref().is_some_and(|hold| hold.state == "open") && v.can("putTransfer");
    let is_refundable =
        transfer.refunds.as_ref().is_some_and(|it| it.refundable.0 > 0) && transfer.refund_of.is_none();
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
                a.button href={ "/console/transfers/" (transfer.id) "/" (action) } { (label) }
            }
        }
    }
}

/// A link to another transfer, or nothing if the id is absent or zero.
fn related(id: Option<Decimal>) -> Markup {
    html! { @if let Some(id) = id.filter(|id| id.0 != 0) { a.id href={ "/console/transfers/" (id) } { (short_id(id)) } } }
}

/// The rows that say who pays whom, and for what.
pub(super) fn party_facts(v: &Visitor, directory: &Directory, transfer: &Payment) -> Vec<(String, Markup)> {
    vec![
        (
            t!(v, "transfer-from"),
            directory.link_with_number(v, transfer.debit_account_id),
        ),
        (
            t!(v, "transfer-to"),
            directory.link_with_number(v, transfer.credit_account_id),
        ),
        (
            t!(v, "money-description"),
            description(v, &transfer.metadata, &transfer.metadata_withheld),
        ),
    ]
}

fn facts(v: &Visitor, directory: &Directory, transfer: &StoredTransfer) -> Vec<(String, Markup)> {
    let (hold, refunds) = (transfer.hold.as_ref(), transfer.refunds.as_ref());
    let time = |time: Option<Decimal>| time.map(|time| v.time(time)).unwrap_or_default();
    let money = |amount: Option<Decimal>| match amount {
        None | Some(Decimal(0)) => html! {},
        Some(amount) => directory.money(v, transfer.ledger, amount),
    };
    let named = |field: &str| html! { @if let Some(text) = metadata_text(&transfer.metadata, field) { bdi { (text) } } };
    let mut facts = party_facts(v, directory, &transfer.into());
    facts.extend([
        (t!(v, "transfer-payee"), named("creditor_name")),
        (t!(v, "transfer-payee-account"), named("creditor_account")),
        (t!(v, "money-time"), v.time(transfer.timestamp)),
        (
            t!(v, "hold-expires"),
            time(hold.filter(|it| it.state == "open").and_then(|it| it.expires_at)),
        ),
        (
            t!(v, "hold-resolved-at"),
            time(hold.and_then(|it| it.resolved_at)),
        ),
        (t!(v, "hold-posted"), money(hold.and_then(|it| it.posted_amount))),
        (
            t!(v, "hold-resolved-by"),
            related(hold.and_then(|it| it.resolved_by)),
        ),
        (t!(v, "hold"), related(Some(transfer.pending_id))),
        (t!(v, "refund-of"), related(transfer.refund_of)),
        (t!(v, "transfer-refunded"), money(refunds.map(|it| it.refunded))),
        (t!(v, "money-code"), html! { (transfer.code) }),
        (t!(v, "money-id"), html! { span.id { (transfer.id) } }),
    ]);
    facts
}

pub(super) fn postings_table(v: &Visitor, directory: &Directory, postings: &[Posting]) -> Markup {
    let head = html! {
        th { (t!(v, "account")) }
        th.number { (t!(v, "debit")) }
        th.number { (t!(v, "credit")) }
    };
    let rows = html! {
        @for posting in postings {
            tr {
                td { (directory.link_with_number(v, posting.account_id)) }
                @for side in [Side::Debit, Side::Credit] {
                    td.number { @if posting.side == side { (directory.money(v, posting.ledger, posting.amount)) } }
                }
            }
        }
    };
    ui::table(&t!(v, "postings"), head, rows)
}

pub(super) async fn show_transaction(v: Visitor, Path(id): Path<String>, params: Params) -> PageResult {
    let id = parse_id(&id)?;
    let transaction: StoredTransaction = v.get_as(&format!("/v1/transactions/{id}")).await?;
    let directory = Directory::load(&v, &transfers::account_ids(&transaction.transfers)).await?;
    // A reversal refunds every transfer, so the first one shows whether the transaction was reversed.
    let first = match transaction.transfers.first() {
        Some(leg) => v.get(&format!("/v1/transfers/{}", leg.id)).await.ok(),
        None => None,
    };
    let first: Option<StoredTransfer> = first.map(parse).transpose()?;
    let refunds = first.as_ref().and_then(|it| it.refunds.as_ref());
    let is_reversible = first.as_ref().is_none_or(|it| it.refund_of.is_none()) && v.can("reverseTransaction");
    let facts = ui::facts(&[
        (
            t!(v, "money-description"),
            description(&v, &transaction.metadata, &transaction.metadata_withheld),
        ),
        (t!(v, "money-time"), v.time(transaction.timestamp)),
        (t!(v, "money-code"), html! { (transaction.code) }),
        (t!(v, "money-id"), html! { span.id { (id) } }),
    ]);
    let legs = transfers::table(&v, &directory, &t!(v, "transfers"), &transaction.transfers);
    let content = html! {
        div.stack.narrow {
            (done_notice(&v, &params))
            @if refunds.is_some_and(|it| it.refunded.0 > 0) { (ui::notice(Tone::Neutral, t!(v, "transaction-has-refunds"))) }
            @if is_reversible {
                p.actions { a.button href={ "/console/transactions/" (id) "/reversal" } { (t!(v, "reverse")) } }
            }
            (ui::card(&t!(v, "postings"), postings_table(&v, &directory, &transaction.postings)))
            (ui::card(&t!(v, "money-details"), html! { (facts) (metadata_details(&v, &transaction.metadata, &transaction.metadata_withheld)) }))
            (ui::card(&t!(v, "transfers"), legs))
        }
    };
    Ok(v.page(&t!(v, "transaction"), content))
}
