//! The integration tests of `state`, in one binary so that they are linked once.

mod access;
mod records;
mod rules;
