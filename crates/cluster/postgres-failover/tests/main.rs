//! The integration tests of `postgres-failover`, in one binary so that they are linked once.

mod fence;
mod keys;
mod sentinel;
