//! The history index: looks up committed transfers by id, account, user data, code, ledger and time.
//!
//! It stores committed rows and accounts in memory and in its own files, all of which can be rebuilt from the
//! journal. A query returns either a correct result or an error, and a reader always sees a prefix of history
//! that ends at a block boundary.
//!
//! This crate must not make ledger decisions, read clocks, start threads or access the disk except through
//! `storage`. See `docs/design/storage.md` for the design.
//!
//! # File map
//!
//! - The row store: `extent.rs`. Its record format: `codec.rs`.
//! - Sorted runs: `run.rs`. Their Bloom filters: `bloom.rs`. The list of files: `manifest.rs`.
//! - Current balances from memory alone: `recent_balance.rs`.
//! - Appending: `writer.rs`. Flushes and merges: `jobs.rs`.
//! - Query conditions: `filter.rs`. Their execution: `query.rs`. Past balances: `past_balances.rs`.

mod append_only;
mod appender;
mod bloom;
mod chains;
mod check_files;
mod codec;
mod cover;
mod error;
mod extent;
mod file;
mod filter;
mod hash;
mod jobs;
mod manifest;
mod memory;
mod open;
mod page;
mod past_balances;
mod postings;
mod query;
mod reader;
mod recent_balance;
mod run;
mod types;
mod view;
mod writer;

pub use error::HistoryError;
pub use filter::*;
pub use jobs::{Job, JobResult, Throttle, Unthrottled};
pub use reader::Reader;
pub use recent_balance::RecentBalance;
pub use types::*;
pub use writer::Writer;
