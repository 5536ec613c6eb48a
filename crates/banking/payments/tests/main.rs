//! The integration tests of `payments`, in one binary so that they are linked once.

mod accounting_files;
mod corrections;
mod csv;
mod demo;
mod destination;
mod duplicates;
mod fuzz;
mod history;
mod import;
mod opening_files;
mod paid_once;
mod reading;
mod statement;
mod statement_details;
mod support;
