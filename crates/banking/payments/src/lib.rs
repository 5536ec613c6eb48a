//! Payment file import and account statement export.
//!
//! This crate reads ISO 20022 `pain.001` and CSV files, maps their accounts to ledger accounts, derives ids,
//! reports outcomes as `pain.002`, and writes statements as `camt.053`, CSV and JSON.
//!
//! It must not use the network, a clock or randomness: it reaches the ledger through [`LedgerPort`] and
//! [`StatementPort`], and takes the time as an argument. See `docs/how-to/import-payments.md`.

pub mod account_names;
pub mod accounting_files;
mod accounts;
mod booking;
mod branches;
mod calendar;
mod cancellations;
mod confirmation;
mod corrected_rows;
mod corrections;
mod csv_reader;
pub mod demo;
mod directory;
mod dry_run;
mod duplicates;
mod error;
mod findings;
mod fingerprint;
mod fuzz;
mod history;
mod holds;
mod id_prefix;
mod identifiers;
mod identity;
mod ids;
mod import;
mod iso20022;
mod iso4217;
mod mapping;
mod metadata;
mod model;
mod money;
mod opening;
mod outline;
mod pain001;
mod pain002;
mod parsed_file;
mod plan;
mod port;
mod postal_address;
mod progress;
mod reading;
mod report;
mod resolve;
mod reversals;
mod rows;
mod run;
mod schedule_ids;
mod sorter;
mod spool;
mod statement;
mod sums;
pub mod text;
mod uetr;
mod verified_file;
mod walk;
pub mod xml;
mod xml_writer;

pub use calendar::StatedTime;
pub use cancellations::cancellation_marker;
pub use confirmation::Confirmation;
pub use csv_reader::{CSV_COLUMNS, read_csv};
pub use directory::{AccountNumber, NUMBERS_PER_CALL_MAX, NumberState};
pub use dry_run::DryRun;
pub use error::{LocatedError, PaymentsError, PortError};
pub use fuzz::{fuzz_csv, fuzz_mapping, fuzz_pain001, fuzz_payments};
pub use identifiers::{AccountRef, IdentError, make_iban, parse_bic, parse_iban, primary_bic, same_bank};
pub use ids::{
    AccountKind, account_id, account_ids, account_reference, file_reference, payment_reference, transfer_id,
};
pub use import::{
    FuturePaymentPolicy, ImportFailure, ImportOptions, ReportSink, import_collecting, import_file,
};
pub use iso4217::{IsoCurrency, iso_currency};
pub use mapping::{BankMatch, Currency, DuplicatePolicy, MappedAccount, Mapping, UnmappedReason};
pub use model::*;
pub use money::{AmountError, Decimal, format_minor, parse_amount};
pub use opening::{
    InitialLabel, OpeningDate, OpeningReport, import_dated_opening_balances, import_opening_balances,
};
pub use pain001::read_pain001;
pub use pain002::{BatchOutcome, GroupOutcome, StatusReportHeader, StatusReportWriter, write_status_report};
pub use port::*;
pub use progress::{Progress, Stage};
pub use reading::{open_payments, open_payments_from_bytes};
pub use report::{
    BatchReport, ImportReport, Outcome, OutcomeCounts, PaymentReport, Suspicion, SuspicionKind,
    rejection_reason,
};
pub use spool::StatusReportSpool;
pub use statement::{
    Direction, PeriodError, StatementFormat, StatementPeriod, StatementRequest, StatementSummary,
    write_statement, write_statement_in_zone,
};
pub use verified_file::FILE_BYTES_MAX;
pub use walk::{PaymentFile, VisitedPayment, Visitor, WalkEvent};

/// The size limit of a payment file that is uploaded to a node.
pub const UPLOAD_BYTES_MAX: usize = 8 << 20;
