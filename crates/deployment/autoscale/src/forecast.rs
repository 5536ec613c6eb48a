//! Forecasts the peak load of each step of the next 24 hours, with an interval.
//!
//! One small online regression per horizon combines the latest load with the same local time on earlier days.
//! Every prediction is scored before the model learns from it, so the intervals and the comparison with the
//! baselines come from out-of-sample errors only.

mod horizon;
mod regression;
mod seasons;

use crate::decision::is_measurement;
use crate::history::Sample;
use crate::policy::{DAY, HOUR, Policy, WEEK};
use horizon::{Horizon, Inputs, Origin};
use jiff::Timestamp;
use jiff::tz::TimeZone;
use seasons::{KEPT_SECONDS, Seasons, mean};
use serde::{Deserialize, Serialize};

/// The horizons that get a model. A time between two of them uses the later one's.
const HORIZON_MINUTES: [i64; 12] = [5, 10, 20, 30, 45, 60, 90, 120, 180, 360, 720, 1440];
/// The forecast comes into use below this share of the last value's error, and goes out of use at all of it.
const REQUIRED_GAIN: f64 = 0.97;

/// Whether the planner uses the forecast.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum ForecastStatus {
    /// The policy turns it off.
    Disabled,
    /// It has seen less than seven days of load.
    WarmingUp,
    /// It has seen no load for over an hour.
    Stale,
    /// Its recent error is no lower than that of repeating the last value.
    Inaccurate,
    Active,
}

impl ForecastStatus {
    /// The serialized name, for metric labels and tables.
    #[must_use]
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Disabled => "disabled",
            Self::WarmingUp => "warming_up",
            Self::Stale => "stale",
            Self::Inaccurate => "inaccurate",
            Self::Active => "active",
        }
    }
}

/// The predicted peak load of the step that starts at `time`.
#[derive(Debug, Clone, Copy, PartialEq, Serialize, Deserialize)]
pub struct ForecastPoint {
    pub time: Timestamp,
    /// The quantile `1 - forecast_quantile`.
    pub lower: f64,
    pub expected: f64,
    /// The quantile `forecast_quantile`.
    pub upper: f64,
}

/// An online forecaster. Its memory and its work per sample are bounded.
#[derive(Debug, Clone)]
pub struct Forecaster {
    quantile: f64,
    seasons: Seasons,
    horizons: Vec<Horizon>,
    origin: Option<Origin>,
    slots_seen: i64,
    beats_last_value: bool,
}

impl Forecaster {
    /// Uses the policy's `forecast_step_seconds`, `forecast_quantile` and `time_zone`.
    #[must_use]
    pub fn new(policy: &Policy) -> Self {
        let step = i64::from(policy.forecast_step_seconds).clamp(1, DAY);
        Self::empty(step, policy.forecast_quantile, policy.time_zone.clone())
    }

    fn empty(step: i64, quantile: f64, zone: TimeZone) -> Self {
        let mut distances = HORIZON_MINUTES
            .map(|minutes| (minutes * 60 + step - 1) / step)
            .to_vec();
        distances.dedup();
        Self {
            quantile,
            seasons: Seasons::new(step, zone),
            horizons: distances
                .into_iter()
                .map(|slots| Horizon::new(slots, step))
                .collect(),
            origin: None,
            slots_seen: 0,
            beats_last_value: false,
        }
    }

    pub(crate) fn reset(&mut self) {
        self.restart_at(self.seasons.phase);
    }

    /// Forgets everything, and makes a step begin at the Unix time `second`.
    pub(crate) fn restart_at(&mut self, second: i64) {
        *self = Self::empty(self.seasons.step, self.quantile, self.seasons.zone.clone());
        self.seasons.phase = second.rem_euclid(self.seasons.step);
    }

    fn slot_of(&self, second: i64) -> i64 {
        (second - self.seasons.phase).div_euclid(self.seasons.step)
    }

    /// Learns from a sample. Invalid values, and samples before the current step, are ignored. A jump of more
    /// than five weeks in either direction starts the learning again.
    pub fn observe(&mut self, sample: Sample) {
        if !is_measurement(&sample.value) {
            return;
        }
        let slot = self.slot_of(sample.time.as_second());
        match self.origin.map(|origin| origin.slot) {
            Some(open) if (slot - open).abs() * self.seasons.step > KEPT_SECONDS => self.reset(),
            Some(open) if slot < open => return,
            Some(open) if slot == open => return self.seasons.record(slot, sample.value),
            Some(open) => self.close(open),
            None => {}
        }
        self.seasons.record(slot, sample.value);
        self.open(slot, sample.value);
    }

    fn close(&mut self, slot: i64) {
        let Some(actual) = self.seasons.peak(slot) else {
            return;
        };
        self.slots_seen += 1;
        for horizon in &mut self.horizons {
            horizon.score(slot, actual, self.quantile);
        }
        let required = if self.beats_last_value { 1.0 } else { REQUIRED_GAIN };
        let hour_ahead = self.horizon((HOUR + self.seasons.step - 1) / self.seasons.step);
        self.beats_last_value =
            hour_ahead.is_some_and(|model| model.error < model.last_value_error * required);
    }

    fn open(&mut self, slot: i64, latest: f64) {
        let seasons = &self.seasons;
        let recent_slots = (HOUR / seasons.step).max(4);
        let recent = mean((0..recent_slots).filter_map(|ago| seasons.peak(slot - ago)));
        let level_slots = (DAY / seasons.step).max(14).min(self.slots_seen + 1);
        let level = self.origin.map_or(latest, |origin| origin.level);
        let origin = Origin {
            slot,
            latest,
            previous: seasons.peak(slot - 1).unwrap_or(latest),
            recent: recent.unwrap_or(latest),
            level: level + (latest - level) / level_slots as f64,
            seasonal: seasons.seasonal(slot),
            previous_seasonal: seasons.seasonal(slot - 1),
        };
        for horizon in &mut self.horizons {
            let target = slot + horizon.slots_ahead;
            horizon.issue(target, Inputs::new(&origin, &seasons.seasonal(target)));
        }
        self.origin = Some(origin);
    }

    fn horizon(&self, slots_ahead: i64) -> Option<&Horizon> {
        self.horizons
            .iter()
            .find(|horizon| horizon.slots_ahead >= slots_ahead)
    }

    /// Whether the forecast is fit for use at `now`. Never [`ForecastStatus::Disabled`].
    #[must_use]
    pub fn status(&self, now: Timestamp) -> ForecastStatus {
        let step = self.seasons.step;
        match self.origin {
            _ if self.slots_seen * step < WEEK => ForecastStatus::WarmingUp,
            Some(origin) if now.as_second() - self.seasons.start(origin.slot + 1) > HOUR => {
                ForecastStatus::Stale
            }
            _ if self.beats_last_value => ForecastStatus::Active,
            _ => ForecastStatus::Inaccurate,
        }
    }

    /// The forecast for the step that contains `time`, if that is within 24 hours after the newest sample's.
    #[must_use]
    pub fn predict(&self, time: Timestamp) -> Option<ForecastPoint> {
        self.predict_slot(self.slot_of(time.as_second()))
    }

    fn predict_slot(&self, slot: i64) -> Option<ForecastPoint> {
        let origin = self.origin.as_ref().filter(|origin| origin.slot < slot)?;
        let horizon = self.horizon(slot - origin.slot)?;
        let (lower, expected, upper) = horizon.predict(&Inputs::new(origin, &self.seasons.seasonal(slot)));
        Some(ForecastPoint {
            time: Timestamp::from_second(self.seasons.start(slot)).ok()?,
            lower,
            expected,
            upper,
        })
    }

    /// One point per step for the 24 hours after the newest sample, without known peaks. It is empty until
    /// the forecaster has seen a day of load. Show it together with the [`status`](Self::status).
    #[must_use]
    pub fn curve(&self) -> Vec<ForecastPoint> {
        let slots_per_day = DAY / self.seasons.step;
        let Some(origin) = self.origin.filter(|_| self.slots_seen >= slots_per_day) else {
            return Vec::new();
        };
        (1..=slots_per_day)
            .filter_map(|ahead| self.predict_slot(origin.slot + ahead))
            .collect()
    }

    pub(crate) fn highest_upper_bound(&self, now: Timestamp, ahead_seconds: i64) -> Option<f64> {
        let slots = self.slot_of(now.as_second())..=self.slot_of(now.as_second() + ahead_seconds);
        slots
            .filter_map(|slot| Some(self.predict_slot(slot)?.upper))
            .reduce(f64::max)
    }

    /// The highest load between two Unix times in a usual week.
    pub(crate) fn usual_peak(&self, from: i64, to: i64) -> Option<f64> {
        let slots = self.slot_of(from)..=self.slot_of(to);
        slots
            .filter_map(|slot| self.seasons.seasonal(slot).weekly)
            .reduce(f64::max)
    }

    /// The last load before a Unix time, or else the first one.
    pub(crate) fn load_before(&self, second: i64) -> Option<f64> {
        self.seasons.peak_before(self.slot_of(second))
    }
}
