//! Simulates two regions and a witness around the real protocol of the `regions` crate.
//!
//! The global etcd, PostgreSQL and the network are models. A block is only its identity, so the ledger's rules play no
//! part. [`checks`] has the invariants.

mod checks;
mod faults;
mod steps;
mod world;

use crate::ScheduleFailure;
use crate::counts::counts;
use world::World;

/// A deliberate bug that the simulator must detect.
#[derive(Clone, Copy, Debug, PartialEq, Eq, clap::ValueEnum)]
pub enum RegionCanary {
    /// The writer responds after its permit has ended.
    IgnorePermit,
    /// A block counts as copied when one server of the partner has it.
    OneRemoteCopy,
    /// A `region` response is sent before the partner has its block.
    RespondBeforeCopy,
    /// The feed shows blocks that the partner lacks.
    PublishBeforeCopy,
    /// The partner takes over although the home was alone.
    PromoteWhenAlone,
    /// `local` responses continue however far the partner lags.
    UnboundedLag,
}

/// Options for a schedule.
#[derive(Clone, Copy, Debug)]
pub struct RegionOptions {
    /// The number of steps of 50 ms before all faults end.
    pub steps: u64,
    pub canary: Option<RegionCanary>,
    /// The number of final events to report after a failure.
    pub trace_lines: usize,
}

impl Default for RegionOptions {
    fn default() -> Self {
        Self {
            steps: 8_000,
            canary: None,
            trace_lines: 60,
        }
    }
}

counts! {
    RegionStatistics,
    seeds: "schedules",
    local_acks: "local acknowledgements",
    region_acks: "region acknowledgements",
    degraded_acks: "degraded acknowledgements",
    reads: "linearizable reads",
    lost_acks: "acknowledgements lost within a gap",
    automatic_failovers: "automatic failovers",
    forced_failovers: "forced failovers",
    switchovers: "switchovers",
    local_failovers: "local failovers",
    rejoins: "rejoins",
    cuts: "links cut",
    freezes: "regions frozen",
    crashes: "sites lost",
    lost_disks: "disks lost",
    lost_responses: "changes of the record with an unknown outcome",
    two_writers: "steps with two writers",
}

/// Runs a seed's schedule, then ends all faults and waits for the regions to pair.
///
/// # Errors
/// An invariant was violated.
pub fn run_regions(seed: u64, options: RegionOptions) -> Result<RegionStatistics, ScheduleFailure> {
    let mut world = World::new(seed, options.canary);
    match world.run(options.steps) {
        Ok(()) => Ok(world.statistics),
        Err(reason) => {
            let trace = world
                .trace
                .split_off(world.trace.len().saturating_sub(options.trace_lines));
            Err(ScheduleFailure { seed, reason, trace })
        }
    }
}
