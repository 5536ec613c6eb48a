//! The crate's tests, as one binary.

mod export;
mod schemas;
mod table;
