//! The integration tests of `simulator`, in one binary so that they are linked once.

mod cluster;
mod regions;
mod schedules;
