//! Backup and recovery around a node: continuous archiving, base backups, recovery drills, restores, and the
//! lists of lost history that `replay` sends again.
//!
//! The `archive` crate owns the formats in the object store. This crate connects it to a node and its journal.
//!
//! # File map
//!
//! - Uploads, base backups, scrubs, pruning and their settings: `archiving/`.
//! - The archive's copy of the default key store: `key_store_copy.rs`.
//! - Drills: `drill/`. Starting from a base backup: `bootstrap/`. Repairing a segment: `repair.rs`.
//! - Restoring: `restore/`. The point in time: `restore/point.rs`. The destination: `restore_target.rs`.
//! - What carries over from lost history: `lost_history/carriers.rs`, `lost_history/plan.rs`.
//! - Revoked access: `lost_history/revocations.rs`.
//! - The list for a replay: `lost_history/list.rs`, `discarded.rs`.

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
