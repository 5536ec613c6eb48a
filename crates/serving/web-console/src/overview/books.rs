//! The panels on the books: each ledger's totals, and the latest transfers.

use crate::money::directory::{Directory, is_probe};
use crate::money::transfers::{account_ids, counterparty, party_link};
use crate::operations::promptly;
use crate::problem::Problem;
use crate::ui::{self, Tone};
use crate::visitor::Visitor;
use api_types::ledgers::{LedgerList, TrialBalance};
use api_types::queries::{Order, Query};
use api_types::transfers::{TransferKind, TransferPage};
use futures::future::try_join_all;
use maud::{Html, html};

/// Each ledger's totals cost a scan of the accounts.
const LEDGERS_MAX: usize = 6;
const TRANSFERS_MAX: usize = 5;
/// Enough to look past an hour of the probe's transfers.
const TRANSFERS_READ: u32 = 100;

pub(super) async fn ledgers(v: &Visitor) -> Html {
    if !v.can("listLedgers") || !v.can("trialBalance") {
        return html! {};
    }
    let body = ledger_table(v)
        .await
        .unwrap_or_else(|problem| ui::failed(v, &problem));
    let link = html! { a href="/console/trial-balance" { (t!(v, "overview-trial-balance")) } };
    // Unlike the other panels, this one is not refreshed.
    let now = jiff::Timestamp::now().as_nanosecond().unsigned_abs();
    let body = html! { (body) p.muted { (t!(v, "overview-as-of")) " " (v.time(now)) } };
    ui::card_with(&t!(v, "overview-ledgers"), link, body)
}

async fn ledger_table(v: &Visitor) -> Result<Html, Problem> {
    let list: LedgerList = v.get_as("/v1/ledgers").await?;
    let ledgers: Vec<_> = list
        .ledgers
        .iter()
        .filter(|ledger| !is_probe(ledger.ledger))
        .collect();
    if ledgers.is_empty() {
        return Ok(ui::empty(&t!(v, "overview-no-ledgers"), html! {}));
    }
    let shown = ledgers.iter().take(LEDGERS_MAX);
    let paths: Vec<_> = shown
        .map(|it| format!("/v1/ledgers/{}/trial-balance", it.ledger))
        .collect();
    let balances = try_join_all(paths.iter().map(|path| v.get_as::<TrialBalance>(path))).await?;
    let head = html! {
        th { (t!(v, "overview-ledger")) }
        th.number.secondary { (t!(v, "overview-accounts")) }
        th.number { (t!(v, "overview-posted")) }
        th.number { (t!(v, "overview-books")) }
    };
    let rows = html! { @for balance in &balances { (ledger_row(v, balance)) } };
    Ok(html! {
        (ui::table(&t!(v, "overview-ledgers"), head, rows))
        @if ledgers.len() > LEDGERS_MAX {
            p.muted { (t!(v, "overview-more-ledgers", count = ledgers.len() - LEDGERS_MAX)) }
        }
    })
}

fn ledger_row(v: &Visitor, balance: &TrialBalance) -> Html {
    let TrialBalance { ledger, totals, .. } = balance;
    // The totals of some accounts need not balance.
    let verdict = match (balance.restricted, totals.is_balanced()) {
        (true, _) => ui::badge(Tone::Neutral, &t!(v, "overview-partial")),
        (false, true) => ui::badge(Tone::Good, &t!(v, "overview-balanced")),
        (false, false) => ui::badge(Tone::Bad, &t!(v, "overview-unbalanced")),
    };
    html! {
        tr {
            td {
                @match ledger.currency.as_str() {
                    "" => { (t!(v, "overview-ledger")) " " (ledger.ledger) }
                    currency => { bdi { (currency) } }
                }
                @if ledger.name != ledger.currency { " " bdi.muted { (ledger.name) } }
            }
            td.number.secondary { (v.count(balance.accounts)) }
            td.number { (v.amount(totals.debits_posted, ledger.scale.into())) }
            td.number { (verdict) }
        }
    }
}

pub(super) async fn latest_transfers(v: &Visitor) -> Html {
    if !v.can("queryTransfers") {
        return html! {};
    }
    let body = promptly(transfer_table(v))
        .await
        .unwrap_or_else(|problem| ui::failed(v, &problem));
    ui::card(&t!(v, "overview-latest"), body)
}

async fn transfer_table(v: &Visitor) -> Result<Html, Problem> {
    let query = Query {
        order: Some(Order::NewestFirst),
        limit: Some(TRANSFERS_READ),
        ..Query::default()
    };
    let page: TransferPage = v.query_as("/v1/transfers/query", &query).await?;
    let mut transfers = page.transfers;
    if page.next_page.is_none() || !transfers.iter().all(|it| is_probe(it.ledger)) {
        transfers.retain(|transfer| !is_probe(transfer.ledger));
    }
    transfers.truncate(TRANSFERS_MAX);
    if transfers.is_empty() {
        return Ok(ui::empty(&t!(v, "overview-no-transfers"), html! {}));
    }
    let directory = Directory::load(v, &account_ids(&transfers)).await?;
    let head = html! {
        th { (t!(v, "ops-time")) }
        th.secondary { (t!(v, "overview-from")) }
        th { (t!(v, "overview-to")) }
        th.number { (t!(v, "overview-amount")) }
    };
    let rows = html! {
        @for transfer in &transfers {
            @let is_expiry = transfer.kind == TransferKind::Expiry;
            @let id = if is_expiry { transfer.pending_id } else { transfer.id };
            tr {
                td { a href={ "/console/transfers/" (id) } { (v.time(transfer.timestamp)) } }
                td.secondary { (party_link(v, &directory, transfer.debit_account_id, &transfer.facts.details.debtor)) }
                td { (counterparty(v, &directory, transfer.credit_account_id, &transfer.facts.details.creditor, transfer.facts.pooled)) }
                td.number {
                    @if is_expiry || transfer.has_flag("void_pending_transfer") {
                        (ui::badge(Tone::Neutral, &t!(v, "overview-released"))) " "
                    } @else if transfer.has_flag("pending") {
                        (ui::badge(Tone::Neutral, &t!(v, "overview-hold"))) " "
                    } @else if transfer.facts.refund_of.is_some() {
                        (ui::badge(Tone::Neutral, &t!(v, "refund"))) " "
                    }
                    (directory.money(v, transfer.ledger, transfer.amount))
                }
            }
        }
    };
    Ok(ui::table(&t!(v, "overview-latest"), head, rows))
}
