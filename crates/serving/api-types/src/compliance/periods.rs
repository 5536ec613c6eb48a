//! Closed periods and their trial balances.

use crate::values::{AccountName, Decimal, Uint64};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// Closed periods.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
pub struct PeriodList {
    /// Newest first.
    pub periods: Vec<PeriodSummary>,
}

/// A closed period.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
pub struct PeriodSummary {
    /// The first time after the period, in nanoseconds since 1970. It identifies the period.
    pub cutoff: Uint64,
    /// Its name.
    pub name: String,
    /// When it was closed, in nanoseconds since 1970.
    pub closed: Uint64,
    /// Who closed it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub closed_by: Option<String>,
    /// SHA-256 of all balances at the cut-off. Absent while the trial balance is being computed.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub sha256: Option<String>,
}

/// A closed period with its trial balance.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
pub struct ClosedPeriod {
    #[serde(flatten)]
    pub summary: PeriodSummary,
    /// Each ledger that had accounts before the cut-off.
    pub ledgers: Vec<PeriodLedger>,
}

/// One ledger's trial balance at a cut-off.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
pub struct PeriodLedger {
    /// The ledger's number.
    pub ledger: u32,
    /// Whether debits equal credits.
    pub balanced: bool,
    /// The sums over all accounts.
    pub totals: PeriodSums,
    /// The sums of each account code.
    pub by_code: Vec<PeriodSums>,
}

/// Sums over accounts, in minor units.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
pub struct PeriodSums {
    /// The account code. Absent in a ledger's totals.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub code: Option<u32>,
    /// The number of accounts.
    pub accounts: u32,
    /// Reserved debits.
    pub debits_pending: Decimal,
    /// Posted debits.
    pub debits_posted: Decimal,
    /// Reserved credits.
    pub credits_pending: Decimal,
    /// Posted credits.
    pub credits_posted: Decimal,
}

/// A period to close. It cannot be reopened.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct ClosePeriod {
    /// The period's last month (`2026-11`), day (`2026-11-30`) or time (RFC 3339), or `now`.
    pub through: String,
    /// The zone of a month or a day, such as `Asia/Almaty`. Default: the bank's time zone.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub time_zone: Option<String>,
    /// A name for people. Default: the text of `through`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub name: Option<AccountName>,
}
