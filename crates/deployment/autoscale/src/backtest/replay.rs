//! Simulated readers that follow a sizing rule, and the score of that rule.

use super::accuracy::Scorer;
use super::report::Outcome;
use super::timeline::Timeline;
use crate::budget::hours;
use crate::decision::Observation;
use crate::history::History;
use crate::planner::decide;
use crate::policy::Policy;
use jiff::Timestamp;

pub(super) struct Replay<'a> {
    pub timeline: &'a Timeline,
    pub policy: &'a Policy,
    pub base_nodes: u32,
    /// The end of the warm-up, in Unix seconds.
    pub scored_from: i64,
}

/// One cycle of the planner. The forecaster is trained separately, on the samples rather than the ticks.
fn step(history: &mut History, observation: &Observation, policy: &Policy) -> u32 {
    history.observe_without_training(observation, policy);
    let decision = decide(observation, history, policy);
    history.record(&decision, policy);
    decision.desired_readers
}

impl Replay<'_> {
    pub fn planner(&self, scorer: &mut Scorer) -> Outcome {
        let mut history = History::new(self.policy);
        history.forecaster.restart_at(self.timeline.start);
        self.run(self.timeline.samples[0].value, |observation| {
            scorer.train_until(observation.now, &mut history.forecaster);
            step(&mut history, observation, self.policy)
        })
    }

    /// The planner without forecast and known peaks, sized for the load times `1 + headroom`.
    pub fn load_only(&self, headroom: f64) -> Outcome {
        let policy = Policy {
            reads_per_node: self.policy.reads_per_node / (1.0 + headroom),
            forecast: false,
            known_peaks: Vec::new(),
            ..self.policy.clone()
        };
        let mut history = History::new(&policy);
        let initial_load = self.timeline.samples[0].value * (1.0 + headroom);
        self.run(initial_load, |observation| {
            step(&mut history, observation, &policy)
        })
    }

    pub fn fixed(&self) -> Outcome {
        self.run(self.timeline.peak, |observation| observation.readers_running)
    }

    pub fn scored_and_missing_minutes(&self) -> (f64, f64) {
        let scored = || self.timeline.ticks().filter(|(now, _)| *now >= self.scored_from);
        let missing = scored().filter(|(_, load)| load.is_none()).count();
        let minutes = |ticks: usize| ticks as f64 * self.timeline.tick as f64 / 60.0;
        (minutes(scored().count() - missing), minutes(missing))
    }

    /// Starts with serving readers for `initial_load`, and lets `size` set their number at every tick.
    fn run(&self, initial_load: f64, mut size: impl FnMut(&Observation) -> u32) -> Outcome {
        let (policy, tick) = (self.policy, self.timeline.tick);
        let (startup, period) = (
            i64::from(policy.startup_seconds),
            i64::from(policy.billing_period_seconds),
        );
        let initial = policy.readers_for(initial_load, self.base_nodes);
        let initial = initial.clamp(policy.min_readers, policy.max_readers) as usize;
        // When each reader started and when it serves, oldest first.
        let mut readers = vec![(self.timeline.start, self.timeline.start); initial];
        let (mut overloaded_seconds, mut paid_seconds) = (0, 0);
        let mut outcome = Outcome::default();
        for (now, load) in self.timeline.ticks() {
            let running = readers.len() as u32;
            let serving = readers.partition_point(|(_, ready)| *ready <= now) as u32;
            let desired = size(&Observation {
                now: Timestamp::from_second(now).unwrap_or(Timestamp::MAX),
                load,
                latency_p99_ms: None,
                base_nodes: self.base_nodes,
                readers_running: running,
                readers_serving: serving,
                readers_starting: running - serving,
            });
            let stopped = readers.iter().skip(desired as usize);
            let unused_seconds: i64 = stopped
                .map(|(started, _)| (started - now).rem_euclid(period))
                .sum();
            readers.resize(desired as usize, (now, now + startup));
            if now < self.scored_from {
                continue;
            }
            let needed = load.map_or(0, |load| policy.readers_for(load, self.base_nodes));
            if let Some(last_needed) = (needed as usize).checked_sub(1) {
                let last_needed = readers.get(last_needed);
                overloaded_seconds += last_needed.map_or(tick, |(_, ready)| (ready - now).clamp(0, tick));
            }
            paid_seconds += i64::from(desired) * tick + unused_seconds;
            outcome.actions += u64::from(desired != running);
            outcome.peak_readers = outcome.peak_readers.max(desired);
        }
        outcome.overloaded_minutes = overloaded_seconds as f64 / 60.0;
        outcome.reader_hours = hours(paid_seconds);
        outcome.cost = (policy.hourly_price > 0.0).then_some(outcome.reader_hours * policy.hourly_price);
        outcome
    }
}
