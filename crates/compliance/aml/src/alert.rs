//! The monitor's input and output.

use serde::{Deserialize, Serialize};
use std::fmt;

/// A completed movement of money between two accounts.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Payment {
    /// The transfer's id. Alerts cite it as evidence.
    pub id: u128,
    /// The account that the money left.
    pub payer: u128,
    /// The account that the money reached.
    pub payee: u128,
    /// No pattern spans two ledgers.
    pub ledger: u32,
    /// In the ledger's minor units.
    pub amount: u128,
    /// Nanoseconds since 1970.
    pub timestamp_ns: u64,
}

/// A pattern that the monitor detects. It is serialized as its [`name`](Self::name).
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Rule {
    /// An account sends or receives several payments just under a reporting threshold.
    Structuring,
    /// Many accounts pay one account.
    FanIn,
    /// One account pays many accounts.
    FanOut,
    /// An account repeatedly forwards money soon after it arrives.
    PassThrough,
    /// Money returns to the account that sent it.
    Cycle,
}

impl Rule {
    /// Every rule, in the order of reports.
    pub const ALL: [Self; 5] = [
        Self::Structuring,
        Self::FanIn,
        Self::FanOut,
        Self::PassThrough,
        Self::Cycle,
    ];

    /// The stable name, which is also the rule's field in [`Rules`](crate::Rules).
    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            Self::Structuring => "structuring",
            Self::FanIn => "fan_in",
            Self::FanOut => "fan_out",
            Self::PassThrough => "pass_through",
            Self::Cycle => "cycle",
        }
    }
}

impl fmt::Display for Rule {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(self.name())
    }
}

/// One occurrence of a pattern, with its evidence.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Alert {
    /// The rule that matched.
    pub rule: Rule,
    /// The subject. For a cycle, this is the account to which the money returned.
    pub account: u128,
    /// The subject, followed by the other parties of `transfers`. There are at most 201.
    pub accounts: Vec<u128>,
    /// The ids of the payments that form the pattern, oldest first. There are at most 200.
    pub transfers: Vec<u128>,
    /// The time of the payment that completed the pattern.
    pub timestamp_ns: u64,
    /// One sentence for an investigator. It names no account.
    pub summary: String,
}

impl Alert {
    /// The accounts under suspicion: every member of a cycle, and only the subject of any other rule.
    #[must_use]
    pub fn flagged_accounts(&self) -> &[u128] {
        match self.rule {
            Rule::Cycle => &self.accounts,
            _ => std::slice::from_ref(&self.account),
        }
    }
}
