//! The journal: a durable, ordered sequence of blocks.
//!
//! This crate defines the block format (`docs/reference/journal-format.md`), the [`Journal`] trait and its
//! implementation on local segment files. It must not depend on the ledger's rules, read clocks or spawn
//! threads. The caller decides when and on which thread the next segment is prepared ([`SegmentPreparer`]),
//! and sealed ones are compacted ([`SegmentCompactor`]).
//!
//! # File map
//!
//! - Blocks: `block.rs`, `header.rs`. Building one: `draft.rs`. Its encoding: `codec/`.
//! - Encryption and compression: `encryption.rs`. The hash chain: `plain.rs`.
//! - Local segments: `local/`. Preallocation: `local/prepare.rs`. Compaction: `local/compactor.rs`.
//! - Recovery of a torn tail: `local/recover.rs`. Repair of a segment: `local/repair.rs`.

#![deny(missing_docs)]

mod block;
mod codec;
mod draft;
mod encryption;
mod error;
mod fuzz;
mod header;
mod import;
mod journal;
mod local;
mod merkle;
mod plain;
mod pruned;
mod read_only;
mod walk;

pub use block::*;
pub use codec::{BODY_BYTES_MAX, BODY_VERSION, DecodeError, DecodeErrorKind};
pub use draft::Draft;
pub use encryption::{BlockDecryptor, BlockEncryptor};
pub use error::*;
pub use fuzz::fuzz_decode;
pub use header::{FORMAT_VERSION, HEADER_BYTES, Header, SALT_BYTES};
pub use import::{BlockCopy, Import};
pub use journal::*;
pub use local::{
    CompactStatus, JournalWatch, LocalJournal, LocalOptions, LocalReader, PrepareStatus, Recovered,
    SegmentCompactor, SegmentPreparer, TornTail, has_segments,
};
pub use plain::{BookedTransfer, HASHED_FIELDS_BYTES, PlainBlock, TransferRequest};
pub use pruned::{PrunedBlocks, PrunedRange};
pub use read_only::{ReadOnlyJournal, shard_of};
pub use shards::StepRecord;
pub use state::{Command, Results};
pub use walk::{BlockReport, WalkSummary, walk};
