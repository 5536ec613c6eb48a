//! Handlers for sanctions screening, limits, overdrafts, freezes, transaction monitoring, their cases, reconciliation, closed
//! periods and the controls report.

mod case_payments;
pub(crate) mod cases;
pub(crate) mod clearances;
pub(crate) mod close_checklist;
pub(crate) mod customers;
pub(crate) mod freezes;
pub(crate) mod limits;
pub(crate) mod monitoring;
pub(crate) mod overdrafts;
pub(crate) mod periods;
pub(crate) mod reconciliation;
pub(crate) mod report;
pub(crate) mod screening;
pub(crate) mod time_zone;
