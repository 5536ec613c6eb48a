//! The model for one distance into the future, and the record of its out-of-sample errors.

use super::regression::{Features, Regression};
use super::seasons::Seasonal;
use crate::policy::{DAY, HOUR, WEEK};
use std::collections::VecDeque;

/// What is known when a slot's first sample arrives.
#[derive(Debug, Clone, Copy)]
pub(super) struct Origin {
    pub slot: i64,
    pub latest: f64,
    /// The peak of the slot before.
    pub previous: f64,
    /// The mean of about the last hour.
    pub recent: f64,
    /// The mean of about the last day.
    pub level: f64,
    pub seasonal: Seasonal,
    pub previous_seasonal: Seasonal,
}

/// Everything needed to predict one slot.
#[derive(Debug, Clone, Copy)]
pub(super) struct Inputs {
    latest: f64,
    level: f64,
    yesterday: f64,
    last_week: f64,
    usual: f64,
    has_last_week: bool,
    /// Differences of loads, from which the regression predicts the change from `latest`.
    features: Features,
}

impl Inputs {
    pub fn new(origin: &Origin, target: &Seasonal) -> Self {
        let (latest, now) = (origin.latest, &origin.seasonal);
        let difference = |a: Option<f64>, b: Option<f64>| a.zip(b).map_or(0.0, |(a, b)| a - b);
        // The usual change, scaled by how busy today is compared with a usual day.
        let damping = 0.05 * origin.level + f64::MIN_POSITIVE;
        let ratio = now
            .weekly
            .map_or(1.0, |usual| (latest + damping) / (usual + damping));
        let weekly_change = difference(target.weekly, now.weekly);
        let usual = target.weekly.unwrap_or(latest);
        Self {
            latest,
            level: origin.level,
            yesterday: target.yesterday.or(target.daily).unwrap_or(latest),
            last_week: target.last_week.unwrap_or(usual),
            usual,
            has_last_week: target.last_week.is_some(),
            features: [
                origin.previous - latest,
                origin.recent - latest,
                origin.level - latest,
                difference(target.yesterday, now.yesterday),
                difference(now.yesterday, Some(latest)),
                difference(target.daily, now.daily),
                difference(now.daily, Some(latest)),
                weekly_change,
                difference(now.weekly, Some(latest)),
                weekly_change * (ratio.min(3.0) - 1.0),
                difference(origin.previous_seasonal.weekly, now.weekly),
            ],
        }
    }

    /// Errors grow with the load, so they are compared in this unit.
    fn scale(&self, expected: f64) -> f64 {
        f64::midpoint(expected, self.level)
    }
}

/// The regression, and the load at the same time yesterday, last week and in a usual week.
type Candidates = [f64; 4];

#[derive(Debug, Clone)]
struct Pending {
    slot: i64,
    inputs: Inputs,
    candidates: Candidates,
    expected: f64,
}

#[derive(Debug, Clone)]
pub(super) struct Horizon {
    pub slots_ahead: i64,
    step: i64,
    regression: Regression,
    pending: VecDeque<Pending>,
    scored: i64,
    /// How many of the scored predictions had a value from a week earlier.
    scored_with_last_week: i64,
    /// Mean absolute errors over about the last week.
    candidate_errors: Candidates,
    pub error: f64,
    pub last_value_error: f64,
    scaled_errors: VecDeque<f64>,
    /// The lower and upper quantile of `scaled_errors`.
    bounds: (f64, f64),
}

impl Horizon {
    pub fn new(slots_ahead: i64, step: i64) -> Self {
        Self {
            slots_ahead,
            step,
            regression: Regression::default(),
            pending: VecDeque::new(),
            scored: 0,
            scored_with_last_week: 0,
            candidate_errors: Candidates::default(),
            error: 0.0,
            last_value_error: 0.0,
            scaled_errors: VecDeque::new(),
            bounds: (0.0, 0.0),
        }
    }

    fn candidates(&self, inputs: &Inputs) -> Candidates {
        let regression = inputs.latest + self.regression.predict(&inputs.features);
        [
            regression.max(0.0),
            inputs.yesterday,
            inputs.last_week,
            inputs.usual,
        ]
    }

    /// The candidate with the lowest recent error. A load that repeats exactly is best predicted by a copy.
    fn best(&self, candidates: &Candidates) -> f64 {
        let errors = &self.candidate_errors;
        let best = (0..errors.len()).min_by(|a, b| errors[*a].total_cmp(&errors[*b]));
        candidates[best.unwrap_or(0)]
    }

    /// The lower bound, the expected load and the upper bound.
    pub fn predict(&self, inputs: &Inputs) -> (f64, f64, f64) {
        let expected = self.best(&self.candidates(inputs));
        let bound = |quantile: f64| (expected + quantile * inputs.scale(expected)).max(0.0);
        (bound(self.bounds.0), expected, bound(self.bounds.1))
    }

    /// Makes a prediction for `slot`, to be scored when that slot ends.
    pub fn issue(&mut self, slot: i64, inputs: Inputs) {
        let candidates = self.candidates(&inputs);
        self.pending.push_back(Pending {
            slot,
            inputs,
            candidates,
            expected: self.best(&candidates),
        });
    }

    /// Scores the prediction for `slot`, and only then learns from it.
    pub fn score(&mut self, slot: i64, actual: f64, quantile: f64) {
        while let Some(pending) = self.pending.pop_front_if(|pending| pending.slot <= slot) {
            if pending.slot == slot {
                self.learn(&pending, actual, quantile);
            }
        }
    }

    fn learn(&mut self, pending: &Pending, actual: f64, quantile: f64) {
        let inputs = &pending.inputs;
        self.scored += 1;
        // Coarse steps need a longer memory to collect enough samples.
        let window = (WEEK / self.step).max(100);
        let rate = 1.0 / self.scored.min(window) as f64;
        let track =
            |mean: &mut f64, predicted: f64, rate: f64| *mean += rate * ((actual - predicted).abs() - *mean);
        track(&mut self.error, pending.expected, rate);
        track(&mut self.last_value_error, inputs.latest, rate);
        // The weekly candidates were stand-ins during the first week, so the comparison starts again after it.
        self.scored_with_last_week += i64::from(inputs.has_last_week);
        let rate = match self.scored_with_last_week {
            0 => rate,
            count => rate.max(1.0 / (count + 3) as f64),
        };
        for (mean, predicted) in self.candidate_errors.iter_mut().zip(pending.candidates) {
            track(mean, predicted, rate);
        }

        // Dividing by the error approximates least absolute deviations, so one spike cannot bend the model.
        let error = (actual - pending.candidates[0])
            .abs()
            .max(self.candidate_errors[0]);
        let error = error.max(inputs.level * 1e-6);
        if error.is_normal() {
            let decay = 1.0 - 1.0 / (3 * window) as f64;
            self.regression
                .learn(&inputs.features, actual - inputs.latest, 1.0 / error, decay);
        }
        let scaled = (actual - pending.expected) / inputs.scale(pending.expected);
        self.scaled_errors
            .push_back(if scaled.is_finite() { scaled } else { 0.0 });
        if self.scaled_errors.len() as i64 > window {
            self.scaled_errors.pop_front();
        }

        let is_due = |seconds: i64| self.scored % (seconds / self.step).max(1) == 0;
        if is_due(HOUR) {
            self.regression.fit();
        }
        if is_due(DAY / 4) {
            self.bounds = bounds(self.scaled_errors.iter().copied().collect(), quantile);
        }
    }
}

/// The quantiles `1 - quantile` and `quantile` of `errors`, widened to include 0.
fn bounds(mut errors: Vec<f64>, quantile: f64) -> (f64, f64) {
    let last = errors.len() - 1;
    let upper = ((last as f64 * quantile).ceil() as usize).min(last);
    let mut nth = |index| *errors.select_nth_unstable_by(index, f64::total_cmp).1;
    (nth(last - upper).min(0.0), nth(upper).max(0.0))
}
