//! The tests of the statement readers and the reconciliation book.

mod book;
mod camt;
mod fuzz;
mod mt940;
mod properties;
mod support;
