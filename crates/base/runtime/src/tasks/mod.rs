//! Recurring work that no request waits for. Blocking work implements [`BackgroundTask`], and asynchronous work goes to
//! [`AsyncTasks`]. Both report to [`TaskStatuses`], so that one alert covers every task of a process.

mod asynchronous;
mod status;
mod threads;

pub use asynchronous::{AsyncTasks, Run, Schedule};
pub use status::{TaskStatuses, lock};
pub use threads::{BackgroundTask, NextRun, OnShutdown, Shutdown, TaskRunner};

use std::time::Duration;

/// The default is long enough for an alert about the cause to fire first.
const STUCK_AFTER: Duration = Duration::from_hours(1);
/// For a task whose single run may read a whole ledger or archive.
pub const LONG_RUN_STUCK_AFTER: Duration = Duration::from_hours(72);
