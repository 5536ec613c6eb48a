//! Archive errors. Their codes (`ARC-00xx`) are stable.

use jiff::Timestamp;
use journal::{Damage, JournalError};
use ledger::Height;

/// The archive is unavailable, misconfigured or damaged.
#[derive(Debug, thiserror::Error)]
pub enum ArchiveError {
    /// The archive's configuration is invalid, or its location does not exist.
    #[error("ARC-0001: {url}: {reason}")]
    Config {
        /// The archive's URL.
        url: String,
        /// A description of the problem.
        reason: String,
    },
    /// A request to the object store failed.
    #[error("ARC-0002: cannot {action} {object}: {source}")]
    Store {
        /// The operation, as a verb.
        action: &'static str,
        /// The object's URL.
        object: String,
        /// The store's error.
        #[source]
        source: object_store::Error,
    },
    /// An object differs from what was archived.
    #[error("ARC-0003: {object} is damaged at block {height}: {damage}")]
    Damaged {
        /// The object's URL.
        object: String,
        /// The height of the block that was expected.
        height: Height,
        /// The kind of damage.
        #[source]
        damage: Damage,
    },
    /// Blocks are missing.
    #[error("ARC-0004: the object with block {height} is missing from {timeline}")]
    Missing {
        /// The first missing block.
        height: Height,
        /// The timeline's URL.
        timeline: String,
    },
    /// The blocks before a timeline's first one cannot be attributed to it.
    #[error(
        "ARC-0004: the parent of timeline {timeline} is unknown, because its first block ({first_height}) or the block before is missing or damaged; \
         another timeline may have the earlier blocks"
    )]
    Orphaned {
        /// The timeline's URL.
        timeline: String,
        /// The height of its first block.
        first_height: Height,
    },
    /// The archive contains no ledger.
    #[error("ARC-0005: there is no ledger in {url}")]
    Empty {
        /// The archive's URL.
        url: String,
    },
    /// The archive contains several ledgers, and none was selected.
    #[error("ARC-0006: {url} contains several ledgers ({ledgers}); select one with --ledger")]
    MultipleLedgers {
        /// The archive's URL.
        url: String,
        /// The names of the ledgers.
        ledgers: String,
    },
    /// No recovery bundle has been uploaded.
    #[error("ARC-0008: ledger {0} has no recovery bundle in the archive")]
    NoBundle(String),
    /// The recovery key is wrong, or the bundles are damaged.
    #[error(
        "ARC-0009: cannot decrypt a recovery bundle of ledger {0}: wrong recovery key, or damaged bundle"
    )]
    UndecryptableBundle(String),
    /// A base backup is damaged, or cannot be created.
    #[error("ARC-0010: {object}: {reason}")]
    BaseBackup {
        /// The object or file.
        object: String,
        /// A description of the problem.
        reason: String,
    },
    /// A second write to the same name succeeded.
    #[error(
        "ARC-0011: {0} ignores conditional writes (If-None-Match), so two writers could overwrite each other; use another store"
    )]
    UnconditionalWrites(String),
    /// The archive belongs to another ledger, which is usually the one that should have been restored.
    #[error(
        "ARC-0012: {url} already holds ledger {ledgers}, and this node has a different or empty ledger. Mount its data directory or run \
         `shanraq backup restore`. To archive a second ledger there, set archive.allow_other_ledgers = true"
    )]
    OtherLedger {
        /// The archive's URL.
        url: String,
        /// The names of the ledgers in it.
        ledgers: String,
    },
    /// The target of a restore is later than the time up to which the archive is known to be complete.
    #[error("ARC-0013: the archive is only known to be complete up to {0}; restore to that time or earlier")]
    Incomplete(Timestamp),
    /// Two copies of a block differ.
    #[error(
        "ARC-0014: {object} and {small_object} differ at block {height}; `shanraq backup verify` shows whether the ledger can be restored"
    )]
    CopiesDiffer {
        /// The merged object or repair copy.
        object: String,
        /// The small object.
        small_object: String,
        /// The first block that differs.
        height: Height,
    },
    /// The journal that is being archived cannot be read.
    #[error(transparent)]
    Journal(#[from] JournalError),
}

impl ArchiveError {
    /// Whether the store responded, but an object is missing or has the wrong content.
    #[must_use]
    pub fn is_damage(&self) -> bool {
        matches!(
            self,
            Self::Damaged { .. }
                | Self::Missing { .. }
                | Self::Orphaned { .. }
                | Self::BaseBackup { .. }
                | Self::CopiesDiffer { .. }
        )
    }

    pub(crate) fn is_not_found(&self) -> bool {
        matches!(
            self,
            Self::Store {
                source: object_store::Error::NotFound { .. },
                ..
            }
        )
    }
}
