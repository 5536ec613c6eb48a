//! The ledger's journal in an object store.
//!
//! Objects are written once and never modified. This crate must not depend on the ledger's rules or on where
//! the journal is stored.
//!
//! A ledger is named after the hash of its first block. A timeline ([`Timeline`]) is a chain without a fork,
//! named after its own first block; a restored ledger continues in a new timeline.
//! `docs/development/archive-format.md` lists all object names.
//!
//! # File map
//!
//! - Uploads: `archiver.rs`. Merging: `merged.rs`. Timelines: `timeline.rs`. Scrubbing: `scrub.rs`.
//! - Base backups: `base_backup.rs`. Retention: `retention.rs`. Deletion: `expiry.rs`.
//! - Recovery bundles and their key: `bundle.rs`, `recovery_key.rs`.
//! - Requests to the object store: `store.rs`. Their timeouts: `transport.rs`.
//! - Settings: `config.rs`. Credentials: `config/credentials.rs`.

mod accesses;
mod archiver;
mod base_backup;
mod bucket;
mod bundle;
mod catalog;
mod chain;
mod check_log;
mod completeness;
mod config;
mod directory;
mod download;
mod error;
mod expiry;
mod key_copies;
mod legal_hold;
mod lineage;
mod lost_tail;
mod merged;
mod overlay;
mod pack;
mod pruned;
mod rate_limit;
mod recovery_key;
mod retention;
mod scan;
mod scrub;
mod store;
mod succession;
mod timeline;
mod transport;

pub use archiver::{Archiver, UploadSummary};
pub use base_backup::{BackupChecker, BaseBackup, is_valid_backup_name};
pub use bucket::Bucket;
pub use bundle::{BundleState, DecryptedBundle, RecoveryBundle};
pub use chain::{BlockAtTime, Chain};
pub use completeness::CompletenessRecord;
pub use config::ArchiveLocation;
pub use error::ArchiveError;
pub use expiry::ExpirySummary;
pub use lost_tail::LostTail;
pub use merged::Merge;
pub use overlay::Overlay;
pub use pruned::ArchiveSet;
pub use recovery_key::{KeyShares, RecoveryKey};
pub use retention::Retention;
pub use scrub::{ScrubEvent, Scrubber};
pub use store::{ObjectTotals, Store, Usage};
pub use succession::{Claim, LedgerCopy, RestoreRecord};
pub use timeline::{Timeline, TimelineExtent, ledger_name};
