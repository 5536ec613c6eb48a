//! The REST operations outside the money path: access, approvals, audit, compliance, privacy, files and operations. This
//! crate also assembles the complete API, and its OpenAPI specification.
//!
//! Each area declares its operations in a function `endpoints`, above their handlers. Like `api`, this crate reaches the
//! node only through the gateway, and makes no authorization decision.

mod access;
mod approvals;
mod audit;
mod cases;
mod compliance;
mod diagnostics;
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
