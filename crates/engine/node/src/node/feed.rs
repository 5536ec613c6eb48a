//! A node's change feed: yields final blocks in order from the caches or the journal, and waits for new ones.

use super::{JournalReaderSlot, Node};
use crate::ReadError;
use crate::coalescing::{self, Coalescer};
use crate::query_threads::read_blocks;
use crate::recent::{EncryptedFeed, RecentBlocks};
use boxed_async::boxed;
use journal::{Block, BlockDecryptor, HEADER_BYTES, Header, JournalError};
use ledger::Height;
use std::sync::Arc;
use std::time::Duration;
use storage::KeyRing;
use tokio::sync::watch;

/// The delay before retrying a final block that is not yet readable from the journal.
const RETRY_INTERVAL: Duration = Duration::from_millis(50);
/// The size of a block in the journal is known only once it has been read.
const ASSUMED_BLOCK_BYTES: usize = 8 << 20;

/// A stream of final blocks in order. Ends when the node shuts down.
pub struct ChangeFeed {
    sources: BlockSources,
    durable_height: watch::Receiver<Height>,
    /// Blocks above this height are held back. `None` for a feed that stays inside the node.
    publishable_height: Option<watch::Receiver<Height>>,
    next_height: Height,
}

/// The places from which blocks are read. The caches come first, because a follower's journal shows a block
/// as final only after a delay, and the last block of a term only once the next term has begun.
#[derive(Clone)]
pub(super) struct BlockSources {
    received_cache: Arc<RecentBlocks<Arc<Block>>>,
    encrypted_cache: Arc<RecentBlocks<Arc<[u8]>>>,
    keys: KeyRing,
    /// Resolved for each block, because a promotion replaces the reader.
    pub(super) journal: Arc<JournalReaderSlot>,
}

impl Node {
    /// Streams final blocks from a height on (the first block is 1).
    #[must_use]
    pub fn feed(&self, from: Height) -> ChangeFeed {
        ChangeFeed {
            sources: self.block_sources(),
            durable_height: self.inner.shared.durable_height.subscribe(),
            publishable_height: None,
            next_height: Height(from.0.max(1)),
        }
    }

    /// Like [`Node::feed`], for clients: it ends at [`Node::publishable_height`].
    #[must_use]
    pub fn published_feed(&self, from: Height) -> ChangeFeed {
        ChangeFeed {
            publishable_height: Some(self.inner.shared.publishable_height.subscribe()),
            ..self.feed(from)
        }
    }

    /// Whether a client is reading a [`Node::published_feed`], or waiting for an event.
    #[must_use]
    pub fn has_feed_reader(&self) -> bool {
        self.inner.shared.publishable_height.receiver_count() > 0
    }

    /// Like [`Node::encrypted_feed`], but a steady stream of small blocks is yielded in groups.
    #[must_use]
    pub fn coalesced_feed(&self, from: Height) -> EncryptedFeed {
        // A weak reference lets the feed end with the node.
        let shared = Arc::downgrade(&self.inner.shared);
        let access_revision = move || shared.upgrade().map_or(0, |it| it.access.load().revision());
        let mut feed = self.encrypted_feed(from);
        feed.coalescer = Some(Coalescer::new(coalescing::WINDOW, access_revision));
        feed
    }

    /// The final block at `height`; `None` if it is not readable yet. Blocking.
    ///
    /// # Errors
    /// [`ReadError::HistoryUnreadable`] or [`ReadError::BlockUnavailable`].
    pub fn final_block(&self, height: Height) -> Result<Option<Arc<Block>>, ReadError> {
        self.block_sources().find(height)
    }

    /// Takes the summaries of the blocks that became final since the last call. There are gaps where the audit
    /// trail was off or the caller fell far behind.
    #[must_use]
    pub fn take_block_summaries(&self) -> std::collections::VecDeque<crate::BlockSummary> {
        let summaries = &self.inner.shared.block_summaries;
        std::mem::take(&mut summaries.lock().expect("the queue's mutex is not poisoned"))
    }

    pub(super) fn block_sources(&self) -> BlockSources {
        let shared = &self.inner.shared;
        BlockSources {
            received_cache: shared.received_blocks.clone(),
            encrypted_cache: shared.encrypted_blocks.clone(),
            keys: self.inner.keys.clone(),
            journal: self.inner.journal.clone(),
        }
    }
}

impl ChangeFeed {
    /// Waits until the next block is final and may be shown. Returns false if the node shuts down first. Cancel safe.
    pub async fn wait_for_next(&mut self) -> bool {
        let next_height = self.next_height;
        for limit in self
            .publishable_height
            .iter_mut()
            .chain([&mut self.durable_height])
        {
            if limit.wait_for(|height| *height >= next_height).await.is_err() {
                return false;
            }
        }
        true
    }

    /// The next block. Cancel safe.
    ///
    /// # Errors
    /// [`ReadError`] if the journal cannot be read; the next call retries the same block.
    #[boxed]
    pub async fn next(&mut self) -> Option<Result<Arc<Block>, ReadError>> {
        let height = self.next_height;
        self.wait_for_next().await.then_some(())?;
        loop {
            let sources = self.sources.clone();
            match read_blocks(move || sources.find(height)).await {
                // The node has shut down, so the block will never appear.
                Ok(None) if self.durable_height.has_changed().is_err() => return None,
                // The block is final but not yet readable from this journal.
                Ok(None) => tokio::time::sleep(RETRY_INTERVAL).await,
                Ok(Some(block)) => {
                    self.next_height = Height(height.0 + 1);
                    return Some(Ok(block));
                }
                Err(error) => return Some(Err(error)),
            }
        }
    }
}

impl BlockSources {
    /// The block at `height`; `None` if it is not available yet.
    pub(super) fn find(&self, height: Height) -> Result<Option<Arc<Block>>, ReadError> {
        if let Some(block) = self.received_cache.get(height) {
            return Ok(Some(block));
        }
        let encrypted = self.encrypted_cache.get(height);
        let block_bytes = encrypted.as_ref().map_or(ASSUMED_BLOCK_BYTES, |it| it.len());
        budget::reserve(2 * block_bytes).map_err(|_| ReadError::Unavailable)?;
        if let Some(block) = encrypted.and_then(|it| self.decrypt_cached(&it)) {
            return Ok(Some(block));
        }
        match self.journal.get().read(height) {
            Ok(block) => Ok(Some(Arc::new(block))),
            Err(JournalError::NoBlock { .. }) => Ok(None),
            Err(error) => {
                tracing::error!(%error, code = "NOD-0020", %height, "cannot read a block");
                Err(match error {
                    JournalError::Io { .. } => ReadError::BlockUnavailable,
                    _ => ReadError::HistoryUnreadable,
                })
            }
        }
    }

    /// See [`journal::LocalReader::find_request`]. It finds nothing in another kind of journal.
    pub(super) fn find_request(
        &self,
        height: Height,
        at: ledger::TimestampNs,
    ) -> Result<Option<journal::TransferRequest>, ReadError> {
        let journal = self.journal.get();
        let Some(local) = journal.as_local() else {
            return Ok(None);
        };
        budget::reserve(2 * ASSUMED_BLOCK_BYTES).map_err(|_| ReadError::Unavailable)?;
        Ok(local.find_request(height, at))
    }

    /// Decrypts one of this writer's own blocks.
    fn decrypt_cached(&self, encrypted: &[u8]) -> Option<Arc<Block>> {
        let header = Header::decode(encrypted).ok()?;
        let mut ciphertext = encrypted[HEADER_BYTES..].to_vec();
        let block = BlockDecryptor::new(self.keys.clone()).decrypt(&header, &mut ciphertext);
        block.ok().map(Arc::new)
    }
}
