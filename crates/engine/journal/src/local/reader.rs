//! Reads durable blocks from segment files, individually or in sequence.

use super::index::{BlockIndex, SearchStart};
use super::segment::{PAGE_BYTES, PageContent, Segment, disk_extent, segment_file_name};
use crate::header::Header;
use crate::{
    Block, BlockDecryptor, BlockReader, BlockScan, Damage, EncryptedBlock, EncryptedBlockScan, HEADER_BYTES,
    Head, JournalError, ShardId, TransferRequest, codec,
};
use ledger::{Height, TimestampNs};
use std::ops::RangeInclusive;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use storage::{KeyRing, Storage};

/// The read-ahead size for scans.
const SCAN_READ_AHEAD_BYTES: u64 = 256 << 10;

/// The segment files of a local journal.
#[derive(Clone)]
pub struct LocalReader {
    pub(crate) storage: Arc<dyn Storage>,
    pub(crate) directory: PathBuf,
    pub(crate) index: Arc<BlockIndex>,
    pub(crate) keys: KeyRing,
    pub(crate) shard: ShardId,
}

impl BlockReader for LocalReader {
    fn as_local(&self) -> Option<&Self> {
        Some(self)
    }

    fn head(&self) -> Height {
        self.index.head()
    }

    fn read(&self, height: Height) -> Result<Block, JournalError> {
        let head = self.head();
        if height.0 == 0 || height > head {
            return Err(JournalError::NoBlock { height, head });
        }
        self.cursor(height, height, PAGE_BYTES)
            .next_block()
            .inspect_err(|_| self.suspect(height))
    }

    /// Reads only headers, and stops at the first that is damaged.
    fn search_bounds(&self, at: TimestampNs) -> Option<RangeInclusive<Height>> {
        let (mut low, mut high) = (1, self.head().0);
        while low < high {
            let middle = Height(low + (high - low).div_ceil(2));
            match self.cursor(middle, middle, PAGE_BYTES).seek() {
                Ok((_, header)) if header.timestamp <= at => low = middle.0,
                Ok(_) => high = middle.0 - 1,
                Err(_) => break,
            }
        }
        Some(Height(low)..=Height(high))
    }

    fn scan(&self, from: Height) -> BlockScan<'_> {
        let cursor = self.cursor(Height(from.0.max(1)), self.head(), SCAN_READ_AHEAD_BYTES);
        Box::new(cursor)
    }

    fn scan_encrypted(&self, from: Height) -> EncryptedBlockScan<'_> {
        let mut cursor = self.cursor(Height(from.0.max(1)), self.head(), SCAN_READ_AHEAD_BYTES);
        Box::new(std::iter::from_fn(move || {
            cursor.read_next_with(BlockCursor::next_encrypted)
        }))
    }
}

impl LocalReader {
    /// The ordinary request in a block that has a transfer stamped `at`. It authenticates the block but does not hash it, so it is
    /// several times faster than reading a large one. It finds nothing in a block that cannot be read.
    #[must_use]
    pub fn find_request(&self, height: Height, at: TimestampNs) -> Option<TransferRequest> {
        let mut cursor = self.cursor(height, height, PAGE_BYTES);
        let (mut segment, header) = cursor.seek().ok()?;
        let extent = segment.checked_extent(cursor.offset, &header).ok()?;
        let stored =
            &segment.read_bytes(cursor.offset, extent).ok()?[HEADER_BYTES..][..header.stored_bytes()];
        let body = cursor.decryptor.decrypt_body(&header, stored).ok()?;
        codec::find_request(&body, header.body_version, header.timestamp, at).ok()?
    }

    /// The segment that the writer has open stays readable after its file was lost, so that it can be archived.
    fn open_segment(&self, path: &Path, read_ahead: u64) -> Result<Segment, JournalError> {
        let open = self.index.last_write().clone().filter(|it| it.path == path);
        match open.filter(|it| !it.file.is_at(path) || self.index.has_lost(path)) {
            Some(open) => Segment::from_file(open.copy, path, read_ahead),
            None => Segment::open(&*self.storage, path, read_ahead),
        }
    }

    pub(super) fn scan_range(&self, first: Height, last: Height) -> BlockScan<'_> {
        Box::new(self.cursor(first, last, SCAN_READ_AHEAD_BYTES))
    }

    fn cursor(&self, from: Height, last_height: Height, read_ahead: u64) -> BlockCursor<'_> {
        BlockCursor {
            reader: self,
            decryptor: BlockDecryptor::new(self.keys.clone()),
            segment: None,
            offset: 0,
            next_height: from,
            last_height,
            read_ahead,
            previous_head: None,
        }
    }
}

/// An iterator over a range of blocks.
struct BlockCursor<'a> {
    reader: &'a LocalReader,
    decryptor: BlockDecryptor,
    segment: Option<Segment>,
    offset: u64,
    next_height: Height,
    last_height: Height,
    read_ahead: u64,
    /// The previous block, once one has been read.
    previous_head: Option<Head>,
}

impl BlockCursor<'_> {
    fn next_block(&mut self) -> Result<Block, JournalError> {
        let (mut segment, header) = self.seek_and_check_chain()?;
        let block = segment.decrypt_block(self.offset, &header, &mut self.decryptor)?;
        self.advance(segment, &header, Head::from_block(&block));
        Ok(block)
    }

    fn next_encrypted(&mut self) -> Result<EncryptedBlock, JournalError> {
        let (mut segment, header) = self.seek_and_check_chain()?;
        let encrypted = segment.read_encrypted_block(self.offset, &header, &mut self.decryptor)?;
        self.advance(segment, &header, header.as_head());
        Ok(encrypted)
    }

    /// Finds the next block's segment and header, and checks that it follows the previous block.
    fn seek_and_check_chain(&mut self) -> Result<(Segment, Header), JournalError> {
        let (segment, header) = self.seek()?;
        if let Some(previous_head) = &self.previous_head {
            header
                .check_follows(self.reader.shard, previous_head)
                .map_err(|damage| segment.damage_error(self.offset, self.next_height, damage))?;
        }
        Ok((segment, header))
    }

    fn advance(&mut self, segment: Segment, header: &Header, head: Head) {
        self.offset += disk_extent(header.stored_bytes());
        self.segment = Some(segment);
        self.previous_head = Some(head);
        self.next_height = Height(self.next_height.0 + 1);
    }

    /// Reads the next item with `read`. Returns `None` at the end of the range or after the first error.
    fn read_next_with<T>(
        &mut self,
        read: impl FnOnce(&mut Self) -> Result<T, JournalError>,
    ) -> Option<Result<T, JournalError>> {
        if self.next_height > self.last_height {
            return None;
        }
        let result = read(self);
        if result.is_err() {
            self.reader.suspect(self.next_height);
            // Blocks after an error cannot be trusted.
            self.last_height = Height(0);
        }
        Some(result)
    }

    /// Finds the next block's segment and header, and sets `offset` to its position.
    fn seek(&mut self) -> Result<(Segment, Header), JournalError> {
        // The next block is at the current position, unless the segment has ended.
        if let Some(mut segment) = self.segment.take()
            && let PageContent::Block(header) = segment.page_at(self.offset, self.next_height)?
        {
            self.check_shard_and_height(&segment, &header, self.next_height)?;
            return Ok((segment, *header));
        }
        let mut start = self.reader.index.find(self.next_height).ok_or_else(|| {
            let head = self.reader.head();
            JournalError::NoBlock {
                height: self.next_height,
                head,
            }
        })?;
        let path = self.reader.directory.join(segment_file_name(start.first_height));
        let mut segment = self.reader.open_segment(&path, self.read_ahead)?;
        if segment.is_compacted() {
            start = SearchStart::nearest(start.first_height, segment.stored_index(), self.next_height);
        }
        let (mut height, mut offset) = (start.height, start.offset);
        loop {
            let header = segment.require_header(offset, height)?;
            self.offset = offset;
            self.check_shard_and_height(&segment, &header, height)?;
            self.reader.index.learn(start, height, offset);
            if height == self.next_height {
                return Ok((segment, header));
            }
            offset += disk_extent(header.stored_bytes());
            height = Height(height.0 + 1);
        }
    }

    fn check_shard_and_height(
        &self,
        segment: &Segment,
        header: &Header,
        height: Height,
    ) -> Result<(), JournalError> {
        let damage = if header.shard != self.reader.shard {
            Damage::WrongShard(header.shard.0)
        } else if header.height != height {
            Damage::WrongHeight(header.height)
        } else {
            return Ok(());
        };
        Err(segment.damage_error(self.offset, height, damage))
    }
}

impl Iterator for BlockCursor<'_> {
    type Item = Result<Block, JournalError>;

    fn next(&mut self) -> Option<Self::Item> {
        self.read_next_with(Self::next_block)
    }
}
