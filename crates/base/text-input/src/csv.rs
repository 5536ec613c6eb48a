//! Reads CSV (RFC 4180) and the variants that spreadsheets save, from a stream of UTF-8 and in bounded memory.
//!
//! This module must not know what any column means.

mod records;
mod table;

pub use records::{ROW_BYTES_MAX, ROW_CELLS_MAX, Record, Records};
pub use table::{Layout, PROBED_ROWS, Rows, Table, UNITS_ROW};
