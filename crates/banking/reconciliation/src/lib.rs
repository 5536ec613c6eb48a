//! Reads bank statements and reconciles them with a clearing account.
//!
//! [`read_statements`] reads camt and MT940 files. A [`Book`] matches their entries with the ledger's and
//! tracks the breaks. It changes only by applying [`Record`]s, which the caller stores and replays.
//!
//! This crate must not open files, read a clock or draw randomness. Reading and planning stop when the request's
//! [`budget`] refuses them, but applying a record never does. See `docs/reference/reconciliation.md`.
//!
//! # File map
//!
//! - Statement formats: `camt.rs`, `mt940.rs`. Size limits: `input.rs`.
//! - Admitting a statement: `book/intake.rs`. Planning its import: `book/import.rs`.
//! - Matching: `book/matching.rs`, `references.rs`, `book/counterparty.rs`.
//! - Breaks: `book.rs`. Manual matches: `book/settlements.rs`.
//! - The proof of the balance: `book/proof.rs`. The stored form: `book/record.rs`.

#![deny(missing_docs)]

mod amount;
mod book;
mod camt;
mod check;
mod decimal_string;
mod error;
mod fuzz;
mod input;
mod memory;
mod mt940;
mod references;
mod statement;

pub use amount::Amount;
pub use book::{
    BalanceProof, Counterparty, LATE_BOOKING_DAYS, MatchView, MatchedEntry, Opening, Part, Proof,
};
pub use book::{
    Book, Break, BreakKind, Import, ImportDraft, LedgerEntry, NOTE_CHARS_MAX, Options, Origin, Record,
    Report, Side, Summary,
};
pub use check::{CheckReport, StatementCheck, summarize};
pub use error::{ReconcileError, StatementError, escape_controls};
pub use fuzz::fuzz_statement;
pub use input::{
    FILE_BYTES_MAX, ITEMS_MAX, ReadLimits, StatementFile, UPLOAD_BYTES_MAX, pack_for_upload, read_statements,
    read_statements_from,
};
pub use references::references_from_metadata;
pub use statement::{Balance, Detail, Entry, Format, Statement};
