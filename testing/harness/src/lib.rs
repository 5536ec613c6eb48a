//! Servers, certificates and child processes for the tests of other crates.
//!
//! Nothing here installs software. `cargo xtask setup` installs every program that these modules start.

pub mod certificates;
pub mod chromium;
pub mod deadlines;
pub mod etcd;
pub mod external_server;
pub mod ports;
pub mod postgres;
pub mod provider;
pub mod softhsm;
pub mod totp;
pub mod user_agent;
pub mod vault;
