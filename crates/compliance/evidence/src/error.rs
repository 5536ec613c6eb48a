//! The ways in which evidence can fail. Each has a stable code.

use std::path::Path;

/// Why evidence was not accepted.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum VerifyError {
    /// A file or an argument cannot be used. This says nothing about the ledger.
    #[error("AUD-0001: {0}")]
    Input(String),
    /// A block's content does not match its hash, or the next block names another hash.
    #[error("AUD-0002: changed: block {0} is not the block that was committed")]
    Changed(u64),
    /// Blocks are missing before the end.
    #[error("AUD-0003: dropped: block {0} is missing")]
    Dropped(u64),
    /// A block is out of order, or is repeated.
    #[error("AUD-0004: reordered: block {found} stands where block {expected} belongs")]
    Reordered {
        /// The height that comes next.
        expected: u64,
        /// The height that was found.
        found: u64,
    },
    /// The export ends before a checkpoint's last block.
    #[error("AUD-0005: truncated: the export ends after block {last}, but {checkpoint} covers {size} blocks")]
    Truncated {
        /// The last complete block.
        last: u64,
        /// Which checkpoint.
        checkpoint: &'static str,
        /// Its size.
        size: u64,
    },
    /// The blocks form a valid chain, but not the one that a checkpoint commits to.
    #[error(
        "AUD-0006: forked: the first {size} blocks are not those that {checkpoint} commits to{explanation}"
    )]
    Forked {
        /// Which checkpoint.
        checkpoint: &'static str,
        /// Its size.
        size: u64,
        /// A mention of a restore that explains the fork, or nothing.
        explanation: String,
    },
    /// A checkpoint lacks a signature that it needs.
    #[error("AUD-0007: {0}")]
    Signature(String),
    /// A command was committed against the approval rules.
    #[error("AUD-0008: block {height} breaks the approval rules: {problem}")]
    Approval {
        /// The block's height.
        height: u64,
        /// What is wrong.
        problem: String,
    },
    /// A proof does not lead to its checkpoint, or a receipt is for another statement.
    #[error("AUD-0009: {0}")]
    Proof(&'static str),
    /// A shard's export is missing or repeated, or contradicts that of another shard.
    #[error("AUD-0010: the exports do not form one ledger: {0}")]
    Shards(String),
}

impl VerifyError {
    pub(crate) fn file(path: &Path, problem: impl std::fmt::Display) -> Self {
        Self::Input(format!("{}: {problem:#}", path.display()))
    }
}
