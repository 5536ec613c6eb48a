//! Handlers for closed periods.

use super::{invalid_field, parse_period, wait_for_follow_up, within};
use crate::error::ApiError;
use crate::rest::cases::user_name;
use crate::rest::deserializer::from_body;
use crate::rest::handlers::{BufferedRequest, RestResult, json_response};
use crate::rest::params;
use crate::service::call::Call;
use crate::service::state::ApiState;
use access::Access;
use api_types::compliance::periods::{
    ClosePeriod, ClosedPeriod, PeriodLedger, PeriodList, PeriodSummary, PeriodSums,
};
use api_types::values::{Decimal, Uint64};
use axum::extract::{Path, RawQuery, Request, State};
use compliance::{ClosedLedger, ClosedLine};
use controls::compliance::{ComplianceRefusal, ComplianceSetting, Period};
use jiff::civil::Date;
use node::SystemClock;

fn period_summary(access: &Access, cutoff: u64, period: &Period) -> PeriodSummary {
    PeriodSummary {
        cutoff: Uint64(cutoff),
        name: period.name.clone(),
        closed: Uint64(period.closed.at),
        closed_by: user_name(access, period.closed.by),
        sha256: period.trial_balance.as_ref().map(|(_, sha256)| sha256.clone()),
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

fn period_ledger(ClosedLedger { ledger, lines }: ClosedLedger) -> PeriodLedger {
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

pub(in crate::rest) async fn list(
    State(state): State<ApiState>,
    RawQuery(query): RawQuery,
    call: Call,
) -> RestResult {
    params::parse_query(query.as_deref(), &[])?;
    state.gateway.compliance_service(call.auth_request())?;
    let (controls, access) = (
        state.gateway.controls(call.auth_request())?,
        state.gateway.access(),
    );
    let periods = controls.compliance().periods().rev();
    json_response(&PeriodList {
        periods: periods
            .map(|(cutoff, it)| period_summary(&access, *cutoff, it))
            .collect(),
    })
}

async fn respond(state: &ApiState, call: &Call, cutoff: u64) -> RestResult {
    let service = state.gateway.compliance_service(call.auth_request())?;
    let controls = state.gateway.controls(call.auth_request())?;
    let period = controls
        .compliance()
        .period(cutoff)
        .ok_or(ApiError::NotFound("period"))?;
    let ledgers = match period.trial_balance {
        Some((stored_at, _)) => within(call, service.stored_trial_balance(stored_at)).await?,
        None => Vec::new(),
    };
    json_response(&ClosedPeriod {
        summary: period_summary(&state.gateway.access(), cutoff, period),
        ledgers: ledgers.into_iter().map(period_ledger).collect(),
    })
}

pub(in crate::rest) async fn get(
    State(state): State<ApiState>,
    Path(cutoff): Path<String>,
    RawQuery(query): RawQuery,
    call: Call,
) -> RestResult {
    params::parse_query(query.as_deref(), &[])?;
    respond(&state, &call, params::uint64("cutoff", Some(&cutoff))?).await
}

fn parse_cutoff(body: &ClosePeriod, state: &ApiState) -> Result<u64, ApiError> {
    let through = body.through.trim();
    if through == "now" {
        // The writer's clock may be slightly behind this reading.
        let recently = SystemClock::wall_clock_now().0 - 1_000_000_000;
        return Ok(recently.max(state.gateway.ledger_time().0 + 1));
    }
    // A year alone would be read as nanoseconds since 1970.
    if !through.contains('-') {
        return Err(invalid_field(
            "through",
            "must be a month, a day, an RFC 3339 time or now",
        ));
    }
    let month_end = format!("{through}-01")
        .parse::<Date>()
        .ok()
        .filter(|_| through.len() == 7);
    let month_end = month_end.map(|first| first.last_of_month().to_string());
    let bounds = [None, month_end.as_deref().or(Some(through))];
    let period = parse_period(state, bounds, body.time_zone.as_deref(), |error| {
        match error.parameter {
            "time_zone" => invalid_field("time_zone", error.text),
            _ => invalid_field("through", error.text),
        }
    })?;
    match period.is_shortened {
        true => Err(ApiError::ComplianceRefused(
            ComplianceRefusal::CutoffInFuture.to_string(),
        )),
        false => Ok(period.to.0 + 1),
    }
}

pub(in crate::rest) async fn close(
    State(state): State<ApiState>,
    call: Call,
    request: Request,
) -> RestResult {
    let input = BufferedRequest::read(&state, &call, request).await?;
    let service = state.gateway.compliance_service(call.auth_request())?;
    let period: ClosePeriod = from_body(&input.body)?;
    let cutoff = parse_cutoff(&period, &state)?;
    if state
        .gateway
        .controls(call.auth_request())?
        .compliance()
        .period(cutoff)
        .is_none()
    {
        let default_name = Some(period.through.trim())
            .filter(|text| *text != "now")
            .unwrap_or_default();
        let name = period.name.map_or_else(|| default_name.to_owned(), |name| name.0);
        state
            .gateway
            .set_compliance(
                call.auth_request(),
                ComplianceSetting::ClosePeriod { cutoff, name },
            )
            .await?;
    }
    let is_complete = service.wait_until(|it| it.period(cutoff).is_some_and(|it| it.trial_balance.is_some()));
    wait_for_follow_up(&call, is_complete).await;
    respond(&state, &call, cutoff).await
}
