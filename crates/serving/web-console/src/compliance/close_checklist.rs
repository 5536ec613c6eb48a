//! The checklist of a close, which its maker and its approver both see.

use crate::money::directory::Directory;
use crate::params::url;
use crate::problem::Problem;
use crate::ui::{self, Tone};
use crate::visitor::Visitor;
use crate::{dates, reports};
use api_types::compliance::periods::CloseChecklist;
use api_types::reports::ReportKind;
use maud::{Html, html};
use std::collections::BTreeSet;

pub(super) async fn load(v: &Visitor, through: &str) -> Result<CloseChecklist, Problem> {
    v.get_as(&url("/v1/close-checklist", &[("through", through)]))
        .await
}

pub(super) fn is_blocked(checklist: &CloseChecklist) -> bool {
    checklist.has_chart && !checklist.unclassified_codes.is_empty()
}

/// The checklist of a proposed close, or why it cannot be shown.
pub(crate) async fn for_cutoff(v: &Visitor, cutoff: u64) -> Html {
    let through = dates::timestamp(u128::from(cutoff) - 1).to_string();
    let shown = async { render(v, &load(v, &through).await?).await };
    shown
        .await
        .unwrap_or_else(|problem| ui::problem_notice(v, &problem))
}

pub(super) async fn render(v: &Visitor, checklist: &CloseChecklist) -> Result<Html, Problem> {
    let directory = Directory::load(v, &checklist.accounts_with_breaks).await?;
    let item = |tone: Tone, key: &str, details: Html| {
        ui::notice(tone, html! { (t!(v, &format!("period-check-{key}"))) (details) })
    };
    let items = html! {
        p { (t!(v, "period-checklist-days", day = v.day(&checklist.last_day), zone = checklist.time_zone.clone())) }
        @if is_blocked(checklist) {
            (item(Tone::Bad, "unclassified", html! { @for code in &checklist.unclassified_codes { " " a href={ "/console/reports/chart?code=" (code) } { (code) } } }))
        } @else if checklist.has_chart {
            (item(Tone::Good, "classified", html! {}))
        } @else {
            (item(Tone::Warn, "no-chart", html! {}))
        }
        @if !checklist.dated_proposals.is_empty() {
            (item(Tone::Warn, "proposals", html! { @for id in &checklist.dated_proposals { " " a href={ "/console/approvals/" (id) } { (id) } } }))
        }
        @if !checklist.accounts_with_breaks.is_empty() {
            (item(Tone::Warn, "breaks", html! { @for id in &checklist.accounts_with_breaks { " " (directory.link(v, *id)) } }))
        }
        @if checklist.dated_proposals.is_empty() && checklist.accounts_with_breaks.is_empty() { (item(Tone::Good, "clear", html! {})) }
        @if !checklist.currencies_without_rate.is_empty() {
            (item(Tone::Warn, "rates", html! { " " (checklist.currencies_without_rate.join(", ")) }))
        }
        @if !checklist.differing_periods.is_empty() {
            (item(Tone::Warn, "seals", html! { " " bdi { (checklist.differing_periods.join(", ")) } }))
        }
        @if checklist.awaits_replay { (item(Tone::Warn, "replay", html! {})) }
    };
    let mut cards = vec![ui::card(
        &t!(v, "period-checklist"),
        html! { div.stack { (items) } },
    )];
    for ledger in BTreeSet::from_iter(checklist.figures.iter().map(|it| it.ledger)) {
        for kind in [ReportKind::IncomeStatement, ReportKind::BalanceSheet] {
            cards.push(reports::card(v, kind, ledger, checklist.from.0, checklist.cutoff.0).await?);
        }
    }
    Ok(html! { @for card in cards { (card) } })
}
