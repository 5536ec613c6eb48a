//! Handlers for closed periods.

use super::{invalid_field, parse_period, wait_for_follow_up, within};
use crate::error::ApiError;
use crate::rest::cases::user_name;
use crate::rest::deserializer::from_body;
use crate::rest::handlers::{BufferedRequest, RestResult, json_response};
use crate::rest::params;
use crate::rest::values::{AccountName, Uint64};
use crate::rest::views::Decimal;
use crate::service::call::Call;
use crate::service::state::ApiState;
use access::Access;
use axum::extract::{Path, RawQuery, Request, State};
use compliance::{ClosedLedger, ClosedLine};
use controls::compliance::{ComplianceRefusal, ComplianceSetting, Period};
use jiff::civil::Date;
use node::SystemClock;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// Closed periods.
#[derive(Serialize, JsonSchema)]
pub(in crate::rest) struct PeriodList {
    /// Newest first.
    periods: Vec<PeriodSummary>,
}

/// A closed period.
#[derive(Serialize, JsonSchema)]
struct PeriodSummary {
    /// The first time after the period, in nanoseconds since 1970. It identifies the period.
    cutoff: Uint64,
    /// Its name.
    name: String,
    /// When it was closed, in nanoseconds since 1970.
    closed: Uint64,
    /// Who closed it.
    #[serde(skip_serializing_if = "Option::is_none")]
    closed_by: Option<String>,
    /// SHA-256 of all balances at the cut-off. Absent while the trial balance is being computed.
    #[serde(skip_serializing_if = "Option::is_none")]
    sha256: Option<String>,
}

/// A closed period with its trial balance.
#[derive(Serialize, JsonSchema)]
pub(in crate::rest) struct ClosedPeriod {
    #[serde(flatten)]
    summary: PeriodSummary,
    /// Each ledger that had accounts before the cut-off.
    ledgers: Vec<PeriodLedger>,
}

/// One ledger's trial balance at a cut-off.
#[derive(Serialize, JsonSchema)]
struct PeriodLedger {
    /// The ledger's number.
    ledger: u32,
    /// Whether debits equal credits.
    balanced: bool,
    /// The sums over all accounts.
    totals: PeriodSums,
    /// The sums of each account code.
    by_code: Vec<PeriodSums>,
}

/// Sums over accounts, in minor units.
#[derive(Serialize, JsonSchema)]
struct PeriodSums {
    /// The account code. Absent in a ledger's totals.
    #[serde(skip_serializing_if = "Option::is_none")]
    code: Option<u32>,
    /// The number of accounts.
    accounts: u32,
    /// Reserved debits.
    debits_pending: Decimal,
    /// Posted debits.
    debits_posted: Decimal,
    /// Reserved credits.
    credits_pending: Decimal,
    /// Posted credits.
    credits_posted: Decimal,
}

impl PeriodSummary {
    fn new(access: &Access, cutoff: u64, period: &Period) -> Self {
        Self {
            cutoff: Uint64(cutoff),
            name: period.name.clone(),
            closed: Uint64(period.closed.at),
            closed_by: user_name(access, period.closed.by),
            sha256: period.trial_balance.as_ref().map(|(_, sha256)| sha256.clone()),
        }
    }
}

impl PeriodSums {
    fn of(lines: &[ClosedLine], code: Option<u16>) -> Self {
        let sum = |index: usize| {
            Decimal(
                lines
                    .iter()
                    .fold(0, |sum: u128, line| sum.saturating_add(line.sums[index])),
            )
        };
        Self {
            code: code.map(u32::from),
            accounts: lines.iter().map(|line| line.accounts).sum(),
            debits_pending: sum(0),
            debits_posted: sum(1),
            credits_pending: sum(2),
            credits_posted: sum(3),
        }
    }
}

impl From<ClosedLedger> for PeriodLedger {
    fn from(ClosedLedger { ledger, lines }: ClosedLedger) -> Self {
        let totals = PeriodSums::of(&lines, None);
        Self {
            ledger,
            balanced: (totals.debits_posted.0, totals.debits_pending.0)
                == (totals.credits_posted.0, totals.credits_pending.0),
            totals,
            by_code: lines
                .iter()
                .map(|line| PeriodSums::of(&[*line], Some(line.code)))
                .collect(),
        }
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
            .map(|(cutoff, it)| PeriodSummary::new(&access, *cutoff, it))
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
        summary: PeriodSummary::new(&state.gateway.access(), cutoff, period),
        ledgers: ledgers.into_iter().map(Into::into).collect(),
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

/// A period to close. It cannot be reopened.
#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(in crate::rest) struct ClosePeriod {
    /// The period's last month (`2026-11`), day (`2026-11-30`) or time (RFC 3339), or `now`.
    through: String,
    /// The zone of a month or a day, such as `Asia/Almaty`. Default: that of the payment mapping, or UTC.
    time_zone: Option<String>,
    /// A name for people. Default: the text of `through`.
    name: Option<AccountName>,
}

impl ClosePeriod {
    fn cutoff(&self, state: &ApiState) -> Result<u64, ApiError> {
        let through = self.through.trim();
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
        let period = parse_period(state, bounds, self.time_zone.as_deref(), |error| {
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
}

pub(in crate::rest) async fn close(
    State(state): State<ApiState>,
    call: Call,
    request: Request,
) -> RestResult {
    let input = BufferedRequest::read(&state, &call, request).await?;
    let service = state.gateway.compliance_service(call.auth_request())?;
    let period: ClosePeriod = from_body(&input.body)?;
    let cutoff = period.cutoff(&state)?;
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
