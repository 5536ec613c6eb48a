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
    /// SHA-256 of all balances at the cut-off, by booking time. Absent while the trial balance is being computed.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub sha256: Option<String>,
    /// SHA-256 of what the reports show: all totals by accounting date, and the period's days, chart, settings and rates. Absent
    /// while it is being computed, and if the period was closed before rules version 10.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub seal: Option<String>,
    /// The zone of its days. Present for a period that gets a seal.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub time_zone: Option<String>,
    /// True if a restore or a replay has affected it. `getPeriod` then compares the books with the seal.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub restored: bool,
}

/// A closed period with its trial balance.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
pub struct ClosedPeriod {
    #[serde(flatten)]
    pub summary: PeriodSummary,
    /// Each ledger that had accounts before the cut-off, by booking time.
    pub ledgers: Vec<PeriodLedger>,
    /// The sealed totals by accounting date, which the reports show.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub figures: Vec<CodeFigures>,
    /// True if the books no longer hold what was sealed, because history was lost and not replayed in full.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub differs_from_seal: bool,
}

/// The posted totals of an account code by accounting date, in minor units.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
pub struct CodeFigures {
    /// The ledger's number.
    pub ledger: u32,
    /// The account code.
    pub code: u32,
    /// All debits up to the cut-off.
    pub debits: Decimal,
    /// All credits up to the cut-off.
    pub credits: Decimal,
}

/// What to check before a period is closed.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
pub struct CloseChecklist {
    /// The first time in the period, in nanoseconds since 1970.
    pub from: Uint64,
    /// The first time after the period.
    pub cutoff: Uint64,
    /// Its last day, such as 2026-11-30.
    pub last_day: String,
    /// The bank's time zone.
    pub time_zone: String,
    /// What the close would seal.
    pub figures: Vec<CodeFigures>,
    /// The codes with entries that the chart of accounts lacks. They prevent the close, unless `has_chart` is false.
    pub unclassified_codes: Vec<u32>,
    /// Whether the chart has any code.
    pub has_chart: bool,
    /// The open proposals with an accounting date in the period. The close outdates them.
    pub dated_proposals: Vec<Uint64>,
    /// The clearing accounts with breaks in or before the period that are still open.
    pub accounts_with_breaks: Vec<Decimal>,
    /// The currencies with entries that have no rate for the last day, if there is a reporting currency.
    pub currencies_without_rate: Vec<String>,
    /// Whether the period may lack entries of lost history, because its replay has not begun or not ended.
    pub awaits_replay: bool,
    /// The closed periods whose figures differ from their seals. This period opens with those figures.
    pub differing_periods: Vec<String>,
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
    /// The zone of a month or a day, such as `Asia/Almaty`. It must give the same cut-off as the bank's time zone, which is the default.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub time_zone: Option<String>,
    /// A name for people. Default: the text of `through`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub name: Option<AccountName>,
}
