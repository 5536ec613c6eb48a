//! Errors of the history index and their stable codes.

use crate::FilterError;
use std::io;
use std::path::PathBuf;
use storage::KeyError;

/// A history index operation failed. The whole index can be rebuilt from the journal.
#[derive(Debug, thiserror::Error)]
pub enum HistoryError {
    /// A file operation failed. A failed job can be retried after [`crate::Writer::job_failed`].
    #[error("HIS-0001: history file {path}: {source}")]
    Io {
        /// The file's path.
        path: PathBuf,
        #[source]
        source: io::Error,
    },
    /// A page fails authentication or is malformed. The caller must stop, reset the index and rebuild it from
    /// the journal.
    #[error("HIS-0002: history file {file}, page {page}: {reason}")]
    Damaged {
        /// Name of the file in the index's directory.
        file: String,
        /// The page number, or 0 if the error concerns the whole file.
        page: u64,
        /// A description of the damage.
        reason: String,
    },
    /// A file was encrypted with a key that is not available. Reset the index and rebuild it from the
    /// journal.
    #[error("HIS-0003: history file {file}: {source}")]
    UnknownKey {
        /// Name of the file in the index's directory.
        file: String,
        #[source]
        source: KeyError,
    },
    /// An appended record does not directly follow the existing ones.
    #[error("HIS-0004: {what} {found} was appended where {expected} was expected")]
    Gap {
        /// "row", "account" or "height".
        what: &'static str,
        /// The number that was appended.
        found: u64,
        /// The next number in sequence.
        expected: u64,
    },
    /// An appended record violates a ledger invariant, such as a decreasing timestamp or an unknown account.
    #[error("HIS-0005: row or account {number}: {reason}")]
    Inconsistent {
        /// Number of the row or account.
        number: u64,
        /// The violated invariant.
        reason: &'static str,
    },
    /// The query filter is invalid.
    #[error("HIS-0006: {0}")]
    InvalidFilter(#[from] FilterError),
    /// The index is full: account numbers or a file's page numbers are exhausted.
    #[error("HIS-0007: {0}")]
    Full(&'static str),
    /// The request for which the index was read has ended, or has no memory.
    #[error("HIS-0008: {0}")]
    Stopped(#[from] budget::Refusal),
}

impl HistoryError {
    /// The stable code, for operators and metrics.
    #[must_use]
    pub const fn code(&self) -> &'static str {
        match self {
            Self::Io { .. } => "HIS-0001",
            Self::Damaged { .. } => "HIS-0002",
            Self::UnknownKey { .. } => "HIS-0003",
            Self::Gap { .. } => "HIS-0004",
            Self::Inconsistent { .. } => "HIS-0005",
            Self::InvalidFilter(_) => "HIS-0006",
            Self::Full(_) => "HIS-0007",
            Self::Stopped(_) => "HIS-0008",
        }
    }

    /// Whether the on-disk index must be reset and rebuilt from the journal. This includes an unknown key,
    /// because the key id itself may be corrupt and a rebuild needs only the journal's keys.
    #[must_use]
    pub const fn needs_rebuild(&self) -> bool {
        matches!(self, Self::Damaged { .. } | Self::UnknownKey { .. })
    }
}
