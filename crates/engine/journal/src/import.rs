//! Copies blocks from another journal. Every block must keep its original hash.

use crate::{
    AppendError, Block, BlockDecryptor, BlockHash, Damage, Draft, Head, Header, Journal, JournalError, Term,
};

/// A journal that can be filled from another journal while it has no other readers or writers.
pub trait Import: Journal {
    /// Appends the blocks that follow the head, several per flush, and blocks the thread until all are
    /// durable.
    ///
    /// # Errors
    /// [`AppendError`]. Some blocks may have been appended; check the head. A block whose hash would change
    /// is rejected with [`JournalError::InvalidDraft`] and not written.
    fn import(&mut self, blocks: &[BlockCopy]) -> Result<Head, AppendError>;

    /// Completes the import. A journal that rejects other clients while it is incomplete starts accepting
    /// them.
    ///
    /// # Errors
    /// [`AppendError`]; the journal may still be marked as incomplete.
    fn finish_import(&mut self) -> Result<(), AppendError> {
        Ok(())
    }
}

/// A block from another journal, ready to be re-encrypted.
#[derive(Debug)]
pub struct BlockCopy {
    /// The term in which the block was written.
    pub term: Term,
    /// The block's encoded entries.
    pub draft: Draft,
    hash: BlockHash,
}

impl BlockCopy {
    /// Re-encodes a block for import.
    #[must_use]
    pub fn from_block(block: &Block) -> Self {
        Self {
            term: block.term(),
            draft: Draft::from_block(block, &block.entries),
            hash: block.hash,
        }
    }

    /// Authenticates a stored block for [`Import::import`], without decoding or hashing it: its tag binds the body to
    /// the hash. The head after it has the timestamp of its first entry, so end an import with [`Self::from_block`].
    ///
    /// # Errors
    /// [`Damage`] if the block is not authentic.
    pub fn from_encrypted(
        decryptor: &mut BlockDecryptor,
        header: &Header,
        ciphertext: &[u8],
    ) -> Result<Self, Damage> {
        Ok(Self {
            term: Term {
                epoch: header.epoch,
                writer: header.writer,
            },
            draft: Draft::from_stored(header, decryptor.decrypt_body(header, ciphertext)?),
            hash: header.hash,
        })
    }

    /// Checks that the re-encrypted block has the original hash. The hash covers the height, term, timestamps
    /// and previous block, so no other check is needed.
    ///
    /// # Errors
    /// [`JournalError::InvalidDraft`].
    pub fn check_hash(&self, head: &Head) -> Result<(), JournalError> {
        match head.hash == self.hash {
            true => Ok(()),
            false => Err(JournalError::InvalidDraft(
                "the block does not follow this journal's last block",
            )),
        }
    }
}
