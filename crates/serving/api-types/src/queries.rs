//! Lookups and queries of accounts and transfers.

use crate::values::{Id, Uint64};
use serde::Serialize;

named_enum! {
    /// The order of a query's results.
    Order {
        NewestFirst = "newest_first",
        OldestFirst = "oldest_first",
    }
}

/// The ids of accounts or transfers.
#[derive(Clone, Debug, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Lookup {
    pub ids: Vec<Id>,
}

/// A filter for accounts or transfers. A result matches every field that is given.
#[derive(Clone, Debug, Default, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Query {
    #[serde(skip_serializing_if = "Option::is_none")]
    pub user_data_128: Option<Id>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub user_data_64: Option<Uint64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub user_data_32: Option<u32>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub ledger: Option<u32>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub code: Option<u16>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub timestamp_min: Option<Uint64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub timestamp_max: Option<Uint64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub limit: Option<u32>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub order: Option<Order>,
    /// The `next_page` of the previous page.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub page: Option<String>,
}
