//! Handlers for closed periods.

use crate::shared::{invalid_field, parse_period, user_name, wait_for_follow_up, within};
use access::Access;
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
    ClosePeriod, ClosedPeriod, PeriodLedger, PeriodList, PeriodSummary, PeriodSums,
};
use api_types::values::{Decimal, Uint64};
use auth::{Permission, action};
use compliance::{ClosedLedger, ClosedLine};
use controls::compliance::{ComplianceRefusal, ComplianceSetting, Period};
use jiff::civil::Date;

#[rustfmt::skip]
pub(crate) fn endpoints() -> Vec<Endpoint> {
    vec![
        Operation::new(Writer, Permission::ReadBooks, "listPeriods", "List the closed periods. You must be allowed to read all books.")
            .with_targets(action::LEDGERS_AND_ACCOUNTS)
            .rest(RestBinding::new("GET", "/v1/periods"))
            .handler(list),
        Operation::new(Writer, Permission::ReadBooks, "getPeriod", "Get a closed period's trial balance. You must be allowed to read all books.")
            .with_targets(action::LEDGERS_AND_ACCOUNTS)
            .rest(RestBinding::new("GET", "/v1/periods/{cutoff}").parameters(&["PeriodCutoff"]).error_statuses(&[404]))
            .handler(get),
        Operation::new(Writer, Permission::CloseBooks, "closePeriod", "Fix a cut-off and its trial balance. Nothing can be backdated before it any more.")
            .changes_state().long_running()
            .rest(RestBinding::new("POST", "/v1/periods").max_body_bytes(SMALL_BODY_BYTES_MAX).error_statuses(&[422]))
            .handler(close),
    ]
}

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

async fn list(state: ApiState, call: Call, input: Input) -> RestResult<PeriodList> {
    params::parse_query(input.uri.query(), &[])?;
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

async fn respond(state: &ApiState, call: &Call, cutoff: u64) -> RestResult<ClosedPeriod> {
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

async fn get(state: ApiState, call: Call, input: Input) -> RestResult<ClosedPeriod> {
    params::parse_query(input.uri.query(), &[])?;
    respond(&state, &call, params::uint64("cutoff", Some(&input.path_value))?).await
}

fn parse_cutoff(body: &ClosePeriod, state: &ApiState) -> Result<u64, ApiError> {
    let through = body.through.trim();
    if through == "now" {
        // The writer's clock may be slightly behind this reading.
        let recently = state.gateway.clock().trusted_now().0 - 1_000_000_000;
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

async fn close(state: ApiState, call: Call, mut input: Input<ClosePeriod>) -> RestResult<ClosedPeriod> {
    let body = input.read(&state, &call).await?;
    let service = state.gateway.compliance_service(call.auth_request())?;
    let period: ClosePeriod = body.parse()?;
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
