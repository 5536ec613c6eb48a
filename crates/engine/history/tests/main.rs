//! The integration tests of `history`, in one binary so that they are linked once.

mod faults;
mod reference;
mod support;
