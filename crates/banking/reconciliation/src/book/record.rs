//! The stored form of a book's changes. It is permanent: an incompatible change needs a new [`Version`].
//!
//! A record keeps the text of an entry only if the entry is a break or comes from a notification. A match is positions, ids, amounts
//! and days, and at most an [`Outline`]. Version 1 is written wherever a reader that ignores the newer fields still arrives at the same breaks.

use super::{BreakKind, Counterparty, LedgerEntry, Origin, Side};
use crate::decimal_string;
use crate::memory::Texts;
use jiff::Timestamp;
use jiff::civil::Date;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

/// One immutable change to a [`crate::Book`]: an import or a person's decision.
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

    /// The note of a person's decision.
    #[must_use]
    pub fn note(&self) -> Option<&str> {
        match &self.change {
            Change::Import(_) => None,
            Change::Match { note, .. }
            | Change::Resolve { note, .. }
            | Change::Group { note, .. }
            | Change::Unmatch { note, .. }
            | Change::Opening { note, .. } => Some(note),
        }
    }

    /// Notes the time of the last transfer that an import could see. Later transfers of a day that has not ended are in transit.
    pub fn set_read_until(&mut self, time_ns: u64) {
        if let Change::Import(import) = &mut self.change {
            import.read_before = Timestamp::from_nanosecond(i128::from(time_ns) + 1).ok();
        }
    }

    /// The matched transfers whose amounts and days an earlier release did not store. The proof needs them, so pass them to
    /// [`Record::add_amounts`] before the record is applied.
    #[must_use]
    pub fn transfers_without_amounts(&self) -> Vec<u128> {
        match &self.change {
            Change::Import(import) if import.amounts.is_empty() => {
                import.matches.iter().flat_map(Match::transfers).collect()
            }
            _ => Vec::new(),
        }
    }

    /// Completes a record that has [`Record::transfers_without_amounts`]. A statement entry gets the sum and the day of its transfers.
    pub fn add_amounts(&mut self, transfers: &[LedgerEntry]) {
        let Change::Import(import) = &mut self.change else {
            return;
        };
        if !import.amounts.is_empty() {
            return;
        }
        let known: BTreeMap<u128, (MinorBalance, Date)> = transfers
            .iter()
            .map(|it| {
                (
                    it.transfer_id,
                    (MinorBalance(signed(it.side, it.amount)), it.date),
                )
            })
            .collect();
        for matched in &import.matches {
            let lost = (MinorBalance(0), super::utc_date(self.time_ns));
            let mut amounts: Vec<_> = matched
                .transfers()
                .map(|id| known.get(&id).copied().unwrap_or(lost))
                .collect();
            let sum = amounts
                .iter()
                .map(|(amount, _)| amount.0)
                .fold(0, i128::saturating_add);
            let (_, day) = amounts.first().copied().unwrap_or(lost);
            amounts.insert(0, (MinorBalance(sum), day));
            import.amounts.push(MatchAmounts(amounts.into(), Box::default()));
        }
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) enum Version {
    #[serde(rename = "1")]
    V1,
    #[serde(rename = "2")]
    V2,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum Change {
    Import(Box<ImportChange>),
    Match {
        statement_break: u64,
        ledger_break: u64,
        note: String,
    },
    Resolve {
        break_id: u64,
        note: String,
    },
    Group {
        breaks: Vec<u64>,
        note: String,
    },
    Unmatch {
        match_id: u64,
        opened: Vec<Finding>,
        note: String,
    },
    Opening {
        amount: MinorBalance,
        note: String,
    },
}

impl Change {
    pub(super) fn version(&self) -> Version {
        match self {
            Self::Import(it) if it.superseded.is_empty() && it.notifications.is_empty() => Version::V1,
            Self::Match { .. } | Self::Resolve { .. } => Version::V1,
            Self::Import(_) | Self::Group { .. } | Self::Unmatch { .. } | Self::Opening { .. } => Version::V2,
        }
    }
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
    /// One for each of `matches`. Earlier releases stored none.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(super) amounts: Vec<MatchAmounts>,
    /// By position in `matches`. A match whose transfers have its entry's end-to-end id needs none.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(super) outlines: Vec<(usize, Outline)>,
    /// The statements that corrected ones replace.
    #[serde(skip_serializing_if = "BTreeSet::is_empty")]
    pub(super) superseded: BTreeSet<usize>,
    /// The matches and closed breaks of the superseded statements, and the matches that a new notification contradicts.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(super) undone: Vec<u64>,
    /// The contents of the new notifications.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(super) notifications: Vec<Digest>,
    /// Their entries, each under its own digest.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub(super) notices: BTreeMap<Digest, Arc<Notice>>,
    /// The notices that a corrected notification replaces.
    #[serde(skip_serializing_if = "BTreeSet::is_empty")]
    pub(super) withdrawn_notices: BTreeSet<Digest>,
    /// The notices of earlier days are forgotten.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) notices_kept_from: Option<Date>,
    /// The import saw the transfers before this time.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) read_before: Option<Timestamp>,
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

/// Its lower alignment saves eight bytes in every [`Source`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize)]
#[repr(Rust, packed(8))]
pub(super) struct TransferId(#[serde(with = "decimal_string")] pub(super) u128);

impl Serialize for TransferId {
    fn serialize<S: serde::Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let id = self.0;
        serializer.collect_str(&id)
    }
}

/// A signed amount in minor units. A statement's balances have the bank's point of view.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct MinorBalance(#[serde(with = "decimal_string")] pub(super) i128);

/// What a book remembers of a statement.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct StatementHeader {
    pub(super) id: String,
    pub(super) identity: Digest,
    pub(super) content: Digest,
    /// Covers what `content` leaves out. Earlier releases stored none.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) parties: Option<Digest>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) created: Option<Timestamp>,
    pub(super) sequence: Option<u64>,
    pub(super) page: Option<u64>,
    pub(super) first_day: Date,
    pub(super) last_day: Date,
    pub(super) opening: Option<MinorBalance>,
    pub(super) closing: Option<MinorBalance>,
    /// When the first day began and the last ended, in the zone of the import.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) bounds: Option<(Timestamp, Timestamp)>,
}

impl StatementHeader {
    /// What a repeat of the statement shares with it, and a correction does not.
    pub(super) fn version_key(&self) -> String {
        self.content.clone() + self.parties.as_deref().unwrap_or_default()
    }

    /// The key that sorts statements as the bank issued them.
    pub(super) fn order(&self) -> (Date, Option<u64>, Option<u64>) {
        (self.last_day, self.sequence, self.page)
    }
}

/// A statement entry, the rule that matched it, and its transfers.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Match(pub(super) Source, pub(super) Rule, pub(super) Box<[TransferId]>);

impl Match {
    pub(super) fn transfers(&self) -> impl Iterator<Item = u128> {
        self.2.iter().map(|id| id.0)
    }
}

/// The debit and the day of a match's statement entry, of each transfer and of each further statement entry; and those further entries.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct MatchAmounts(pub(super) Box<[(MinorBalance, Date)]>, pub(super) Box<[Source]>);

impl MatchAmounts {
    pub(super) fn legs(&self, Match(entry, _, transfers): &Match) -> Vec<Leg> {
        let Self(amounts, further) = self;
        let transfers = transfers.iter().copied().map(Source::Transfer);
        let sources = std::iter::once(*entry)
            .chain(transfers)
            .chain(further.iter().copied());
        sources
            .zip(amounts)
            .map(|(source, (debit, date))| Leg {
                source,
                debit: debit.0,
                date: *date,
            })
            .collect()
    }
}

/// What pairs a matched statement entry with a later notification. It has no name, account or free text.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub(super) struct Outline {
    #[serde(skip_serializing_if = "Texts::is_empty")]
    pub(super) references: Texts,
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub(super) is_reference_weak: bool,
    #[serde(skip_serializing_if = "Texts::is_empty")]
    pub(super) members: Texts,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) bank_reference: Option<Box<str>>,
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub(super) has_counterparty: bool,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) stated: Option<Box<Stated>>,
}

/// What a statement said about an entry before a notification described it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Stated {
    pub(super) outline: Outline,
    /// Whether several payments have replaced the entry.
    pub(super) is_split: bool,
    /// A match keeps none.
    pub(super) description: Box<str>,
}

/// An item without its text.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Leg {
    pub(super) source: Source,
    /// Negative for a credit of the clearing account.
    pub(super) debit: i128,
    pub(super) date: Date,
}

impl Leg {
    /// What it adds to the ledger's debits minus the bank's.
    pub(super) fn difference(&self) -> i128 {
        match self.source {
            Source::Transfer(_) => self.debit,
            _ => self.debit.saturating_neg(),
        }
    }
}

/// An entry of a notification, and the payments that add up to it. Their sources have no meaning.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Notice {
    pub(super) entry: Item,
    pub(super) payments: Box<[Item]>,
    /// The identity of the notification that first listed it.
    pub(super) notification: Digest,
    /// When the bank created that notification.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) created: Option<Timestamp>,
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
    pub(super) fn transfer(self) -> Option<u128> {
        match self {
            Self::Transfer(id) => Some(id.0),
            _ => None,
        }
    }

    pub(super) fn statement(self) -> Option<usize> {
        match self {
            Self::Entry(index, _) | Self::Statement(index) | Self::Gap(_, index) => Some(index),
            Self::Transfer(_) => None,
        }
    }

    pub(super) fn is_in(self, statements: &BTreeSet<usize>) -> bool {
        self.statement().is_some_and(|index| statements.contains(&index))
    }

    pub(super) fn origin(self) -> Origin {
        match self {
            Self::Entry(..) => Origin::Statement,
            Self::Transfer(_) => Origin::Ledger,
            Self::Statement(_) | Self::Gap(..) => Origin::Balance,
        }
    }
}

/// A payment on either side, or a difference between balances. An import holds millions, so the fields are compact.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Item {
    pub(super) source: Source,
    pub(super) side: Side,
    #[serde(with = "decimal_string")]
    pub(super) amount: u128,
    pub(super) date: Date,
    #[serde(default, skip_serializing_if = "Texts::is_empty")]
    pub(super) references: Texts,
    /// Whether the reference comes from a field that banks also fill with other things. See
    /// [`super::mentions::names_another_payment`].
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(super) is_reference_weak: bool,
    /// For a batch entry that cannot be split, the references that select its transfers.
    #[serde(default, skip_serializing_if = "Texts::is_empty")]
    pub(super) members: Texts,
    #[serde(default, skip_serializing_if = "str::is_empty")]
    pub(super) description: Box<str>,
    #[serde(default, skip_serializing_if = "Counterparty::is_unknown")]
    pub(super) counterparty: Counterparty,
    /// The party that a notification names for a statement's entry.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) notified_party: Option<Box<Counterparty>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) stated: Option<Box<Stated>>,
    /// Whether the statement named a party that the entry's match did not keep.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(super) had_counterparty: bool,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) bank_reference: Option<Box<str>>,
    /// Whether only a person may match it, because its match was undone.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(super) is_manual: bool,
    #[serde(skip)]
    pub(super) aliases: Texts,
    #[serde(skip)]
    pub(super) backdated_days: u16,
    #[serde(skip)]
    pub(super) transaction: Option<Box<u128>>,
}

impl Item {
    pub(super) fn new(source: Source, side: Side, amount: u128, date: Date) -> Self {
        Self {
            source,
            side,
            amount,
            date,
            backdated_days: 0,
            references: Texts::default(),
            is_reference_weak: false,
            members: Texts::default(),
            description: Box::default(),
            counterparty: Counterparty::default(),
            notified_party: None,
            stated: None,
            had_counterparty: false,
            bank_reference: None,
            is_manual: false,
            aliases: Texts::default(),
            transaction: None,
        }
    }

    /// The amount, which is negative for a credit.
    pub(super) fn signed(&self) -> i128 {
        signed(self.side, self.amount)
    }

    fn parties(&self) -> impl Iterator<Item = &Counterparty> {
        std::iter::once(&self.counterparty).chain(self.notified_party.as_deref())
    }

    /// A difference from either the statement's party or the notified one decides. Returns `None` if nothing can be compared.
    pub(super) fn is_same_party(&self, other: &Self) -> Option<bool> {
        self.parties()
            .flat_map(|own| other.parties().filter_map(move |party| own.is_same(party)))
            .min()
    }

    pub(super) fn leg(&self) -> Leg {
        Leg {
            source: self.source,
            debit: self.signed(),
            date: self.date,
        }
    }

    /// The form to store. A transfer's party and aliases stay in the ledger, where an erasure reaches them.
    pub(super) fn stored(self: Arc<Self>) -> Arc<Self> {
        match self.source {
            Source::Transfer(_) => Arc::new(Self {
                references: self.references.clone(),
                ..Self::new(self.source, self.side, self.amount, self.date)
            }),
            _ => self,
        }
    }
}

fn signed(side: Side, amount: u128) -> i128 {
    let amount = i128::try_from(amount).unwrap_or(i128::MAX);
    if side == Side::Debit { amount } else { -amount }
}

/// The debits minus the credits, unless that overflows.
pub(super) fn net<'a>(mut items: impl Iterator<Item = &'a Item>) -> Option<i128> {
    items.try_fold(0i128, |sum, item| match item.side {
        Side::Debit => sum.checked_add_unsigned(item.amount),
        Side::Credit => sum.checked_sub_unsigned(item.amount),
    })
}

/// The stored form of a break.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Finding {
    pub(super) id: u64,
    pub(super) kind: BreakKind,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) counterpart: Option<u64>,
    pub(super) item: Arc<Item>,
}
