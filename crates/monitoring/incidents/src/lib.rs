//! Incident records: the events that monitors store, the incidents that follow from them, and the review, the
//! measures and the status page that are derived from those.
//!
//! Monitors keep the union of their events. [`Records::from_events`] does not depend on the order or the
//! repetition of its input, so monitors that have exchanged their events agree.
//!
//! This crate does no I/O and reads no clock. Rationale: docs/design/deployment.md
//!
//! # File map
//!
//! - Events: `event.rs`. The incidents that follow from them: `records.rs`.
//! - When one opens, resolves or escalates: `detect.rs`. People's changes: `request.rs`.
//! - The review: `review.rs`. MTBF and MTTR: `measures.rs`. The status page: `status_page.rs`.

mod detect;
mod event;
mod incident;
mod measures;
mod records;
mod request;
mod review;
pub mod status_page;

pub use detect::FailoverReport;
pub use event::{Alert, Category, Event, Fact, Response, Severity, Step};
pub use incident::{Action, Entry, Incident, Maintenance};
pub use measures::{BUDGET_PER_MONTH_S, BUDGET_PER_YEAR_S, Measures};
pub use records::Records;
pub use request::{MaintenanceRequest, OpenRequest, Refusal, Requester, StepKind, StepRequest};
pub use review::format_duration;
