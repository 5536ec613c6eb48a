//! A deterministic simulator for the embedded node: it runs the real node logic on a faulty disk with a
//! jumping clock.
//!
//! Each seed defines one schedule. Virtual clients send requests, and an oracle checks every response. The
//! simulator must not start threads, sleep, or use the real clock or disk, so that the same seed always gives
//! the same run. See `docs/development/simulator.md` for usage and findings.

mod canary;
mod canary_storage;
mod clients;
mod cluster;
mod counts;
mod damage;
mod fixture;
mod history_queries;
mod oracle;
mod profile;
mod recovery_checks;
mod regions;
mod running_node;
mod schedule;
mod seeds;
mod statistics;
mod timing;

pub use crate::regions::{RegionCanary, RegionOptions, RegionStatistics, run_regions};
pub use canary::Canary;
pub use cluster::{ClusterCanary, ClusterOptions, ClusterStatistics, run_cluster};
pub use schedule::{Options, ScheduleFailure, run};
pub use seeds::{CLUSTER_SEEDS, SEEDS, cluster_regression_seeds, regression_seeds};
pub use statistics::Statistics;

/// A description of a violated invariant.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub struct Violation(pub String);

/// Fails with the message unless the condition holds.
macro_rules! ensure {
    ($condition:expr, $($message:tt)*) => {
        if !$condition {
            return Err($crate::Violation(format!($($message)*)));
        }
    };
}
pub(crate) use ensure;
