//! The blocking clients with which the command line reaches a node: gRPC for accounts and transfers, REST for
//! administration, and credential files.
//!
//! # File map
//!
//! - The clients, with their timeouts and retries: `grpc.rs`, `admin_client.rs`.
//! - Parsing amounts: `amount.rs`. The stored API key: `key_file.rs`.
//! - Import locks: `port/import_lock.rs`. Booking the demo bank: `demo.rs`.

#[macro_use]
extern crate logs;

pub mod account_lookup;
mod account_numbers;
pub mod admin_client;
pub mod amount;
pub mod audit;
pub mod books;
pub mod demo;
pub mod grpc;
pub mod id;
pub mod key_file;
pub mod ledger_lookup;
pub mod payment_files;
pub mod port;
pub mod response;
pub mod status_reports;
