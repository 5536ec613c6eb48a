//! Trains a backtest's forecaster, and scores its predictions against the naive baselines.

use super::report::ForecastAccuracy;
use super::timeline::Timeline;
use crate::forecast::{ForecastPoint, ForecastStatus, Forecaster};
use crate::history::Sample;
use crate::policy::{DAY, HOUR, Policy, WEEK};
use jiff::Timestamp;

struct Prediction {
    slot: usize,
    point: ForecastPoint,
    last_value: f64,
    active: bool,
}

/// A slot is the number of forecast steps since the start of the series.
pub(super) struct Scorer<'a> {
    timeline: &'a Timeline,
    policy: &'a Policy,
    scored_from: i64,
    step: i64,
    slots_ahead: usize,
    samples_trained: usize,
    /// The peak of every slot so far.
    peaks: Vec<Option<f64>>,
    predictions: Vec<Prediction>,
}

impl<'a> Scorer<'a> {
    pub fn new(timeline: &'a Timeline, policy: &'a Policy, scored_from: i64) -> Self {
        let step = i64::from(policy.forecast_step_seconds);
        Self {
            timeline,
            policy,
            scored_from,
            step,
            slots_ahead: ((HOUR + step - 1) / step) as usize,
            samples_trained: 0,
            peaks: Vec::new(),
            predictions: Vec::new(),
        }
    }

    fn time_of(&self, slot: usize) -> Timestamp {
        Timestamp::from_second(self.timeline.start + slot as i64 * self.step).unwrap_or(Timestamp::MAX)
    }

    /// Gives `forecaster` the samples up to `now`, and none after it.
    pub fn train_until(&mut self, now: Timestamp, forecaster: &mut Forecaster) {
        let timeline = self.timeline;
        let untrained = timeline.samples[self.samples_trained..].iter();
        for sample in untrained.take_while(|sample| sample.time.as_second() <= now.as_second()) {
            self.samples_trained += 1;
            // Jitter or a clock change must not move a sample into the slot before its own.
            let elapsed = sample.time.as_second() - timeline.start + timeline.step.min(self.step) / 2;
            let slot = (elapsed / self.step) as usize;
            let (time, value) = (self.time_of(slot), sample.value);
            forecaster.observe(Sample { time, value });
            let is_new = slot >= self.peaks.len();
            self.peaks.resize(slot + 1, None);
            self.peaks[slot] = Some(value.max(self.peaks[slot].unwrap_or(0.0)));
            let target = slot + self.slots_ahead;
            if is_new
                && time.as_second() >= self.scored_from
                && let Some(point) = forecaster.predict(self.time_of(target))
            {
                self.predictions.push(Prediction {
                    slot: target,
                    point,
                    last_value: value,
                    active: self.policy.forecast && forecaster.status(time) == ForecastStatus::Active,
                });
            }
        }
    }

    fn peak(&self, slot: usize, seconds_before: i64) -> Option<f64> {
        *self
            .peaks
            .get(slot.checked_sub((seconds_before / self.step) as usize)?)?
    }

    /// Scores the forecast and every available baseline on the same points.
    pub fn finish(self) -> Option<ForecastAccuracy> {
        let predictions = self.predictions.iter();
        let with_actual =
            predictions.filter_map(|prediction| Some((prediction, self.peak(prediction.slot, 0)?)));
        let mut points: Vec<(&Prediction, f64)> = with_actual.collect();
        for season in [WEEK, DAY] {
            let has_baseline =
                |(prediction, _): &(&Prediction, f64)| self.peak(prediction.slot, season).is_some();
            if points.iter().any(has_baseline) {
                points.retain(has_baseline);
            }
        }
        if points.is_empty() {
            return None;
        }
        let count = points.len() as f64;
        let error = |predicted: &dyn Fn(&Prediction) -> Option<f64>| {
            let errors = points
                .iter()
                .map(|(point, actual)| Some((predicted(point)? - actual).abs()));
            Some(errors.sum::<Option<f64>>()? / count)
        };
        let share = |holds: fn(&Prediction, f64) -> bool| {
            points
                .iter()
                .filter(|(point, actual)| holds(point, *actual))
                .count() as f64
                / count
        };
        Some(ForecastAccuracy {
            horizon_seconds: self.slots_ahead as i64 * self.step,
            points: points.len(),
            mae: error(&|prediction| Some(prediction.point.expected))?,
            last_value_mae: error(&|prediction| Some(prediction.last_value))?,
            daily_naive_mae: error(&|prediction| self.peak(prediction.slot, DAY)),
            weekly_naive_mae: error(&|prediction| self.peak(prediction.slot, WEEK)),
            interval_coverage: share(|p, actual| (p.point.lower..=p.point.upper).contains(&actual)),
            interval_coverage_target: ((2.0 * self.policy.forecast_quantile - 1.0) * 1e6).round() / 1e6,
            upper_bound_coverage: share(|prediction, actual| actual <= prediction.point.upper),
            upper_bound_coverage_target: self.policy.forecast_quantile,
            active_share: share(|prediction, _| prediction.active),
        })
    }
}
