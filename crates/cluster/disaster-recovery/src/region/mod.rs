//! The procedures of `shanraq cluster region`. They work through the global etcd, so they need no running node.

mod control;
mod delegated;
pub mod postgres_upgrade;
pub mod rejoin;
pub mod salvage;
pub mod status;

pub use control::{Move, RegionControl};
