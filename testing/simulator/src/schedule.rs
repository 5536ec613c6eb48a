//! Runs one schedule and reports its failure, if any.

use crate::fixture::World;
use crate::{Canary, Statistics, Violation};
use std::panic::{AssertUnwindSafe, catch_unwind};

/// Options for running a schedule.
#[derive(Clone, Copy, Debug)]
pub struct Options {
    /// The number of steps before the simulation quiesces and runs its final checks.
    pub steps: u64,
    /// Whether the clients capture, adjust and refund orders instead of sending random commands. As a separate workload, it
    /// leaves the schedules of the regression seeds unchanged.
    pub orders: bool,
    /// The bug to inject, if any.
    pub canary: Option<Canary>,
    /// The number of final steps to report after a failure.
    pub trace_lines: usize,
}

impl Default for Options {
    fn default() -> Self {
        Self {
            steps: 600,
            orders: false,
            canary: None,
            trace_lines: 60,
        }
    }
}

/// A schedule that violated an invariant.
#[derive(Clone, Debug, thiserror::Error)]
#[error("seed {seed}: {reason}")]
pub struct ScheduleFailure {
    /// The schedule's seed.
    pub seed: u64,
    /// The violation.
    pub reason: Violation,
    /// The last steps before the failure.
    pub trace: Vec<String>,
}

/// Runs a seed's schedule until it ends or an invariant is violated. A panic in node code counts as a
/// violation.
///
/// # Errors
/// [`ScheduleFailure`].
pub fn run(seed: u64, options: Options) -> Result<Statistics, ScheduleFailure> {
    let mut world = World::new(seed, options);
    let result = catch_unwind(AssertUnwindSafe(|| world.run(options.steps)));
    let reason = match result {
        Ok(Ok(())) => return Ok(world.statistics()),
        Ok(Err(violation)) => violation,
        Err(panic) => {
            let text = panic.downcast_ref::<String>().cloned();
            let text = text.or_else(|| panic.downcast_ref::<&str>().map(|text| (*text).to_owned()));
            Violation(format!("panic: {}", text.unwrap_or_default()))
        }
    };
    Err(ScheduleFailure {
        seed,
        reason,
        trace: world.into_trace(),
    })
}
