//! The double-entry ledger: accounts, transfers and the rules that govern them, as specified in
//! `docs/reference/ledger.md`.
//!
//! The ledger holds balances, open pending transfers with their expiry times, and used ids that are not yet
//! archived. It is deterministic: the same state, time and command always produce the same state and outcome.
//! It must not read clocks, use randomness, perform I/O, spawn threads or hold configuration.
//!
//! # File map
//!
//! - Fields and flags: `types.rs`. Result codes: `result.rs`. Rules versions and the batch limit: this file.
//! - Creating accounts: `create_accounts.rs`. A ledger's currency and scale: `describe.rs`.
//! - Transfers and their balance checks: `transfers.rs`, `balance.rs`.
//! - Posting, voiding and expiring holds: `resolve.rs`, `expiry.rs`. Scheduled transfers: `schedule.rs`.
//! - Linked chains: `chain.rs`. Transactions with several legs: `transaction.rs`.
//! - Retries of a used id: `exists.rs`. Imported timestamps: `import.rs`.
//! - The attributes before a transfer's encrypted text: `envelope.rs`. Its accounting day: `dated.rs`.
//! - The snapshot format: `snapshot.rs`.

#![deny(missing_docs)]

mod accounts;
mod balance;
mod chain;
mod command;
mod cow;
mod create_accounts;
mod dated;
mod describe;
pub mod envelope;
mod exists;
mod expiry;
mod guard;
mod hash;
#[doc(hidden)]
pub mod hot_path;
mod ids;
mod import;
mod invariants;
mod outcome;
mod pending;
mod preview;
mod recent;
mod replay;
mod resolve;
mod result;
mod schedule;
mod snapshot;
mod state;
mod transaction;
mod transfers;
mod types;
mod undo;

pub use balance::SignedAmount;
pub use command::*;
pub use dated::{AccountingDay, DatedTransfer};
pub use exists::{first_account_difference, first_difference};
pub use guard::*;
pub use ids::*;
pub use invariants::*;
pub use outcome::*;
pub use result::*;
pub use schedule::ScheduledTransfer;
pub use snapshot::*;
pub use state::*;
pub use transaction::*;
pub use types::*;

/// The rules version of an empty state, before its first block is applied.
pub const RULES_VERSION_FIRST: u32 = 1;

/// The latest rules version. Every block records the active version, so old blocks replay under the old
/// rules.
pub const RULES_VERSION: u32 = 11;

/// The oldest rules version under which a writer serves: the newest one of the previous release. Only code that replays or
/// verifies stored data may test for a version up to this one.
pub const RULES_FLOOR: u32 = 10;

/// The rules version that adds access control entries. It does not change the ledger's own rules.
pub const ACCESS_SINCE: u32 = 3;

/// The rules version from which scheduled transfers with the same due time are applied in the order they were
/// accepted, instead of by id.
pub const ACCEPTANCE_ORDER_SINCE: u32 = 4;

/// The rules version that adds capped refunds and documents, such as account labels. It does not change the
/// ledger's own rules.
pub const RECORDS_SINCE: u32 = 5;

/// The rules version that adds two-person approval, cases and audit records. It does not change the ledger's own
/// rules.
pub const CONTROLS_SINCE: u32 = 6;

/// The rules version that adds screening, limits, freezes and closed periods, which act through a [`Guard`].
pub const COMPLIANCE_SINCE: u32 = 7;

/// The rules version that adds erasure, legal holds and retention. It does not change the ledger's own rules.
pub const PRIVACY_SINCE: u32 = 8;

/// The rules version that adds shards. It does not change the ledger's own rules.
pub const SHARDS_SINCE: u32 = 8;

/// The rules version that records lost history, and adds the authenticated replay of it.
pub const RECOVERY_SINCE: u32 = 9;

/// The rules version that judges follow-ups by their parties, freezes customers, and keeps earlier names and mappings.
/// It does not change the ledger's own rules.
pub const PARTIES_SINCE: u32 = 10;

/// The rules version that adds overdraft limits, which act through a [`Guard`].
pub const OVERDRAFTS_SINCE: u32 = 10;

/// The rules version that lets a hold continue another; see [`envelope::Renewal`].
pub const RENEWALS_SINCE: u32 = 10;

/// The rules version that stores a transfer's attributes as one block; see [`envelope`]. A retry then compares the
/// accounting day among them.
pub const ATTRIBUTES_SINCE: u32 = 11;

/// The maximum number of events in one request.
pub const EVENTS_PER_REQUEST_MAX: usize = 8_190;
