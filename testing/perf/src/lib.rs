//! Benchmarks against budgets, a PostgreSQL ledger and earlier releases. `cargo xtask` runs them.

pub mod bench;
mod budget;
mod cluster;
pub mod compare;
pub mod dist;
pub mod measure;
mod page;
mod peer;
mod postgres;
mod replicated;
mod rounds;
