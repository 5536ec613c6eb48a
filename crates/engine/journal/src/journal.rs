//! The traits through which a node uses its journal. Higher layers must not depend on a specific
//! implementation.

use crate::{AppendError, Block, BlockHash, Draft, EncryptedBlock, Header, JournalError, WriterId};
use ledger::{Height, Outcome, TimestampNs};
use state::Command;
use std::ops::RangeInclusive;
use std::sync::Arc;
use std::time::Duration;

/// The last durable block.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Head {
    /// The block's height, or 0 if the journal is empty.
    pub height: Height,
    /// The block's hash, or zeros if the journal is empty.
    pub hash: BlockHash,
    /// The block's epoch, or 0 if the journal is empty.
    pub epoch: u64,
    /// The block's writer.
    pub writer: WriterId,
    /// The timestamp of the block's last entry, or 0 if the journal is empty.
    pub timestamp: TimestampNs,
}

impl Head {
    /// The head of a journal that ends with this block.
    #[must_use]
    pub fn from_block(block: &Block) -> Self {
        Self {
            height: block.height,
            hash: block.hash,
            epoch: block.epoch,
            writer: block.writer,
            timestamp: block
                .entries
                .last()
                .map_or(block.timestamp, |entry| entry.timestamp),
        }
    }

    /// The head after appending `draft`, which was encrypted with `header`.
    #[must_use]
    pub fn from_draft(header: &Header, draft: &Draft) -> Self {
        Self {
            timestamp: draft.last_timestamp(),
            ..header.as_head()
        }
    }
}

/// A writer's term. The node chooses an epoch above the head's and a new random writer id.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Term {
    /// Increases with every term.
    pub epoch: u64,
    /// Random, so that two terms are never equal.
    pub writer: WriterId,
}

/// An append-only sequence of durable blocks with a single writer.
pub trait Journal: Send {
    /// The last durable block.
    fn head(&self) -> Head;

    /// Begins a writer's term by appending an *epoch block* at head + 1. The block holds only `BeginEpoch`
    /// and has a higher epoch than all earlier blocks. Blocks the thread until the block is durable.
    ///
    /// Afterwards only this writer's appends move the head, and all earlier blocks are final, which resolves
    /// any append with an unknown outcome. The block's timestamp is the greater of `now` and the earliest
    /// time that may follow the previous block. The head may have moved since the caller last read it, so the
    /// caller must catch up to the new head before the term's first append.
    ///
    /// `writer` must be new and random. This call also reopens the journal after [`AppendError::SteppedDown`]
    /// or [`AppendError::Unknown`], if the implementation supports that.
    ///
    /// # Errors
    /// [`AppendError`]: `SteppedDown` if nothing was written, `Unknown` if the epoch block may have been
    /// committed.
    fn begin_term(&mut self, writer: WriterId, now: TimestampNs) -> Result<Term, AppendError> {
        let head = self.head();
        let last_block = match head.height {
            Height(0) => None,
            height => Some(self.reader().read(height).map_err(AppendError::Fatal)?),
        };
        let epoch = head.epoch + 1;
        let term = Term { epoch, writer };
        self.append(term, &mut epoch_draft(now, last_block.as_ref()))?;
        Ok(term)
    }

    /// Appends the draft as the block at head + 1, and blocks the thread until it is durable. The draft is
    /// cleared on success and unchanged on error.
    ///
    /// # Errors
    /// [`AppendError`]. After `Fatal`, every later append also returns `Fatal`.
    fn append(&mut self, term: Term, draft: &mut Draft) -> Result<Head, AppendError>;

    /// The last appended block in stored form (header, then ciphertext), for streaming to followers. `None`
    /// if the journal cannot have followers.
    fn last_encrypted_block(&self) -> Option<&[u8]> {
        None
    }

    /// How much of the last append's duration was spent waiting for replicas. Zero if there are no replicas
    /// or the time is unknown.
    fn replication_wait(&self) -> Duration {
        Duration::ZERO
    }

    /// Returns a reader of durable blocks, usable from any thread and concurrently with appends.
    fn reader(&self) -> Arc<dyn BlockReader>;
}

/// Builds an epoch block at `now` or just after the last *event* of `last_block`, whichever is later. The last
/// entry's own timestamp is too early: replay would then assign the epoch a different timestamp.
///
/// The rules version stays that of `last_block`, but is at least [`ledger::RULES_FLOOR`]. A new journal starts with the latest
/// version.
#[must_use]
pub fn epoch_draft(now: TimestampNs, last_block: Option<&Block>) -> Draft {
    let earliest = TimestampNs(last_block.map_or(1, |block| block.last_event_timestamp().0 + 1));
    let mut draft = Draft::new();
    let active_rules = last_block.map_or(ledger::RULES_VERSION, |block| block.rules_version);
    draft.set_rules_version(active_rules.max(ledger::RULES_FLOOR));
    draft.push(now.max(earliest), &Command::BeginEpoch, &Outcome::default());
    draft
}

/// Reads durable blocks. Every returned block has been decrypted, decoded and verified against its hash.
pub trait BlockReader: Send + Sync {
    /// The height of the last durable block, or 0 if the journal is empty.
    fn head(&self) -> Height;

    /// Reads one block.
    ///
    /// # Errors
    /// [`JournalError::NoBlock`] if `height` is 0 or above the head; `Damaged` or `Io` if the block cannot be
    /// read.
    fn read(&self, height: Height) -> Result<Block, JournalError>;

    /// Whether the block at `height` (at least 1) has this hash. The caller must know that a block with this
    /// hash became final, and the reader may use that to advance its own view of which blocks are final.
    ///
    /// # Errors
    /// Same as [`BlockReader::read`], including when this reader's journal has not reached `height` *yet*.
    fn contains_final_block(&self, height: Height, hash: BlockHash) -> Result<bool, JournalError> {
        if height > self.head() {
            return Ok(false);
        }
        Ok(self.read(height)?.hash == hash)
    }

    /// This reader, if the journal is in local files.
    fn as_local(&self) -> Option<&crate::LocalReader> {
        None
    }

    /// The heights among which the last block that begins at or before `at` lies, if the reader knows any
    /// bounds. A search within them reads no pruned block needlessly.
    fn search_bounds(&self, _at: TimestampNs) -> Option<RangeInclusive<Height>> {
        None
    }

    /// Iterates over the blocks from `from` (at least 1) to the current head, checking each against its
    /// predecessor. The iterator ends after the first error.
    fn scan(&self, from: Height) -> BlockScan<'_>;

    /// Like [`BlockReader::scan`], but yields authenticated blocks in encrypted form. Empty if the reader has
    /// only plaintext blocks.
    fn scan_encrypted(&self, _from: Height) -> EncryptedBlockScan<'_> {
        Box::new(std::iter::empty())
    }
}

/// Blocks in order.
pub type BlockScan<'a> = Box<dyn Iterator<Item = Result<Block, JournalError>> + Send + 'a>;

/// Encrypted blocks in order.
pub type EncryptedBlockScan<'a> = Box<dyn Iterator<Item = Result<EncryptedBlock, JournalError>> + Send + 'a>;
