//! The integration tests of `election`, in one binary so that they are linked once.

mod common;
mod election;
mod faults;
