//! The integration tests of `sql-projection`, in one binary so that they are linked once.

mod common;
mod histories;
mod partitions;
mod plans;
mod postgres;
mod safety;
