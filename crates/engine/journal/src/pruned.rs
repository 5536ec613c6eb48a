//! The interface through which a journal reads the blocks that it has pruned.

use crate::{BlockHash, EncryptedBlock, Header, JournalError};
use ledger::Height;
use storage::KeyRing;

/// Consecutive pruned blocks of one term.
#[derive(Clone, Debug)]
pub struct PrunedRange {
    /// The hash of the journal's first block, which identifies the ledger.
    pub first_hash: BlockHash,
    /// The first wanted block.
    pub from: Height,
    /// The last wanted block. It is below `anchor`.
    pub until: Height,
    /// A later block of the same term, which the journal has kept.
    pub anchor: Header,
}

/// Holds the blocks that a journal has pruned.
pub trait PrunedBlocks: std::fmt::Debug + Send + Sync {
    /// Returns at least the first block of the range. Each is authenticated and an ancestor of the anchor.
    ///
    /// # Errors
    /// [`JournalError::Io`], also for damage: it is no reason to discard what was derived from the journal.
    fn read(&self, range: &PrunedRange, keys: &KeyRing) -> Result<Vec<EncryptedBlock>, JournalError>;
}
