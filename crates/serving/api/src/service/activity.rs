//! The writer's throughput and latency over the last hour, kept in memory.
//!
//! A timer copies counters that requests update anyway, so this module adds nothing to a request's path.

use crate::service::metrics::{LATENCY_BOUNDS_US, LatencyCounts};
use crate::service::state::ApiState;
use api_types::values::Uint64;
use node::SystemClock;
use runtime::tasks::{AsyncTasks, Schedule};
use schemars::JsonSchema;
use serde::Serialize;
use std::collections::VecDeque;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

const STEP_S: u32 = 5;
const STEPS_MAX: usize = 720;

/// The writer's recent activity. It is reset when the writer changes or restarts.
#[derive(Serialize, JsonSchema)]
pub struct Activity {
    /// The length of one step.
    step_seconds: u32,
    /// Up to one hour of steps, oldest first. The last one is still in progress.
    steps: Vec<ActivityStep>,
}

/// What the writer did in one step.
#[derive(Serialize, JsonSchema)]
struct ActivityStep {
    /// When the step began, in nanoseconds since 1970.
    time: Uint64,
    /// The transfers that were booked, held or scheduled.
    transfers: u32,
    /// The rate of those transfers.
    transfers_per_second: f64,
    /// The transfers that the ledger refused. A repeat of an accepted transfer does not count.
    refusals: u32,
    /// The 99th percentile of the duration of write requests, estimated from a histogram. Absent if there was
    /// no write.
    #[serde(skip_serializing_if = "Option::is_none")]
    write_p99_ms: Option<f64>,
}

/// The counters at one moment.
#[derive(Clone, Copy)]
struct Sample {
    time_ns: u64,
    accepted: u64,
    refused: u64,
    latencies: LatencyCounts,
}

impl Sample {
    fn take(state: &ApiState) -> Self {
        let (accepted, refused) = state.gateway.transfer_counts();
        Self {
            time_ns: SystemClock::wall_clock_now().0,
            accepted,
            refused,
            latencies: state.metrics.write_latencies(),
        }
    }

    fn step_until(&self, end: &Self) -> ActivityStep {
        let count = |from: u64, to: u64| u32::try_from(to.saturating_sub(from)).unwrap_or(u32::MAX);
        let transfers = count(self.accepted, end.accepted);
        let latencies = std::array::from_fn(|at| end.latencies[at].saturating_sub(self.latencies[at]));
        ActivityStep {
            time: Uint64(self.time_ns),
            transfers,
            transfers_per_second: f64::from(transfers) / f64::from(STEP_S),
            refusals: count(self.refused, end.refused),
            write_p99_ms: p99_ms(&latencies),
        }
    }
}

/// Interpolates within a bucket, as Prometheus does. A result beyond the last bound is that bound.
fn p99_ms(counts: &LatencyCounts) -> Option<f64> {
    let total: u64 = counts.iter().sum();
    if total == 0 {
        return None;
    }
    let (mut rank, mut lower_us) = (total as f64 * 0.99, 0.0);
    for (count, upper_us) in counts.iter().zip(LATENCY_BOUNDS_US) {
        let (count, upper_us) = (*count as f64, upper_us as f64);
        if rank <= count {
            return Some((lower_us + (upper_us - lower_us) * rank / count).round() / 1e3);
        }
        (rank, lower_us) = (rank - count, upper_us);
    }
    Some(lower_us / 1e3)
}

/// The samples at the start of each step.
#[derive(Default)]
pub(crate) struct ActivityRing(Mutex<VecDeque<Sample>>);

impl ActivityRing {
    fn lock(&self) -> MutexGuard<'_, VecDeque<Sample>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl ApiState {
    /// Begins the first step, and starts the task that begins the others.
    pub(crate) fn start_recording_activity(&self, tasks: &mut AsyncTasks) {
        self.begin_activity_step();
        let step = Duration::from_secs(STEP_S.into());
        let schedule = Schedule {
            first_delay: step,
            ..Schedule::new("activity", step)
        };
        tasks.spawn(schedule, self.clone(), |state| {
            state.begin_activity_step();
            Box::pin(async { Ok(()) })
        });
    }

    fn begin_activity_step(&self) {
        let (sample, is_follower) = (Sample::take(self), self.gateway.status().is_follower);
        let mut samples = self.activity.lock();
        if is_follower {
            samples.clear();
        } else if samples.len() == STEPS_MAX {
            samples.pop_front();
        }
        samples.push_back(sample);
    }

    pub fn recent_activity(&self) -> Activity {
        let mut samples = Vec::from(self.activity.lock().clone());
        samples.push(Sample::take(self));
        let steps = samples.windows(2).map(|pair| pair[0].step_until(&pair[1]));
        Activity {
            step_seconds: STEP_S,
            steps: steps.collect(),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_percentile_is_interpolated_within_its_bucket() {
        let p99_of = |buckets: &[(usize, u64)]| {
            let mut counts = LatencyCounts::default();
            for (bucket, count) in buckets {
                counts[*bucket] = *count;
            }
            p99_ms(&counts)
        };
        assert_eq!(p99_of(&[]), None);
        assert_eq!(p99_of(&[(0, 100)]), Some(0.099));
        assert_eq!(p99_of(&[(0, 98), (3, 2)]), Some(0.75));
        assert_eq!(p99_of(&[(LATENCY_BOUNDS_US.len(), 1)]), Some(5_000.0));
    }
}
