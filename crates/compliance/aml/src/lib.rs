//! Transaction monitoring: rules that find money laundering patterns in a stream of payments.
//!
//! A [`Monitor`] applies [`Rules`] to payments in time order and returns [`Alert`]s. A [`Backtest`] runs the
//! same monitor over history and produces a [`Report`], and [`backtest_csv`] does so for a CSV file.
//!
//! The same rules and payments always give the same alerts. This crate reads no clock, opens no file, and
//! never refuses a payment. `docs/reference/monitoring-rules.md` describes the rules and their limits.
//!
//! # File map
//!
//! - The kinds of rule: `alert.rs`. Their parameters: `rules.rs`. Their defaults: `settings.rs`.
//! - The checks: `monitor.rs`, `monitor/patterns.rs`, `monitor/fan.rs`, `monitor/cycle.rs`, `monitor/pass_through.rs`.
//! - What is ordinary: `currency.rs`, `monitor/past.rs`, `monitor/payroll.rs`.
//! - When a match opens a case: `monitor/cases.rs`. Backtests: `backtest.rs`, `csv_file.rs`.
//! - The decision about structuring that each ledger needs: `decisions.rs`.

#![deny(missing_docs)]

mod alert;
mod backtest;
mod csv_file;
mod currency;
mod decisions;
mod error;
mod monitor;
mod rules;
mod settings;

pub use alert::{Alert, Customers, OutsideParties, Payment, Rule};
pub use backtest::{Backtest, Report, ReportedAlert, ReportedPayment, RuleReport};
pub use csv_file::{CsvOptions, backtest_csv};
pub use currency::Currency;
pub use decisions::StructuringDecision;
pub use error::AmlError;
pub use monitor::{CaseState, Cases, Counters, Monitor};
pub use rules::{CycleRule, Decimal, FanRule, PassThroughRule, Rules, StructuringRule, SumRule, Threshold};
