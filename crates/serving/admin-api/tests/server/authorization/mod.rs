//! Every route is subject to the same authorization.

mod account_numbers;
mod account_openings;
mod approvals;
mod audit;
pub mod bank;
mod clearances;
pub mod compliance;
mod controls_report;
mod effects;
mod events;
mod freezes;
mod idempotency;
mod non_interference;
mod one_person;
mod payment_files;
mod privacy;
mod privileges;
mod protected_text;
mod providers;
mod reading;
mod reconciliation;
mod sanctions_lists;
mod screened_fields;
mod statements;
mod streams;
mod suspensions;
mod transaction_monitoring;
