//! Runs a whole cluster on one machine, for evaluation, tests and fault injection.
//!
//! A [`Supervisor`] starts the processes of all hosts, and [`observe`] reports their state. The `topology`
//! crate renders their configuration. This crate must not know the ledger's rules, and the ledger's safety
//! must not depend on it.
//!
//! # File map
//!
//! - The cluster: `local.rs`. Its processes: `supervisor.rs`. Its status: `status.rs`.
//! - Partitions: `links.rs`. Impaired links: `relay.rs`. Links between regions: `wan.rs`.

mod addresses;
mod control;
mod etcd_leader;
mod impair;
mod key_store;
mod links;
mod local;
mod problems;
mod process;
mod process_table;
mod regions;
mod relay;
mod runtime_api;
mod schema;
mod shards;
mod status;
mod supervised;
mod supervisor;
mod teardown;
mod wal_preallocation;
mod wan;

pub use addresses::{addresses, api_addresses, localhost_address, unresponsive_page};
pub use control::{ControlAction, ControlRequest, Target, send};
pub use etcd_leader::move_etcd_leader;
pub use impair::{ImpairedLink, Impairment, impair};
pub use links::{Partition, heal, namespace, partition};
pub use local::{
    HostMode, Layout, LocalCluster, end_supervisor_of_other_build, prepare, prepare_layout, prepare_regions,
};
pub use process_table::ProcessState;
pub use regions::{EDGES_MAX, RegionLayout};
pub use relay::relay;
pub use runtime_api::drain;
pub use shards::SHARDS_MAX;
pub use status::{
    EtcdStatus, HostStatus, NodeStatus, PostgresStatus, ProcessStatus, ProjectionStatus, ShardSummary,
    Status, observe,
};
pub use supervised::SupervisedHosts;
pub use supervisor::Supervisor;
pub use teardown::down;
pub use wal_preallocation::{PreallocatedWal, preallocate_wal};
pub use wan::relay as relay_between_regions;
