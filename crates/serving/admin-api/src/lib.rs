//! The REST operations outside the money path: access, approvals, audit, compliance, privacy, files and operations. This
//! crate also assembles the complete API, and its OpenAPI specification.
//!
//! Each area declares its operations in a function `endpoints`, above their handlers. Like `api`, this crate reaches the
//! node only through the gateway, and makes no authorization decision.
//!
//! # File map
//!
//! - The table of all operations: `table.rs`. The specification: `openapi.rs`.
//! - Users, keys and policies: `access/`. Login and single sign-on: `login/`.
//! - Screening, freezes, limits, reconciliation and closes: `compliance/`. Erasure: `privacy/`.
//! - Financial reports and the chart of accounts: `reports/`. Uploads: `payment_files/`.
//! - Each smaller area has one file, such as `approvals.rs`, `statements.rs` and `webhooks.rs`.

mod access;
mod approvals;
mod audit;
mod cases;
mod compliance;
mod diagnostics;
mod encoding;
mod failover_metrics;
mod fuzzing;
mod gateway_port;
mod incidents;
mod login;
mod monitoring;
mod openapi;
mod payment_files;
mod privacy;
mod recovery;
mod regions;
mod reports;
mod shards;
mod shared;
mod statements;
mod status;
mod table;
mod versions;
mod webhooks;

#[cfg(test)]
mod body_tests;

pub use fuzzing::fuzz_rest_body;
pub use table::{actions, complete_api, openapi_json, policy_actions};
