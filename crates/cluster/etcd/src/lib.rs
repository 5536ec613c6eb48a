//! An etcd client for multiple endpoints. It sends each request to one endpoint and fails over to the next if
//! there is no response.
//!
//! This crate covers the part of etcd's v3 protocol that we use, including channels, timeouts and response
//! validation. It knows nothing about the stored data, and it leaves retries beyond one pass over the
//! endpoints to the caller.
//!
//! The `etcd-client` crate is not used because it runs `protoc` at build time, which every build machine
//! would then need. Instead `protox` compiles `proto/etcd.proto`, a subset of etcd's API, for `tonic`; extend
//! that file by hand as needed. Addressing endpoints individually also lets a lease renewal and the read that
//! proves it go to the same endpoint.
//!
//! # File map
//!
//! - Endpoints, timeouts and hedging: `client.rs`. Member status: `maintenance.rs`.
//! - Errors and unknown outcomes: `error.rs`.

mod client;
mod error;
mod keys;
mod maintenance;
pub mod proto;

pub use client::{Client, keep_alive, read};
pub use connect::Tls;
pub use error::EtcdError;
pub use keys::{
    LeaseId, compare_absent, compare_created, compare_modified, compare_value, delete, key_range,
    prefix_range, put,
};
