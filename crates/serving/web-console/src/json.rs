//! Converts the API's JSON to and from the types of `api_types`. Everything passes through a [`Value`], so that
//! each type is compiled for one serializer and one deserializer only.

use crate::problem::Problem;
use axum::http::StatusCode;
use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::Value;

/// Reads the response to a read.
pub(crate) fn parse<T: DeserializeOwned>(response: Value) -> Result<T, Problem> {
    serde_json::from_value(response).map_err(|_| Problem::from_status(StatusCode::BAD_GATEWAY))
}

/// Reads the response to a change. If it does not parse, the change may still have taken effect.
pub(crate) fn parse_outcome<T: DeserializeOwned>(response: Value) -> Result<T, Problem> {
    parse(response).map_err(|_| Problem::unreadable_outcome())
}

pub(crate) fn request_body(request: &impl Serialize) -> Result<Value, Problem> {
    serde_json::to_value(request).map_err(|_| Problem::from_status(StatusCode::BAD_REQUEST))
}

/// Accessors for responses that have no shared type. An absent field reads as empty, so never use them for money.
pub(crate) trait Json {
    /// A string field, or `""`.
    fn text(&self, field: &str) -> &str;
    /// An array field, or no items.
    fn list(&self, field: &str) -> &[Value];
    /// A whole number, whether the API sends it as a number or as a decimal string, or 0.
    fn number(&self, field: &str) -> u128;
    /// Whether an array field contains the string.
    fn has(&self, field: &str, item: &str) -> bool;
}

impl Json for Value {
    fn text(&self, field: &str) -> &str {
        self[field].as_str().unwrap_or_default()
    }

    fn list(&self, field: &str) -> &[Value] {
        self[field].as_array().map_or(&[], Vec::as_slice)
    }

    fn number(&self, field: &str) -> u128 {
        let number = self[field].as_u64().map(u128::from);
        number.or_else(|| self.text(field).parse().ok()).unwrap_or(0)
    }

    fn has(&self, field: &str, item: &str) -> bool {
        self.list(field).iter().any(|value| value == item)
    }
}
