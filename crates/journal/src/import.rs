//! Blocks of another journal on their way into this one. Owns: that each comes out with the hash that it had.

use crate::{AppendError, Block, BlockHash, Draft, Head, Journal, JournalError, Term};

/// A journal that can be filled from another one, while nobody reads or writes it.
pub trait Import: Journal {
    /// Appends the blocks that follow the head, many with one flush, and returns when all are durable. Blocks the thread.
    ///
    /// # Errors
    /// [`AppendError`]; some may have been appended, as the head tells. A block that would get another hash here is refused as
    /// [`JournalError::Draft`], and not written.
    fn import(&mut self, blocks: &[BlockCopy]) -> Result<Head, AppendError>;

    /// Ends the import. A journal that keeps others out while it is incomplete admits them from now on.
    ///
    /// # Errors
    /// [`AppendError`]; the journal may still be marked as incomplete.
    fn finish_import(&mut self) -> Result<(), AppendError> {
        Ok(())
    }
}

/// A block that stands in another journal, ready to be sealed again.
#[derive(Debug)]
pub struct BlockCopy {
    /// Under which it was written.
    pub term: Term,
    /// What it holds.
    pub draft: Draft,
    hash: BlockHash,
}

impl BlockCopy {
    /// Encodes it.
    #[must_use]
    pub fn of(block: &Block) -> Self {
        Self {
            term: block.term(),
            draft: Draft::of(block, &block.entries),
            hash: block.hash,
        }
    }

    /// Whether it was sealed as what it was. The hash covers height, term, times and the block before, so this is all there is to ask.
    ///
    /// # Errors
    /// [`JournalError::Draft`].
    pub fn check(&self, sealed: &Head) -> Result<(), JournalError> {
        match sealed.hash == self.hash {
            true => Ok(()),
            false => Err(JournalError::Draft("it does not follow the last block here")),
        }
    }
}
