//! Installs, inspects and changes running clusters: rolling configuration changes, upgrades, switchovers and
//! firewalls.
//!
//! It reaches hosts through the [`HostManager`] trait. The `topology` crate renders their configuration. This
//! crate must not know the ledger's rules, and the ledger's safety must not depend on it.
//!
//! # File map
//!
//! - Installing: `setup.rs`. Previewing a change: `preview.rs`. Applying it: `apply.rs`.
//! - The order of restarts: `plan.rs`. Upgrade and rollback: `upgrade.rs`, `command_lines.rs`.
//! - What stops an upgrade before it begins: `rules_floor.rs`, `upgrade_check.rs`.
//! - Health checks: `health_check.rs`. When a change counts as degraded: `request_stats.rs`.
//! - Cluster status: `remote_status.rs`. Switchover: `handover.rs`. Rejoining a host: `rejoin.rs`.
//! - Restoring an etcd snapshot: `etcd_restore.rs`.
//! - Major upgrades of the database: `postgres_upgrade/`. Third-party versions: `versions.rs`.
//! - The Helm chart's jobs: `helm/setup.rs`. Replacing pods: `helm/setup/replacement.rs`.
//! - Refused Helm releases: `helm/record.rs`. Rotating their secrets: `helm/setup/rotation.rs`.
//! - The checks of `shanraq node doctor`: `doctor/`.

mod announcement;
mod apply;
mod command_lines;
pub mod credentials;
pub mod data_keys;
pub mod doctor;
mod error;
pub mod etcd_access;
pub mod etcd_leader;
mod etcd_restore;
mod external_postgres;
mod firewall;
mod handover;
mod health_check;
pub mod helm;
pub mod host_manager;
pub mod http;
mod mail;
mod node_problems;
mod patroni_config;
mod plan;
mod polling;
mod postgres_upgrade;
pub mod preview;
pub mod probes;
mod regions;
mod rejoin;
pub mod remote_status;
mod renew;
mod request_stats;
mod rules_floor;
pub mod schema;
mod setup;
mod shard_databases;
pub mod system;
mod upgrade;
pub mod upgrade_check;
mod versions;

pub use apply::roll_out;
pub use credentials::{operator_credentials, operator_token};
pub use error::ClusterError;
pub use etcd_access::enable_etcd_auth;
pub use etcd_restore::restore_etcd;
pub use external_postgres::ExternalDatabases;
pub use firewall::{FirewallState, check_firewalls, install_firewall};
pub use handover::{Handover, hand_over};
pub use host_manager::{HostManager, Systemd, is_this_machine, ssh_command};
pub use node_problems::{NodeFindings, node_problems};
pub use postgres_upgrade::{PostgresUpgrade, PostgresUpgradeGoal};
pub use regions::{
    RegionObservation, observe_region, require_reachable, set_data_aside, start_data_services,
};
pub use rejoin::rejoin;
pub use remote_status::{RemoteHostStatus, RemoteProcessStatus, RemoteStatus, observe_remote};
pub use renew::restart_replaced_services;
pub use rules_floor::ActiveRules;
pub use setup::{install, install_all, install_host, missing_software};
pub use upgrade::{Upgrade, binary_version};
