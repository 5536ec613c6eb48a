//! A node's client API: gRPC and REST on one port, and the operations of the money path. `admin-api` has the others.
//!
//! This crate defines the REST format, the request metrics, and the errors that clients see. The gRPC types
//! are in `crates/shanraq-wire`. It must not depend on the ledger's rules or the journal format, or make
//! authorization decisions. It reaches the node only through [`gateway::Gateway`].
//!
//! The modules form layers, and each uses only those before it: `error` and `operations`, then
//! `service`, `views`, `middleware` and `events`, `rest` and `grpc`, and finally `server`.
//!
//! # File map
//!
//! - Listeners: `server.rs`. The steps around each request: `server/request.rs`.
//! - gRPC: `grpc/`. REST, with a file for each resource: `rest/`. Parsing JSON: `rest/body.rs`.
//! - The JSON of accounts and transfers: `views.rs`. Events: `events/`.
//! - The errors that clients see: `error.rs`. Their causes: `error/conversions.rs`.
//! - Forwarding: `service/cluster.rs`. Waiting for a writer: `service/writer_wait.rs`.
//! - Timeouts and staleness: `service/bounds.rs`. Page sizes: `service/page.rs`.
//! - The size limit of small bodies: `operations.rs`. Overload: `service/write_admission.rs`.
//! - Readiness: `service/readiness.rs`. Request metrics: `service/metrics.rs`.
//! - Session cookies and CSRF: `middleware/browser.rs`. Conflicting roles: `service/role_conflicts.rs`.
//! - Facts for the controls report: `service/control_checks.rs`.

pub mod error;
pub mod events;
mod grpc;
pub mod middleware;
pub mod operations;
pub mod rest;
mod server;
pub mod service;
pub mod views;

pub use api_types::values::Uint64;
pub use error::{ApiError, ErrorLocation};
pub use grpc::fuzzing::fuzz_grpc;
pub use login_methods::local::RelyingParty;

pub use gateway::OutboundConfig;
pub use server::{Api, Listeners, serve, serve_embedded, serve_member};
pub use service::bounds::{LiveBounds, RequestBounds};
pub use service::config::{ApiConfig, ServerTls};
pub use service::settings::{SettingsStatus, SharedSettingsStatus};
pub use service::trace::{RequestLogContext, TraceId};
pub use service::webhooks::WebhookConfig;
pub use service::{monitoring, region_map};
pub use shard_network::ShardsConfig;
pub use traces::TraceOptions;
