//! The card vault: exchanges card numbers for random tokens, so that the ledger never sees a card number.
//!
//! The vault is a separate process with its own PostgreSQL database and key file, and must not depend on the
//! ledger. Its invariants:
//!
//! - A card number leaves the vault only in the response to a detokenization whose audit row is committed.
//! - No error, log line or database column contains text from a request that was not validated first.
//! - Each request is authorized against the database, so a revocation needs no propagation.
//!
//! # File map
//!
//! - Tokens: `vault.rs`. The database: `database.rs`. API keys: `api_keys.rs`. The audit log: `audit.rs`.
//! - The REST server: `http.rs`. Configuration: `config.rs`. Commands: `commands.rs`.

mod api_keys;
mod audit;
mod commands;
mod config;
mod database;
mod error;
mod http;
mod vault;

pub use commands::{Command, ConfigArgs, KeyCommand, run};
pub use vault::Operation;
