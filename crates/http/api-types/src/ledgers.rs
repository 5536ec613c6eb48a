//! Ledgers and their trial balances.

use crate::accounts::Totals;
use crate::values::{Decimal, Uint64, names};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// A ledger and its description.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
pub struct Ledger {
    /// The ledger's number.
    pub ledger: u32,
    /// The display name. Empty if the ledger has no description.
    pub name: String,
    /// The currency, such as EUR. Empty if the ledger has no description.
    pub currency: String,
    /// The number of decimal places to display: 2 if 1250 means 12.50.
    pub scale: u8,
}

/// All ledgers.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
pub struct LedgerList {
    /// Sorted by number.
    pub ledgers: Vec<Ledger>,
}

/// A ledger's display name and amount format. Omitted fields are unchanged.
#[derive(Clone, Debug, Default, Serialize, JsonSchema)]
#[schemars(deny_unknown_fields)]
pub struct DescribeLedger {
    /// At most 128 bytes.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub name: Option<String>,
    /// At most 16 bytes, such as EUR. Cannot be changed once set.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub currency: Option<String>,
    /// The number of decimal places, 0 to 18. Cannot be changed once set. Default: the currency's ISO 4217 value.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub scale: Option<u8>,
}

/// The result of describing a ledger.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
pub struct DescribeLedgerResult {
    /// `described`, `unchanged`, or the reason for the rejection.
    #[schemars(with = "names::DescribeLedgerResult")]
    pub result: String,
}

/// A ledger's totals at one height.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
pub struct TrialBalance {
    #[serde(flatten)]
    pub ledger: Ledger,
    /// The block height at which all values were read.
    #[schemars(with = "Uint64")]
    pub height: Decimal,
    /// The timestamp of the last event up to that height, in nanoseconds since 1970.
    #[schemars(with = "Uint64")]
    pub timestamp: Decimal,
    /// The number of accounts in the ledger.
    #[schemars(with = "Uint64")]
    pub accounts: Decimal,
    pub totals: Totals,
    /// Totals per account code, in ascending order.
    pub by_code: Vec<TrialBalanceLine>,
    /// True if your policies can hide accounts of this ledger. Only the readable ones are counted, so the sums need not balance.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub restricted: bool,
}

/// The totals of all accounts with one code.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
pub struct TrialBalanceLine {
    /// The accounts' code.
    pub code: u16,
    /// The number of accounts with this code.
    #[schemars(with = "Uint64")]
    pub accounts: Decimal,
    #[serde(flatten)]
    pub totals: Totals,
}
