//! Estimates when the writer, which cannot scale out, reaches a utilization threshold.

use crate::decision::is_measurement;
use crate::history::Sample;
use crate::policy::DAY;
use jiff::Timestamp;
use jiff::civil::Date;
use jiff::tz::TimeZone;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

const DAYS_COMPARED: i64 = 91;
/// Two weeks show whether a rise is a trend or the weekly season.
const MIN_DAYS: usize = 14;
/// The share of same-weekday pairs that must show a rise.
const MIN_RISING_SHARE: f64 = 0.7;
/// The writer is saturated already if this many of the last seven days reached the threshold.
const SATURATED_DAYS: usize = 2;

/// The settings of [`estimate_saturation`].
#[derive(Debug, Clone, Copy, PartialEq)]
pub struct SaturationOptions {
    /// The utilization, from 0 to 1, that counts as saturated. Default: 0.8.
    pub threshold: f64,
    /// Later dates are not reported. Default: 180.
    pub horizon_days: u32,
    /// How many times more the writer could process on the largest available host. Default: 2.
    pub larger_host_speedup: f64,
}

impl Default for SaturationOptions {
    fn default() -> Self {
        Self {
            threshold: 0.8,
            horizon_days: 180,
            larger_host_speedup: 2.0,
        }
    }
}

/// What relieves a saturated writer.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Recommendation {
    /// A larger host would stay below the threshold for at least a year after the expected date.
    LargerHost,
    /// The load would outgrow a larger host within that year.
    Shard,
}

/// When the writer is expected to saturate, and what to do about it.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct Saturation {
    /// In UTC.
    pub date: Date,
    /// Counted from the newest sample. 0 if the writer is saturated already.
    pub days_left: u32,
    /// The current utilization on the week's busiest day, from the trend.
    pub utilization: f64,
    pub growth_per_day: f64,
    pub recommendation: Recommendation,
    /// One English sentence.
    pub explanation: String,
}

/// Extrapolates the writer's daily peak utilization over the last 13 weeks. `samples` may be hourly or daily
/// peaks, in any order. Invalid values are ignored.
///
/// Returns `None` unless the writer is saturated already, or 14 days show a steady rise that reaches the
/// threshold within the horizon. The slope is the median over pairs of the same weekday (seasonal Theil-Sen),
/// so neither weekends nor a single spike move it.
#[must_use]
pub fn estimate_saturation(samples: &[Sample], options: &SaturationOptions) -> Option<Saturation> {
    let (today, peaks) = daily_peaks(samples)?;
    let growth_per_day = steady_growth(&peaks).unwrap_or(0.0);
    let last_week = peaks.iter().filter(|(day, _)| *day > -7).map(|(_, peak)| *peak);
    let saturated: Vec<f64> = last_week.filter(|peak| *peak >= options.threshold).collect();
    let (utilization, days_left) = if saturated.len() >= SATURATED_DAYS {
        (median(saturated)?, 0.0)
    } else if growth_per_day > 0.0 {
        let utilization = busiest_weekday(&peaks, growth_per_day)?;
        let days = (options.threshold - utilization) / growth_per_day;
        (utilization, (days - 1e-6).ceil().max(0.0))
    } else {
        return None;
    };
    if days_left > f64::from(options.horizon_days) {
        return None;
    }
    let time = Timestamp::from_second((today + days_left as i64) * DAY).ok()?;
    let date = TimeZone::UTC.to_datetime(time).date();
    let a_year_later = utilization + growth_per_day * (days_left + 365.0);
    let (recommendation, advice) = if a_year_later < options.threshold * options.larger_host_speedup {
        (Recommendation::LargerHost, "move the writer to a larger host")
    } else {
        (
            Recommendation::Shard,
            "add a shard, because a larger host would last less than a year",
        )
    };
    let (percent, threshold) = (utilization * 100.0, options.threshold * 100.0);
    let outlook = if days_left > 0.0 {
        format!("is expected to reach {threshold:.0}% on {date}")
    } else {
        format!("has reached the threshold of {threshold:.0}%")
    };
    Some(Saturation {
        date,
        days_left: days_left as u32,
        utilization,
        growth_per_day,
        recommendation,
        explanation: format!("The writer's peak utilization is {percent:.0}% and {outlook}: {advice}."),
    })
}

/// The newest day since the epoch, and the peak of each day by its distance from that one (0 or negative).
fn daily_peaks(samples: &[Sample]) -> Option<(i64, Vec<(i64, f64)>)> {
    let mut peaks = BTreeMap::new();
    for sample in samples.iter().filter(|sample| is_measurement(&sample.value)) {
        let peak = peaks
            .entry(sample.time.as_second().div_euclid(DAY))
            .or_insert(0.0);
        *peak = sample.value.max(*peak);
    }
    let today = *peaks.last_key_value()?.0;
    let recent = peaks.range(today - DAYS_COMPARED + 1..);
    Some((today, recent.map(|(day, peak)| (day - today, *peak)).collect()))
}

fn steady_growth(peaks: &[(i64, f64)]) -> Option<f64> {
    let mut slopes = Vec::new();
    for (index, (day, peak)) in peaks.iter().enumerate() {
        let same_weekday = peaks[..index]
            .iter()
            .filter(|(earlier, _)| (day - earlier) % 7 == 0);
        slopes.extend(same_weekday.map(|(earlier, before)| (peak - before) / (day - earlier) as f64));
    }
    // Few pairs rise together by chance more easily, so they must agree more.
    let pairs = slopes.len() as f64;
    let required = MIN_RISING_SHARE.max(0.5 + 1.2 / pairs.sqrt()) * pairs;
    let rising = slopes.iter().filter(|slope| **slope > 0.0).count() as f64;
    median(slopes).filter(|_| peaks.len() >= MIN_DAYS && rising >= required)
}

/// The level of the busiest weekday over the last four weeks, moved along the trend to today.
fn busiest_weekday(peaks: &[(i64, f64)], growth_per_day: f64) -> Option<f64> {
    let level = |weekday| {
        let days = peaks
            .iter()
            .filter(|(day, _)| *day > -28 && day.rem_euclid(7) == weekday);
        median(
            days.map(|(day, peak)| peak - growth_per_day * *day as f64)
                .collect(),
        )
    };
    (0..7).filter_map(level).reduce(f64::max)
}

/// The lower median, so that a spike in one of two values is ignored.
fn median(mut values: Vec<f64>) -> Option<f64> {
    values.sort_unstable_by(f64::total_cmp);
    values.get(values.len().checked_sub(1)? / 2).copied()
}
