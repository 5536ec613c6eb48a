//! Parses path, query and header parameters, and rejects unknown ones. Performs no I/O.

use crate::error::ApiError;
use crate::rest::requests;
use crate::service::number::parse_decimal;
use crate::service::page::{self, Kind};
use crate::service::time;
use axum::http::{HeaderMap, header};
use ledger::{Code, LedgerId, TimestampNs};
use percent_encoding::percent_decode_str;
use std::borrow::Cow;

fn number(name: &str, text: &str, max: u128) -> Result<u128, ApiError> {
    parse_decimal(text, max).map_err(|detail| {
        ApiError::invalid_parameter(
            name,
            detail.unwrap_or_else(|| "must be a non-negative integer".to_owned()),
        )
    })
}

/// A number of at most 32 bits.
pub fn small_integer(name: &str, text: &str, max: u32) -> Result<u32, ApiError> {
    Ok(u32::try_from(number(name, text, u128::from(max))?).expect("`max` is a u32"))
}

/// An id in the path.
pub fn uint64(name: &str, text: Option<&str>) -> Result<u64, ApiError> {
    let text = text.ok_or_else(|| ApiError::invalid_parameter(name, "is missing"))?;
    Ok(number(name, text, u64::MAX.into())? as u64)
}

pub fn path_id(text: &str) -> Result<u128, ApiError> {
    parse_id("id", text)
}

pub fn parse_id(name: &str, text: &str) -> Result<u128, ApiError> {
    crate::service::number::parse_id(text).map_err(|detail| ApiError::invalid_parameter(name, detail))
}

/// Parses a query string into the order of `known_names`. Unknown and duplicate parameters are rejected.
pub fn parse_query<'a, const N: usize>(
    query: Option<&'a str>,
    known_names: &[&str; N],
) -> Result<[Option<Cow<'a, str>>; N], ApiError> {
    let mut slots = [const { None }; N];
    for pair in query
        .unwrap_or_default()
        .split('&')
        .filter(|pair| !pair.is_empty())
    {
        let (name, value) = pair.split_once('=').unwrap_or((pair, ""));
        let name = percent_decode(name)
            .ok_or_else(|| ApiError::invalid_parameter(name, "has invalid percent-encoding"))?;
        let Some(slot) = known_names.iter().position(|known| *known == name) else {
            return Err(ApiError::invalid_parameter(&name, "is not a known parameter"));
        };
        let value = percent_decode(value)
            .ok_or_else(|| ApiError::invalid_parameter(&name, "has invalid percent-encoding"))?;
        if slots[slot].replace(value).is_some() {
            return Err(ApiError::invalid_parameter(&name, "is given twice"));
        }
    }
    Ok(slots)
}

/// Borrows the values. An empty one is kept, so that its parser rejects it.
pub fn given<'a, const N: usize>(values: &'a [Option<Cow<'_, str>>; N]) -> [Option<&'a str>; N] {
    values.each_ref().map(Option::as_deref)
}

/// Treats empty values as absent, because a form sends its empty fields.
pub fn present<'a, const N: usize>(values: &'a [Option<Cow<'_, str>>; N]) -> [Option<&'a str>; N] {
    values
        .each_ref()
        .map(|value| value.as_deref().filter(|text| !text.is_empty()))
}

/// The value that `text` names, or the first of `choices` without a text.
pub fn choice<T: Copy>(name: &str, text: Option<&str>, choices: &[(&str, T)]) -> Result<T, ApiError> {
    let found = choices
        .iter()
        .find(|(known, _)| text.is_none_or(|text| text == *known));
    found.map(|(_, value)| *value).ok_or_else(|| {
        let names: Vec<&str> = choices.iter().map(|(known, _)| *known).collect();
        ApiError::invalid_parameter(name, format!("must be one of {}", names.join(", ")))
    })
}

/// A boolean that is false by default.
pub fn flag(name: &str, text: Option<&str>) -> Result<bool, ApiError> {
    choice(name, text, &[("false", false), ("true", true)])
}

/// Decodes percent escapes. A plus sign is kept, so that RFC 3339 offsets need no escaping.
fn percent_decode(text: &str) -> Option<Cow<'_, str>> {
    // The library would keep a malformed escape as it is.
    let is_escape = |rest: &str| rest.bytes().take(2).filter(u8::is_ascii_hexdigit).count() == 2;
    if !text.split('%').skip(1).all(is_escape) {
        return None;
    }
    percent_decode_str(text).decode_utf8().ok()
}

/// The query parameters for listing an account's transfers.
pub const ACCOUNT_TRANSFERS_PARAMETERS: [&str; 12] = [
    "debits",
    "credits",
    "user_data_128",
    "user_data_64",
    "user_data_32",
    "ledger",
    "code",
    "timestamp_min",
    "timestamp_max",
    "limit",
    "order",
    "page",
];

/// Parses the query for an account's transfers into (include debits, include credits, other filters).
pub(crate) fn account_transfers_query(text: Option<&str>) -> Result<(bool, bool, history::Filter), ApiError> {
    let values = parse_query(text, &ACCOUNT_TRANSFERS_PARAMETERS)?;
    let value = |name: &str| {
        let index = ACCOUNT_TRANSFERS_PARAMETERS
            .iter()
            .position(|known| *known == name)
            .expect("the name is in the table");
        values[index].as_deref()
    };
    let flag = |name: &str| match value(name) {
        None | Some("true") => Ok(true),
        Some("false") => Ok(false),
        Some(_) => Err(ApiError::invalid_parameter(name, "must be true or false")),
    };
    let u32_or_zero = |name: &str, max: u32| value(name).map_or(Ok(0), |text| small_integer(name, text, max));
    let u128_or_zero = |name: &str, max: u128| value(name).map_or(Ok(0), |text| number(name, text, max));
    let (debits, credits) = (flag("debits")?, flag("credits")?);
    if !debits && !credits {
        return Err(ApiError::invalid_parameter(
            "debits",
            history::FilterError::NoSideSelected.to_string(),
        ));
    }
    let mut filter = history::Filter {
        account: None,
        user_data_128: value("user_data_128").map_or(Ok(0), |text| parse_id("user_data_128", text))?,
        user_data_64: u64::try_from(u128_or_zero("user_data_64", u128::from(u64::MAX))?)
            .expect("the value fits u64"),
        user_data_32: u32_or_zero("user_data_32", u32::MAX)?,
        ledger: LedgerId(u32_or_zero("ledger", u32::MAX)?),
        code: Code(u16::try_from(u32_or_zero("code", u32::from(u16::MAX))?).expect("the code fits u16")),
        timestamp_min: timestamp("timestamp_min", value("timestamp_min"))?.unwrap_or_default(),
        timestamp_max: timestamp("timestamp_max", value("timestamp_max"))?.unwrap_or_default(),
        limit: match value("limit") {
            Some(text) => small_integer("limit", text, u32::MAX)?,
            None => page::LIMIT_DEFAULT,
        },
        order: match value("order") {
            Some(text) => requests::parse_order(text)
                .ok_or_else(|| ApiError::invalid_parameter("order", requests::EXPECTED_ORDER))?,
            None => history::Order::default(),
        },
        after: None,
    };
    if let Some(text) = value("page") {
        let token = page::parse(text, Kind::Transfers);
        token
            .ok_or_else(|| ApiError::invalid_parameter("page", page::INVALID_PAGE_TOKEN))?
            .apply_to(&mut filter);
    }
    filter.validate().map_err(|error| {
        let name = if error == history::FilterError::LimitOutOfRange {
            "limit"
        } else {
            "timestamp_min"
        };
        ApiError::invalid_parameter(name, error.to_string())
    })?;
    Ok((debits, credits, filter))
}

/// Parses an optional timestamp.
pub fn timestamp(name: &str, text: Option<&str>) -> Result<Option<TimestampNs>, ApiError> {
    text.map(|text| time::parse(text).map_err(|detail| ApiError::invalid_parameter(name, detail)))
        .transpose()
}

/// Whether the body is declared to be JSON.
pub(crate) fn is_json(headers: &HeaderMap) -> bool {
    has_media_type(headers, "application/json")
}

/// Whether the body is declared to be a file. A form on another site cannot send any of these types.
pub(crate) fn is_file(headers: &HeaderMap) -> bool {
    [
        "application/octet-stream",
        "application/xml",
        "text/xml",
        "text/csv",
    ]
    .iter()
    .any(|known| has_media_type(headers, known))
}

fn has_media_type(headers: &HeaderMap, expected: &str) -> bool {
    headers
        .get(header::CONTENT_TYPE)
        .and_then(|value| value.to_str().ok())
        .and_then(|value| value.split(';').next())
        .is_some_and(|media_type| media_type.trim().eq_ignore_ascii_case(expected))
}

/// Parses a count from `min` to `max`.
pub fn count_parameter(
    name: &str,
    text: Option<&str>,
    [min, default, max]: [u32; 3],
) -> Result<u32, ApiError> {
    let count = text.map_or(Ok(default), |text| small_integer(name, text, u32::MAX))?;
    match (min..=max).contains(&count) {
        true => Ok(count),
        false => Err(ApiError::invalid_parameter(
            name,
            format!("must be from {min} to {max}"),
        )),
    }
}

/// Fuzzing entry point for query strings.
pub fn fuzz(bytes: &[u8]) -> Option<ApiError> {
    let text = std::str::from_utf8(bytes).ok()?;
    account_transfers_query(Some(text)).err()
}

#[cfg(test)]
mod tests {
    use super::*;
    use axum::http::HeaderValue;

    fn headers_with(name: &'static str, value: &'static str) -> HeaderMap {
        HeaderMap::from_iter([(name.parse().unwrap(), HeaderValue::from_static(value))])
    }

    #[test]
    fn unknown_and_duplicate_parameters_are_rejected_by_name() {
        let error_for = |text| account_transfers_query(Some(text)).unwrap_err().to_string();
        assert_eq!(error_for("limt=5"), "limt: is not a known parameter");
        assert_eq!(error_for("limit=5&limit=5"), "limit: is given twice");
        for query in ["limit=%zz", "limit=5%", "limit=%3", "limit=%%35", "limit=%ff"] {
            assert_eq!(error_for(query), "limit: has invalid percent-encoding");
        }
        assert!(error_for("debits=false&credits=false").starts_with("debits: at least one"));
        assert!(error_for("limit=0").starts_with("limit: limit must be"));
        assert!(error_for("timestamp_min=2&timestamp_max=1").starts_with("timestamp_min: "));
        let (debits, credits, filter) =
            account_transfers_query(Some("credits=false&order=oldest%5ffirst&")).unwrap();
        assert!(debits && !credits);
        assert_eq!(filter.order, history::Order::OldestFirst);
    }

    #[test]
    fn only_the_json_content_type_is_accepted() {
        assert!(is_json(&headers_with(
            "content-type",
            "application/json; charset=utf-8"
        )));
        assert!(is_json(&headers_with("content-type", "Application/JSON")));
        assert!(!is_json(&headers_with("content-type", "text/plain")));
        assert!(!is_json(&HeaderMap::new()));
    }
}
