//! The integration tests of `sentinel`, in one binary so that they are linked once.

mod fence;
mod keys;
mod sentinel;
