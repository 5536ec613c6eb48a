//! The journal implementation on local segment files. It must not spawn threads or read clocks.
//!
//! At most one write is in flight: each block is written and synced before the next one starts. Recovery
//! ([`recover`]) relies on this. An import writes many blocks at once, so after a machine crash during an
//! import, recovery may report damage instead of a torn tail.

mod compact_file;
mod compactor;
mod index;
mod prepare;
mod reader;
mod recover;
mod repair;
mod segment;
mod segment_copy;
mod watch;
mod watermark;

use crate::{
    AppendError, BODY_BYTES_MAX, BlockCopy, BlockEncryptor, BlockReader, Draft, HEADER_BYTES, Head, Import,
    Journal, JournalError, ShardId, Term,
};
pub use compactor::{CompactStatus, SegmentCompactor};
use index::BlockIndex;
use ledger::Height;
pub use prepare::{PrepareStatus, SegmentPreparer};
pub use reader::LocalReader;
pub(crate) use recover::{Tail, classify_tail};
pub use segment::has_segments;
use segment::{PADDING, erase, segment_file_name};
pub(crate) use segment::{PAGE_BYTES, PageContent, Segment, disk_extent, io_error, list_segments};
use segment_copy::SegmentCopy;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use storage::{KeyRing, Storage, StorageFile};
pub use watch::JournalWatch;
use watch::LastWrite;
use watermark::Watermark;
pub(crate) use watermark::read as read_watermark;

/// Settings of a local journal.
#[derive(Clone, Copy, Debug)]
pub struct LocalOptions {
    /// The journal's shard. Blocks of other shards are rejected.
    pub shard: ShardId,
    /// Length of a segment in bytes, a multiple of 4,096. Default: 64 MiB. A larger block gets a larger
    /// segment.
    pub segment_bytes: u64,
}

impl Default for LocalOptions {
    fn default() -> Self {
        Self {
            shard: ShardId(0),
            segment_bytes: 64 << 20,
        }
    }
}

/// The remains of an incomplete write that was never acknowledged.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TornTail {
    /// The segment file.
    pub file: PathBuf,
    /// The byte offset at which the write began.
    pub offset: u64,
    /// The length of the remains.
    pub bytes: u64,
}

/// The result of recovery when the journal was opened.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Recovered {
    /// The last block.
    pub head: Head,
    /// The torn tail that was discarded, if any.
    pub torn_tail: Option<TornTail>,
}

/// A journal in a local directory. The caller must exclude other processes with a [`storage::DirectoryLock`].
pub struct LocalJournal {
    storage: Arc<dyn Storage>,
    directory: PathBuf,
    keys: KeyRing,
    options: LocalOptions,
    index: Arc<BlockIndex>,
    encryptor: BlockEncryptor,
    preparer: SegmentPreparer,
    watermark: Watermark,
    head: Head,
    /// The segment being appended to, or `None` before the first append.
    active: Option<ActiveSegment>,
    /// A reusable buffer for the next write, encrypted and padded.
    buffer: Vec<u8>,
    /// Set after a fatal failure; all later appends are rejected.
    stopped: bool,
}

/// The segment being appended to.
pub(crate) struct ActiveSegment {
    path: PathBuf,
    file: Arc<dyn StorageFile>,
    length: u64,
    /// Where the next block goes.
    offset: u64,
    /// The number of bytes from `offset` that may hold leftovers of a write that ran out of space.
    dirty_bytes: u64,
    /// Whether the segment holds no block yet.
    is_empty: bool,
}

impl LocalJournal {
    /// Opens or creates the journal in a directory, verifies its newest segments and discards a torn tail.
    ///
    /// # Errors
    /// [`JournalError`] unless the directory holds a valid journal with at most one incomplete write at its
    /// end.
    ///
    /// # Panics
    /// If `segment_bytes` is zero or not a multiple of 4,096.
    pub fn open(
        storage: Arc<dyn Storage>,
        directory: &Path,
        keys: KeyRing,
        options: LocalOptions,
    ) -> Result<(Self, Recovered), JournalError> {
        assert!(
            options.segment_bytes > 0 && options.segment_bytes.is_multiple_of(PAGE_BYTES),
            "segment_bytes must be a multiple of 4096"
        );
        let recovery = recover::recover(&*storage, directory, &keys, options.shard)?;
        let mut watermark = Watermark::open(&*storage, directory, recovery.head.height)?;
        watermark
            .write(recovery.head.height)
            .map_err(|source| io_error("write", &watermark.path, source))?;
        let journal = Self {
            index: Arc::new(BlockIndex::new(recovery.head.height, recovery.segments)),
            encryptor: BlockEncryptor::new(&keys, options.shard),
            preparer: SegmentPreparer::new(storage.clone(), directory, options.segment_bytes)?,
            watermark,
            head: recovery.head,
            active: recovery.active,
            buffer: Vec::new(),
            stopped: false,
            directory: directory.to_owned(),
            storage,
            keys,
            options,
        };
        if let Some(active) = &journal.active {
            journal.preparer.set_active_bytes_used(active.offset);
        }
        Ok((
            journal,
            Recovered {
                head: recovery.head,
                torn_tail: recovery.torn_tail,
            },
        ))
    }

    /// Like [`Self::open`], but changes nothing. A torn tail is ignored.
    ///
    /// # Errors
    /// As [`Self::open`].
    pub fn open_read_only(
        directory: &Path,
        keys: KeyRing,
        shard: ShardId,
    ) -> Result<LocalReader, JournalError> {
        let storage = Arc::new(storage::ReadOnlyFileSystem);
        let recovery = recover::recover(&*storage, directory, &keys, shard)?;
        let index = Arc::new(BlockIndex::new(recovery.head.height, recovery.segments));
        Ok(LocalReader {
            storage,
            directory: directory.to_owned(),
            index,
            keys,
            shard,
        })
    }

    /// Returns the segment preparer, which the caller should run on a background thread.
    #[must_use]
    pub fn preparer(&self) -> SegmentPreparer {
        self.preparer.clone()
    }

    fn check_can_append(&self, term: Term, draft: &Draft) -> Result<(), AppendError> {
        if self.stopped {
            return Err(AppendError::Fatal(JournalError::Stopped));
        }
        if draft.is_empty() {
            return Err(AppendError::Fatal(JournalError::InvalidDraft(
                "the block is empty",
            )));
        }
        if draft.body_bytes() > BODY_BYTES_MAX {
            return Err(AppendError::Fatal(JournalError::InvalidDraft(
                "the block is too large",
            )));
        }
        let same_term = term.epoch == self.head.epoch && term.writer == self.head.writer;
        if term.epoch <= self.head.epoch && !same_term {
            return Err(AppendError::SteppedDown);
        }
        let (draft_timestamp, last_timestamp) = (draft.first_timestamp(), self.head.timestamp);
        if draft_timestamp <= last_timestamp {
            return Err(AppendError::Fatal(JournalError::TimestampOutOfOrder {
                draft: draft_timestamp,
                last: last_timestamp,
            }));
        }
        Ok(())
    }

    /// Ensures that the active segment has `disk_bytes` zeroed bytes for the next block.
    fn ensure_space(&mut self, disk_bytes: u64) -> Result<(), AppendError> {
        if let Some(active) = &mut self.active {
            if active.dirty_bytes > 0 {
                active.erase_leftovers()?;
            }
            if active.length.saturating_sub(active.offset) >= disk_bytes {
                return Ok(());
            }
            // A segment in another directory would hide the loss of this one. The block waits, as it does for space.
            if !active.file.is_at(&active.path) || self.index.has_lost(&active.path) {
                return Err(AppendError::Full(io::Error::other(
                    "the open segment was deleted or replaced",
                )));
            }
        }
        let path = self
            .directory
            .join(segment_file_name(Height(self.head.height.0 + 1)));
        let next = self
            .preparer
            .take_prepared(disk_bytes, &path)
            .map_err(|error| full_or_fatal("prepare", &path, error))?;
        let (file, length) = (next.file, next.length);
        self.preparer.set_active_bytes_used(0);
        self.active = Some(ActiveSegment {
            path,
            file,
            length,
            offset: 0,
            dirty_bytes: 0,
            is_empty: true,
        });
        self.storage
            .sync_directory(&self.directory)
            .map_err(|source| AppendError::Fatal(io_error("sync", &self.directory, source)))
    }

    fn append_checked(&mut self, term: Term, draft: &Draft) -> Result<Head, AppendError> {
        let disk_bytes = disk_extent(draft.body_bytes());
        self.ensure_space(disk_bytes)?;
        self.buffer.clear();
        let head = self.encrypt_block(self.head, term, draft);
        self.write_buffer(&[(head, disk_bytes)])?;
        Ok(head)
    }

    /// Writes the first block and as many more as fit in its segment. Returns the number written.
    fn import_batch(&mut self, blocks: &[BlockCopy]) -> Result<usize, AppendError> {
        self.check_can_append(blocks[0].term, &blocks[0].draft)?;
        self.ensure_space(disk_extent(blocks[0].draft.body_bytes()))?;
        let active = self.active.as_ref().expect("there is an active segment");
        let free_bytes = active.length - active.offset;
        self.buffer.clear();
        let (mut head, mut buffered_blocks) = (self.head, Vec::new());
        for block in blocks {
            let disk_bytes = disk_extent(block.draft.body_bytes());
            if self.buffer.len() as u64 + disk_bytes > free_bytes {
                break;
            }
            head = self.encrypt_block(head, block.term, &block.draft);
            block.check_hash(&head).map_err(AppendError::Fatal)?;
            buffered_blocks.push((head, disk_bytes));
        }
        self.write_buffer(&buffered_blocks)?;
        Ok(buffered_blocks.len())
    }

    /// Encrypts the draft as the successor of `previous_head` and appends it to the buffer with its padding.
    fn encrypt_block(&mut self, previous_head: Head, term: Term, draft: &Draft) -> Head {
        let end = self.buffer.len() + disk_extent(draft.body_bytes()) as usize;
        let header = self
            .encryptor
            .encrypt(&previous_head, term, draft, &mut self.buffer);
        self.buffer.resize(end, PADDING);
        Head::from_draft(&header, draft)
    }

    /// Writes the buffer to the active segment and syncs it. `blocks` gives the head and on-disk size of each
    /// buffered block.
    fn write_buffer(&mut self, blocks: &[(Head, u64)]) -> Result<(), AppendError> {
        let active = self.active.as_mut().expect("there is an active segment");
        if let Err(error) = active.file.write_all_at(&self.buffer, active.offset) {
            let error = full_or_fatal("write", &active.path, error);
            if matches!(error, AppendError::Full(_)) {
                // Erase the partial write now if possible, otherwise before the next append.
                active.dirty_bytes = self.buffer.len() as u64;
                if let Err(fatal @ AppendError::Fatal(_)) = active.erase_leftovers() {
                    return Err(fatal);
                }
            }
            return Err(error);
        }
        active.sync()?;

        (self.head, _) = *blocks.last().expect("the buffer holds at least one block");
        if let Err(error) = self.watermark.write(self.head.height) {
            // The block is already durable. A stale watermark only weakens damage detection during recovery.
            tracing::warn!(%error, file = %self.watermark.path.display(), "failed to write the watermark");
        }
        let previous = self.index.last_write().as_ref().map(|it| it.copy.clone());
        let copy = match previous {
            Some(copy) if !active.is_empty => copy,
            previous => Arc::new(SegmentCopy::new(active.length, previous.as_deref())),
        };
        copy.append(&*active.file, active.offset, &self.buffer);
        self.index.record_write(LastWrite {
            copy,
            path: active.path.clone(),
            file: active.file.clone(),
            offset: active.offset,
            header_end: *self.buffer[..HEADER_BYTES]
                .last_chunk()
                .expect("a header ends with its checksum"),
        });
        for (head, disk_bytes) in blocks {
            self.index
                .publish_block(head.height, active.offset, active.is_empty);
            active.offset += disk_bytes;
            active.is_empty = false;
        }
        self.preparer.set_active_bytes_used(active.offset);
        Ok(())
    }
}

impl ActiveSegment {
    /// Zeroes the leftovers of a failed write, so that recovery can still distinguish a torn write from
    /// damage.
    fn erase_leftovers(&mut self) -> Result<(), AppendError> {
        erase(&*self.file, self.offset, self.dirty_bytes)
            .map_err(|error| full_or_fatal("zero", &self.path, error))?;
        self.sync()?;
        self.dirty_bytes = 0;
        Ok(())
    }

    /// After a failed sync the disk contents are unknown, so even a full disk is fatal here.
    fn sync(&self) -> Result<(), AppendError> {
        self.file
            .sync_data()
            .map_err(|source| AppendError::Fatal(io_error("sync", &self.path, source)))
    }
}

impl Journal for LocalJournal {
    fn head(&self) -> Head {
        self.head
    }

    fn append(&mut self, term: Term, draft: &mut Draft) -> Result<Head, AppendError> {
        self.check_can_append(term, draft)?;
        let result = self.append_checked(term, draft);
        match &result {
            Ok(_) => draft.clear(),
            Err(AppendError::Fatal(_)) => self.stopped = true,
            Err(_) => {}
        }
        result
    }

    fn reader(&self) -> Arc<dyn BlockReader> {
        Arc::new(LocalReader {
            storage: self.storage.clone(),
            directory: self.directory.clone(),
            index: self.index.clone(),
            keys: self.keys.clone(),
            shard: self.options.shard,
        })
    }
}

impl Import for LocalJournal {
    fn import(&mut self, mut blocks: &[BlockCopy]) -> Result<Head, AppendError> {
        while !blocks.is_empty() {
            let imported = self.import_batch(blocks);
            self.stopped |= matches!(imported, Err(AppendError::Fatal(_)));
            blocks = &blocks[imported?..];
        }
        Ok(self.head)
    }
}

fn full_or_fatal(action: &'static str, path: &Path, error: io::Error) -> AppendError {
    match error.kind() {
        io::ErrorKind::StorageFull | io::ErrorKind::QuotaExceeded => AppendError::Full(error),
        _ => AppendError::Fatal(io_error(action, path, error)),
    }
}
