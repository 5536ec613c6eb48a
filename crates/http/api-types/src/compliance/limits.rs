//! Limits on the number and the sum of transfers.

use crate::values::{Decimal, Id, MinorUnits, ShortText};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// Whose limit it is. Give exactly one of `account_id`, `user` and `every`.
#[derive(Clone, Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct LimitOwner {
    /// The ledger. It is required unless an account is named.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub ledger: Option<u32>,
    /// The account whose debits count.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub account_id: Option<Id>,
    /// The user or service account whose transfers count.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub user: Option<ShortText>,
    /// `account` or `user`: the limit applies to each one separately, unless it has its own.
    #[schemars(extend("enum" = ["account", "user"]))]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub every: Option<String>,
}

/// A new limit. An omitted cap is unlimited, so a limit without caps exempts its owner.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct SetLimit {
    /// Whose limit it is.
    pub owner: LimitOwner,
    /// The most transfers in one UTC hour.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub hourly_count: Option<u32>,
    /// The largest sum in one UTC hour, in minor units.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub hourly_amount: Option<MinorUnits>,
    /// The most transfers in one day of the bank's time zone.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub daily_count: Option<u32>,
    /// The largest sum in one such day, in minor units.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub daily_amount: Option<MinorUnits>,
}

/// Limits.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
pub struct LimitList {
    /// Ordered by ledger.
    pub limits: Vec<LimitInForce>,
    /// The `offset` of the next page, if there is one.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub next_offset: Option<u32>,
}

/// A limit.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
pub struct LimitInForce {
    /// The ledger.
    pub ledger: u32,
    /// The account whose debits count.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub account_id: Option<Decimal>,
    /// The user whose transfers count.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub user: Option<String>,
    /// `account` or `user`, if the limit is the one for everybody in the ledger.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub every: Option<String>,
    /// The caps. An absent one is unlimited.
    pub caps: LimitFigures,
    /// The zone whose days the limit counts. Absent for a limit that was set without one, which counts UTC days.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub time_zone: Option<String>,
    /// What the account or the user has used in the current hour and day.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub used: Option<LimitFigures>,
}

/// Counts and sums per UTC hour and per day.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
pub struct LimitFigures {
    /// Transfers in an hour.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub hourly_count: Option<u32>,
    /// Minor units in an hour.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub hourly_amount: Option<Decimal>,
    /// Transfers in a day.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub daily_count: Option<u32>,
    /// Minor units in a day.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub daily_amount: Option<Decimal>,
}
