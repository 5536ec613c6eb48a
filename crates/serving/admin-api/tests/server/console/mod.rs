//! The web console, over plain HTTP and in a real browser.

mod accounting;
mod administration;
mod browser;
mod compliance;
mod controls;
mod crawl;
mod customers;
mod diagnostics;
mod failures;
mod flows;
mod forms;
mod fuzz;
mod payment_files;
mod payments;
mod privacy;
pub mod setup;
mod support;
mod time_zone;
