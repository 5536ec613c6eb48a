//! The monitoring services that run beside the ledger: the synthetic probe, anomaly detection, SLO reports,
//! the PgBouncer exporter, log reading and shipping, incidents, and autoscaling.
//!
//! # File map
//!
//! - The probe: `probing.rs`, `probe_service.rs`. Anomalies: `anomaly.rs`. SLO reports: `slo.rs`.
//! - Profiles: `profile.rs`. Update checks: `updates.rs`.
//! - Reading logs, and alert pages: `log_reader/`. Shipping logs: `log_delivery.rs`.
//! - The I/O of `incidents`: `incident_service/`. The I/O of `autoscale`: `scaling/`.

pub mod anomaly;
mod baselines;
mod dns_probe;
pub mod endpoint;
mod failure_log;
mod files;
pub mod incident_service;
pub mod log_copy;
pub mod log_delivery;
mod log_reader;
pub mod log_service;
pub mod log_store;
pub mod log_view;
pub mod pooler_exporter;
pub mod probe_service;
mod probing;
pub mod profile;
mod program;
pub mod prometheus;
mod scaling;
pub mod slo;
mod updates;
