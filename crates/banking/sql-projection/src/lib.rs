//! The SQL projection: accounts and transfers as tables in the `ledger` schema, for any PostgreSQL client.
//!
//! The tables change only by applying final blocks with the ledger's own rules. A step applies a range of
//! blocks in one transaction, which updates the tables and their height together. The journal is the source
//! of truth, and the tables can be rebuilt at any time. They must not hold metadata or be updated from a
//! different journal than the one that they were built from. The design is explained in
//! `docs/explanation/sql-projection.md`.
//!
//! Every call blocks the calling thread and must not be made from within an async runtime.
//!
//! # File map
//!
//! - Migrations: `schema/`. Rows: `rows.rs`. SQL statements: `target.rs`.
//! - Steps and retries: `projector.rs`. Retention: `retention.rs`. The check against the ledger: `check.rs`.
//! - WAL throttling: `throttle.rs`. Pauses for bursts: `burst.rs`.

mod burst;
mod check;
mod error;
mod lineage;
mod lock_table;
mod metrics;
mod options;
mod pace;
mod projector;
mod pruner;
mod replica;
mod retention;
mod rows;
mod schema;
mod session;
mod source;
mod target;
mod throttle;
mod values;

pub use crate::metrics::Metrics;
pub use check::CheckResult;
pub use connect::Secret;
pub use connect::postgres::ConnectOptions;
pub use error::ProjectionError;
pub use lineage::check_lineage;
pub use options::ProjectorOptions;
pub use projector::{Projector, StepResult, rebuild, run};
pub use replica::Replica;
pub use rows::kind_name;
pub use schema::{PARTITION_S_DEFAULT, SCHEMA_VERSION, is_migrated, migrate};
pub use source::{BlockSource, PostgresSource, ReaderSource, WalStatus};
pub use target::{Position, position, reset};
