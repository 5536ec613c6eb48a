//! Configures, starts and stops a node. [`Server`] is the only startup path, for a standalone node and a
//! cluster member alike.
//!
//! # File map
//!
//! - Configuration and its defaults: `config/`. Startup and shutdown: `startup.rs`.
//! - Joining a cluster: `cluster.rs`. Live settings: `runtime_settings.rs`.
//! - Reloading data keys: `data_keys.rs`. Noticing lost blocks: `lost_blocks/`.
//! - A region's automatic rejoin: `region_tasks/`. The Parquet export: `parquet.rs`.
//! - The other processes: `projection_service.rs`, `maintenance.rs`, `point_in_time.rs`.

#[macro_use]
extern crate logs;

pub mod address;
mod archive_marker;
mod certificate_expiry;
mod cluster;
mod cluster_metrics;
mod compaction;
mod component_cpu;
pub mod config;
mod data_keys;
mod embedded_shards;
mod first_administrator;
pub mod journal;
pub mod lost_blocks;
pub mod maintenance;
mod monitor_client;
mod monitoring;
pub mod offline_audit;
pub mod parquet;
pub mod point_in_time;
mod projection_region;
pub mod projection_service;
mod region_report;
mod region_tasks;
mod resources;
mod runtime_settings;
mod shard_copy;
mod startup;

pub use startup::{Server, bind_for_setting, build_runtime, run};
