//! The tests of the statement readers and the reconciliation book.

mod book;
mod camt;
mod fuzz;
mod input;
mod memory;
mod mt940;
mod notifications;
mod parties;
mod proof;
mod properties;
mod support;
