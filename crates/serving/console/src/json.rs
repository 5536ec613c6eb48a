//! Accessors for the API's JSON. An absent field reads as empty, because policies can hide fields.

use serde_json::Value;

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
