//! Describes a cluster in one typed file and derives everything else from it: stock PostgreSQL with Patroni,
//! etcd, HAProxy, PgBouncer and keepalived, and the ledger's own services.
//!
//! This crate defines and validates the topology ([`Topology`]), sizes services for a machine, manages the
//! cluster's secrets, renders every service's configuration ([`render`]), and decides how running services
//! reload it ([`reload_action`]). Every deployment builds on it, whether local, on dedicated hosts or
//! elsewhere.
//!
//! It must not start processes, open connections, know the ledger's rules or formats, or hold anything that
//! the ledger's safety depends on.
//!
//! # File map
//!
//! - The file and its defaults: `topology.rs`. Its validation: `topology/check.rs`.
//! - Its larger tables have a file each, such as `limits.rs`, `archive.rs`, `regions.rs` and `kubernetes.rs`.
//! - Sizing: `sizing.rs`. Secrets: `secrets.rs`. Certificates and their renewal: `certificates.rs`.
//! - Reload or restart: `reload.rs`. Command lines: `processes.rs`.
//! - Each service's configuration has a file in `render/`, such as `render/haproxy.rs`.
//! - The firewall: `render/nftables.rs`. Pods: `render/kubernetes/chart.rs`.
//! - Alert rules: `render/alerts.rs`, `render/alerts/`. Their suppression: `render/alert_holds.rs`.
//! - Alert routing: `render/alertmanager.rs`. SLO targets: `render/recording_rules.rs`.

mod address;
mod archive;
mod autoscale;
mod certificates;
mod data_keys;
mod dns;
mod error;
mod etcd_access;
mod etcd_snapshots;
mod external;
mod external_postgres;
mod files;
pub mod host;
mod host_address;
mod incidents;
mod inventory;
mod isolation;
mod kubernetes;
mod limits;
mod log_store;
mod monitor;
mod monitoring_access;
mod network;
mod packed;
mod parquet;
mod pgbackrest;
mod pod_sites;
pub mod postgres_version;
mod privacy;
pub mod processes;
mod projection_server;
mod region_stores;
mod regions;
mod reload;
mod render;
mod scram;
mod second_archive;
mod secrets;
mod shards;
mod sizing;
pub mod tools;
mod topology;
mod traces;
mod updates;
mod webhooks;

pub use self::autoscale::Autoscale;
pub use address::host_port;
pub use archive::{Archive, DrillPlan, Drills, Interval, RetentionPolicy, TimeOfDay};
pub use certificates::{Certificates, OPERATOR_CERT_DIR, TlsMode, gateway_cert_dir};
pub use data_keys::{install_host_files, key_file_text, require_data_keys_kept};
pub use dns::Dns;
pub use error::TopologyError;
pub use etcd_access::{
    EtcdPasswords, EtcdPermission, EtcdRole, EtcdUser, ROOT as ETCD_ROOT, etcd_roles, etcd_users,
};
pub use etcd_snapshots::EtcdSnapshots;
pub use external::{OutboundTable, check_tls12_issuers};
pub use external_postgres::{ExternalDurability, ExternalPostgres, POSTGRES_CA_FILE, PostgresTable};
pub use files::{FileOwner, RenderedFile, write_host, write_tree};
pub use host_address::HostAddress;
pub use incidents::{IncidentTimes, StatusPage};
pub use inventory::ansible_inventory;
pub use isolation::POSTMASTER_SOCKET;
pub use kubernetes::Kubernetes;
pub use limits::Limits;
pub use log_store::LogStore;
pub use monitor::{MailServer, Monitor, MonitorPorts, Receiver, RemoteWrite, Severity};
pub use monitoring_access::MonitoringAccess;
pub use network::{AddressRange, Network};
pub use packed::HostBundle;
pub use parquet::check_parquet_url;
pub use pgbackrest::PgBackRest;
pub use privacy::Privacy;
pub use projection_server::{ProjectionServer, SchemaOwner};
pub use regions::{Link, Region, RegionKind, View};
pub use reload::{HostSelection, ReloadAction, reload_action, rollout_order, sole_reader};
pub use render::{
    KEYS_FILE, LEDGER, OBJECTIVES, Objective, PASSWORDS_FILE, PodFiles, RATE_EVERY_S, chart,
    command_line_file, firewall_rules, initdb_options, link_settings, patroni_settings, probe_increase,
    render, server_settings,
};
pub use scram::verifier as scram_verifier;
pub use second_archive::ArchiveAddress;
pub use secrets::{ETCD_PASSWORD_FILE, Secrets, generate_password, is_valid_password};
pub use shards::{ShardLayout, require_shard_layout_kept, shard_database};
pub use sizing::{DiskSpace, Machine, available_memory_bytes, measure_disk};
pub use topology::{
    Balance, BalanceAlgorithm, Directories, Durability, DurabilityMode, Host, HostName, Ports, ProcessKind,
    Programs, Role, Topology, VirtualIp,
};
pub use traces::Traces;
pub use updates::UpdateFeed;
pub use webhooks::Webhooks;
