//! What can go wrong with an archive. Codes are stable: `ARC-00xx`.

use jiff::Timestamp;
use journal::{Damage, JournalError};
use ledger::Height;

/// The archive cannot be used, or does not hold what it must.
#[derive(Debug, thiserror::Error)]
pub enum ArchiveError {
    /// It is not where the settings say, or not as they say.
    #[error("ARC-0001: {place}: {reason}")]
    Place {
        /// As it was given.
        place: String,
        /// What is wrong with it.
        reason: String,
    },
    /// The store refused, or did not answer.
    #[error("ARC-0002: cannot {action} {object}: {source}")]
    Store {
        /// What was tried, as a verb.
        action: &'static str,
        /// With what.
        object: String,
        /// Why.
        #[source]
        source: object_store::Error,
    },
    /// An object is not what was archived.
    #[error("ARC-0003: {object} is damaged at block {height}: {damage}")]
    Damaged {
        /// Which.
        object: String,
        /// The height that belongs there.
        height: Height,
        /// What is wrong.
        #[source]
        damage: Damage,
    },
    /// Blocks are not there.
    #[error("ARC-0004: the object with block {height} is missing in {line}")]
    Missing {
        /// The first of them.
        height: Height,
        /// Where they belong.
        line: String,
    },
    /// The blocks before a timeline's first one cannot be attributed to it.
    #[error(
        "ARC-0004: the parent of timeline {line} is unknown, because its first block ({first}) or the block before is missing or damaged; \
         another timeline may have the earlier blocks"
    )]
    Orphaned {
        /// The timeline's URL.
        line: String,
        /// The height of its first block.
        first: Height,
    },
    /// Nothing was archived there.
    #[error("ARC-0005: there is no ledger in {place}")]
    Empty {
        /// Where.
        place: String,
    },
    /// It must be said which.
    #[error("ARC-0006: {place} holds several ledgers, {found}: say which by --ledger")]
    Several {
        /// Where.
        place: String,
        /// Their names.
        found: String,
    },
    /// Nobody has put keys beside the blocks.
    #[error("ARC-0008: ledger {0} has no kit in the archive")]
    NoKit(String),
    /// The recovery key is another one's, or the objects are not what was kept.
    #[error("ARC-0009: no kit of ledger {0} opens with this recovery key, or they are damaged")]
    Kit(String),
    /// A point is not what was kept, or cannot be made.
    #[error("ARC-0010: {object}: {reason}")]
    Point {
        /// The object or file.
        object: String,
        /// What is wrong with it.
        reason: String,
    },
    /// A second write to the same name succeeded.
    #[error(
        "ARC-0011: {0} ignores conditional writes (If-None-Match), so two writers could overwrite each other; use another store"
    )]
    UnconditionalWrites(String),
    /// The archive belongs to another ledger, which is usually the one that should have been restored.
    #[error(
        "ARC-0012: {place} already holds ledger {found}, and this node has a different or empty ledger. Mount its data directory or run \
         `shanraq restore`. To archive a second ledger there, set archive.allow_other_ledgers = true"
    )]
    OtherLedger {
        /// The archive's URL.
        place: String,
        /// The names of the ledgers in it.
        found: String,
    },
    /// The target of a restore is later than the time up to which the archive is known to be complete.
    #[error("ARC-0013: the archive is only known to be complete up to {0}; restore to that time or earlier")]
    Incomplete(Timestamp),
    /// Two copies of a block are not the same.
    #[error(
        "ARC-0014: {object} and {other} differ at block {height}; `shanraq backup verify` shows whether the ledger can be restored"
    )]
    Differs {
        /// The merged object or repair copy.
        object: String,
        /// The small object.
        other: String,
        /// The first block that differs.
        height: Height,
    },
    /// The journal that is archived cannot be read.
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
                | Self::Point { .. }
                | Self::Differs { .. }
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
