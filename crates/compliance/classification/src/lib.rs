//! The class of every field of the APIs and the SQL schemas, and the anonymized export.
//!
//! The classes are in `fields.csv`. This crate's tests compare that file with the OpenAPI specification, the
//! protobuf files and the SQL migrations. The crate must not use the network, read clocks or hold a key.
//!
//! # File map
//!
//! - The anonymized export: `export.rs`. Its columns: `export/records.rs`. Rounding: `export/rounding.rs`.

#![deny(missing_docs)]

pub mod export;
mod table;

pub use table::{Class, Interface, Row, Table, TableError, table};
