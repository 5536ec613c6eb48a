//! Files of journal entries.

use crate::values::{Decimal, SignedDecimal};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

named_enum! {
    /// What became of a journal entry.
    EntryStatus {
        Ready = "ready",
        Booked = "booked",
        AlreadyBooked = "already_booked",
        Refused = "refused",
    }
}

/// The entries of a journal file.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
pub struct JournalFile {
    /// In the order of the file.
    pub entries: Vec<JournalFileEntry>,
    /// Covers the dates, accounts and amounts. Send it as `previewed` to book only what you have seen.
    pub digest: String,
}

impl JournalFile {
    /// The number of entries with a status.
    #[must_use]
    pub fn count(&self, status: EntryStatus) -> usize {
        self.entries.iter().filter(|it| it.status == status).count()
    }
}

/// Postings that are booked together.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
pub struct JournalFileEntry {
    /// Its number in the file, which becomes its reference.
    pub number: String,
    /// Such as 2026-11-30.
    pub accounting_date: String,
    /// The text for people. May be empty.
    pub description: String,
    /// `booked`, `already_booked` or `refused`. A `ready` entry was not sent, because this is a preview or another entry was refused.
    #[schemars(with = "String")]
    pub status: EntryStatus,
    /// Why it was refused: a sentence, or the name of a result or a control.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub reason: Option<String>,
    /// Present if it is booked.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub transaction_id: Option<Decimal>,
    /// Its rows.
    pub postings: Vec<JournalFilePosting>,
}

/// One row of a journal file.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
pub struct JournalFilePosting {
    /// The account that the row names.
    pub account_id: Decimal,
    /// That account's code.
    pub code: u32,
    /// That account's name or number. May be empty.
    pub name: String,
    /// The currency of its ledger.
    pub currency: String,
    /// The number of decimal places.
    pub scale: u8,
    /// In minor units. A credit is negative.
    pub amount: SignedDecimal,
}
