//! Load generators and checkers that verify a ledger's guarantees under faults. They make up the fault
//! campaign on a cluster and the black-box tests of one node: the crash test, the full disk, queries at scale
//! and the fuzzers.
//!
//! This crate generates client requests, records and checks the responses, injects faults and mutations, and
//! reports the results. The product must not depend on it.

pub mod aging;
pub mod alerts;
pub mod cluster_bench;
pub mod crash;
mod detection;
pub mod faults;
pub mod full_disk;
pub mod fuzz;
pub mod gaps;
pub mod history;
pub mod load;
pub mod overload;
mod polling;
pub mod regions;
pub mod remote_controls;
pub mod report;
pub mod round;
pub mod scale;
pub mod secured_update;
pub mod shards;
pub mod state_reader;
pub mod steady;
pub mod test_cluster;
pub mod units;
pub mod update;
