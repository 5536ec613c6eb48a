//! The edges of a node: gRPC and REST, on one port.
//!
//! Owns: REST's format, request metrics, the mapping of failures to what a client sees. gRPC's types are `crates/wire`'s.
//! Must not: know the rules of the ledger or the journal's format, or decide what a caller may do. It reaches the node only through
//! [`auth::Gateway`].

mod bounds;
mod browser;
mod call;
mod cross_site;
mod door;
mod edge;
mod ended;
mod error;
mod first_bytes;
mod grpc;
mod headers;
mod in_time;
mod metrics;
mod operation;
mod past;
mod placement;
mod proxied;
mod readiness;
mod rest;
mod server;
mod settings;
mod sharing;
mod stages;
mod trace;
mod unread;

pub use bounds::{LiveBounds, RequestBounds};
pub use error::{ApiError, Place};
pub use identity::local::RelyingParty;
pub use operation::{actions, policy_actions};
pub use server::{ApiConfig, Listeners, ServerTls, serve, serve_member, serve_router};
pub use settings::{LiveStatus, SettingsStatus};
pub use stages::stage_names;
pub use trace::{AnsweredRequest, TraceId};
pub use traces::TraceOptions;

/// The description of the REST interface, OpenAPI 3.1, as served at `/openapi.json`.
#[must_use]
pub fn openapi_json() -> &'static str {
    rest::openapi::text()
}

/// Reads a REST body as the routes do, for a fuzzer: `kind` chooses the reader, any number is allowed.
/// Whatever the bytes are, it returns.
pub fn fuzz_rest_body(kind: u8, bytes: &[u8]) {
    rest::fuzz(kind, bytes);
}
