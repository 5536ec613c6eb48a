//! What callers give to a book, and what it reports.

use super::{Counterparty, Record};
use crate::decimal_string;
use jiff::civil::Date;
use jiff::tz::TimeZone;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// A side of the clearing account in the ledger.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Side {
    /// The clearing account is debited.
    Debit,
    /// The clearing account is credited.
    Credit,
}

/// A posted transfer on the clearing account.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LedgerEntry {
    /// The transfer's id.
    pub transfer_id: u128,
    /// The amount in minor units.
    pub amount: u128,
    /// The side of the clearing account.
    pub side: Side,
    /// The day on which it was booked.
    pub date: Date,
    /// How many days earlier its accounting date is. It matches the bank's entries by that date.
    pub backdated_days: u16,
    /// Its references; see [`crate::references_from_metadata`].
    pub references: Vec<String>,
    /// Other texts by which the bank may name it, such as its own `reference`. They are not stored.
    pub aliases: Vec<String>,
    /// The outside party that the payment states. It is not stored.
    pub counterparty: Counterparty,
    /// What the legs of one transaction have in common.
    pub transaction: Option<u128>,
}

/// How statements are imported. `exponent` and `mirrored` must be the same in all imports of a book.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Options {
    /// The ledger's currency. By default, the first statement decides it.
    pub currency: Option<String>,
    /// The ledger's decimal places. The default is 2.
    pub exponent: u8,
    /// How many days apart two entries may be to match by amount. The default is 3.
    pub window_days: u32,
    /// Whether a credit on the statement is a debit of the clearing account. The default is `true`.
    pub mirrored: bool,
    /// The bank account to import. A file with several accounts requires it.
    pub bank_account: Option<String>,
    /// The zone of the booking days. The default is UTC.
    pub zone: TimeZone,
}

impl Default for Options {
    fn default() -> Self {
        Self {
            currency: None,
            exponent: 2,
            window_days: 3,
            mirrored: true,
            bank_account: None,
            zone: TimeZone::UTC,
        }
    }
}

/// A planned import.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Import {
    /// The record to store and apply. It is `None` if the import changes nothing.
    pub record: Option<Record>,
    /// What applying the record does.
    pub report: Report,
}

/// The outcome of an import.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "ReconciliationReport")]
pub struct Report {
    /// The bank account whose statements were imported.
    pub bank_account: String,
    /// The number of new statements.
    pub statements_imported: usize,
    /// The number of statements that had been imported before.
    pub statements_already_imported: usize,
    /// The number of statements that belong to other bank accounts or currencies.
    pub statements_skipped: usize,
    /// The number of booked entries in the new statements. A batch counts once.
    pub entries: usize,
    /// The number of pending entries in the new statements. They are not matched.
    pub pending_entries: usize,
    /// The number of payments that were matched by a reference.
    pub matched_by_reference: usize,
    /// The number of batch entries and groups that were matched as a whole.
    pub matched_by_batch: usize,
    /// The number of payments that were matched by a unique amount.
    pub matched_by_amount: usize,
    /// The number of new breaks.
    pub breaks_opened: usize,
    /// The number of earlier breaks that the import cleared.
    pub breaks_cleared: usize,
    /// The number of breaks that are open after the import.
    pub open_breaks: usize,
    /// The number of earlier statements that corrected ones replaced.
    #[serde(default)]
    pub statements_superseded: usize,
    /// The number of new camt.054 notifications. They only add details to the entries of statements.
    #[serde(default)]
    pub notifications_imported: usize,
    /// The proof of the latest statement's balance after the import.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub balance: Option<super::BalanceProof>,
    /// One for each member of a ZIP archive that was skipped because it is not a statement. With `encoding`, one shows some words as they were read.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub warnings: Vec<String>,
}

/// Why something is a break. The kind of an entry's break can change at a later import.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum BreakKind {
    /// A statement entry has no ledger entry.
    MissingInLedger,
    /// A ledger entry is on no statement.
    MissingInStatement,
    /// The other side has an entry with the same reference and direction, but another amount.
    AmountMismatch,
    /// The entry has candidates on the other side, but no unique one.
    Ambiguous,
    /// A statement's entries do not lead from its opening balance to its closing balance.
    DoesNotAddUp,
    /// A statement lacks its opening or its closing balance.
    MissingBalance,
    /// A statement does not open with the closing balance of the one before it.
    BalanceGap,
}

impl BreakKind {
    /// The name that JSON uses.
    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            Self::MissingInLedger => "missing_in_ledger",
            Self::MissingInStatement => "missing_in_statement",
            Self::AmountMismatch => "amount_mismatch",
            Self::Ambiguous => "ambiguous",
            Self::DoesNotAddUp => "does_not_add_up",
            Self::MissingBalance => "missing_balance",
            Self::BalanceGap => "balance_gap",
        }
    }

    /// The kind of an entry for which the other side has nothing.
    pub(super) fn missing(origin: Origin) -> Self {
        match origin {
            Origin::Ledger => Self::MissingInStatement,
            _ => Self::MissingInLedger,
        }
    }

    pub(super) fn explanation(self) -> &'static str {
        match self {
            Self::MissingInLedger => "No ledger entry matches this statement entry.",
            Self::MissingInStatement => "No statement entry matches this transfer.",
            Self::AmountMismatch => "The entry with the same reference has another amount.",
            Self::Ambiguous => "More than one match is possible.",
            Self::DoesNotAddUp | Self::MissingBalance | Self::BalanceGap => {
                "The balances cannot be confirmed."
            }
        }
    }
}

/// What a break is about.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Origin {
    /// An entry of a statement.
    Statement,
    /// An entry of the ledger.
    Ledger,
    /// The balances of a statement.
    Balance,
}

/// An open difference between the statements and the ledger.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "ReconciliationBreak")]
pub struct Break {
    /// The break's number, which never changes and is never reused.
    #[serde(with = "decimal_string")]
    #[schemars(with = "String")]
    pub id: u64,
    /// `missing_in_ledger`, `missing_in_statement`, `amount_mismatch`, `ambiguous`, `does_not_add_up`,
    /// `missing_balance` or `balance_gap`.
    #[schemars(with = "String")]
    pub kind: BreakKind,
    /// `statement` or `ledger` for an entry, or `balance`.
    #[schemars(with = "String")]
    pub origin: Origin,
    /// The entry's amount or the unexplained difference, in minor units.
    #[serde(with = "decimal_string")]
    #[schemars(with = "String")]
    pub amount: u128,
    /// `debit` or `credit`: the side of the clearing account on which the amount belongs.
    #[schemars(with = "String")]
    pub side: Side,
    /// The day of the entry or the statement.
    #[schemars(with = "String")]
    pub date: Date,
    /// The days from `date` to today.
    pub age_days: u32,
    /// The entry's first reference.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub reference: Option<String>,
    /// The bank's text about the entry, or else an explanation of the break.
    pub description: String,
    /// The id of the statement, unless the break is a ledger entry.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub statement_id: Option<String>,
    /// The transfer's id in decimal, if the break is a ledger entry.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub transfer_id: Option<String>,
    /// An open break on the other side that has the same reference.
    #[serde(
        default,
        skip_serializing_if = "Option::is_none",
        serialize_with = "decimal_string::serialize_optional",
        deserialize_with = "decimal_string::deserialize_optional"
    )]
    #[schemars(with = "Option<String>")]
    pub counterpart: Option<u64>,
    /// When the break was opened, in nanoseconds since 1970.
    #[serde(with = "decimal_string")]
    #[schemars(with = "String")]
    pub opened: u64,
}

/// The totals of a clearing account's reconciliation.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "ReconciliationSummary")]
pub struct Summary {
    /// The bank account. Absent before the first import.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub bank_account: Option<String>,
    /// The account's currency.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub currency: Option<String>,
    /// The decimal places of the amounts.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub exponent: Option<u8>,
    /// The number of imported statements.
    pub statements: usize,
    /// The first day that the statements cover.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(with = "Option<String>")]
    pub first_day: Option<Date>,
    /// The last day that the statements cover.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(with = "Option<String>")]
    pub last_day: Option<Date>,
    /// The closing balance of the latest statement in minor units. It is negative if the account is overdrawn.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub closing_balance: Option<String>,
    /// The number of matches that imports made.
    pub automatic_matches: usize,
    /// The number of matches that users made.
    pub manual_matches: usize,
    /// The number of breaks that users closed with a note.
    pub resolved_breaks: usize,
    /// The number of open breaks.
    pub open_breaks: usize,
    /// The sum of the unmatched entries of both origins on the debit side, in minor units.
    #[serde(with = "decimal_string")]
    #[schemars(with = "String")]
    pub open_debits: u128,
    /// The sum of the unmatched entries of both origins on the credit side, in minor units.
    #[serde(with = "decimal_string")]
    #[schemars(with = "String")]
    pub open_credits: u128,
    /// The age of the oldest open break in days.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub oldest_break_days: Option<u32>,
    /// When an import last changed the book, in nanoseconds since 1970.
    #[serde(
        default,
        skip_serializing_if = "Option::is_none",
        serialize_with = "decimal_string::serialize_optional",
        deserialize_with = "decimal_string::deserialize_optional"
    )]
    #[schemars(with = "Option<String>")]
    pub last_import: Option<u64>,
}
