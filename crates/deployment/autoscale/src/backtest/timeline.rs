//! A series on the regular grid of ticks at which a backtest calls the planner.

use crate::decision::is_measurement;
use crate::error::AutoscaleError;
use crate::history::{MAX_PAUSE_SECONDS, Sample};
use crate::planner::duration;
use crate::policy::{DAY, HOUR};

const MAX_YEARS: i64 = 10;
const MIN_TICK_SECONDS: i64 = 15;
/// Longer series get longer ticks, up to five minutes.
const PREFERRED_TICKS: i64 = 200_000;

/// Times are Unix seconds, and durations are seconds.
pub(super) struct Timeline {
    /// Valid and in order. There are at least two.
    pub samples: Vec<Sample>,
    /// The median distance between samples.
    pub step: i64,
    pub start: i64,
    pub end: i64,
    pub tick: i64,
    pub peak: f64,
    /// The highest load of each tick.
    loads: Vec<Option<f64>>,
}

impl Timeline {
    pub fn new(series: &[Sample]) -> Result<Self, AutoscaleError> {
        let unusable = |reason: String| Err(AutoscaleError::UnusableSeries(reason));
        let mut samples = series.to_vec();
        samples.retain(|sample| is_measurement(&sample.value));
        samples.sort_by_key(|sample| sample.time);
        let distance = |pair: &[Sample]| pair[1].time.as_second() - pair[0].time.as_second();
        let mut steps: Vec<i64> = samples
            .windows(2)
            .map(distance)
            .filter(|step| *step > 0)
            .collect();
        let Some(last) = steps.len().checked_sub(1) else {
            return unusable("a backtest needs values for at least two different times".to_owned());
        };
        let step = *steps.select_nth_unstable(last / 2).1;
        let (first, last) = (samples[0].time, samples[samples.len() - 1].time);
        let (start, end) = (first.as_second(), last.as_second() + step);
        let peak = samples.iter().map(|sample| sample.value).fold(0.0, f64::max);
        if step > DAY + HOUR {
            let step = duration(step);
            return unusable(format!(
                "the series has one value every {step}; it needs at least one a day"
            ));
        }
        if end - start > MAX_YEARS * 366 * DAY {
            return unusable(format!(
                "the series runs from {first} to {last}, which is over {MAX_YEARS} years; check those times"
            ));
        }
        if !peak.is_normal() {
            return unusable("every value of the series is 0".to_owned());
        }
        let tick = step.max((end - start) / PREFERRED_TICKS);
        let mut timeline = Self {
            samples,
            step,
            start,
            end,
            tick: tick.clamp(MIN_TICK_SECONDS, MAX_PAUSE_SECONDS),
            peak,
            loads: Vec::new(),
        };
        timeline.loads = timeline.resample();
        Ok(timeline)
    }

    fn resample(&self) -> Vec<Option<f64>> {
        let index = |time: i64| ((time - self.start) / self.tick) as usize;
        let mut loads = vec![None; index(self.end - 1) + 1];
        for (position, sample) in self.samples.iter().enumerate() {
            let from = sample.time.as_second();
            let next = self.samples.get(position + 1).map(|next| next.time.as_second());
            let is_adjacent = |next: &i64| (next - from) * 2 <= self.step * 3;
            let until = next.filter(is_adjacent).unwrap_or(from + self.step);
            for load in &mut loads[index(from)..index(until).max(index(from) + 1)] {
                *load = Some(sample.value.max(load.unwrap_or(0.0)));
            }
        }
        loads
    }

    /// The start and the load of every tick.
    pub fn ticks(&self) -> impl Iterator<Item = (i64, Option<f64>)> {
        let loads = self.loads.iter().zip(0..);
        loads.map(|(load, index)| (self.start + index * self.tick, *load))
    }
}
