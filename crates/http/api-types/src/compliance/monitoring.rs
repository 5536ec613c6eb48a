//! The rules of transaction monitoring.

use crate::values::Decimal;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

pub use aml::{Rules, StructuringDecision};

/// The state of transaction monitoring.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
pub struct MonitoringStatus {
    /// Whether booked transfers are monitored.
    pub enabled: bool,
    /// The rules in force, or the defaults while monitoring is off.
    pub rules: Rules,
    /// The ledgers that need a threshold in `structuring.thresholds`, or an entry in `structuring.off_ledgers`.
    #[serde(default)]
    pub undecided_ledgers: Vec<u32>,
    /// While monitoring is on: the rules that are off, in all ledgers or in some.
    #[serde(default)]
    pub rules_off: Vec<String>,
    /// The accounts that seem to be the bank's own, and are not exempt. `GET` lists them while monitoring is off, and
    /// `PUT` when it enables monitoring.
    #[serde(default)]
    pub proposed_exempt_accounts: Vec<Decimal>,
    /// The open sanctions and monitoring cases that wait on disk, because they do not fit into memory.
    #[serde(default)]
    pub cases_on_disk: u32,
}

/// New rules for transaction monitoring.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct SetMonitoring {
    /// Whether to monitor booked transfers.
    pub enabled: bool,
    /// The rules. Default: those in force, or else the defaults. They need a decision about structuring for each ledger. If they
    /// omit `exempt_accounts` while approval is on, the proposal exempts the accounts that seem to be the bank's own.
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
