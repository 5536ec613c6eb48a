//! Outbound connections to other processes over gRPC, PostgreSQL and HTTP.
//!
//! This crate handles addresses, secrets read from files, TLS, and the timeouts that keep callers from
//! waiting forever on an unresponsive server. Each protocol has one function that opens a connection and one
//! options type. The crate knows nothing about application messages, does not choose among servers, and does
//! not retry.
//!
//! # File map
//!
//! - Connections and their timeouts: `grpc.rs`, `http.rs`, `postgres/`.
//! - Addresses: `address.rs`. Secret files: `secret.rs`. Proxies: `proxy.rs`.
//! - Reloading certificates: `tls/credentials.rs`. Client certificates: `tls/client_auth.rs`.

#![deny(missing_docs)]

mod address;
#[cfg(feature = "grpc")]
pub mod grpc;
#[cfg(feature = "http")]
pub mod http;
#[cfg(feature = "objects")]
pub mod objects;
mod outbound;
#[cfg(feature = "postgres")]
pub mod postgres;
mod proxy;
mod secret;
pub mod tls;
mod token;

pub use address::{Address, AddressError, Host};
pub use outbound::{Outbound, OutboundError};
pub use proxy::{Proxy, ProxyError};
pub use secret::{Secret, SecretError};
pub use tls::Tls;
pub use token::{MEMBER_HEADER, Token, TokenSource};
