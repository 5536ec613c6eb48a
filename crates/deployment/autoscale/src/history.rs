//! What the planner remembers between decisions.

use crate::budget::Spending;
use crate::decision::{Decision, Observation, is_measurement};
use crate::forecast::Forecaster;
use crate::latency::LatencyState;
use crate::planner::plan;
use crate::policy::{Policy, READERS_LIMIT};
use jiff::Timestamp;
use serde::{Deserialize, Serialize};
use std::collections::VecDeque;

/// A longer pause between two observations counts as missing data.
pub(crate) const MAX_PAUSE_SECONDS: i64 = 300;

/// A reader is kept until the forecast is clearly below what needs it, so that a wavering forecast does not
/// start and stop it repeatedly.
const FORECAST_KEEP_MARGIN: f64 = 1.1;

/// One value of a time series.
#[derive(Debug, Clone, Copy, PartialEq, Serialize, Deserialize)]
pub struct Sample {
    pub time: Timestamp,
    pub value: f64,
}

/// The maximum over a sliding window, in amortized constant time.
#[derive(Debug, Clone, Default)]
pub(crate) struct SlidingMax(VecDeque<(i64, f64)>);

impl SlidingMax {
    fn push(&mut self, now: i64, value: f64, window_seconds: u32) {
        while self.0.back().is_some_and(|(_, earlier)| *earlier <= value) {
            self.0.pop_back();
        }
        self.0.push_back((now, value));
        let start = now - i64::from(window_seconds);
        while self.0.front().is_some_and(|(time, _)| *time < start) {
            self.0.pop_front();
        }
    }

    /// The highest value at or after `start`, or 0.
    pub(crate) fn since(&self, start: i64) -> f64 {
        let highest = self.0.iter().find(|(time, _)| *time >= start);
        highest.map_or(0.0, |(_, value)| *value)
    }
}

/// The planner's memory: five weeks of load, recent decisions and this month's spending.
///
/// After a restart, create a new one and call [`backfill`](Self::backfill) and
/// [`restore_spending`](Self::restore_spending). It starts from the running readers, and waits a whole
/// scale-in delay before it removes one.
#[derive(Debug, Clone)]
pub struct History {
    pub(crate) forecaster: Forecaster,
    pub(crate) spending: Spending,
    pub(crate) latency: LatencyState,
    pub(crate) recent_load: SlidingMax,
    /// The readers that the forecast and latency asked for recently.
    pub(crate) recent_demand: SlidingMax,
    /// The start of the current run of observations with a load. Times are Unix seconds.
    pub(crate) measured_since: Option<i64>,
    pub(crate) last_change: Option<i64>,
    /// When the budget last removed a reader.
    pub(crate) last_budget_cut: Option<i64>,
    /// When each planned reader was started. The last one is stopped first.
    pub(crate) reader_starts: Vec<i64>,
    /// The time between the last two observations.
    pub(crate) pause_seconds: i64,
    last_observation: Option<Observation>,
    /// The desired and the running readers of the last decision.
    last_counts: Option<(u32, u32)>,
}

impl History {
    /// An empty history. Create a new one when `time_zone`, `forecast_step_seconds` or `forecast_quantile`
    /// changes. All other settings may change between calls.
    #[must_use]
    pub fn new(policy: &Policy) -> Self {
        Self {
            forecaster: Forecaster::new(policy),
            spending: Spending::default(),
            latency: LatencyState::default(),
            recent_load: SlidingMax::default(),
            recent_demand: SlidingMax::default(),
            measured_since: None,
            last_change: None,
            last_budget_cut: None,
            reader_starts: Vec::new(),
            pause_seconds: 0,
            last_observation: None,
            last_counts: None,
        }
    }

    /// Trains the forecast on past load, in any order: ideally five weeks, with the peak of every
    /// `forecast_step_seconds`. It may be called after the first steps: `samples` then replace what was
    /// learned so far.
    pub fn backfill(&mut self, samples: &[Sample]) {
        let mut samples = samples.to_vec();
        samples.sort_by_key(|sample| sample.time);
        self.forecaster.reset();
        for sample in samples {
            self.forecaster.observe(sample);
        }
    }

    /// Sets the spending of the month that contains `at`, for example from the last logged decision's
    /// `observation.now` and `cost.spent_this_month`. The next step charges its running readers for the time
    /// since `at`, and drops the spending of an earlier month.
    pub fn restore_spending(&mut self, at: Timestamp, spent: f64, policy: &Policy) {
        if is_measurement(&spent) {
            self.spending.restore(at, spent, policy);
        }
    }

    /// Runs one cycle: [`observe`](Self::observe), [`plan`] and [`record`](Self::record).
    pub fn step(&mut self, observation: &Observation, policy: &Policy) -> Decision {
        self.observe(observation, policy);
        let decision = plan(observation, self, policy);
        self.record(&decision, policy);
        decision
    }

    /// Remembers an observation. Call it before [`plan`].
    pub fn observe(&mut self, observation: &Observation, policy: &Policy) {
        if let Some(value) = observation.load {
            let time = observation.now;
            self.forecaster.observe(Sample { time, value });
        }
        self.observe_without_training(observation, policy);
    }

    pub(crate) fn observe_without_training(&mut self, observation: &Observation, policy: &Policy) {
        let observation = observation.sanitized();
        let now = observation.now.as_second();
        let last = self.last_observation.replace(observation).unwrap_or(observation);
        let pause = now - last.now.as_second();
        self.pause_seconds = pause.clamp(0, MAX_PAUSE_SECONDS);
        let running = observation.readers_running;
        self.spending.accrue(observation.now, pause, running, policy);
        if pause < 0 {
            // The clock was set back, and times in the future would block scaling in.
            self.last_change = None;
            self.recent_load = SlidingMax::default();
            self.recent_demand = SlidingMax::default();
        }
        if pause != self.pause_seconds || observation.load.is_none() {
            self.measured_since = None;
        }
        if let Some(load) = observation.load {
            self.measured_since.get_or_insert(now);
            self.recent_load.push(now, load, policy.scale_in_delay_seconds);
        }
        self.latency.observe(&observation, policy);
    }

    /// Remembers a decision, which the next one starts from. Call it after [`plan`], in either mode.
    pub fn record(&mut self, decision: &Decision, policy: &Policy) {
        let now = decision.observation.now.as_second();
        let (previous, desired) = (decision.previous_readers, decision.desired_readers);
        if decision.is_change() || self.was_changed_elsewhere(previous) {
            self.last_change = Some(now);
        }
        if desired < previous && decision.rule == crate::Rule::Budget {
            self.last_budget_cut = Some(now);
        }
        if desired > previous && decision.latency_readers == Some(desired) {
            self.latency.reader_added(&decision.observation, desired);
        }
        let affordable = decision.cost.affordable_readers.unwrap_or(u32::MAX);
        let readers_for =
            |load| policy.readers_for(load * FORECAST_KEEP_MARGIN, decision.observation.base_nodes);
        let forecast = decision
            .forecast_load
            .map(|load| readers_for(load).min(affordable));
        let demand = forecast.max(decision.latency_readers).unwrap_or(0);
        self.recent_demand
            .push(now, demand.into(), policy.scale_in_delay_seconds);
        self.reader_starts
            .resize(desired.min(READERS_LIMIT) as usize, now);
        self.last_counts = Some((desired, decision.observation.readers_running));
    }

    /// The forecaster, whose [`curve`](Forecaster::curve) covers the next 24 hours.
    #[must_use]
    pub fn forecaster(&self) -> &Forecaster {
        &self.forecaster
    }

    /// Whether `current` includes readers that something else started since the last decision.
    pub(crate) fn was_changed_elsewhere(&self, current: u32) -> bool {
        self.last_counts.is_some_and(|(desired, _)| desired != current)
    }

    /// The count that a decision starts from. Running readers lag behind the last decision, or never follow
    /// it in observe mode, so they count only when something else has started more.
    pub(crate) fn current_readers(&self, observation: &Observation) -> u32 {
        let running = observation.readers_running;
        match self.last_counts {
            Some((desired, last_running)) if running <= last_running.max(desired) => desired,
            _ => running,
        }
    }
}
