//! The details of one transfer or transaction.

use super::chain::{Chain, TransferInChain, WholeTransaction, is_open, refundable};
use super::directory::{Directory, short_id};
use super::transfers::{self, Effect, Payment, description, metadata_details, stated_party};
use super::{done_notice, parse_id, schedule};
use crate::controls::proof;
use crate::layout::PageResult;
use crate::params::Params;
use crate::problem::Problem;
use crate::ui::{self, Tone};
use crate::visitor::Visitor;
use api_types::accounts::Side;
use api_types::payments::{Payment as WholePayment, PaymentFacts};
use api_types::queries::Lookup;
use api_types::transactions::Posting;
use api_types::transfers::{HoldState, StoredTransfer, TransferPage};
use api_types::values::{Decimal, Id};
use axum::extract::Path;
use maud::{Html, html};
use std::collections::HashSet;

pub(super) async fn show(v: Visitor, Path(id): Path<String>, params: Params) -> PageResult {
    let id = parse_id(&id)?;
    let subject = match TransferInChain::read(&v, id).await {
        Err(problem) if problem.is_not_found() => {
            return schedule::show_unapplied(&v, id, &params, problem).await;
        }
        result => result?,
    };
    let (transfer, legs) = (&subject.transfer, &subject.chain.legs);
    let payment = payment_with_author(&v, Some(transfer)).await;
    let history: Vec<StoredTransfer> = match &payment {
        Some(payment) if payment.follow_ups.is_empty() => Vec::new(),
        Some(payment) => payment.legs.iter().chain(&payment.follow_ups).cloned().collect(),
        None => refunds(&v, transfer).await?,
    };
    let directory = Directory::load(&v, &transfers::account_ids(legs.iter().chain(&history))).await?;
    let captured = captured_amount(transfer, &history);
    let mut facts = facts(&v, &directory, transfer, captured);
    facts.push(author_fact(&v, payment));
    let proof = proof::card(&v, id).await;
    let title = match Effect::of(transfer) {
        Effect::Held => t!(v, "hold"),
        Effect::Refund => t!(v, "refund"),
        _ => t!(v, "transfer"),
    };
    let headline = Payment {
        amount: captured.unwrap_or(transfer.amount.0),
        ..Payment::from(transfer)
    };
    let body = html! {
        (figure(&v, &directory, &headline))
        (ui::facts(&facts))
        (metadata_details(&v, &transfer.metadata, &transfer.metadata_withheld))
    };
    let content = html! {
        div.stack.narrow {
            (done_notice(&v, &params))
            @if subject.has_hidden_legs { (ui::notice(Tone::Warn, t!(v, "refusal-hidden_legs"))) }
            @if transfer.facts.pooled { (ui::notice(Tone::Neutral, t!(v, "transfer-pooled"))) }
            @if transfer.facts.incomplete { (ui::notice(Tone::Warn, t!(v, "transfer-incomplete"))) }
            (actions(&v, &subject))
            (ui::card_with(&t!(v, "money-details"), status(&v, transfer, captured.is_some()), body))
            (transaction_card(&v, &directory, &subject))
            @if !history.is_empty() {
                @let heading = t!(v, "payments-history");
                (ui::card(&heading, transfers::table(&v, &directory, &heading, &history)))
            }
            (proof)
        }
    };
    Ok(v.page(&title, content))
}

/// What a hold and the holds that continue it have captured, if any was posted. `history` has the transfers of its payment,
/// oldest first.
fn captured_amount(hold: &StoredTransfer, history: &[StoredTransfer]) -> Option<u128> {
    let status = hold.hold.as_ref()?;
    let (mut posted, mut next) = (Vec::from_iter(status.posted_amount), status.renewed_by);
    for row in history {
        if let Some(renewal) = row.hold.as_ref().filter(|_| next == Some(row.id)) {
            posted.extend(renewal.posted_amount);
            next = renewal.renewed_by;
        }
    }
    posted.into_iter().map(|it| it.0).reduce(u128::saturating_add)
}

async fn payment_with_author(v: &Visitor, transfer: Option<&StoredTransfer>) -> Option<WholePayment> {
    let id = transfer.filter(|_| v.can("getPayment"))?.id;
    v.get_as(&format!("/v1/transfers/{id}/payment?author=true"))
        .await
        .ok()
}

fn author_fact(v: &Visitor, payment: Option<WholePayment>) -> (String, Html) {
    let author = payment.and_then(|it| it.booked_by);
    (t!(v, "payments-booked-by"), ui::user_text(author.as_deref()))
}

fn date_fact(v: &Visitor, facts: &PaymentFacts) -> (String, Html) {
    (
        t!(v, "financial-date-stated"),
        html! { @if let Some(day) = &facts.accounting_date { (v.day(day)) } @if facts.closing_entry { " · " (t!(v, "financial-closing-mark")) } },
    )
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

pub(super) fn figure(v: &Visitor, directory: &Directory, transfer: &Payment) -> Html {
    html! {
        p.figure {
            strong { (v.amount(transfer.amount, directory.scale(transfer.ledger))) } " "
            bdi.muted { (directory.currency(v, transfer.ledger)) }
        }
    }
}

fn status(v: &Visitor, transfer: &StoredTransfer, is_captured: bool) -> Html {
    let hold = transfer.hold.as_ref().map(|hold| hold.state);
    let refunds = transfer.refunds.as_ref().filter(|it| it.refunded.0 > 0);
    match (hold, refunds.map(|it| it.refundable.0)) {
        _ if is_captured => Effect::Captured.badge(v),
        (Some(HoldState::Open), _) => ui::badge(Tone::Warn, &t!(v, "hold-open")),
        (Some(HoldState::Voided), _) => Effect::Released.badge(v),
        (Some(HoldState::Expired), _) => Effect::Expired.badge(v),
        (_, Some(0)) => ui::badge(Tone::Neutral, &t!(v, "transfer-refunded")),
        (_, Some(_)) => ui::badge(Tone::Warn, &t!(v, "transfer-partly-refunded")),
        _ if matches!(Effect::of(transfer), Effect::Booked | Effect::Refund) => {
            ui::badge(Tone::Good, &t!(v, "transfer-booked"))
        }
        _ => Effect::of(transfer).badge(v),
    }
}

fn payment_state(v: &Visitor, chain: &Chain) -> Html {
    html! { @if let Some(payment) = &chain.payment { (transfers::state_badge(v, payment.state)) } }
}

/// All legs of the transaction to which a transfer belongs.
fn transaction_card(v: &Visitor, directory: &Directory, subject: &TransferInChain) -> Html {
    let (chain, title) = (&subject.chain, t!(v, "transaction"));
    let id = subject
        .transfer
        .facts
        .transaction_id
        .filter(|_| !subject.has_hidden_legs && v.can("getTransaction"));
    if id.is_none() && chain.legs.len() < 2 {
        return html! {};
    }
    let body = html! {
        (transfers::table(v, directory, &title, &chain.legs))
        @if let Some(id) = id { p.actions { a.button href={ "/console/transactions/" (id) } { (t!(v, "transaction-show")) } } }
    };
    ui::card_with(&title, payment_state(v, chain), body)
}

fn held_transaction_actions(v: &Visitor, id: Decimal) -> Html {
    html! {
        @if v.can("captureTransaction") { a.button href={ "/console/transactions/" (id) "/capture" } { (t!(v, "capture-transaction")) } }
        @if v.can("voidTransaction") { a.button href={ "/console/transactions/" (id) "/void" } { (t!(v, "void-transaction")) } }
    }
}

fn actions(v: &Visitor, subject: &TransferInChain) -> Html {
    let (transfer, chain, is_whole) = (&subject.transfer, &subject.chain, !subject.has_hidden_legs);
    if let Some(id) = transfer.facts.transaction_id.filter(|_| chain.is_held()) {
        return html! { @if is_whole { p.actions { (held_transaction_actions(v, id)) } } };
    }
    let may_resolve = is_open(transfer) && v.can("putTransfer");
    let (refund, reverse) = match is_whole && chain.legs.len() == 1 {
        true => (t!(v, "refund-part"), t!(v, "reverse")),
        false => (t!(v, "refund-leg"), t!(v, "reverse-transaction")),
    };
    let actions = [
        (may_resolve, "capture", t!(v, "capture-hold")),
        (may_resolve, "void", t!(v, "void-hold")),
        (
            refundable(transfer) > 0 && v.can("refundTransfer"),
            "refund",
            refund,
        ),
        (
            is_whole && chain.is_reversible() && v.can("reverseTransfer"),
            "reversal",
            reverse,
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
fn related(id: Option<Decimal>) -> Html {
    html! { @if let Some(id) = id.filter(|id| id.0 != 0) { a.id href={ "/console/transfers/" (id) } { (short_id(id)) } } }
}

/// The rows that say who pays whom, and for what.
pub(super) fn party_facts(v: &Visitor, directory: &Directory, transfer: &Payment) -> Vec<(String, Html)> {
    vec![
        (
            t!(v, "transfer-from"),
            directory.link_with_number(v, transfer.debit_account_id),
        ),
        (
            t!(v, "transfer-payer"),
            stated_party(
                v,
                directory,
                transfer.debit_account_id,
                &transfer.facts.details.debtor,
            ),
        ),
        (
            t!(v, "transfer-to"),
            directory.link_with_number(v, transfer.credit_account_id),
        ),
        (
            t!(v, "transfer-payee"),
            stated_party(
                v,
                directory,
                transfer.credit_account_id,
                &transfer.facts.details.creditor,
            ),
        ),
        (
            t!(v, "money-reference"),
            ui::user_text(transfer.facts.reference.as_deref()),
        ),
        (
            t!(v, "money-description"),
            description(v, &transfer.facts, &transfer.metadata_withheld),
        ),
    ]
}

fn facts(
    v: &Visitor,
    directory: &Directory,
    transfer: &StoredTransfer,
    captured: Option<u128>,
) -> Vec<(String, Html)> {
    let (hold, refunds) = (transfer.hold.as_ref(), transfer.refunds.as_ref());
    let time = |time: Option<Decimal>| time.map(|time| v.time(time)).unwrap_or_default();
    let money = |amount: Option<Decimal>| match amount {
        None | Some(Decimal(0)) => html! {},
        Some(amount) => directory.money(v, transfer.ledger, amount),
    };
    let mut facts = party_facts(v, directory, &transfer.into());
    facts.extend([
        (t!(v, "money-time"), v.time(transfer.timestamp)),
        date_fact(v, &transfer.facts),
        (
            t!(v, "hold-expires"),
            time(
                hold.filter(|it| it.state == HoldState::Open)
                    .and_then(|it| it.expires_at),
            ),
        ),
        (
            t!(v, "hold-resolved-at"),
            time(hold.and_then(|it| it.resolved_at)),
        ),
        (t!(v, "hold-amount"), money(captured.map(|_| transfer.amount))),
        (t!(v, "hold-posted"), money(captured.map(Decimal))),
        (
            t!(v, "hold-resolved-by"),
            related(hold.and_then(|it| it.resolved_by)),
        ),
        (
            t!(v, "hold-renewed-by"),
            related(hold.and_then(|it| it.renewed_by)),
        ),
        (
            t!(v, "hold"),
            related(transfer.facts.renewal_of.or(Some(transfer.pending_id))),
        ),
        (t!(v, "refund-of"), related(transfer.facts.refund_of)),
        (t!(v, "transfer-refunded"), money(refunds.map(|it| it.refunded))),
        (t!(v, "money-code"), html! { (transfer.code) }),
        (t!(v, "money-id"), html! { span.id { (transfer.id) } }),
    ]);
    facts
}

pub(super) fn postings_table(v: &Visitor, directory: &Directory, postings: &[Posting]) -> Html {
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

/// The rest of the chain's payment: what it follows up on, and what has followed it.
fn related_transfers(chain: &Chain) -> Vec<StoredTransfer> {
    let own: HashSet<Decimal> = chain.legs.iter().map(|it| it.id).collect();
    let rows = chain
        .payment
        .iter()
        .flat_map(|it| it.legs.iter().chain(&it.follow_ups));
    rows.filter(|it| Effect::of(it) == Effect::Expired || !own.contains(&it.id))
        .cloned()
        .collect()
}

pub(super) async fn show_transaction(v: Visitor, Path(id): Path<String>, params: Params) -> PageResult {
    let id = parse_id(&id)?;
    let WholeTransaction { transaction, chain } = WholeTransaction::read(&v, id).await?;
    let payment = payment_with_author(&v, transaction.transfers.first()).await;
    let related = related_transfers(&chain);
    let accounts = transfers::account_ids(transaction.transfers.iter().chain(&related));
    let directory = Directory::load(&v, &accounts).await?;
    let text = transaction
        .transfers
        .first()
        .map(|it| it.facts.clone())
        .unwrap_or_default();
    let expiry = chain.open_holds().find_map(|it| it.hold.as_ref()?.expires_at);
    let facts = ui::facts(&[
        (
            t!(v, "money-description"),
            description(&v, &text, &transaction.metadata_withheld),
        ),
        (t!(v, "money-reference"), ui::user_text(text.reference.as_deref())),
        (t!(v, "money-time"), v.time(transaction.timestamp)),
        date_fact(&v, &text),
        author_fact(&v, payment),
        (
            t!(v, "hold-expires"),
            expiry.map(|time| v.time(time)).unwrap_or_default(),
        ),
        (t!(v, "money-code"), html! { (transaction.code) }),
        (t!(v, "money-id"), html! { span.id { (id) } }),
    ]);
    let legs = transfers::table(&v, &directory, &t!(v, "transfers"), &transaction.transfers);
    let content = html! {
        div.stack.narrow {
            (done_notice(&v, &params))
            @if chain.is_held() { p.actions { (held_transaction_actions(&v, transaction.id)) } }
            @if chain.is_reversible() && v.can("reverseTransaction") {
                p.actions { a.button href={ "/console/transactions/" (id) "/reversal" } { (t!(v, "reverse")) } }
            }
            (ui::card_with(&t!(v, "postings"), payment_state(&v, &chain), postings_table(&v, &directory, &transaction.postings)))
            (ui::card(&t!(v, "money-details"), html! { (facts) (metadata_details(&v, &transaction.metadata, &transaction.metadata_withheld)) }))
            (ui::card(&t!(v, "transfers"), legs))
            @if !related.is_empty() {
                @let title = t!(v, "transaction-related");
                (ui::card(&title, transfers::table(&v, &directory, &title, &related)))
            }
        }
    };
    Ok(v.page(&t!(v, "transaction"), content))
}
