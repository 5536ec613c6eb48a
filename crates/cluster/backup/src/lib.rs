//! Backup and recovery around a node: continuous archiving, base backups, recovery drills, restores, and the
//! lists of lost history that `replay` sends again.
//!
//! The `archive` crate owns the formats in the object store. This crate connects it to a node and its journal.

#[macro_use]
extern crate logs;

pub mod archive_store;
pub mod archive_timeline;
pub mod archiving;
pub mod bootstrap;
pub mod copying;
pub mod data_directory;
pub mod discarded;
pub mod drill;
pub mod key_store_copy;
pub mod lost_history;
pub mod notice;
pub mod repair;
pub mod replay_list;
pub mod restore;
pub mod restore_target;
pub mod settings;
pub mod shard_set;
pub mod timestamp;
pub mod verification;
