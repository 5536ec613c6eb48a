//! What handlers of several areas share: paging, periods, names of users, and waiting for background work.

use access_state::Access;
use api::error::{ApiError, ErrorLocation};
use api::rest::params;
use api::service::call::Call;
use api::service::state::ApiState;
use ledger::{ActorId, TimestampNs};
use payments::{PeriodError, StatementPeriod};
use std::time::Instant;

/// The size of a page of limits, freezes or breaks.
const PAGE_ITEMS: usize = 1_000;

/// The page that starts at the `offset` parameter, and the offset of the next page if there is one.
pub(crate) fn page<T>(
    items: impl Iterator<Item = T>,
    offset: Option<&str>,
) -> Result<(Vec<T>, Option<u32>), ApiError> {
    let offset = offset.map_or(Ok(0), |text| {
        params::small_integer("offset", text, i32::MAX as u32)
    })?;
    let mut items = items.skip(offset as usize);
    let page = items.by_ref().take(PAGE_ITEMS).collect();
    Ok((page, items.next().map(|_| offset + PAGE_ITEMS as u32)))
}

pub(crate) fn invalid_field(name: &str, detail: impl Into<String>) -> ApiError {
    ApiError::invalid_field(ErrorLocation::Pointer(format!("/{name}")), detail)
}

/// Parses a range of dates or times. The default zone is the bank's.
pub(crate) fn parse_period(
    state: &ApiState,
    bounds: [Option<&str>; 2],
    zone: Option<&str>,
    to_error: impl FnOnce(PeriodError) -> ApiError,
) -> Result<StatementPeriod, ApiError> {
    let bank = state.gateway.time_zone()?;
    let zone = zone.or(bank.name.as_deref());
    let now = state.gateway.now();
    StatementPeriod::parse(bounds, zone, now).map_err(to_error)
}

/// Like [`parse_period`], by the days of the financial reports: a closed day keeps the zone in which it was closed.
pub(crate) fn parse_accounting_period(
    state: &ApiState,
    [from, to]: [Option<&str>; 2],
    to_error: impl FnOnce(PeriodError) -> ApiError,
) -> Result<StatementPeriod, ApiError> {
    let mut period = parse_period(state, [from, to], None, to_error)?;
    let calendar = state.gateway.reads.accounting_calendar()?;
    let day = |text: Option<&str>| jiff::civil::Date::strptime("%F", text?.trim()).ok();
    if let Some(last) = day(to) {
        let now = state.gateway.now();
        let end = calendar.end_of(last).max(TimestampNs(1));
        (period.to, period.is_shortened) = (end.min(now), end > now);
    }
    if let Some(first) = day(from) {
        period.from = TimestampNs(calendar.before(first).0 + 1).min(period.to);
    }
    Ok(period)
}

/// Waits for compliance work until the request's deadline.
pub(crate) async fn within<T>(
    call: &Call,
    work: impl Future<Output = Result<T, compliance_jobs::ComplianceError>>,
) -> Result<T, ApiError> {
    let result = tokio::time::timeout_at(call.deadline.into(), work).await;
    Ok(result.or(Err(ApiError::DeadlineExceeded))??)
}

/// Waits a while for the background work that a committed change has started. The response says whether it is done.
pub(crate) async fn wait_for_follow_up(call: &Call, done: impl Future<Output = ()>) {
    let time_left = call.deadline.saturating_duration_since(Instant::now()) / 2;
    let _ = tokio::time::timeout(time_left.min(std::time::Duration::from_secs(20)), done).await;
}

pub(crate) fn user_name(access: &Access, number: u64) -> Option<String> {
    access.actor(ActorId(number.into())).map(|user| user.name.clone())
}
