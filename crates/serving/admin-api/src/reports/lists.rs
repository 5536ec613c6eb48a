//! The reports that have pages: single accounts, and the general ledger.

use super::{Query, sections};
use api::error::ApiError;
use api::rest::params;
use api::service::call::Call;
use api::service::page::INVALID_PAGE_TOKEN;
use api::service::state::ApiState;
use api_types::reports::{EntryAuthors, FinancialReport, ReportEntry, ReportKind, ReportParty};
use api_types::values::{Decimal, Uint64};
use compliance_jobs::AccountingCalendar;
use controls_state::compliance::default_codes::ReportChart;
use gateway::{Authors, DatedEntry, ReportCursor};
use ledger::{TimestampNs, TransferId};
use payments::details::Role;

pub(super) fn parse_cursor(text: &str, is_by_date: bool) -> Result<ReportCursor, ApiError> {
    let time = |text: &str| params::uint64("page", Some(text)).map(TimestampNs);
    let position = |text: &str| params::small_integer("page", text, u32::MAX).map(|it| it as usize);
    if is_by_date {
        let (at, listed) = text
            .split_once('-')
            .ok_or_else(|| ApiError::invalid_parameter("page", INVALID_PAGE_TOKEN))?;
        return Ok(ReportCursor::At(time(at)?, position(listed)?));
    }
    Ok(match text.strip_prefix("late") {
        Some(listed) => ReportCursor::Late(position(listed)?),
        None => ReportCursor::After(time(text)?),
    })
}

fn cursor_text(cursor: ReportCursor) -> String {
    match cursor {
        ReportCursor::After(time) => time.0.to_string(),
        ReportCursor::Late(position) => format!("late{position}"),
        ReportCursor::At(time, position) => format!("{}-{position}", time.0),
    }
}

pub(super) async fn fill(
    state: &ApiState,
    call: &Call,
    calendar: &AccountingCalendar,
    kind: ReportKind,
    query: Query,
    report: &mut FinancialReport,
) -> Result<(), ApiError> {
    let (gateway, request, mut scope) = (&state.gateway, call.auth_request(), query.scope);
    if matches!(scope.cursor, Some(ReportCursor::At(time, _)) if time > scope.to) {
        return Err(ApiError::invalid_parameter("page", INVALID_PAGE_TOKEN));
    }
    scope.before_year = query
        .is_fiscal
        .then(|| calendar.before_fiscal_year(scope.from, scope.to));
    let chart = calendar.compliance().report_chart(scope.to.0);
    if kind == ReportKind::GeneralLedger {
        let page = gateway.reads.report_entries(request, scope).await?.into_inner();
        report.restricted = page.is_restricted;
        report.next_page = page.next.map(cursor_text);
        for entry in &page.items {
            entry.totals.iter().try_for_each(sections::require_addable)?;
            report
                .entries
                .push(entry_view(calendar, query.is_fiscal.then_some(chart), entry));
        }
        if query.has_authors {
            let mut authors = gateway.reads.entry_authors(request, &page.items).await;
            for entry in &mut report.entries {
                let found = authors.remove(&TransferId(entry.transfer_id.0));
                entry.authors = found.map(|Authors { maker, approver }| EntryAuthors { maker, approver });
            }
        }
        if scope.account.is_none() || scope.cursor.is_some() {
            return Ok(());
        }
    }
    let page = gateway.reads.account_movements(request, scope).await?;
    report.restricted |= page.is_restricted;
    report.next_page = report.next_page.take().or(page.next.map(cursor_text));
    let lines = sections::classify(kind, chart, &page.items)?;
    (report.sections, report.result) = sections::group(kind, chart, &lines, report.restricted);
    Ok(())
}

/// With a chart, each side has the name of its account or else of its code, instead of the payer's or payee's.
fn entry_view(
    calendar: &AccountingCalendar,
    chart: Option<ReportChart<'_>>,
    entry: &DatedEntry,
) -> ReportEntry {
    let (transfer, facts) = (&entry.row.transfer, entry.row.facts.as_deref());
    let parties = facts.map(|it| match it.is_pooled || chart.is_some() {
        true => it.holders.each_ref(),
        false => Role::ALL.map(|role| it.details.party(role)),
    });
    let [debit, credit] =
        [(0, transfer.debit_account_id), (1, transfer.credit_account_id)].map(|(side, id)| {
            let party = parties.map(|it| it[side]);
            let fallback = || {
                let line = chart?.entry(entry.codes[side]?);
                party?.account_number.clone().or_else(|| Some(line?.name.clone()))
            };
            ReportParty {
                account_id: Decimal(id.0),
                code: entry.codes[side].map(u32::from),
                name: party
                    .and_then(|it| it.name.clone())
                    .or_else(fallback)
                    .unwrap_or_default(),
            }
        });
    ReportEntry {
        transfer_id: Decimal(transfer.id.0),
        timestamp: Uint64(transfer.timestamp.0),
        accounting_time: Uint64(entry.accounting_time.0),
        accounting_date: calendar.day_at(entry.accounting_time).to_string(),
        debit,
        credit,
        amount: Decimal(transfer.amount.0),
        description: facts.and_then(|it| it.description.clone()).unwrap_or_default(),
        reference: entry
            .row
            .reference
            .clone()
            .or_else(|| facts?.inherited_reference.clone()),
        balance: entry
            .totals
            .map(|it| sections::signed(it.debits as i128 - it.credits as i128)),
        refund_of: facts.and_then(|it| it.refund_of).map(|id| Decimal(id.0)),
        closing_entry: entry.row.dated().is_closing_entry(),
        authors: None,
    }
}
