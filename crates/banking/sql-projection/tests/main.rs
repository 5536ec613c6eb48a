//! The integration tests of `projection`, in one binary so that they are linked once.

extern crate projection as sql_projection;

mod common;
mod histories;
mod partitions;
mod plans;
mod postgres;
mod safety;
