//! Every route is subject to the same authorization.

pub mod bank;
mod effects;
mod idempotency;
mod non_interference;
mod payment_files;
mod privileges;
mod providers;
mod reading;
mod statements;
mod streams;
