//! Plans the number of readers from measured load, a forecast and latency, within a cost budget.
//!
//! A service keeps one [`History`] and calls [`History::step`] with every [`Observation`]. The result is a
//! [`Decision`], which the service applies or only logs.
//!
//! Invariants:
//!
//! - The desired count is always between `min_readers` and `max_readers`.
//! - A forecast only adds or keeps readers. Removing one takes measured load, or a hard budget.
//! - The crate does no I/O, reads no clock and draws no randomness.
//!
//! # File map
//!
//! - The decision: `planner.rs`. Its settings: `policy.rs`. Its backtest: `backtest.rs`.
//! - Its inputs: `forecast.rs`, `peaks.rs`, `latency.rs`, `budget.rs`.

mod backtest;
mod budget;
mod decision;
mod error;
mod forecast;
mod history;
mod import;
mod latency;
mod peaks;
mod planner;
mod policy;

pub use backtest::{BacktestOptions, ForecastAccuracy, Outcome, Report, backtest};
pub use decision::{Cost, Decision, Flag, Observation, Rule};
pub use error::AutoscaleError;
pub use forecast::{ForecastPoint, ForecastStatus, Forecaster};
pub use history::{History, Sample};
pub use import::{CsvOptions, DateOrder, DecimalMark, MAX_CSV_BYTES, MAX_CSV_ROWS, read_csv};
pub use peaks::{DayOfMonth, KnownPeak, Weekday};
pub use planner::plan;
pub use policy::{Mode, Policy};
