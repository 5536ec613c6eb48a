//! Imports the blocks of another journal, many per commit.
//!
//! The blocks are already final in the source, so one may be sent before its predecessor is final here. Until
//! the import has finished, its claim keeps nodes and standalone readers from opening the journal.

use super::{PostgresJournal, WriterSession};
use crate::append::{AppendCondition, RowBatch};
use crate::chunks::{CHUNK_BYTES, fits_in_block};
use crate::claim::{ReplaceableClaim, claim_next_term, importer_id, is_importer, read_claimant};
use crate::tables::{BlockMarker, highest_visible_marker};
use crate::{AbortHandle, PostgresError, PostgresOptions};
use journal::{AppendError, BlockCopy, Head, Import, JournalError, WriterId};
use storage::KeyRing;

impl PostgresJournal {
    /// Opens an empty journal, or one whose import was interrupted, to append the blocks of another journal
    /// after its head: by [`Import::import`], or one by one under each block's own term. `random_id` must be
    /// fresh. The caller checks that existing blocks belong to its source, and ends with
    /// [`Import::finish_import`].
    ///
    /// # Errors
    /// [`PostgresError::Superseded`] if the journal already holds a complete ledger, or any connection error.
    pub fn begin_import(
        options: PostgresOptions,
        keys: KeyRing,
        random_id: WriterId,
    ) -> Result<Self, PostgresError> {
        let (shard, abort, claim_id) = (options.shard, AbortHandle::default(), importer_id(random_id));
        let mut session = WriterSession::open(&options, &abort)?;
        let connection = &mut session.connection;
        let current_claimant = read_claimant(connection, shard)?;
        if !current_claimant.is_some_and(is_importer) && highest_visible_marker(connection, shard)?.is_some()
        {
            return Err(PostgresError::Superseded("the journal is not empty"));
        }
        claim_next_term(
            connection,
            shard,
            0,
            claim_id,
            ReplaceableClaim::Only(current_claimant),
        )?;
        let mut journal = Self::with_session(session, options, keys, abort)?;
        journal.importer = Some(claim_id);
        if let Some(last) = journal.highest_visible_block()? {
            journal.head = Head::from_block(&last);
            journal.final_head.advance(BlockMarker::from_head(&journal.head));
        }
        Ok(journal)
    }

    /// Commits as many of the blocks as the existing partitions can hold, and returns their number.
    fn import_batch(&mut self, claimant: WriterId, blocks: &[BlockCopy]) -> Result<usize, AppendError> {
        let session = self
            .session
            .as_mut()
            .expect("a journal that is not stopped has a session");
        let capacity = match session.prepare_for_append(&self.options, &self.head) {
            Ok(()) => session.partitions_until.0 - self.head.height.0 - 1,
            Err(cause) => return Err(self.stop_on_error(cause)),
        };
        let blocks = &blocks[..blocks.len().min(capacity as usize)];
        let (rows, last_head) = self.encrypt_blocks(blocks).map_err(AppendError::Fatal)?;
        let condition = AppendCondition {
            shard: self.options.shard,
            previous_head: &self.head,
            claimant,
        };
        let session = self.session.as_mut().expect("the session was just prepared");
        let statements = session
            .statements
            .as_ref()
            .expect("the statements were just prepared");
        if let Err(cause) = statements.import(
            &mut session.connection,
            &self.options.durability,
            &condition,
            &rows,
        ) {
            self.unconfirmed_block = Some((last_head.height, last_head.hash));
            return Err(self.stop_on_error(cause));
        }
        self.head = last_head;
        self.final_head.advance(BlockMarker::from_head(&last_head));
        Ok(blocks.len())
    }

    /// Encrypts the blocks. Returns their rows and the head after the last one.
    fn encrypt_blocks(&mut self, blocks: &[BlockCopy]) -> Result<(RowBatch, Head), JournalError> {
        let (mut rows, mut head) = (RowBatch::default(), self.head);
        for block in blocks {
            if !fits_in_block(block.draft.body_bytes()) {
                return Err(JournalError::InvalidDraft("the draft is too large"));
            }
            head = self.encrypt_block(head, block.term, &block.draft);
            block.check_hash(&head)?;
            rows.push(&head, self.buffer.chunks(CHUNK_BYTES));
        }
        Ok((rows, head))
    }
}

impl Import for PostgresJournal {
    fn import(&mut self, mut blocks: &[BlockCopy]) -> Result<Head, AppendError> {
        self.reject_if_stopped()?;
        let (Some(claimant), None) = (self.importer, self.term) else {
            return Err(AppendError::Fatal(JournalError::InvalidDraft(
                "no import was begun on this journal handle",
            )));
        };
        while !blocks.is_empty() {
            blocks = &blocks[self.import_batch(claimant, blocks)?..];
        }
        Ok(self.head)
    }

    /// Releases the claim, which also ends any term begun on this handle. Other readers see the last block as
    /// final only after the next term has begun.
    fn finish_import(&mut self) -> Result<(), AppendError> {
        self.reject_if_stopped()?;
        let Some(claim_id) = self.importer else {
            return Ok(());
        };
        let connection = &mut self
            .session
            .as_mut()
            .expect("a journal that is not stopped has a session")
            .connection;
        let (shard, no_claimant) = (self.options.shard, WriterId(0));
        let released = claim_next_term(
            connection,
            shard,
            self.head.epoch,
            no_claimant,
            ReplaceableClaim::Only(Some(claim_id)),
        );
        released.map_err(|cause| self.stop_on_error(cause))?;
        (self.importer, self.term) = (None, None);
        Ok(())
    }
}
