//! Generated series, and a cluster that follows decisions at once.

use autoscale::{Decision, History, Mode, Observation, Policy, Sample};
use jiff::Timestamp;

pub const HOUR: i64 = 3_600;
pub const DAY: i64 = 24 * HOUR;

/// Seconds after Monday, 2027-03-01 00:00 UTC.
pub fn at(seconds: i64) -> Timestamp {
    Timestamp::from_second(1_803_859_200 + seconds).unwrap()
}

pub fn series(days: i64, step: i64, mut value: impl FnMut(i64) -> f64) -> Vec<Sample> {
    let sample = |second| Sample {
        time: at(second),
        value: value(second),
    };
    (0..days * DAY).step_by(step as usize).map(sample).collect()
}

/// Uniform values from 0 to 1.
pub fn noise(mut seed: u64) -> impl FnMut() -> f64 {
    move || {
        seed = seed
            .wrapping_mul(6_364_136_223_846_793_005)
            .wrapping_add(1_442_695_040_888_963_407);
        (seed >> 11) as f64 / (1u64 << 53) as f64
    }
}

/// 1,000 on weekdays from 09:00 to 17:00, and 200 otherwise.
pub fn office_hours(second: i64) -> f64 {
    let is_open = (9 * HOUR..17 * HOUR).contains(&(second % DAY)) && second / DAY % 7 < 5;
    if is_open { 1_000.0 } else { 200.0 }
}

/// Acts, with nodes that serve 100 reads per second.
pub fn policy() -> Policy {
    Policy {
        mode: Mode::Act,
        ..Policy::new(100.0)
    }
}

pub struct Cluster {
    pub policy: Policy,
    pub history: History,
    pub second: i64,
    pub readers: u32,
    pub base_nodes: u32,
    pub latency_ms: Option<f64>,
}

impl Cluster {
    pub fn new(policy: Policy, readers: u32) -> Self {
        policy.validate().unwrap();
        Self {
            history: History::new(&policy),
            policy,
            second: 0,
            readers,
            base_nodes: 0,
            latency_ms: None,
        }
    }

    pub fn observation(&self, load: Option<f64>) -> Observation {
        Observation {
            now: at(self.second),
            load,
            latency_p99_ms: self.latency_ms,
            base_nodes: self.base_nodes,
            readers_running: self.readers,
            readers_serving: self.readers,
            readers_starting: 0,
        }
    }

    /// Decides, and then lets 15 seconds pass.
    pub fn step_with(&mut self, observation: &Observation) -> Decision {
        let decision = self.history.step(observation, &self.policy);
        if self.policy.mode == Mode::Act {
            self.readers = decision.desired_readers;
        }
        self.second += 15;
        decision
    }

    pub fn step(&mut self, load: impl Into<Option<f64>>) -> Decision {
        self.step_with(&self.observation(load.into()))
    }

    /// The second and the new count of every change within `seconds`.
    pub fn changes(&mut self, seconds: i64, load: impl Into<Option<f64>> + Copy) -> Vec<(i64, u32)> {
        let change = |_| {
            let (second, decision) = (self.second, self.step(load));
            decision.is_change().then_some((second, decision.desired_readers))
        };
        (0..seconds / 15).filter_map(change).collect()
    }
}
