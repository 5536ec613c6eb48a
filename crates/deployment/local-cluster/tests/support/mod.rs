//! Shared test support, including the topologies and secrets from the tests of the crate `topology`.

#![allow(
    dead_code,
    unused_imports,
    reason = "each test binary uses only a part of this module"
)]

pub mod etcd_restore;
pub mod running;

#[path = "../../../topology/tests/support/mod.rs"]
mod example;

pub use example::{
    fixed_certificates, fixed_secrets, log_store, make_world_writable, monitored, three_hosts,
    with_host_name, with_ipv6,
};
