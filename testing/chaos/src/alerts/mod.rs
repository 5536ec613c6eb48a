//! Checks that every fault raises an alert in time, and that all alerts clear after recovery. It runs one
//! fault after another on a monitored cluster under light load.
//!
//! This module maps faults to their expected alerts, polls the monitors, evaluates the results and formats
//! them. It defines no faults of its own.

mod expected;
mod idle;
mod monitors;
mod progress;
mod results;
mod run;

pub use expected::expected_alerts;
pub use idle::run_idle;
pub use progress::Progress;
pub use results::{Report, RoundResult};
pub use run::{Options, run};
