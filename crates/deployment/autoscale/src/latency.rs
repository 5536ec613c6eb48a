//! The latency rule: add one reader, wait until it serves, and go on only if latency fell.

use crate::decision::Observation;
use crate::policy::Policy;

/// A reader helped if latency fell below this share of its earlier value.
const IMPROVEMENT: f64 = 0.9;
/// Under unchanged load, a reader that helped is kept for this many scale-in delays.
const KEEP_DELAYS: i64 = 6;

/// Times are Unix seconds.
#[derive(Debug, Clone, Default)]
pub(crate) struct LatencyState {
    slow_since: Option<i64>,
    added: Option<AddedReader>,
    not_improving: bool,
}

#[derive(Debug, Clone)]
struct AddedReader {
    /// The count that includes it.
    readers: u32,
    latency_before_ms: f64,
    load_before: f64,
    serving_since: Option<i64>,
    helped_at: Option<i64>,
}

impl LatencyState {
    pub(crate) fn is_not_improving(&self) -> bool {
        self.not_improving
    }

    pub(crate) fn observe(&mut self, observation: &Observation, policy: &Policy) {
        let now = observation.now.as_second();
        let latency = observation.latency_p99_ms.zip(policy.latency_target_ms);
        let slow_ms = latency.filter(|(ms, target)| ms > target).map(|(ms, _)| ms);
        self.slow_since = slow_ms.and(self.slow_since.or(Some(now)));
        if latency.is_some() && slow_ms.is_none() {
            self.not_improving = false;
        }
        let Some(added) = &mut self.added else { return };
        if observation.readers_serving >= added.readers {
            added.serving_since.get_or_insert(now);
        }
        let delay = i64::from(policy.latency_delay_seconds);
        let had_time = added.serving_since.is_some_and(|since| now - since >= delay);
        match slow_ms {
            _ if added.helped_at.is_some() => {}
            None if latency.is_some() => added.helped_at = Some(now),
            Some(ms) if had_time && ms < added.latency_before_ms * IMPROVEMENT => added.helped_at = Some(now),
            Some(_) if had_time => self.not_improving = true,
            _ => {}
        }
        let keep = KEEP_DELAYS * i64::from(policy.scale_in_delay_seconds);
        let expired = added.helped_at.is_some_and(|at| now - at > keep);
        let low_load = added.load_before * policy.scale_in_threshold;
        if self.not_improving || expired || observation.load.is_some_and(|load| load < low_load) {
            self.added = None;
        }
    }

    /// The readers that latency asks for, when `current` are planned.
    pub(crate) fn readers(&self, observation: &Observation, current: u32, policy: &Policy) -> Option<u32> {
        let kept = self.added.as_ref().map(|added| added.readers);
        let capacity = policy.capacity(observation.readers_serving, observation.base_nodes);
        let busy_load = capacity * policy.latency_busy_threshold;
        let busy = observation.load.is_some_and(|load| load >= busy_load);
        let Some(since) = self.slow_since.filter(|_| busy && !self.not_improving) else {
            return kept;
        };
        let sustained = observation.now.as_second() - since >= i64::from(policy.latency_delay_seconds);
        let on_trial = self.added.as_ref().is_some_and(|added| added.helped_at.is_none());
        let all_serve = observation.readers_starting == 0 && observation.readers_serving >= current;
        Some(current.saturating_add((sustained && all_serve && !on_trial).into()))
    }

    /// Starts the trial of the reader that raised the count to `readers`.
    pub(crate) fn reader_added(&mut self, observation: &Observation, readers: u32) {
        let inputs = observation.latency_p99_ms.zip(observation.load);
        self.added = inputs.map(|(latency_before_ms, load_before)| AddedReader {
            readers,
            latency_before_ms,
            load_before,
            serving_since: None,
            helped_at: None,
        });
    }
}
