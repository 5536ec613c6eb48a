//! Filling an empty journal from another one. Owns: the claim for it, and how many blocks one commit takes.
//! Invariant: the blocks are final where they come from, so one may be sent before the one before it is final here.

use super::{Claim, PostgresJournal};
use crate::PostgresError;
use crate::append::{Parcel, Rows};
use crate::chunks::{CHUNK_BYTES, fits};
use crate::tables::{Mark, visible};
use journal::{AppendError, BlockCopy, Head, Import, JournalError, WriterId};

impl PostgresJournal {
    /// Takes blocks of other terms from now on, in their order, to fill an empty journal from another one: by [`Import::import`], or
    /// one by one under each block's own term. `claimant` must be fresh and random. Ends with the next term; the last block is final
    /// for other readers only with that.
    ///
    /// # Errors
    /// [`PostgresError::Superseded`] when the journal is not empty; others as they come.
    pub fn begin_import(&mut self, claimant: WriterId) -> Result<(), PostgresError> {
        self.connect_again()?;
        let shard = self.options.shard;
        let session = self.session.as_mut().expect("it was just opened");
        if visible(&mut session.link, shard)?.is_some() {
            return Err(PostgresError::Superseded("the journal is not empty"));
        }
        session.claim(shard, 0, claimant)?;
        self.head = Head::default();
        self.claim = Some(Claim::Import(claimant));
        Ok(())
    }

    /// Commits as many of the blocks as there are partitions for, and gives how many.
    fn import_some(&mut self, claimant: WriterId, blocks: &[BlockCopy]) -> Result<usize, AppendError> {
        let session = self.session.as_mut().expect("there is one while not stopped");
        let room = match session.make_ready(&self.options, &self.head) {
            Ok(()) => session.partitions_until.0 - self.head.height.0 - 1,
            Err(why) => return Err(self.stop(why)),
        };
        let blocks = &blocks[..blocks.len().min(room as usize)];
        let (rows, last) = self.seal_all(blocks).map_err(AppendError::Fatal)?;
        let parcel = Parcel {
            shard: self.options.shard,
            before: &self.head,
            claimant,
        };
        let session = self.session.as_mut().expect("it was just made ready");
        let statements = session.statements.as_ref().expect("they were just made ready");
        if let Err(why) = statements.import(&mut session.link, &self.options.durability, &parcel, &rows) {
            self.sent = Some((last.height, last.hash));
            return Err(self.stop(why));
        }
        self.head = last;
        self.final_head.advance(Mark::of_head(&last));
        Ok(blocks.len())
    }

    /// Their rows, and the head behind them.
    fn seal_all(&mut self, blocks: &[BlockCopy]) -> Result<(Rows, Head), JournalError> {
        let (mut rows, mut head) = (Rows::default(), self.head);
        for block in blocks {
            if !fits(block.draft.bytes()) {
                return Err(JournalError::Draft("it is too large"));
            }
            head = self.seal(head, block.term, &block.draft);
            block.check(&head)?;
            rows.push(&head, self.buffer.chunks(CHUNK_BYTES));
        }
        Ok((rows, head))
    }
}

impl Import for PostgresJournal {
    fn import(&mut self, mut blocks: &[BlockCopy]) -> Result<Head, AppendError> {
        self.refuse_if_stopped()?;
        let Some(Claim::Import(claimant)) = self.claim else {
            return Err(AppendError::Fatal(JournalError::Draft(
                "no import was begun here",
            )));
        };
        while !blocks.is_empty() {
            blocks = &blocks[self.import_some(claimant, blocks)?..];
        }
        Ok(self.head)
    }
}
