//! The HTTP listener of a node and of the monitoring services: TLS, the PROXY protocol, limits, timeouts for slow clients,
//! security headers and graceful shutdown. It knows no route.
//!
//! # File map
//!
//! - TLS: `tls_accept.rs`. The PROXY protocol: `proxy_protocol.rs`. Connection limits: `acceptor.rs`.
//! - Slow clients: `protocol_timeout.rs`, `write_timeout.rs`. Security headers: `headers.rs`.

mod acceptor;
mod client_address;
mod connection;
mod headers;
mod peer_user;
mod protocol_timeout;
mod proxy_protocol;
mod tls_accept;
mod write_timeout;

pub use acceptor::{Acceptor, HEAD_TIMEOUT, TLS_REQUIRED_PROBLEM, WRITE_TIMEOUT, serve_router};
pub use client_address::ClientAddress;
pub use connection::ConnectionHandle;
