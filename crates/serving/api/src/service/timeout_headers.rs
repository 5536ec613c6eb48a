//! Parses the headers in which a client states how long it will wait.

use super::number::parse_decimal;
use crate::error::{ApiError, ErrorLocation, is_grpc};
use axum::http::{HeaderMap, HeaderName};
use std::time::Duration;

/// Header: how long the client will wait, such as `5`, `5s` or `250ms`.
const REQUEST_TIMEOUT: HeaderName = HeaderName::from_static("request-timeout");
const GRPC_TIMEOUT: HeaderName = HeaderName::from_static("grpc-timeout");

/// How long the client will wait.
pub(crate) fn rest_timeout(headers: &HeaderMap, max: Duration) -> Result<Option<Duration>, ApiError> {
    let Some(value) = headers.get(REQUEST_TIMEOUT) else {
        return Ok(None);
    };
    let location = || ErrorLocation::Header("Request-Timeout");
    let max_ms = max.as_millis();
    let invalid_timeout = || {
        ApiError::invalid_field(
            location(),
            format!("must be seconds or milliseconds such as 5, 5s or 250ms, up to {max_ms}ms"),
        )
    };
    let text = value.to_str().map_err(|_| invalid_timeout())?;
    let (digits, ms_per_unit) = match text.strip_suffix("ms") {
        Some(digits) => (digits, 1),
        None => (text.strip_suffix('s').unwrap_or(text), 1_000),
    };
    let timeout_ms = parse_decimal(digits, 1_000_000_000).map_err(|_| invalid_timeout())? * ms_per_unit;
    if timeout_ms == 0 || timeout_ms > max_ms {
        return Err(invalid_timeout());
    }
    Ok(Some(Duration::from_millis(
        u64::try_from(timeout_ms).map_err(|_| invalid_timeout())?,
    )))
}

/// Replaces the client's timeout with what is left of it.
pub(crate) fn set_timeout(headers: &mut HeaderMap, timeout: Duration) {
    let timeout_ms = timeout.as_millis().clamp(1, 99_999_999);
    let (name, text) = match is_grpc(headers) {
        true => (GRPC_TIMEOUT, format!("{timeout_ms}m")),
        false => (REQUEST_TIMEOUT, format!("{timeout_ms}ms")),
    };
    headers.insert(name, text.try_into().expect("the text is ASCII"));
}

/// `grpc-timeout`: up to eight digits and a unit.
pub(crate) fn grpc_timeout(headers: &HeaderMap) -> Result<Option<Duration>, ApiError> {
    let Some(value) = headers.get(GRPC_TIMEOUT) else {
        return Ok(None);
    };
    let invalid_timeout = || {
        ApiError::invalid_field(
            ErrorLocation::Header("grpc-timeout"),
            "must be up to 8 digits followed by one of H, M, S, m, u, n",
        )
    };
    let text = value.to_str().map_err(|_| invalid_timeout())?;
    let (digits, unit) = text
        .split_at_checked(text.len().saturating_sub(1))
        .ok_or_else(invalid_timeout)?;
    if digits.is_empty() || digits.len() > 8 || !digits.bytes().all(|b| b.is_ascii_digit()) {
        return Err(invalid_timeout());
    }
    let count: u64 = digits.parse().map_err(|_| invalid_timeout())?;
    Ok(Some(match unit {
        "H" => Duration::from_secs(count * 3_600),
        "M" => Duration::from_secs(count * 60),
        "S" => Duration::from_secs(count),
        "m" => Duration::from_millis(count),
        "u" => Duration::from_micros(count),
        "n" => Duration::from_nanos(count),
        _ => return Err(invalid_timeout()),
    }))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn timeouts_follow_the_grpc_grammar() {
        let parse_timeout = |text: &'static str| {
            let mut metadata = HeaderMap::new();
            metadata.insert("grpc-timeout", text.parse().unwrap());
            grpc_timeout(&metadata)
        };
        assert_eq!(parse_timeout("5S"), Ok(Some(Duration::from_secs(5))));
        assert_eq!(parse_timeout("250m"), Ok(Some(Duration::from_millis(250))));
        assert_eq!(
            parse_timeout("99999999H"),
            Ok(Some(Duration::from_secs(99_999_999 * 3_600)))
        );
        for bad in ["", "S", "5", "123456789S", "-1S", "5s"] {
            assert!(parse_timeout(bad).is_err(), "{bad}");
        }
    }

    #[test]
    fn timeouts_are_seconds_or_milliseconds_within_the_bound() {
        let parse_timeout = |text: &str| {
            let mut headers = HeaderMap::new();
            headers.insert(REQUEST_TIMEOUT, text.parse().unwrap());
            rest_timeout(&headers, Duration::from_secs(300))
        };
        assert_eq!(parse_timeout("5"), Ok(Some(Duration::from_secs(5))));
        assert_eq!(parse_timeout("5s"), Ok(Some(Duration::from_secs(5))));
        assert_eq!(parse_timeout("250ms"), Ok(Some(Duration::from_millis(250))));
        for bad in ["0", "301", "1.5", "-1", "ms", "", "5m"] {
            assert!(parse_timeout(bad).is_err(), "{bad}");
        }
    }
}
