//! The time zone that defines the bank's day.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// The bank's time zone.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
pub struct BankTimeZone {
    /// The IANA name, such as `Asia/Almaty`.
    pub time_zone: String,
    /// Whether it was set. Otherwise it is the zone of the stored payment mapping, or UTC.
    pub is_set: bool,
}

/// A new time zone.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct SetTimeZone {
    /// `UTC`, or an IANA name such as `Asia/Almaty`.
    pub time_zone: String,
}
