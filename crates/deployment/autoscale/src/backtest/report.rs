//! The result of a backtest, as data and as a table.

use crate::planner::duration;
use jiff::Timestamp;
use serde::Serialize;
use std::fmt;

/// How one sizing rule did after the warm-up.
#[derive(Debug, Clone, Copy, Default, PartialEq, Serialize)]
pub struct Outcome {
    /// The time in which the load exceeded what the serving nodes can handle.
    pub overloaded_minutes: f64,
    /// Includes starting readers, and the unused rest of paid periods.
    pub reader_hours: f64,
    /// `reader_hours` at the policy's `hourly_price`, if it has one.
    pub cost: Option<f64>,
    /// The number of changes to the reader count.
    pub actions: u64,
    pub peak_readers: u32,
}

/// The forecast's out-of-sample accuracy. Every mean absolute error (MAE) covers the same points.
#[derive(Debug, Clone, Copy, PartialEq, Serialize)]
pub struct ForecastAccuracy {
    /// One hour, rounded up to whole steps of the series.
    pub horizon_seconds: i64,
    pub points: usize,
    pub mae: f64,
    pub last_value_mae: f64,
    /// The seasonal-naive baseline that repeats the value of 24 hours earlier.
    pub daily_naive_mae: Option<f64>,
    /// The seasonal-naive baseline that repeats the value of seven days earlier.
    pub weekly_naive_mae: Option<f64>,
    /// The share of points between the lower and the upper bound.
    pub interval_coverage: f64,
    pub interval_coverage_target: f64,
    /// The share of points at or below the upper bound, which is what the planner provides for.
    pub upper_bound_coverage: f64,
    pub upper_bound_coverage_target: f64,
    /// The share of points at which the planner used the forecast.
    pub active_share: f64,
}

/// The result of a [`backtest`](super::backtest). `Display` prints it as a short table.
#[derive(Debug, Clone, PartialEq, Serialize)]
pub struct Report {
    pub samples: usize,
    pub start: Timestamp,
    pub end: Timestamp,
    /// The median distance between samples.
    pub step_seconds: i64,
    pub warm_up_seconds: i64,
    /// The time after the warm-up for which the load is known.
    pub scored_minutes: f64,
    /// The time after the warm-up for which it is not. Readers cost money then, but cannot be overloaded.
    pub missing_minutes: f64,
    pub peak_load: f64,
    pub reads_per_node: f64,
    pub startup_seconds: u32,
    pub planner: Outcome,
    /// Enough readers for the series' peak, all the time.
    pub fixed: Outcome,
    /// The planner without its forecast and known peaks.
    pub load_only: Outcome,
    /// `load_only` with as much headroom as makes it cost at least what `planner` costs.
    pub load_only_with_headroom: Outcome,
    /// That headroom: 0.25 sizes for 125% of the load.
    pub headroom: f64,
    /// `None` if the series is too short to score a prediction.
    pub forecast: Option<ForecastAccuracy>,
}

/// At least four significant digits, whatever the unit of the series.
fn number(value: f64) -> String {
    let decimals = if value > 0.0 {
        (3.0 - value.log10().floor()).clamp(0.0, 9.0)
    } else {
        0.0
    };
    format!("{value:.*}", decimals as usize)
}

impl fmt::Display for Report {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let step = duration(self.step_seconds);
        writeln!(
            f,
            "{} values, one every {step}, from {} to {}",
            self.samples, self.start, self.end
        )?;
        writeln!(
            f,
            "Peak load {}. A reader serves {} and starts in {}.",
            number(self.peak_load),
            number(self.reads_per_node),
            duration(self.startup_seconds.into())
        )?;
        writeln!(
            f,
            "Scored {:.0} min after a warm-up of {}; {:.0} min have no data.\n",
            self.scored_minutes,
            duration(self.warm_up_seconds),
            self.missing_minutes
        )?;
        let cost_heading = self.planner.cost.map_or("", |_| "        cost");
        writeln!(
            f,
            "{:<28}  overloaded min  reader hours  actions{cost_heading}",
            "sizing"
        )?;
        let with_headroom = format!("load only, {:.0}% headroom", self.headroom * 100.0);
        for (name, outcome) in [
            ("planner", &self.planner),
            ("load only", &self.load_only),
            (&with_headroom, &self.load_only_with_headroom),
            ("fixed for the peak", &self.fixed),
        ] {
            let cost = outcome
                .cost
                .map(|cost| format!("{cost:>12.2}"))
                .unwrap_or_default();
            writeln!(
                f,
                "{name:<28}{:>16.0}{:>14.0}{:>9}{cost}",
                outcome.overloaded_minutes, outcome.reader_hours, outcome.actions
            )?;
        }
        match &self.forecast {
            Some(forecast) => write!(f, "\n{forecast}"),
            None => write!(f, "\nThe series is too short to score the forecast."),
        }
    }
}

impl fmt::Display for ForecastAccuracy {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let heading = format!("{} ahead", duration(self.horizon_seconds));
        writeln!(f, "{heading:<24}{:>20}", "mean absolute error")?;
        for (name, error) in [
            ("forecast", Some(self.mae)),
            ("last value", Some(self.last_value_mae)),
            ("same time yesterday", self.daily_naive_mae),
            ("same time last week", self.weekly_naive_mae),
        ] {
            writeln!(f, "{name:<24}{:>20}", error.map_or("-".to_owned(), number))?;
        }
        write!(
            f,
            "\nThe {:.0}% interval held {:.1}% of the values, and {:.1}% were at most its upper bound.\n\
             The planner used the forecast {:.0}% of the time.",
            self.interval_coverage_target * 100.0,
            self.interval_coverage * 100.0,
            self.upper_bound_coverage * 100.0,
            self.active_share * 100.0
        )
    }
}
