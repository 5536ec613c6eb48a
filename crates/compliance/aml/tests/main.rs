//! The crate's tests, in one binary.

mod adaptive;
mod csv_files;
mod live;
mod model;
mod patterns;
mod settings;
#[path = "../examples/retail_bank/simulation/mod.rs"]
mod simulation;
mod support;
