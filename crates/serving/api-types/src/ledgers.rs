//! Ledgers and their trial balances.

use crate::accounts::Totals;
use crate::values::Decimal;
use serde::{Deserialize, Serialize};

/// A ledger and its description.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Ledger {
    pub ledger: u32,
    pub name: String,
    pub currency: String,
    /// The number of decimal places.
    pub scale: u8,
}

/// The ledgers that the caller may read.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct LedgerList {
    pub ledgers: Vec<Ledger>,
}

/// A ledger's new description. An omitted field keeps its value, or defaults from the currency.
#[derive(Clone, Debug, Default, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct DescribeLedger {
    #[serde(skip_serializing_if = "Option::is_none")]
    pub name: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub currency: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub scale: Option<u8>,
}

/// The result of describing a ledger.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct DescribeLedgerResult {
    pub result: String,
}

/// A ledger's totals at one height.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct TrialBalance {
    #[serde(flatten)]
    pub ledger: Ledger,
    pub height: Decimal,
    pub timestamp: Decimal,
    /// The number of accounts.
    pub accounts: Decimal,
    pub totals: Totals,
    pub by_code: Vec<TrialBalanceLine>,
    /// Whether a policy may have hidden accounts, so that the totals need not balance.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub restricted: bool,
}

/// The totals of the accounts with one code.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct TrialBalanceLine {
    pub code: u16,
    /// The number of accounts.
    pub accounts: Decimal,
    #[serde(flatten)]
    pub totals: Totals,
}
