//! Handlers for alerts and logs. They validate the parameters, and pass the question to a monitoring host.

use api::error::ApiError;
use api::operations::RequiredNode::AnyNode;
use api::operations::{Operation, RestBinding};
use api::rest::endpoint::Endpoint;
use api::rest::input::Input;
use api::rest::params::{self, flag};
use api::rest::reply::{RestResult, with_content_type};
use api::service::call::Call;
use api::service::state::ApiState;
use api_types::diagnostics::{AlertContext, AlertList, LOG_LEVELS, LogLines, LogVolume};
use gateway::Permission;
use jiff::{SignedDuration, Timestamp};

const DEFAULT_PERIOD: SignedDuration = SignedDuration::from_hours(1);
/// Every host reads its logs for the whole period.
const PERIOD_MAX: SignedDuration = SignedDuration::from_hours(24);
/// The pattern that [`name`] enforces.
pub(crate) const NAME_PATTERN: &str = "^[A-Za-z0-9][-A-Za-z0-9_.]{0,127}$";
pub(crate) const TRACE_ID_PATTERN: &str = "^[0-9a-f]{32}$";

#[rustfmt::skip]
pub(crate) fn endpoints() -> Vec<Endpoint> {
    vec![
        Operation::new(AnyNode, Permission::Watch, "listAlerts", "List the alerts of the last day.")
            .rest(RestBinding::new("GET", "/cluster/alerts")
                .parameters(&["OnlyFiring"]).error_statuses(&[400, 404, 503]))
            .handler(list_alerts),
        Operation::new(AnyNode, Permission::Watch, "getAlert", "Get an alert's likely cause, and the events and log lines around its start.")
            .rest(RestBinding::new("GET", "/cluster/alerts/{name}")
                .parameters(&["AlertName", "AlertTime", "HostFilter"]).error_statuses(&[400, 404, 503]))
            .handler(get_alert),
        Operation::new(AnyNode, Permission::Watch, "listLogLines", "List the newest 500 matching log lines of all hosts and services.")
            .rest(RestBinding::new("GET", "/cluster/logs")
                .parameters(&["LogsSince", "LogsUntil", "LogLevel", "HostFilter", "ServiceFilter", "TraceFilter", "OnlyRequests"])
                .error_statuses(&[400, 404, 503]))
            .handler(list_log_lines),
        Operation::new(AnyNode, Permission::Watch, "getLogVolume", "Count the log lines of all hosts by level over a period.")
            .rest(RestBinding::new("GET", "/cluster/logs/volume")
                .parameters(&["LogsSince", "LogsUntil"]).error_statuses(&[400, 404, 503]))
            .handler(get_log_volume),
    ]
}

async fn list_alerts(state: ApiState, call: Call, input: Input) -> RestResult<AlertList> {
    let [firing] = params::parse_query(input.uri.query(), &["firing"])?;
    let firing = flag("firing", firing.as_deref())?;
    ask_monitor(&state, &call, format!("/api/alerts?firing={firing}")).await
}

async fn get_alert(state: ApiState, call: Call, input: Input) -> RestResult<AlertContext> {
    let alert = input.path_value;
    let [at, host] = params::parse_query(input.uri.query(), &["at", "host"])?;
    let at = time("at", at.as_deref())?.unwrap_or_else(Timestamp::now);
    let (alert, host) = (name("name", Some(&alert))?, name("host", host.as_deref())?);
    let path = format!("/api/alerts/{alert}?at={}&host={host}", at.as_second());
    ask_monitor(&state, &call, path).await
}

async fn list_log_lines(state: ApiState, call: Call, input: Input) -> RestResult<LogLines> {
    let names = [
        "since", "until", "level", "host", "service", "trace_id", "requests",
    ];
    let values = params::parse_query(input.uri.query(), &names)?;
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

async fn get_log_volume(state: ApiState, call: Call, input: Input) -> RestResult<LogVolume> {
    let [since, until] = params::parse_query(input.uri.query(), &["since", "until"])?;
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

pub(crate) async fn ask_monitor<T>(state: &ApiState, call: &Call, path: String) -> RestResult<T> {
    send_to_monitor(state, call, path, None).await
}

pub(crate) async fn send_to_monitor<T>(
    state: &ApiState,
    call: &Call,
    path: String,
    body: Option<String>,
) -> RestResult<T> {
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

pub(crate) fn time(parameter: &str, text: Option<&str>) -> Result<Option<Timestamp>, ApiError> {
    let convert = |time: ledger::TimestampNs| {
        Timestamp::from_nanosecond(time.0.into()).expect("64 bits of nanoseconds end in the year 2554")
    };
    Ok(params::timestamp(parameter, text)?.map(convert))
}

/// Validates the name of an alert, host or service, so that it needs no escaping in a URL. An absent name is
/// returned as `""`.
pub(crate) fn name<'a>(parameter: &str, text: Option<&'a str>) -> Result<&'a str, ApiError> {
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
