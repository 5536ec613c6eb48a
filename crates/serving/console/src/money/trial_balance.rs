//! The trial balance, one ledger at a time.

use super::account::difference;
use super::directory::ledger_name;
use crate::json::Json as _;
use crate::layout::PageResult;
use crate::params::Params;
use crate::ui::{self, Tone};
use crate::visitor::Visitor;
use maud::{Markup, html};
use serde_json::Value;

pub(super) async fn show(v: Visitor, params: Params) -> PageResult {
    let title = t!(v, "trial-balance");
    let listing = v.get("/v1/ledgers").await?;
    let ledgers = listing.list("ledgers");
    let first = ledgers.first().map(|ledger| ledger.number("ledger"));
    let Some(chosen) = params.get("ledger").parse().ok().or(first) else {
        let empty = ui::empty(
            &t!(v, "ledgers-empty"),
            html! { p.muted { (t!(v, "ledgers-empty-hint")) } },
        );
        return Ok(v.page(&title, html! { section.card { (empty) } }));
    };
    let trial = v.get(&format!("/v1/ledgers/{chosen}/trial-balance")).await?;
    let totals = &trial["totals"];
    let is_balanced = totals["debits_posted"] == totals["credits_posted"]
        && totals["debits_pending"] == totals["credits_pending"];
    let verdict = match (trial["restricted"] == true, is_balanced) {
        (true, _) => ui::badge(Tone::Neutral, &t!(v, "money-restricted")),
        (false, true) => ui::badge(Tone::Good, &t!(v, "trial-balanced")),
        (false, false) => ui::badge(Tone::Bad, &t!(v, "trial-unbalanced")),
    };
    let body = html! {
        (table(&v, &title, &trial))
        p.muted { (t!(v, "trial-as-of", height = v.count(trial.number("height")))) ", " (v.time(trial.number("timestamp"))) }
    };
    let content = html! {
        p.actions {
            @for ledger in ledgers {
                a.button href={ "/console/trial-balance?ledger=" (ledger["ledger"]) }
                    aria-current=[(ledger.number("ledger") == chosen).then_some("true")] { bdi { (ledger_name(ledger)) } }
            }
        }
        (ui::card_with(&ledger_name(&trial), verdict, body))
    };
    Ok(v.page(&title, content))
}

/// `label` must be unique on the page.
pub(crate) fn table(v: &Visitor, label: &str, trial: &Value) -> Markup {
    let scale = trial.number("scale") as usize;
    let cells = |accounts: u128, totals: &Value| {
        let (debits, credits) = (totals.number("debits_posted"), totals.number("credits_posted"));
        html! {
            td.number { (v.count(accounts)) }
            td.number { (v.amount(debits, scale)) }
            td.number { (v.amount(credits, scale)) }
            td.number { (v.amount(difference(debits, credits), scale)) }
            td.number { (v.amount(totals.number("debits_pending"), scale)) }
            td.number { (v.amount(totals.number("credits_pending"), scale)) }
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
        @for line in trial.list("by_code") {
            tr {
                td { @if line["code"] == 0 { (t!(v, "trial-in-transit")) } @else { (line["code"]) } }
                (cells(line.number("accounts"), line))
            }
        }
        tr.total { td { (t!(v, "trial-total")) } (cells(trial.number("accounts"), &trial["totals"])) }
    };
    ui::table(label, head, rows)
}
