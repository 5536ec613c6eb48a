//! The stored form of a book's changes. It is permanent: an incompatible change needs a new [`Version`].
//!
//! A record keeps the text of an entry only if the entry is a break. A match is just a position and ids.

use super::{BreakKind, Origin, Side};
use crate::decimal_string;
use jiff::civil::Date;
use serde::{Deserialize, Serialize};

/// One immutable change to a [`crate::Book`]: an import, a manual match or a resolved break.
///
/// It needs a self-describing format, such as JSON or CBOR. A record of an unknown version does not
/// deserialize.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Record {
    pub(super) version: Version,
    pub(super) sequence: u64,
    #[serde(with = "decimal_string")]
    pub(super) time_ns: u64,
    #[serde(with = "decimal_string")]
    pub(super) actor: u64,
    pub(super) change: Change,
}

impl Record {
    /// The number of records that precede this one in its book.
    #[must_use]
    pub fn sequence(&self) -> u64 {
        self.sequence
    }

    /// When the change was planned, in nanoseconds since 1970.
    #[must_use]
    pub fn time_ns(&self) -> u64 {
        self.time_ns
    }

    /// Who made the change.
    #[must_use]
    pub fn actor(&self) -> u64 {
        self.actor
    }

    /// The note of a manual match or a resolved break.
    #[must_use]
    pub fn note(&self) -> Option<&str> {
        match &self.change {
            Change::Import(_) => None,
            Change::Match { note, .. } | Change::Resolve { note, .. } => Some(note),
        }
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) enum Version {
    #[serde(rename = "1")]
    V1,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum Change {
    Import(ImportChange),
    Match {
        statement_break: u64,
        ledger_break: u64,
        note: String,
    },
    Resolve {
        break_id: u64,
        note: String,
    },
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub(super) struct ImportChange {
    /// Present if this import sets or completes them.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) terms: Option<Terms>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(super) statements: Vec<StatementHeader>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(super) matches: Vec<Match>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(super) opened: Vec<Finding>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(super) cleared: Vec<u64>,
    /// Open breaks with their new kind and counterpart.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(super) reclassified: Vec<(u64, BreakKind, Option<u64>)>,
}

/// What all imports of a book must agree on.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Terms {
    pub(super) bank_account: String,
    pub(super) currency: Option<String>,
    pub(super) exponent: u8,
    pub(super) mirrored: bool,
}

impl Terms {
    /// The side of the clearing account that corresponds to a signed amount on a statement.
    pub(super) fn side_of(&self, amount: i128) -> Side {
        if (amount >= 0) == self.mirrored {
            Side::Debit
        } else {
            Side::Credit
        }
    }
}

/// The first 128 bits of a SHA-256 hash, in hexadecimal.
pub(super) type Digest = String;

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct TransferId(#[serde(with = "decimal_string")] pub(super) u128);

/// A balance in minor units, from the bank's point of view.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct MinorBalance(#[serde(with = "decimal_string")] pub(super) i128);

/// What a book remembers of a statement.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct StatementHeader {
    pub(super) id: String,
    pub(super) identity: Digest,
    pub(super) content: Digest,
    pub(super) sequence: Option<u64>,
    pub(super) page: Option<u64>,
    pub(super) first_day: Date,
    pub(super) last_day: Date,
    pub(super) opening: Option<MinorBalance>,
    pub(super) closing: Option<MinorBalance>,
}

impl StatementHeader {
    /// The key that sorts statements as the bank issued them.
    pub(super) fn order(&self) -> (Date, Option<u64>, Option<u64>) {
        (self.last_day, self.sequence, self.page)
    }
}

/// A statement entry, the rule that matched it, and its transfers.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Match(pub(super) Source, pub(super) Rule, pub(super) Vec<TransferId>);

impl Match {
    pub(super) fn transfers(&self) -> impl Iterator<Item = u128> {
        self.2.iter().map(|id| id.0)
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum Rule {
    #[serde(rename = "ref")]
    Reference,
    Batch,
    Amount,
}

/// Where an item comes from. Statements are numbered from 0 in the order of their import.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum Source {
    /// A statement, and the position of an entry in it. The payments of a batch share the position.
    Entry(usize, usize),
    Transfer(TransferId),
    /// The balances of a statement.
    Statement(usize),
    /// Two consecutive statements.
    Gap(usize, usize),
}

impl Source {
    pub(super) fn origin(self) -> Origin {
        match self {
            Self::Entry(..) => Origin::Statement,
            Self::Transfer(_) => Origin::Ledger,
            Self::Statement(_) | Self::Gap(..) => Origin::Balance,
        }
    }
}

/// A payment on either side, or a difference between balances.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Item {
    pub(super) source: Source,
    pub(super) side: Side,
    #[serde(with = "decimal_string")]
    pub(super) amount: u128,
    pub(super) date: Date,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(super) references: Vec<String>,
    /// Whether the reference comes from a field that banks also fill with other things. It can then confirm
    /// a match, but cannot rule one out.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(super) is_reference_weak: bool,
    /// For a batch entry that cannot be split, the references that select its transfers.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(super) members: Vec<String>,
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub(super) description: String,
}

impl Item {
    pub(super) fn new(source: Source, side: Side, amount: u128, date: Date) -> Self {
        Self {
            source,
            side,
            amount,
            date,
            references: Vec::new(),
            is_reference_weak: false,
            members: Vec::new(),
            description: String::new(),
        }
    }
}

/// The stored form of a break.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Finding {
    pub(super) id: u64,
    pub(super) kind: BreakKind,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) counterpart: Option<u64>,
    pub(super) item: Item,
}
