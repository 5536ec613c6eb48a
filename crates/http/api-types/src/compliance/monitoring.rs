//! The rules of transaction monitoring.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

pub use aml::Rules;

/// The state of transaction monitoring.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
pub struct MonitoringStatus {
    /// Whether booked transfers are monitored.
    pub enabled: bool,
    /// The rules in force, or the defaults while monitoring is off.
    pub rules: Rules,
}

/// New rules for transaction monitoring.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct SetMonitoring {
    /// Whether to monitor booked transfers.
    pub enabled: bool,
    /// The rules. Default: those in force, or else the defaults.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub rules: Option<Rules>,
}

/// A run of monitoring rules over history.
#[derive(Clone, Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct RunBacktest {
    /// The rules. Default: those in force, or else the defaults.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub rules: Option<Rules>,
    /// The first date or time. Default: the beginning.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub from: Option<String>,
    /// The last date or time. Default: now.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub to: Option<String>,
}
