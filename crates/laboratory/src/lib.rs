//! A whole cluster on one machine: started, kept, looked at and disturbed, for trials, tests and the fault campaign. And what is done to hosts
//! of their own by the same code.
//!
//! Owns: the programs' installation ([`install`]), a supervisor of all hosts' processes ([`Supervisor`]), what is seen of them
//! ([`observe`]), the faults that can be made in them, and changes of a cluster that runs ([`roll_out`]). Must not: decide how a program is configured, which is the crate `topology`'s,
//! know the ledger's rules or formats, or hold anything that the ledger's safety rests on.

mod addresses;
mod afar;
mod asker;
mod control;
mod error;
mod etcd_access;
mod etcd_leader;
mod firewall;
mod handover;
mod http;
mod impair;
mod keeper;
mod links;
mod local;
mod pods;
mod prime;
mod process;
mod rejoin;
mod relay;
mod renew;
mod requests;
mod rollout;
mod runtime_api;
mod schema;
mod setup;
mod status;
mod supervisor;
mod table;
mod teardown;
mod upgrade;

pub use addresses::{addresses, api_addresses, localhost_address, silent_page};
pub use afar::{Seen, SeenHost, SeenProcess, look};
pub use control::{Order, Target, Verb, send};
pub use error::ClusterError;
pub use etcd_access::guard_etcd;
pub use etcd_leader::lead_etcd;
pub use firewall::{FirewallState, check_firewalls, install_firewall};
pub use handover::{Handover, hand_over};
pub use impair::{BadLine, Impairment, impair};
pub use keeper::{Keeper, at_host, is_own};
pub use links::{Cut, cut, heal, namespace};
pub use local::{HostMode, Local, operator_credentials, operator_token, prepare};
pub use pods::PodChange;
pub use prime::{Primed, prime};
pub use rejoin::rejoin;
pub use relay::relay;
pub use renew::renew;
pub use rollout::roll_out;
pub use runtime_api::drain;
pub use setup::{apt_install, install, install_host};
pub use status::{
    EtcdStatus, HostStatus, NodeStatus, PostgresStatus, ProcessStatus, ProjectionStatus, Status, observe,
};
pub use supervisor::Supervisor;
pub use table::ProcessState;
pub use teardown::down;
pub use upgrade::Upgrade;
