//! What the maker and the approver of a close see beforehand, and what stops it.

use super::time_zone;
use crate::shared::within;
use api::error::ApiError;
use api::service::call::Call;
use api::service::state::ApiState;
use api_types::compliance::periods::{CloseChecklist, CodeFigures};
use api_types::values::{Decimal, Uint64};
use compliance_jobs::{CodeTotals, DatedFigures};
use controls_state::compliance::ComplianceSetting;
use controls_state::compliance::default_codes::ReportChart;
use controls_state::{Content, Setting};
use ledger::{AccountId, TimestampNs};
use std::collections::BTreeSet;

pub(super) fn code_figures(ledger: u32, totals: &CodeTotals) -> impl Iterator<Item = CodeFigures> {
    totals.iter().map(move |(code, posted)| CodeFigures {
        ledger,
        code: (*code).into(),
        debits: Decimal(posted.debits),
        credits: Decimal(posted.credits),
    })
}

fn unclassified_codes(chart: ReportChart<'_>, figures: &DatedFigures) -> Vec<u32> {
    let used: BTreeSet<u16> = figures
        .ledgers
        .values()
        .flat_map(CodeTotals::keys)
        .copied()
        .collect();
    let missing = used.into_iter().filter(|code| chart.entry(*code).is_none());
    missing.map(u32::from).collect()
}

pub(super) async fn figures_before(
    state: &ApiState,
    call: &Call,
    cutoff: u64,
) -> Result<DatedFigures, ApiError> {
    let service = state.gateway.controls.compliance_service(call.auth_request())?;
    within(
        call,
        service.figures_before(state.gateway.reads.accounting_calendar()?, cutoff),
    )
    .await
}

/// Returns a hash of the figures. A closed period keeps its chart, so it would never get the totals that an unclassified code withholds.
pub(super) async fn require_closable(
    state: &ApiState,
    call: &Call,
    cutoff: u64,
) -> Result<Option<String>, ApiError> {
    let controls = state.gateway.controls.controls(call.auth_request())?;
    let chart = controls.compliance().chart();
    if chart.is_empty() && controls.approval().is_none() || cutoff <= controls.compliance().closed_before() {
        return Ok(None);
    }
    let figures = figures_before(state, call, cutoff).await?;
    let codes = unclassified_codes(controls.compliance().report_chart(u64::MAX), &figures);
    if chart.is_empty() || codes.is_empty() {
        return Ok(Some(figures.seal));
    }
    let first: Vec<String> = codes.iter().take(20).map(u32::to_string).collect();
    Err(ApiError::ComplianceRefused(format!(
        "the chart of accounts lacks codes that have entries in or before this period; add {} before the close",
        first.join(", ")
    )))
}

/// Refuses a proposed close if entries were dated into its period since. Otherwise its approver could sign figures that nobody saw.
pub(crate) async fn require_unchanged(
    state: &ApiState,
    call: &Call,
    proposed: &Content,
) -> Result<(), ApiError> {
    let Content::Setting(Setting::Compliance(ComplianceSetting::ClosePeriod { cutoff, figures, .. })) =
        proposed
    else {
        return Ok(());
    };
    match (figures, require_closable(state, call, *cutoff).await?) {
        (Some(seen), Some(current)) if *seen != current => Err(ApiError::ComplianceRefused(
            "the period's figures have changed since this close was proposed; its maker must propose it again".to_owned(),
        )),
        _ => Ok(()),
    }
}

pub(super) async fn read(state: &ApiState, call: &Call, cutoff: u64) -> Result<CloseChecklist, ApiError> {
    let (gateway, request) = (&state.gateway, call.auth_request());
    let service = gateway.controls.compliance_service(request)?;
    let calendar = gateway.reads.accounting_calendar()?;
    let (controls, compliance, end) = (
        calendar.controls(),
        calendar.compliance(),
        TimestampNs(cutoff - 1),
    );
    let (last_day, now) = (calendar.day_at(end), state.gateway.now());
    let figures = figures_before(state, call, cutoff).await?;
    let mut accounts_with_breaks = Vec::new();
    for account in Vec::from_iter(compliance.clearing_accounts()) {
        let book = within(call, service.book(AccountId(account))).await?;
        if book.has_breaks_until(last_day) {
            accounts_with_breaks.push(Decimal(account));
        }
    }
    let mut currencies_without_rate = BTreeSet::new();
    if let Some(into) = &compliance.accounting_at(end.0).reporting_currency {
        for ledger in gateway.reads.ledgers(request).await?.into_inner() {
            let has_entries = figures.ledgers.contains_key(&ledger.ledger.0);
            if has_entries && ledger.currency.is_empty() && ledger.name.is_empty() {
                currencies_without_rate.insert(format!("ledger {}", ledger.ledger.0));
            }
            let needs_rate = has_entries && ![into.as_str(), ""].contains(&ledger.currency.as_str());
            let rate = compliance.rate_on(into, &ledger.currency, &last_day.to_string());
            if needs_rate && rate.is_none_or(|it| it.day != last_day.to_string()) {
                currencies_without_rate.insert(ledger.currency);
            }
        }
    }
    let previous = compliance
        .periods()
        .map(|(cutoff, _)| *cutoff)
        .rfind(|it| *it < cutoff);
    let dated = controls.proposals_dated_before(cutoff, calendar.offset_at(end), now);
    within(call, service.compare_seals()).await?;
    Ok(CloseChecklist {
        from: Uint64(previous.unwrap_or(1)),
        cutoff: Uint64(cutoff),
        last_day: last_day.to_string(),
        time_zone: time_zone::name_at(state, &calendar, end)?,
        figures: figures
            .ledgers
            .iter()
            .flat_map(|(ledger, totals)| code_figures(*ledger, totals))
            .collect(),
        unclassified_codes: unclassified_codes(compliance.report_chart(end.0), &figures),
        has_chart: !compliance.chart_at(end.0).is_empty(),
        dated_proposals: dated.map(|it| Uint64(it.id)).collect(),
        accounts_with_breaks,
        currencies_without_rate: Vec::from_iter(currencies_without_rate),
        awaits_replay: controls.recovery().may_lack_entries_from(previous.unwrap_or(0)),
        differing_periods: service.seal_status().differing,
    })
}
