//! The integration tests of `shanraq-client`, in one binary so that they are linked once.

mod git;
mod keys;
mod node;
mod traces;
