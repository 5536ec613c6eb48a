//! Screening, limits, freezes, monitoring, their cases, reconciliation, closed periods and the controls report.

pub mod cases;
pub mod customers;
pub mod freezes;
pub mod limits;
pub mod monitoring;
pub mod overdrafts;
pub mod periods;
pub mod reconciliation;
pub mod screening;

/// The controls report.
pub mod report {
    pub use controls_report::{ControlResult, Duty, Report, Requirement, Status};
}
