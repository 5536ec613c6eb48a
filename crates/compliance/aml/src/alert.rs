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

/// The customers of other banks for whom a payment's accounts stand. Each is a hash that equals no account's id.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct OutsideParties {
    /// Replaces [`Payment::payer`].
    pub payer: Option<u128>,
    /// Replaces [`Payment::payee`].
    pub payee: Option<u128>,
}

/// The customers who own a payment's accounts. The rules take all accounts of one customer as one. Each is a number that
/// equals no account's id.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Customers {
    /// Owns [`Payment::payer`].
    pub payer: Option<u128>,
    /// Owns [`Payment::payee`].
    pub payee: Option<u128>,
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
    /// What an account sends or receives adds up to a threshold.
    Sum,
}

impl Rule {
    /// Every rule, in the order of reports.
    pub const ALL: [Self; 6] = [
        Self::Structuring,
        Self::FanIn,
        Self::FanOut,
        Self::PassThrough,
        Self::Cycle,
        Self::Sum,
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
            Self::Sum => "sum",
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
    /// One of [`Customers`], if that is the subject. `account` is then their first account in the evidence.
    pub customer: Option<u128>,
    /// The subject, followed by the other parties of `transfers`. Outside parties are left out.
    pub accounts: Vec<u128>,
    /// The ids of the payments that form the pattern, oldest first.
    pub transfers: Vec<u128>,
    /// The time of the payment that completed the pattern.
    pub timestamp_ns: u64,
    /// One sentence for an investigator. It names no account.
    pub summary: String,
}

impl Alert {
    /// Whether the subject is one of [`OutsideParties`].
    #[must_use]
    pub fn is_about_outside_party(&self) -> bool {
        self.accounts.first() != Some(&self.account)
    }

    /// The accounts under suspicion: every member of a cycle, and only the subject of any other rule.
    #[must_use]
    pub fn flagged_accounts(&self) -> &[u128] {
        match self.rule {
            Rule::Cycle => &self.accounts,
            _ => std::slice::from_ref(&self.account),
        }
    }
}
