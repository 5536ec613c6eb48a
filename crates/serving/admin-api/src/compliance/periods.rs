//! Handlers for closed periods.

use super::close_checklist::{self, code_figures};
use super::time_zone;
use crate::shared::{
    invalid_field, parse_accounting_period, parse_period, user_name, wait_for_follow_up, within,
};
use api::error::ApiError;
use api::operations::RequiredNode::Writer;
use api::operations::{Operation, RestBinding, SMALL_BODY_BYTES_MAX};
use api::rest::endpoint::Endpoint;
use api::rest::input::Input;
use api::rest::params;
use api::rest::reply::{RestResult, json_response};
use api::service::call::Call;
use api::service::state::ApiState;
use api_types::compliance::periods::{
    CloseChecklist, ClosePeriod, ClosedPeriod, PeriodLedger, PeriodList, PeriodSummary, PeriodSums,
};
use api_types::values::{Decimal, Uint64};
use compliance_jobs::{ClosedLedger, ClosedLine, DatedBooks};
use controls_state::compliance::{ClosedDays, ComplianceRefusal, ComplianceSetting, Period};
use gateway::{Permission, action};
use jiff::civil::Date;
use ledger::TimestampNs;
use payments::PeriodError;

#[rustfmt::skip]
pub(crate) fn endpoints() -> Vec<Endpoint> {
    vec![
        Operation::new(Writer, Permission::ReadBooks, "listPeriods", "List the closed periods. You must be allowed to read all books.")
            .with_targets(action::LEDGERS_AND_ACCOUNTS)
            .rest(RestBinding::new("GET", "/v1/periods"))
            .handler(list),
        Operation::new(Writer, Permission::ReadBooks, "getPeriod", "Get a closed period's trial balance. You must be allowed to read all books.")
            .with_targets(action::LEDGERS_AND_ACCOUNTS).long_running()
            .rest(RestBinding::new("GET", "/v1/periods/{cutoff}").parameters(&["PeriodCutoff"]).error_statuses(&[404]))
            .handler(get),
        Operation::new(Writer, Permission::ReadBooks, "getCloseChecklist", "Get what a close would seal, refuse and warn of. You must be allowed to read all books.")
            .with_targets(action::LEDGERS_AND_ACCOUNTS).long_running()
            .rest(RestBinding::new("GET", "/v1/close-checklist").parameters(&["CloseThrough"]).error_statuses(&[422]))
            .handler(checklist),
        Operation::from_action(Writer, action::CLOSE_PERIOD, "Fix a cut-off and its trial balance. Nothing can be backdated before it any more.")
            .changes_state().long_running()
            .rest(RestBinding::new("POST", "/v1/periods").max_body_bytes(SMALL_BODY_BYTES_MAX).error_statuses(&[422]))
            .handler(close),
    ]
}

fn period_summary(state: &ApiState, books: &DatedBooks<'_>, cutoff: u64, period: &Period) -> PeriodSummary {
    PeriodSummary {
        cutoff: Uint64(cutoff),
        name: period.name.clone(),
        closed: Uint64(period.closed.at),
        closed_by: user_name(&state.gateway.access(), period.closed.by),
        sha256: period.trial_balance.as_ref().map(|(_, sha256)| sha256.clone()),
        seal: period.seal.clone(),
        time_zone: period.days.as_ref().map(|it| it.time_zone.clone()),
        restored: books.is_restored(cutoff, period),
    }
}

fn period_sums(lines: &[ClosedLine], code: Option<u16>) -> PeriodSums {
    let sum = |index: usize| {
        Decimal(
            lines
                .iter()
                .fold(0, |sum: u128, line| sum.saturating_add(line.sums[index])),
        )
    };
    PeriodSums {
        code: code.map(u32::from),
        accounts: lines.iter().map(|line| line.accounts).sum(),
        debits_pending: sum(0),
        debits_posted: sum(1),
        credits_pending: sum(2),
        credits_posted: sum(3),
    }
}

fn period_ledger(ClosedLedger { ledger, lines, .. }: ClosedLedger) -> PeriodLedger {
    let totals = period_sums(&lines, None);
    PeriodLedger {
        ledger,
        balanced: (totals.debits_posted.0, totals.debits_pending.0)
            == (totals.credits_posted.0, totals.credits_pending.0),
        totals,
        by_code: lines
            .iter()
            .map(|line| period_sums(&[*line], Some(line.code)))
            .collect(),
    }
}

async fn list(state: ApiState, call: Call, input: Input) -> RestResult<PeriodList> {
    params::parse_query(input.uri.query(), &[])?;
    let service = state.gateway.controls.compliance_service(call.auth_request())?;
    let books = service.dated_books(state.gateway.reads.accounting_calendar()?);
    let periods = books.calendar.compliance().periods().rev();
    json_response(&PeriodList {
        periods: periods
            .map(|(cutoff, it)| period_summary(&state, &books, *cutoff, it))
            .collect(),
    })
}

async fn respond(state: &ApiState, call: &Call, cutoff: u64) -> RestResult<ClosedPeriod> {
    let service = state.gateway.controls.compliance_service(call.auth_request())?;
    let books = service.dated_books(state.gateway.reads.accounting_calendar()?);
    let period = books
        .calendar
        .compliance()
        .period(cutoff)
        .ok_or(ApiError::NotFound("period"))?;
    let mut ledgers = match period.trial_balance {
        Some((stored_at, _)) => within(call, service.stored_trial_balance(stored_at)).await?,
        None => Vec::new(),
    };
    let summary = period_summary(state, &books, cutoff, period);
    let differs_from_seal = match summary.seal.as_ref().filter(|_| summary.restored) {
        Some(seal) => close_checklist::figures_before(state, call, cutoff).await?.seal != *seal,
        None => false,
    };
    let figures = ledgers
        .iter()
        .flat_map(|it| code_figures(it.ledger, &it.sealed))
        .collect();
    ledgers.retain(|it| !it.lines.is_empty());
    json_response(&ClosedPeriod {
        summary,
        ledgers: ledgers.into_iter().map(period_ledger).collect(),
        figures,
        differs_from_seal,
    })
}

async fn get(state: ApiState, call: Call, input: Input) -> RestResult<ClosedPeriod> {
    params::parse_query(input.uri.query(), &[])?;
    respond(&state, &call, params::uint64("cutoff", Some(&input.path_value))?).await
}

/// `invalid` reports a wrong `through` or `time_zone`.
fn parse_cutoff(
    state: &ApiState,
    through: &str,
    zone: Option<&str>,
    invalid: fn(&'static str, String) -> ApiError,
) -> Result<u64, ApiError> {
    let through = through.trim();
    if through == "now" {
        // The writer's clock may be slightly behind this reading.
        let recently = state.gateway.now().0 - 1_000_000_000;
        return Ok(recently.max(state.gateway.ledger_time().0 + 1));
    }
    // A year alone would be read as nanoseconds since 1970.
    if !through.contains('-') {
        return Err(invalid(
            "through",
            "must be a month, a day, an RFC 3339 time or now".to_owned(),
        ));
    }
    let month_end = format!("{through}-01")
        .parse::<Date>()
        .ok()
        .filter(|_| through.len() == 7);
    let month_end = month_end.map(|first| first.last_of_month().to_string());
    let last = month_end.as_deref().unwrap_or(through);
    let to_error = |error: PeriodError| match error.parameter {
        "time_zone" => invalid("time_zone", error.text),
        _ => invalid("through", error.text),
    };
    let in_zone = parse_period(state, [None, Some(last)], zone, to_error)?;
    let period = match last.len() == "2026-11-30".len() {
        true => parse_accounting_period(state, [None, Some(last)], to_error)?,
        false => in_zone.clone(),
    };
    if period.is_shortened {
        return Err(ApiError::ComplianceRefused(
            ComplianceRefusal::CutoffInFuture.to_string(),
        ));
    }
    if zone.is_some() && in_zone.to != period.to {
        let own = time_zone::name_at(state, &state.gateway.reads.accounting_calendar()?, period.to)?;
        return Err(invalid(
            "time_zone",
            format!(
                "the bank's days are those of the time zone {own}; omit this, or first run `shanraq ledger time-zone set`"
            ),
        ));
    }
    Ok(period.to.0 + 1)
}

async fn checklist(state: ApiState, call: Call, input: Input) -> RestResult<CloseChecklist> {
    let [through] = params::parse_query(input.uri.query(), &["through"])?;
    state.gateway.require_all_books(call.auth_request())?;
    let cutoff = parse_cutoff(
        &state,
        through.as_deref().unwrap_or_default(),
        None,
        ApiError::invalid_parameter,
    )?;
    json_response(&close_checklist::read(&state, &call, cutoff).await?)
}

fn closed_days(state: &ApiState, cutoff: u64) -> Result<ClosedDays, ApiError> {
    let (calendar, end) = (
        state.gateway.reads.accounting_calendar()?,
        TimestampNs(cutoff - 1),
    );
    Ok(ClosedDays {
        time_zone: time_zone::name_at(state, &calendar, end)?,
        utc_offset_s: calendar.offset_at(end),
        last_day: calendar.day_at(end).to_string(),
    })
}

async fn close(state: ApiState, call: Call, mut input: Input<ClosePeriod>) -> RestResult<ClosedPeriod> {
    let body = input.read(&state, &call).await?;
    let (gateway, request) = (&state.gateway, call.auth_request());
    let service = gateway.controls.compliance_service(request)?;
    let period: ClosePeriod = body.parse()?;
    let cutoff = parse_cutoff(
        &state,
        &period.through,
        period.time_zone.as_deref(),
        invalid_field,
    )?;
    if gateway
        .controls
        .controls(request)?
        .compliance()
        .period(cutoff)
        .is_none()
    {
        let figures = close_checklist::require_closable(&state, &call, cutoff).await?;
        let default_name = Some(period.through.trim())
            .filter(|text| *text != "now")
            .unwrap_or_default();
        let name = period.name.map_or_else(|| default_name.to_owned(), |name| name.0);
        let days = Some(closed_days(&state, cutoff)?);
        gateway
            .controls
            .set_compliance(
                request,
                ComplianceSetting::ClosePeriod {
                    cutoff,
                    name,
                    figures,
                    days,
                },
            )
            .await?;
    }
    wait_until_sealed(&call, service, cutoff).await;
    respond(&state, &call, cutoff).await
}

/// Until then, the reports call the period open.
pub(crate) async fn wait_until_sealed(call: &Call, service: &compliance_jobs::Service, cutoff: u64) {
    let is_complete = service.wait_until(|it| it.period(cutoff).is_some_and(|it| it.trial_balance.is_some()));
    wait_for_follow_up(call, is_complete).await;
}
