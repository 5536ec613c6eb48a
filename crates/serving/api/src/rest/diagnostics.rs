//! Handlers for alerts and logs. They validate the parameters, and pass the question to a monitoring host.

use super::handlers::{RestResult, with_content_type};
use super::params::{self, flag};
use crate::error::ApiError;
use crate::service::call::Call;
use crate::service::state::ApiState;
use api_types::diagnostics::LOG_LEVELS;
use axum::extract::{Path, RawQuery, State};
use jiff::{SignedDuration, Timestamp};

const DEFAULT_PERIOD: SignedDuration = SignedDuration::from_hours(1);
/// Every host reads its logs for the whole period.
const PERIOD_MAX: SignedDuration = SignedDuration::from_hours(24);
/// The pattern that [`name`] enforces.
pub(super) const NAME_PATTERN: &str = "^[A-Za-z0-9][-A-Za-z0-9_.]{0,127}$";
pub(super) const TRACE_ID_PATTERN: &str = "^[0-9a-f]{32}$";

pub(super) async fn list_alerts(
    State(state): State<ApiState>,
    RawQuery(query): RawQuery,
    call: Call,
) -> RestResult {
    let [firing] = params::parse_query(query.as_deref(), &["firing"])?;
    let firing = flag("firing", firing.as_deref())?;
    ask_monitor(&state, &call, format!("/api/alerts?firing={firing}")).await
}

pub(super) async fn get_alert(
    State(state): State<ApiState>,
    Path(alert): Path<String>,
    RawQuery(query): RawQuery,
    call: Call,
) -> RestResult {
    let [at, host] = params::parse_query(query.as_deref(), &["at", "host"])?;
    let at = time("at", at.as_deref())?.unwrap_or_else(Timestamp::now);
    let (alert, host) = (name("name", Some(&alert))?, name("host", host.as_deref())?);
    let path = format!("/api/alerts/{alert}?at={}&host={host}", at.as_second());
    ask_monitor(&state, &call, path).await
}

pub(super) async fn list_log_lines(
    State(state): State<ApiState>,
    RawQuery(query): RawQuery,
    call: Call,
) -> RestResult {
    let names = [
        "since", "until", "level", "host", "service", "trace_id", "requests",
    ];
    let values = params::parse_query(query.as_deref(), &names)?;
    let [since, until, level, host, service, trace_id, requests] = values.each_ref().map(Option::as_deref);
    let (since, until) = period(since, until)?;
    let level = params::choice("level", level.or(Some("info")), &LOG_LEVELS.map(|it| (it, it)))?;
    let mut path = format!(
        "/api/lines?since={since}&until={until}&level={level}&host={}&service={}&requests={}",
        name("host", host)?,
        name("service", service)?,
        flag("requests", requests)?,
    );
    if let Some(id) = trace_id {
        if id.len() != 32 || !id.bytes().all(|byte| matches!(byte, b'0'..=b'9' | b'a'..=b'f')) {
            return Err(ApiError::invalid_parameter(
                "trace_id",
                "must be 32 hexadecimal digits in lower case",
            ));
        }
        path += &format!("&trace={id}");
    }
    ask_monitor(&state, &call, path).await
}

pub(super) async fn get_log_volume(
    State(state): State<ApiState>,
    RawQuery(query): RawQuery,
    call: Call,
) -> RestResult {
    let [since, until] = params::parse_query(query.as_deref(), &["since", "until"])?;
    let (since, until) = period(since.as_deref(), until.as_deref())?;
    ask_monitor(
        &state,
        &call,
        format!("/api/volume?since={since}&until={until}&level=info"),
    )
    .await
}

fn period(since: Option<&str>, until: Option<&str>) -> Result<(Timestamp, Timestamp), ApiError> {
    let until = time("until", until)?.unwrap_or_else(Timestamp::now);
    let since = time("since", since)?.unwrap_or(until - DEFAULT_PERIOD);
    if since > until || until.duration_since(since) > PERIOD_MAX {
        let problem = "must be at most 24 hours before `until`, and not after it";
        return Err(ApiError::invalid_parameter("since", problem));
    }
    Ok((since, until))
}

pub(super) async fn ask_monitor(state: &ApiState, call: &Call, path: String) -> RestResult {
    send_to_monitor(state, call, path, None).await
}

pub(super) async fn send_to_monitor(
    state: &ApiState,
    call: &Call,
    path: String,
    body: Option<String>,
) -> RestResult {
    let is_change = body.is_some();
    let answer = state.config.monitoring.ask_monitor(path, body);
    let timed_out = |_| match is_change {
        true => ApiError::ResponseLost,
        false => ApiError::MonitorUnreachable("the request's deadline passed".to_owned()),
    };
    let answer = tokio::time::timeout_at(call.deadline.into(), answer).await;
    Ok(with_content_type(
        answer.map_err(timed_out)??.into(),
        "application/json",
    ))
}

pub(super) fn time(parameter: &str, text: Option<&str>) -> Result<Option<Timestamp>, ApiError> {
    let convert = |time: ledger::TimestampNs| {
        Timestamp::from_nanosecond(time.0.into()).expect("64 bits of nanoseconds end in the year 2554")
    };
    Ok(params::timestamp(parameter, text)?.map(convert))
}

/// Validates the name of an alert, host or service, so that it needs no escaping in a URL. An absent name is
/// returned as `""`.
pub(super) fn name<'a>(parameter: &str, text: Option<&'a str>) -> Result<&'a str, ApiError> {
    let is_valid = |text: &str| {
        let is_allowed = |c: char| c.is_ascii_alphanumeric() || matches!(c, '-' | '_' | '.');
        text.len() <= 128
            && text.starts_with(|c: char| c.is_ascii_alphanumeric())
            && text.chars().all(is_allowed)
    };
    match text {
        Some(text) if !is_valid(text) => Err(ApiError::invalid_parameter(
            parameter,
            "must be at most 128 letters, digits, '-', '_' or '.', and start with a letter or digit",
        )),
        _ => Ok(text.unwrap_or_default()),
    }
}
