//! The journal in PostgreSQL: the second implementation of [`journal::Journal`] and [`journal::BlockReader`].
//!
//! This crate defines the schema, the conditional append, the finality rule and the handling of unknown
//! outcomes. It must not know the ledger's rules, elect a writer, or treat a successful COMMIT as proof of
//! replication. The design is explained in `docs/development/journal-postgres.md`.
//!
//! Except for [`CopyWatch`] and [`holds_height`], every call blocks the calling thread and must not be made from within an async runtime.
//!
//! # File map
//!
//! - The conditional append: `append.rs`. Finality: `finality.rs`. Terms: `journal.rs`.
//! - Finding the primary: `discovery.rs`. Resuming after its failover: `journal/resume.rs`.
//! - Schema and partitions: `schema.rs`. Pruning: `pruning.rs`. Reading: `reader.rs`.
//! - Options: `options.rs`. Preflight checks: `preflight.rs`. The connection: `connection.rs`.

mod append;
mod chunks;
mod claim;
mod connection;
mod copies;
mod discovery;
mod error;
mod finality;
mod journal;
mod local_server;
mod login;
mod options;
mod preflight;
mod pruning;
mod reader;
mod schema;
mod servers;
mod settings;
mod shard_database;
mod tables;
mod wal_preallocation;

pub use self::journal::{PostgresJournal, Resumption, WritableServer, writable_server};
pub use chunks::{CHUNK_BYTES, DRAFT_BYTES_MAX};
pub use connect::postgres::{ConnectOptions, Durability, Session};
pub use connect::{Secret as Password, Tls};
pub use connection::AbortHandle;
pub use connection::NO_TRANSACTION_TIMEOUT_SQL;
pub use copies::{CopyWatch, holds_height};
pub use discovery::{OTHER_PRIMARIES_WAIT, latest_primary};
pub use error::{PostgresError, server_message};
pub use finality::is_named_standby;
pub use local_server::LocalServer;
pub use options::{PostgresOptions, connect_options};
pub use preflight::{Login, preflight};
pub use pruning::Pruner;
pub use reader::PostgresReader;
pub use schema::{Maintainer, MaintenanceReport, PARTITION_HEIGHTS_DEFAULT, SCHEMA_VERSION, migrate};
pub use servers::{PrimaryView, StandbyView, primary_status};
pub use settings::{SettingsWatch, unsafe_setting};
pub use shard_database::create_shard_database;
