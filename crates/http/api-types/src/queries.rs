//! Lookups and queries of accounts and transfers.

use crate::values::{Id, Timestamp, Uint64, names};
use schemars::JsonSchema;
use serde::Serialize;

named_enum! {
    /// The order of a query's results.
    Order {
        NewestFirst = "newest_first",
        OldestFirst = "oldest_first",
    }
}

/// The ids to look up.
#[derive(Clone, Debug, Serialize, JsonSchema)]
#[schemars(deny_unknown_fields)]
pub struct Lookup {
    /// The ids.
    #[schemars(with = "Vec<names::Uint128>", length(min = 1, max = ledger::EVENTS_PER_REQUEST_MAX))]
    pub ids: Vec<Id>,
}

/// Filters that must all match. A filter that is 0 or omitted matches everything.
#[derive(Clone, Debug, Default, Serialize, JsonSchema)]
#[schemars(rename = "QueryTransfers", deny_unknown_fields)]
pub struct Query {
    /// For your own reference, such as an order.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub user_data_128: Option<Id>,
    /// For your own reference, such as a time.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub user_data_64: Option<Uint64>,
    /// For your own reference, such as a place.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub user_data_32: Option<u32>,
    /// The ledger.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub ledger: Option<u32>,
    /// The code.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub code: Option<u16>,
    /// The earliest timestamp, inclusive. Nanoseconds since 1970, or RFC 3339.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(with = "Option<Timestamp>")]
    pub timestamp_min: Option<Uint64>,
    /// The latest timestamp, inclusive. Nanoseconds since 1970, or RFC 3339.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(with = "Option<Timestamp>")]
    pub timestamp_max: Option<Uint64>,
    /// The maximum number of results. Default: 100.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(with = "Option<u16>", range(min = 1, max = ledger::EVENTS_PER_REQUEST_MAX))]
    pub limit: Option<u32>,
    /// The sort order. Default: `newest_first`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub order: Option<Order>,
    /// The `next_page` value of the previous page.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(regex(pattern = page_pattern('t')))]
    pub page: Option<String>,
}

/// The pattern of a page token, whose first letter tells accounts from transfers.
fn page_pattern(letter: char) -> String {
    format!("^{letter}[12][.]{}$", crate::values::schemas::DECIMAL_64_PATTERN)
}

/// A [`Query`] for accounts.
pub enum QueryAccounts {}

impl JsonSchema for QueryAccounts {
    fn schema_name() -> std::borrow::Cow<'static, str> {
        "QueryAccounts".into()
    }

    fn json_schema(generator: &mut schemars::SchemaGenerator) -> schemars::Schema {
        let mut schema = Query::json_schema(generator);
        schema.ensure_object()["properties"]["page"]["pattern"] = page_pattern('a').into();
        schema
    }
}
