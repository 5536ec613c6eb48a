//! The integration tests of `archive`, in one binary so that they are linked once.

mod archive;
mod base_backups;
mod damage;
mod lost_first_block;
mod lost_tail;
mod pruned;
mod s3;
mod support;
