//! The crate's integration tests, in one binary.

mod backtest;
mod budget;
mod forecast;
mod import;
mod planner;
mod policy;
mod properties;
mod support;
