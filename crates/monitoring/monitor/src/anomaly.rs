//! Anomaly detection: checks whether a metric is within its baseline for this hour, a band derived from the
//! preceding weeks. The module is pure: it does no I/O, reads no clocks and knows no specific metric.
//!
//! The baseline has a daily and a weekly season, which MSTL separates from the remainder. All calculations
//! use logarithms, so doubling and halving are equally far. Three measures keep past incidents out of the
//! baseline: hours far from the same hours of other weeks are replaced first, the last day is excluded, and
//! band widths are derived from medians.

use augurs_mstl::stlrs::{self, MstlParams};

const HOURS_PER_DAY: usize = 24;
const HOURS_PER_WEEK: usize = 7 * HOURS_PER_DAY;
/// The number of hours considered, including the current one.
pub const HISTORY_HOURS: usize = 4 * HOURS_PER_WEEK + HOURS_PER_DAY;
/// The minimum number of hours for a result: two weeks plus the last day.
const HISTORY_HOURS_MIN: usize = 2 * HOURS_PER_WEEK + HOURS_PER_DAY;
/// The minimum fraction of those hours that must have a value.
const COVERAGE_MIN: f64 = 0.8;

/// The band's half-width in standard deviations. The next constant is its minimum as a logarithm: a quarter
/// more, or a fifth less.
const HALF_WIDTH_STDDEVS: f64 = 5.0;
const LOG_HALF_WIDTH_MIN: f64 = 0.223;
/// Out-of-sample residuals exceed in-sample ones by this factor, given four weeks of data.
const OUT_OF_SAMPLE_FACTOR: f64 = 1.3;
/// Converts a median absolute deviation to the standard deviation of a normal distribution.
const MAD_TO_STDDEV: f64 = 1.4826;
/// A day counts as a holiday once it has matched the quietest day of the week for this many hours.
const QUIET_HOURS: usize = 5;

/// A metric's current value and its baseline band.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Assessment {
    pub value: f64,
    pub low: f64,
    pub high: f64,
}

impl Assessment {
    #[must_use]
    pub fn is_anomalous(&self) -> bool {
        self.value < self.low || self.value > self.high
    }
}

/// Compares the last of these hourly values with its baseline. Returns `None` if that value is missing or
/// there is too little history. Values as small as `noise_floor` are treated as insignificant.
#[must_use]
pub fn evaluate(hourly_values: &[Option<f64>], noise_floor: f64) -> Option<Assessment> {
    let hourly_values = &hourly_values[hourly_values.len().saturating_sub(HISTORY_HOURS)..];
    let value = (*hourly_values.last()?)?;
    let known_count = hourly_values.iter().flatten().count() as f64;
    if hourly_values.len() < HISTORY_HOURS_MIN || known_count < COVERAGE_MIN * hourly_values.len() as f64 {
        return None;
    }
    let log_values: Vec<f64> = hourly_values
        .iter()
        .map(|value| value.map_or(f64::NAN, |value| (value.max(0.0) + noise_floor).ln()))
        .collect();
    let (past, today) = log_values.split_at(log_values.len() - HOURS_PER_DAY);
    let past = replace_outliers(past);
    let baseline = Baseline::fit(&past)?;
    let assess_against = |expected: f64| Assessment {
        value,
        low: ((expected - baseline.half_width).exp() - 2.0 * noise_floor).max(0.0),
        high: (expected + baseline.half_width).exp(),
    };
    let regular = assess_against(baseline.expected);
    let quiet_profile = quietest_day(&past);
    let is_quiet = |hour: usize| {
        today[hour].is_nan() || (today[hour] - quiet_profile[hour]).abs() <= baseline.half_width
    };
    match regular.is_anomalous() && (HOURS_PER_DAY - QUIET_HOURS..HOURS_PER_DAY).all(is_quiet) {
        true => Some(assess_against(quiet_profile[HOURS_PER_DAY - 1])),
        false => Some(regular),
    }
}

/// Replaces missing hours, and hours far from the same hours of other weeks, with their expected values.
fn replace_outliers(log_values: &[f64]) -> Vec<f64> {
    let weekly_median = |hour: usize| median(log_values.iter().skip(hour).step_by(HOURS_PER_WEEK).copied());
    let typical_week: Vec<f64> = (0..HOURS_PER_WEEK).map(weekly_median).collect();
    let offsets: Vec<f64> = log_values
        .iter()
        .zip(typical_week.iter().cycle())
        .map(|(log, typical)| log - typical)
        .collect();
    // Estimate growth and lasting level shifts from the neighbouring days.
    let days = log_values.len().div_ceil(HOURS_PER_DAY);
    let level_around = |day: usize| {
        let end = ((day + 2) * HOURS_PER_DAY).min(offsets.len());
        median(
            offsets[day.saturating_sub(1) * HOURS_PER_DAY..end]
                .iter()
                .copied(),
        )
    };
    let levels: Vec<f64> = (0..days).map(level_around).collect();
    let residual = |hour: usize| offsets[hour] - levels[hour / HOURS_PER_DAY];
    let outlier_threshold =
        HALF_WIDTH_STDDEVS * MAD_TO_STDDEV * median((0..offsets.len()).map(|hour| residual(hour).abs()));
    (0..log_values.len())
        .map(|hour| match residual(hour).abs() <= outlier_threshold {
            true => log_values[hour],
            false => typical_week[hour % HOURS_PER_WEEK] + levels[hour / HOURS_PER_DAY],
        })
        .collect()
}

/// The expected value one day after the end of the history, and the half-width of the band around it.
struct Baseline {
    expected: f64,
    half_width: f64,
}

impl Baseline {
    fn fit(past: &[f64]) -> Option<Self> {
        let mut stl_params = stlrs::params();
        stl_params.seasonal_degree(0);
        let mut mstl_params = MstlParams::new();
        mstl_params.stl_params(stl_params);
        // Gaps that span weeks leave NaN values.
        let decomposition = past
            .iter()
            .all(|log| log.is_finite())
            .then(|| mstl_params.fit(past, &[HOURS_PER_DAY, HOURS_PER_WEEK]))?
            .ok()?;
        let (end, residuals) = (past.len(), decomposition.remainder());
        let level =
            median((end - 2 * HOURS_PER_DAY..end).map(|hour| decomposition.trend()[hour] + residuals[hour]));
        // Use the same hour of every day, and the hours next to it.
        let similar_hours = (0..end).filter(|hour| (end - 1 - hour + 2) % HOURS_PER_DAY <= 4);
        let deviation =
            OUT_OF_SAMPLE_FACTOR * MAD_TO_STDDEV * median(similar_hours.map(|hour| residuals[hour].abs()));
        Some(Self {
            expected: level
                + decomposition.seasonal()[0][end - 1]
                + decomposition.seasonal()[1][end - HOURS_PER_WEEK + HOURS_PER_DAY - 1],
            half_width: (HALF_WIDTH_STDDEVS * deviation).max(LOG_HALF_WIDTH_MIN),
        })
    }
}

/// The hourly profile of the weekday that is quietest in its last few hours, aligned with the day after the
/// end of `past`.
fn quietest_day(past: &[f64]) -> Vec<f64> {
    let day_profile = |day_profile: usize| {
        let hour = |hour: usize| {
            median(
                past.iter()
                    .rev()
                    .skip(day_profile * HOURS_PER_DAY + HOURS_PER_DAY - 1 - hour)
                    .step_by(HOURS_PER_WEEK)
                    .copied(),
            )
        };
        (0..HOURS_PER_DAY).map(hour).collect::<Vec<f64>>()
    };
    let days = (0..7).map(day_profile);
    let recent_activity = |day: &Vec<f64>| day[HOURS_PER_DAY - QUIET_HOURS..].iter().sum::<f64>();
    days.min_by(|one, other| recent_activity(one).total_cmp(&recent_activity(other)))
        .expect("a week has days")
}

/// The median of the values that are not NaN, or NaN if there are none.
fn median(values: impl Iterator<Item = f64>) -> f64 {
    let mut values: Vec<f64> = values.filter(|value| !value.is_nan()).collect();
    values.sort_unstable_by(f64::total_cmp);
    match values.len() {
        0 => f64::NAN,
        count => (values[(count - 1) / 2] + values[count / 2]) / 2.0,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::f64::consts::TAU;

    /// A daily cycle, at half the level on two days out of seven.
    fn typical_value(hour: usize) -> f64 {
        let day = if hour / HOURS_PER_DAY % 7 < 5 { 1.0 } else { 0.5 };
        1_000.0 * day * (1.2 + (hour as f64 / HOURS_PER_DAY as f64 * TAU).sin())
    }

    fn typical_hours(count: usize) -> Vec<Option<f64>> {
        (0..count).map(|hour| Some(typical_value(hour))).collect()
    }

    #[test]
    fn an_unchanged_value_is_normal_and_half_of_it_is_anomalous() {
        let mut hours = typical_hours(HISTORY_HOURS);
        let assessment = evaluate(&hours, 1.0).unwrap();
        assert!(!assessment.is_anomalous(), "{assessment:?}");
        *hours.last_mut().unwrap() = Some(assessment.value / 2.0);
        assert!(evaluate(&hours, 1.0).unwrap().is_anomalous());
    }

    #[test]
    fn there_is_no_result_with_too_little_history_or_a_missing_value() {
        assert_eq!(evaluate(&typical_hours(HISTORY_HOURS_MIN - 1), 1.0), None);
        assert!(evaluate(&typical_hours(HISTORY_HOURS_MIN), 1.0).is_some());
        let mut with_gaps = typical_hours(HISTORY_HOURS);
        with_gaps[100..300].fill(None);
        assert_eq!(evaluate(&with_gaps, 1.0), None);
        let mut last_missing = typical_hours(HISTORY_HOURS);
        last_missing[HISTORY_HOURS - 1] = None;
        assert_eq!(evaluate(&last_missing, 1.0), None);
        assert_eq!(evaluate(&[], 1.0), None);
    }

    #[test]
    fn a_bad_day_of_the_past_changes_little() {
        let without_outage = evaluate(&typical_hours(HISTORY_HOURS), 1.0).unwrap();
        let mut hours = typical_hours(HISTORY_HOURS);
        // An outage on the same day of the previous week, and a gap.
        hours[HISTORY_HOURS - HOURS_PER_WEEK - 12..HISTORY_HOURS - HOURS_PER_WEEK + 12].fill(Some(0.0));
        hours[200..210].fill(None);
        let with_outage = evaluate(&hours, 1.0).unwrap();
        assert!(
            (with_outage.low / without_outage.low - 1.0).abs() < 0.1,
            "{with_outage:?} {without_outage:?}"
        );
        assert!(
            (with_outage.high / without_outage.high - 1.0).abs() < 0.1,
            "{with_outage:?} {without_outage:?}"
        );
    }

    #[test]
    fn a_workday_that_looks_like_a_weekend_is_a_holiday() {
        let mut hours = typical_hours(HISTORY_HOURS);
        for (hour, value) in hours.iter_mut().enumerate().skip(HISTORY_HOURS - QUIET_HOURS) {
            *value = Some(typical_value(hour) / 2.0);
        }
        assert!(!evaluate(&hours, 1.0).unwrap().is_anomalous());
        // The day does not count as a holiday until it has been quiet for long enough.
        hours[HISTORY_HOURS - 3] = Some(typical_value(HISTORY_HOURS - 3));
        assert!(evaluate(&hours, 1.0).unwrap().is_anomalous());
    }

    #[test]
    fn a_lasting_change_becomes_the_baseline_after_three_days() {
        let is_anomalous = |hours_since_change: usize| {
            let changed = |hour| {
                typical_value(hour)
                    * if hour + hours_since_change >= HISTORY_HOURS {
                        1.8
                    } else {
                        1.0
                    }
            };
            let hours: Vec<Option<f64>> = (0..HISTORY_HOURS).map(|hour| Some(changed(hour))).collect();
            evaluate(&hours, 1.0).unwrap().is_anomalous()
        };
        for hours_since_change in [1, HOURS_PER_DAY / 2, HOURS_PER_DAY] {
            assert!(is_anomalous(hours_since_change), "{hours_since_change}");
        }
        for hours_since_change in [
            3 * HOURS_PER_DAY + 1,
            4 * HOURS_PER_DAY,
            5 * HOURS_PER_DAY,
            6 * HOURS_PER_DAY,
            HOURS_PER_WEEK,
        ] {
            assert!(!is_anomalous(hours_since_change), "{hours_since_change}");
        }
    }

    #[test]
    fn a_value_at_the_noise_floor_is_normal_for_an_idle_metric() {
        let mut hours = vec![Some(0.0); HISTORY_HOURS];
        hours[HISTORY_HOURS - 1] = Some(10.0);
        assert!(!evaluate(&hours, 10.0).unwrap().is_anomalous());
        hours[HISTORY_HOURS - 1] = Some(30.0);
        assert!(evaluate(&hours, 10.0).unwrap().is_anomalous());
    }
}
