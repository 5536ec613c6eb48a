//! The integration tests of `sentinel`, in one binary so that they are linked once.

extern crate sentinel as postgres_failover;

mod fence;
mod keys;
mod sentinel;
