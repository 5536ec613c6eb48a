//! Payment file import and account statement export.
//!
//! This crate reads ISO 20022 `pain.001` and CSV files, maps their accounts to ledger accounts, derives ids,
//! reports outcomes as `pain.002`, and writes statements as `camt.053`, CSV and JSON.
//!
//! It must not use the network, a clock or randomness: it reaches the ledger through [`LedgerPort`] and
//! [`StatementPort`], and takes the time as an argument. See `docs/how-to/import-payments.md`.
//!
//! The modules form layers, and each uses only those before it: `readers`, `planning`, `booking` and `reports`.
//! The types that they share come from `payment-model`, and are re-exported here.
//!
//! # File map
//!
//! - Detecting a file's type: `readers/reading.rs`. Its size limit: `readers/verified_file.rs`.
//! - `pain.001`: `readers/pain001.rs`, `readers/pain001/`.
//! - CSV rows: `readers/csv_reader.rs`. Their columns: `readers/csv_reader/table.rs`. Their amounts: `readers/csv_reader/cells.rs`.
//! - Journals and charts of accounts in CSV: `readers/accounting_files.rs`.
//! - A payment's transfer: `planning/plan.rs`. Its stored text: `planning/metadata.rs`.
//! - Duplicate detection: `planning/identity.rs`, `planning/duplicates.rs`.
//! - The steps of an import: `booking/import.rs`, `booking/run.rs`. Opening balances: `booking/opening.rs`.
//! - Status reports: `reports/pain002.rs`. Statements: `reports/statement/`. The demo bank: `demo.rs`.

mod booking;
pub mod demo;
mod fuzz;
mod planning;
mod readers;
mod reports;

pub use booking::*;
pub use fuzz::{fuzz_csv, fuzz_mapping, fuzz_pain001, fuzz_payments};
pub use payment_model::*;
pub use planning::*;
pub use readers::*;
pub use reports::*;

/// The size limit of a payment file that is uploaded to a node.
pub const UPLOAD_BYTES_MAX: usize = 8 << 20;
