//! Tests the real binary's audit trail in a cluster, and against verifiers and witnesses that others wrote.

mod go_checker;
mod live_settings;
mod records;
mod support;
mod witness;
