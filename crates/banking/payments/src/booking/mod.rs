//! Runs an import: opens accounts, books the planned transfers, and records each outcome.

pub(crate) mod accounts;
pub(crate) mod dry_run;
pub(crate) mod import;
pub(crate) mod opening;
pub(crate) mod run;
pub(crate) mod submission;

pub use dry_run::DryRun;
pub use import::{ImportFailure, ReportSink, import_collecting, import_file};
pub use opening::{
    InitialLabel, OpeningDate, OpeningReport, import_dated_opening_balances, import_opening_balances,
};
