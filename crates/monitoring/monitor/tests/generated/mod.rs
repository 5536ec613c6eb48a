//! Generates realistic series from a seed, injects one fault into each, and scores `evaluate` on them.
//!
//! Each series models requests per hour. Its level is between 3,000 and 3,000,000 and grows by 0 to 4% a
//! week. A daily curve peaks between 11:00 and 15:00 and falls to 3 to 40% at night. On weekends and holidays
//! (one day in thirty), the daytime increase is 15 to 80% of normal. There is 3 to 12% noise that persists
//! for some hours, plus counting noise. A series spans seven weeks; the last two are evaluated every 15
//! minutes, and the fault starts in the last week.

use monitor::anomaly::{HISTORY_HOURS, evaluate};
use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};
use std::f64::consts::TAU;
use std::ops::Range;

const SAMPLES_PER_HOUR: usize = 4;
const SAMPLES_PER_DAY: usize = 24 * SAMPLES_PER_HOUR;
const SAMPLES_PER_WEEK: usize = 7 * SAMPLES_PER_DAY;
const WEEKS: usize = 7;
const EVALUATED_SAMPLES: Range<usize> = 5 * SAMPLES_PER_WEEK..WEEKS * SAMPLES_PER_WEEK;
/// An alarm fires after two consecutive anomalous evaluations, and clears after six hours without one.
const ANOMALIES_TO_FIRE: usize = 2;
const SAMPLES_TO_CLEAR: usize = 6 * SAMPLES_PER_HOUR;
const NOISE_FLOOR: f64 = 20.0;

/// The kind of injected fault.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Fault {
    /// 10 to 60% of the normal level, for 1 to 6 hours.
    Drop,
    /// 1.6 to 4 times the normal level, for 1 to 4 hours.
    Spike,
    /// A permanent step to 50 to 70%, or 1.4 to 2 times, the normal level.
    Shift,
    /// A three-day ramp to 40 to 67%, or 1.5 to 2.5 times, the normal level.
    Drift,
    /// No requests, for 1 to 6 hours.
    Silence,
}

pub const FAULTS: [Fault; 5] = [
    Fault::Drop,
    Fault::Spike,
    Fault::Shift,
    Fault::Drift,
    Fault::Silence,
];

struct Series {
    /// One value per 15 minutes.
    values: Vec<f64>,
    fault_range: Range<usize>,
    holidays: Vec<usize>,
}

fn standard_normal(rng: &mut StdRng) -> f64 {
    let (one, other): (f64, f64) = (rng.random(), rng.random());
    (-2.0 * (1.0 - one).ln()).sqrt() * (TAU * other).cos()
}

fn generate_series(seed: u64, fault: Fault) -> Series {
    let rng = &mut StdRng::seed_from_u64(seed);
    let level = 10f64.powf(rng.random_range(3.5..6.5)) / SAMPLES_PER_HOUR as f64;
    let (growth, weekend_factor) = (rng.random_range(0.0..0.04), rng.random_range(0.15..0.8));
    let (night_level, peak_hour) = (rng.random_range(0.03..0.4), rng.random_range(11.0..15.0));
    let noise = rng.random_range(0.03..0.12);
    let holidays: Vec<usize> = (0..WEEKS * 7).filter(|_| rng.random_bool(1.0 / 30.0)).collect();
    let mut correlated_noise = 0.0;
    let mut values = Vec::new();
    let (fault_range, factor) = choose_fault(fault, rng);
    for quarter in 0..WEEKS * SAMPLES_PER_WEEK {
        let (day, hour) = (
            quarter / SAMPLES_PER_DAY,
            (quarter % SAMPLES_PER_DAY) as f64 / SAMPLES_PER_HOUR as f64,
        );
        let is_day_off = day % 7 >= 5 || holidays.contains(&day);
        let curve = (0.5 + 0.5 * ((hour - peak_hour) / 24.0 * TAU).cos()).powf(1.5);
        let activity =
            night_level + (1.0 - night_level) * curve * if is_day_off { weekend_factor } else { 1.0 };
        correlated_noise = 0.9 * correlated_noise + 0.436 * noise * standard_normal(rng);
        let fault_strength = match fault {
            Fault::Drift => {
                (quarter.saturating_sub(fault_range.start) as f64 / (3 * SAMPLES_PER_DAY) as f64).min(1.0)
            }
            _ => f64::from(u8::from(fault_range.contains(&quarter))),
        };
        let trend = (growth * quarter as f64 / SAMPLES_PER_WEEK as f64 + correlated_noise).exp();
        let mean = level * activity * trend * (1.0 + (factor - 1.0) * fault_strength);
        values.push((mean + mean.sqrt() * standard_normal(rng)).max(0.0).round());
    }
    Series {
        values,
        fault_range,
        holidays,
    }
}

/// Chooses the fault's time range and its factor.
fn choose_fault(fault: Fault, rng: &mut StdRng) -> (Range<usize>, f64) {
    let begin =
        EVALUATED_SAMPLES.start + rng.random_range(SAMPLES_PER_WEEK..2 * SAMPLES_PER_WEEK - SAMPLES_PER_DAY);
    let short_length = rng.random_range(SAMPLES_PER_HOUR..=6 * SAMPLES_PER_HOUR);
    let is_increase: bool = rng.random();
    let (length, factor) = match fault {
        Fault::Drop => (short_length, rng.random_range(0.1..0.6)),
        Fault::Spike => (short_length.min(4 * SAMPLES_PER_HOUR), rng.random_range(1.6..4.0)),
        Fault::Shift if is_increase => (SAMPLES_PER_WEEK, rng.random_range(1.4..2.0)),
        Fault::Shift => (SAMPLES_PER_WEEK, rng.random_range(0.5..0.7)),
        Fault::Drift if is_increase => (SAMPLES_PER_WEEK, rng.random_range(1.5..2.5)),
        Fault::Drift => (SAMPLES_PER_WEEK, rng.random_range(0.4..0.67)),
        Fault::Silence => (short_length, 0.0),
    };
    (begin..(begin + length).min(EVALUATED_SAMPLES.end), factor)
}

/// Detection results over many series.
#[derive(Debug, Default)]
pub struct Tally {
    pub series_count: usize,
    /// The number of series whose fault raised an alarm.
    pub detected_count: usize,
    /// The time to detect each of those faults, in hours.
    pub detection_hours: Vec<f64>,
    pub true_alarms: usize,
    pub false_alarms: usize,
    /// The false alarms that fell on holidays.
    pub holiday_false_alarms: usize,
}

impl Tally {
    pub fn recall(&self) -> f64 {
        self.detected_count as f64 / self.series_count as f64
    }

    pub fn precision(&self) -> f64 {
        self.true_alarms as f64 / (self.true_alarms + self.false_alarms) as f64
    }

    /// False alarms per series and month.
    pub fn false_alarms_per_month(&self) -> f64 {
        self.false_alarms as f64
            / (self.series_count as f64 * EVALUATED_SAMPLES.len() as f64 / (30 * SAMPLES_PER_DAY) as f64)
    }

    pub fn add(&mut self, other: Self) {
        self.series_count += other.series_count;
        self.detected_count += other.detected_count;
        self.detection_hours.extend(other.detection_hours);
        self.true_alarms += other.true_alarms;
        self.false_alarms += other.false_alarms;
        self.holiday_false_alarms += other.holiday_false_alarms;
    }
}

/// Evaluates one series with `fault` for each seed.
pub fn score_series(fault: Fault, seeds: Range<u64>) -> Tally {
    let mut tally = Tally::default();
    for seed in seeds {
        let series = generate_series(seed, fault);
        // Each value covers the preceding hour, so an alarm up to an hour after the fault still counts.
        let overlaps_fault = |alarm: &Range<usize>| {
            alarm.start < series.fault_range.end + SAMPLES_PER_HOUR && alarm.end > series.fault_range.start
        };
        let (true_alarms, false_alarms): (Vec<_>, Vec<_>) =
            find_alarms(&series.values).into_iter().partition(overlaps_fault);
        tally.series_count += 1;
        tally.detected_count += usize::from(!true_alarms.is_empty());
        let detection_delay = true_alarms
            .first()
            .map(|alarm| alarm.start.saturating_sub(series.fault_range.start));
        tally
            .detection_hours
            .extend(detection_delay.map(|quarters| quarters as f64 / SAMPLES_PER_HOUR as f64));
        tally.true_alarms += true_alarms.len();
        tally.false_alarms += false_alarms.len();
        let is_holiday = |alarm: &&Range<usize>| series.holidays.contains(&(alarm.start / SAMPLES_PER_DAY));
        tally.holiday_false_alarms += false_alarms.iter().filter(is_holiday).count();
    }
    tally
}

fn find_alarms(quarters: &[f64]) -> Vec<Range<usize>> {
    let mut alarms: Vec<Range<usize>> = Vec::new();
    let mut consecutive_anomalies = 0;
    for now in EVALUATED_SAMPLES {
        let hourly_sum = |hours_ago: usize| {
            let end = (now + 1).checked_sub(hours_ago * SAMPLES_PER_HOUR)?;
            Some(quarters[end.checked_sub(SAMPLES_PER_HOUR)?..end].iter().sum())
        };
        let hours: Vec<Option<f64>> = (0..HISTORY_HOURS).rev().map(hourly_sum).collect();
        let assessment = evaluate(&hours, NOISE_FLOOR).expect("the series has enough history");
        consecutive_anomalies = if assessment.is_anomalous() {
            consecutive_anomalies + 1
        } else {
            0
        };
        if consecutive_anomalies >= ANOMALIES_TO_FIRE {
            match alarms.last_mut().filter(|last| now < last.end + SAMPLES_TO_CLEAR) {
                Some(last) => last.end = now + 1,
                None => alarms.push(now..now + 1),
            }
        }
    }
    alarms
}
