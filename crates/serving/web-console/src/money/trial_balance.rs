//! The trial balance, one ledger at a time.

use super::account::difference;
use super::directory::ledger_name;
use crate::layout::PageResult;
use crate::params::Params;
use crate::ui::{self, Tone};
use crate::visitor::Visitor;
use api_types::accounts::Totals;
use api_types::ledgers::{LedgerList, TrialBalance, TrialBalanceLine};
use api_types::values::Decimal;
use maud::{Html, html};

pub(super) async fn show(v: Visitor, params: Params) -> PageResult {
    let title = t!(v, "trial-balance");
    let listing: LedgerList = v.get_as("/v1/ledgers").await?;
    let ledgers = &listing.ledgers;
    let first = ledgers.first().map(|ledger| u128::from(ledger.ledger));
    let Some(chosen) = params.get("ledger").parse().ok().or(first) else {
        let empty = ui::empty(
            &t!(v, "ledgers-empty"),
            html! { p.muted { (t!(v, "ledgers-empty-hint")) } },
        );
        return Ok(v.page(&title, html! { section.card { (empty) } }));
    };
    let trial: TrialBalance = v.get_as(&format!("/v1/ledgers/{chosen}/trial-balance")).await?;

    let verdict = match (trial.restricted, trial.totals.is_balanced()) {
        (true, _) => ui::badge(Tone::Neutral, &t!(v, "money-restricted")),
        (false, true) => ui::badge(Tone::Good, &t!(v, "trial-balanced")),
        (false, false) => ui::badge(Tone::Bad, &t!(v, "trial-unbalanced")),
    };
    let body = html! {
        (table(&v, &title, trial.ledger.scale.into(), &trial.by_code, trial.accounts, &trial.totals))
        p.muted { (t!(v, "trial-as-of", height = v.count(trial.height))) ", " (v.time(trial.timestamp)) }
    };
    let content = html! {
        p.actions {
            @for ledger in ledgers {
                a.button href={ "/console/trial-balance?ledger=" (ledger.ledger) }
                    aria-current=[(u128::from(ledger.ledger) == chosen).then_some("true")] { bdi { (ledger_name(ledger)) } }
            }
        }
        (ui::card_with(&ledger_name(&trial.ledger), verdict, body))
    };
    Ok(v.page(&title, content))
}

/// `label` must be unique on the page. `accounts` and `totals` cover all lines.
pub(crate) fn table(
    v: &Visitor,
    label: &str,
    scale: usize,
    lines: &[TrialBalanceLine],
    accounts: Decimal,
    totals: &Totals,
) -> Html {
    let cells = |accounts: Decimal, totals: &Totals| {
        let (debits, credits) = (totals.debits_posted, totals.credits_posted);
        html! {
            td.number { (v.count(accounts)) }
            td.number { (v.amount(debits, scale)) }
            td.number { (v.amount(credits, scale)) }
            td.number { (v.amount(difference(debits, credits), scale)) }
            td.number { (v.amount(totals.debits_pending, scale)) }
            td.number { (v.amount(totals.credits_pending, scale)) }
        }
    };
    let head = html! {
        th { (t!(v, "trial-code")) }
        th.number { (t!(v, "accounts")) }
        th.number { (t!(v, "debit")) }
        th.number { (t!(v, "credit")) }
        th.number { (t!(v, "trial-difference")) }
        th.number { (t!(v, "trial-held-debits")) }
        th.number { (t!(v, "trial-held-credits")) }
    };
    let rows = html! {
        @for line in lines {
            tr {
                td { @if line.code == 0 { (t!(v, "trial-in-transit")) } @else { (line.code) } }
                (cells(line.accounts, &line.totals))
            }
        }
        tr.total { td { (t!(v, "trial-total")) } (cells(accounts, totals)) }
    };
    ui::table(label, head, rows)
}
