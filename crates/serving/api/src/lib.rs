//! A node's client API: gRPC and REST on one port, and the operations of the money path. `admin-api` has the others.
//!
//! This crate defines the REST format, the request metrics, and the errors that clients see. The gRPC types
//! are in `crates/shanraq-wire`. It must not depend on the ledger's rules or the journal format, or make
//! authorization decisions. It reaches the node only through [`gateway::Gateway`].
//!
//! The modules form layers, and each uses only those before it: `error` and `operations`, then
//! `service`, `views`, `middleware` and `events`, `rest` and `grpc`, and finally `server`.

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
