//! Safeguards for PostgreSQL failover. The fence delays a promotion until it cannot lose an acknowledged
//! commit. The sentinel detects a dead primary sooner than Patroni does. The rewind lets the old primary
//! rejoin with all the WAL that it needs. Patroni runs the fence and the rewind.
//!
//! Each decision is a pure function of the observed state. This crate must not depend on the ledger, and it
//! changes nothing of Patroni's except the one key that the sentinel deletes. See
//! `docs/development/sentinel.md` for the rationale.
//!
//! # File map
//!
//! - The fence: `fence/`. Its decision: `fence/verdict.rs`. The rewind: `rewind/`.
//! - The sentinel: `watch/`. Its decision: `watch/decide.rs`. Its timeouts: `watch/options.rs`.
//! - Its actions: `watch/actions.rs`. A primary that accepts no blocks: `watch/unfit.rs`.

mod error;
pub mod fence;
mod keys;
pub mod rewind;
pub mod watch;

pub use error::SentinelError;
pub use keys::{Electorate, ServerName};
pub use watch::{AppendStatus, Sentinel, SentinelOptions, UnfitReason};
