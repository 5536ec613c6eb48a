//! Journal errors. Their codes are stable: `JRN-00xx` for the journal, `JRN-01xx` for an append.

use crate::{DecodeError, WriterId};
use ledger::{Height, TimestampNs};
use std::io;
use std::path::PathBuf;
use storage::KeyError;

/// The journal cannot be opened, read or written.
#[derive(Debug, thiserror::Error)]
pub enum JournalError {
    /// A file system operation failed.
    #[error("JRN-0001: cannot {action} {path}: {source}")]
    Io {
        /// The operation that failed, as a verb.
        action: &'static str,
        /// The file or directory.
        path: PathBuf,
        /// The underlying error.
        #[source]
        source: io::Error,
    },
    /// The stored data is corrupt. The journal never attempts an automatic repair.
    #[error("JRN-0002: {file} at byte {offset}, height {height}: {damage}")]
    Damaged {
        /// The damaged file.
        file: PathBuf,
        /// The byte offset of the block.
        offset: u64,
        /// The height expected at that offset.
        height: Height,
        /// The kind of damage.
        #[source]
        damage: Damage,
    },
    /// The requested block does not exist, or does not exist yet.
    #[error("JRN-0003: there is no block {height}; the last block is {head}")]
    NoBlock {
        /// The requested height.
        height: Height,
        /// The height of the last block.
        head: Height,
    },
    /// Acknowledged blocks are missing from the end of the journal.
    #[error("JRN-0004: {directory} ends at height {head}, but height {durable} was acknowledged")]
    MissingBlocks {
        /// The journal's directory.
        directory: PathBuf,
        /// The last block found.
        head: Height,
        /// The last block known to have been durable.
        durable: Height,
    },
    /// The segments are not contiguous.
    #[error("JRN-0005: {file} begins at height {found}, but height {expected} was expected")]
    SegmentGap {
        /// The unexpected segment.
        file: PathBuf,
        /// The first height according to the file name.
        found: Height,
        /// The height that follows the previous segment.
        expected: Height,
    },
    /// A file in the journal's directory has the segment suffix but a malformed name.
    #[error("JRN-0006: {file} is not a valid segment name (20 digits followed by `.segment`)")]
    InvalidSegmentName {
        /// The misnamed file.
        file: PathBuf,
    },
    /// The watermark file, which records the last durable height, is damaged.
    #[error("JRN-0007: {file} is damaged; run verify, and remove the file if verify finds no other problem")]
    DamagedWatermark {
        /// The watermark file.
        file: PathBuf,
    },
    /// The draft is not valid as a block.
    #[error("JRN-0008: cannot append the block: {0}")]
    InvalidDraft(&'static str),
    /// The draft's first timestamp is not after the journal's last.
    #[error("JRN-0009: the new block starts at {draft} ns, which is not after the last entry at {last} ns")]
    TimestampOutOfOrder {
        /// The timestamp of the draft's first entry.
        draft: TimestampNs,
        /// The timestamp of the journal's last entry.
        last: TimestampNs,
    },
    /// An earlier append failed fatally. The journal rejects all writes until it is reopened.
    #[error("JRN-0010: an earlier write failed; the journal must be reopened")]
    Stopped,
}

/// The way in which a block is corrupt or unreadable.
#[derive(Debug, thiserror::Error)]
pub enum Damage {
    /// The header's checksum or its fixed fields are wrong.
    #[error("the header is damaged")]
    CorruptHeader,
    /// Unused space is not all zeros, or a block was erased while later blocks remain.
    #[error("no block starts here, but the rest of the segment is not empty")]
    Hole,
    /// The block uses a format version or flag that this version does not support.
    #[error("{what} {found} is not supported by this version")]
    UnsupportedVersion {
        /// The name of the version or flag field.
        what: &'static str,
        /// The field's value.
        found: u32,
    },
    /// The block belongs to another shard's journal.
    #[error("the block belongs to shard {0}")]
    WrongShard(u32),
    /// A block is missing, duplicated or out of order.
    #[error("the block has unexpected height {0}")]
    WrongHeight(Height),
    /// The hash chain is broken.
    #[error("the previous block's hash does not match")]
    PreviousHashMismatch,
    /// The block's epoch is lower than the previous block's, or equal but with another writer.
    #[error("epoch {found} of {writer:?} follows epoch {previous}")]
    TermOutOfOrder {
        /// The block's epoch.
        found: u64,
        /// The block's writer.
        writer: WriterId,
        /// The previous block's epoch.
        previous: u64,
    },
    /// Block timestamps are not increasing.
    #[error("the block's timestamp {found} ns is not after the previous block's {previous} ns")]
    TimestampOutOfOrder {
        /// The block's timestamp.
        found: TimestampNs,
        /// The previous block's timestamp.
        previous: TimestampNs,
    },
    /// The file ends inside the block.
    #[error("the file is truncated")]
    Truncated,
    /// The file's length is not a whole number of pages.
    #[error("the file's length of {0} bytes is not a whole number of pages")]
    UnalignedLength(u64),
    /// The padding after the block was modified.
    #[error("the padding is damaged")]
    CorruptPadding,
    /// The block is stored in parts, and a part is missing, duplicated or belongs to another block.
    #[error("the block's parts are inconsistent: {0}")]
    InconsistentParts(&'static str),
    /// The ciphertext, tag or header was modified, or the key is not available.
    #[error("the body cannot be decrypted: {0}")]
    DecryptionFailed(#[source] KeyError),
    /// The decrypted body is not a canonical encoding.
    #[error("the body cannot be decoded: {0}")]
    InvalidBody(#[source] DecodeError),
    /// The content does not match the hash in the header.
    #[error("the content does not match the block's hash")]
    HashMismatch,
}

/// Why an append failed.
#[derive(Debug, thiserror::Error)]
pub enum AppendError {
    /// The disk is full. Nothing was written, and the same draft can be retried later.
    #[error("JRN-0101: not enough space for the block: {0}")]
    Full(#[source] io::Error),
    /// Nothing was written, because another term has begun or the database server is not in the required
    /// state. The caller must discard its state and become a follower.
    #[error("JRN-0102: the writer's term has ended; nothing was written")]
    SteppedDown,
    /// The block may or may not have been committed. Only a later block resolves that.
    #[error("JRN-0103: the outcome of the append is unknown")]
    Unknown,
    /// The process must stop; it must not retry.
    #[error("JRN-0104: the journal failed: {0}")]
    Fatal(#[source] JournalError),
}

impl JournalError {
    /// The stable code.
    #[must_use]
    pub fn code(&self) -> &'static str {
        match self {
            Self::Io { .. } => "JRN-0001",
            Self::Damaged { .. } => "JRN-0002",
            Self::NoBlock { .. } => "JRN-0003",
            Self::MissingBlocks { .. } => "JRN-0004",
            Self::SegmentGap { .. } => "JRN-0005",
            Self::InvalidSegmentName { .. } => "JRN-0006",
            Self::DamagedWatermark { .. } => "JRN-0007",
            Self::InvalidDraft(_) => "JRN-0008",
            Self::TimestampOutOfOrder { .. } => "JRN-0009",
            Self::Stopped => "JRN-0010",
        }
    }
}

impl AppendError {
    /// The stable code.
    #[must_use]
    pub fn code(&self) -> &'static str {
        match self {
            Self::Full(_) => "JRN-0101",
            Self::SteppedDown => "JRN-0102",
            Self::Unknown => "JRN-0103",
            Self::Fatal(_) => "JRN-0104",
        }
    }

    /// Whether the append can be retried later with the same draft.
    #[must_use]
    pub fn is_retryable(&self) -> bool {
        matches!(self, Self::Full(_))
    }
}
