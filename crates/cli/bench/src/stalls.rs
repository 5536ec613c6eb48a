//! Measures scheduling stalls on the idle machine, so that tail latency can be compared with delays that no
//! program on it could avoid.

use super::workloads::Bench;
use std::time::{Duration, Instant};

/// How long the cores are sampled.
const SAMPLE_DURATION: Duration = Duration::from_secs(3);
/// The shortest gap that counts as a stall.
const STALL_MIN: Duration = Duration::from_millis(1);

/// Stalls observed before the load starts.
#[derive(Clone, Copy, Default)]
pub struct Stalls {
    /// The fraction of time spent in stalls, averaged over all cores.
    stalled_fraction: f64,
    longest: Duration,
}

impl Stalls {
    /// Spins on the clock on every core and measures the gaps.
    pub fn measure() -> Self {
        let cores = std::thread::available_parallelism().map_or(1, usize::from);
        let samplers: Vec<_> = (0..cores).map(|_| std::thread::spawn(sample_core)).collect();
        let mut stalls = Self::default();
        for sampler in samplers {
            let (stalled, longest) = sampler.join().expect("reading the clock does not panic");
            stalls.stalled_fraction += stalled.as_secs_f64() / SAMPLE_DURATION.as_secs_f64() / cores as f64;
            stalls.longest = stalls.longest.max(longest);
        }
        stalls
    }

    /// Adds the results to the report.
    pub fn add_to_report(&self, bench: &mut Bench<'_>) {
        bench.add_result(
            "idle_machine_stalled_over_1ms_percent",
            self.stalled_fraction * 100.0,
        );
        bench.add_result("idle_machine_longest_stall_us", self.longest.as_micros() as u64);
    }
}

fn sample_core() -> (Duration, Duration) {
    let end = Instant::now() + SAMPLE_DURATION;
    let (mut stalled, mut longest) = (Duration::ZERO, Duration::ZERO);
    let mut last = Instant::now();
    while last < end {
        let now = Instant::now();
        let gap = now - last;
        if gap >= STALL_MIN {
            stalled += gap;
        }
        longest = longest.max(gap);
        last = now;
    }
    (stalled, longest)
}
