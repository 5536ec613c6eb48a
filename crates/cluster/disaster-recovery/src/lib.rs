//! An operator's procedures for a whole cluster: restoring it from its archive, moving its home region, and bringing
//! a deposed region back.
//!
//! They print nothing: each returns a report, and sends its progress to a callback. No node may depend on this crate.
//!
//! # File map
//!
//! - Restoring a cluster: `cluster_restore.rs`.
//! - A region's failover: `region/control.rs`. Its status: `region/status.rs`.
//! - Its lost writes: `region/salvage.rs`. Its rejoin: `region/rejoin.rs`.

pub mod cluster_restore;
pub mod region;
