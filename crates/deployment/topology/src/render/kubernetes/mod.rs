//! Renders what the Helm chart's setup job stores for the pods: the same files and command lines as on dedicated hosts.
//!
//! Each pod has a Service with a stable IP, which is its host's address in the topology. This module must not define how
//! a service is configured or started.

mod archive;
pub mod chart;
mod etcd;
mod exporters;
mod files;
pub(super) mod projection_server;
mod readiness_probe;
mod rules;
mod service;
mod shard_rules;
mod witness;

pub use files::PodFiles;
