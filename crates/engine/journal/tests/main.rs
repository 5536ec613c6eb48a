//! The integration tests of `journal`, in one binary so that they are linked once.

mod common;
mod compaction;
mod crash;
mod damage;
mod encoding;
mod import;
mod local;
