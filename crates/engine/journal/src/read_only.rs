//! Read-only access to a journal that another process may be writing. It must not modify anything or report
//! an in-flight write as damage.

use crate::header::Header;
use crate::local::{PAGE_BYTES, PageContent, Segment, disk_extent, list_segments};
use crate::{JournalError, ShardId};
use ledger::Height;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use storage::Storage;

/// Reads block headers from a journal directory without taking its lock.
pub struct ReadOnlyJournal {
    storage: Arc<dyn Storage>,
    directory: PathBuf,
    shard: ShardId,
}

impl ReadOnlyJournal {
    /// Creates a read-only view of the journal in a directory.
    #[must_use]
    pub fn new(storage: Arc<dyn Storage>, directory: &Path, shard: ShardId) -> Self {
        Self {
            storage,
            directory: directory.to_owned(),
            shard,
        }
    }

    /// Returns the header of the current last block, which may not be durable yet.
    ///
    /// # Errors
    /// [`JournalError::Io`] and [`JournalError::InvalidSegmentName`].
    pub fn last_header(&self) -> Result<Option<Header>, JournalError> {
        for (first, path) in list_segments(&*self.storage, &self.directory)?.into_iter().rev() {
            // A new segment can exist before its first block is written.
            if let Some(last) = self.last_header_in_segment(&path, first, None)? {
                return Ok(Some(last));
            }
        }
        Ok(None)
    }

    /// Returns the header of the block at `height`, or `None` if there is no valid one.
    ///
    /// # Errors
    /// [`JournalError::Io`] and [`JournalError::InvalidSegmentName`].
    pub fn header(&self, height: Height) -> Result<Option<Header>, JournalError> {
        let segments = list_segments(&*self.storage, &self.directory)?;
        let following_index = segments.partition_point(|(first, _)| *first <= height);
        let Some((first, path)) = segments[..following_index].last() else {
            return Ok(None);
        };
        let found = self.last_header_in_segment(path, *first, Some(height))?;
        Ok(found.filter(|header| header.height == height))
    }

    /// Returns a segment's last header, stopping at height `until` if given.
    fn last_header_in_segment(
        &self,
        path: &Path,
        first_height: Height,
        until: Option<Height>,
    ) -> Result<Option<Header>, JournalError> {
        let mut segment = Segment::open(&*self.storage, path, PAGE_BYTES)?;
        let (mut offset, mut next_height, mut last) = (0, first_height, None);
        while until.is_none_or(|until| next_height <= until) {
            let header = match segment.page_at(offset, next_height) {
                Ok(PageContent::Block(header))
                    if header.height == next_height && header.shard == self.shard =>
                {
                    *header
                }
                Err(error @ JournalError::Io { .. }) => return Err(error),
                _ => break,
            };
            offset += disk_extent(header.stored_bytes());
            next_height = Height(next_height.0 + 1);
            last = Some(header);
        }
        Ok(last)
    }
}

/// The shard whose journal a directory holds, or `None` if its first header cannot be read.
#[must_use]
pub fn shard_of(storage: &dyn Storage, directory: &Path) -> Option<ShardId> {
    let (first_height, path) = list_segments(storage, directory).ok()?.into_iter().next()?;
    match Segment::open(storage, &path, PAGE_BYTES)
        .ok()?
        .page_at(0, first_height)
        .ok()?
    {
        PageContent::Block(header) => Some(header.shard),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{Journal, LocalJournal, LocalOptions, WriterId};
    use ledger::TimestampNs;
    use storage::{DataKey, FileSystem, KeyId, KeyRing};

    #[test]
    fn blocks_are_visible_while_the_journal_is_being_written() {
        let directory = tempfile::tempdir().unwrap();
        let storage: Arc<dyn Storage> = Arc::new(FileSystem);
        let view = ReadOnlyJournal::new(storage.clone(), directory.path(), ShardId(0));
        assert_eq!(view.last_header().unwrap(), None);
        let keys = KeyRing::new(DataKey::new(KeyId(1), [7; 32]));
        let options = LocalOptions {
            segment_bytes: 2 * PAGE_BYTES,
            ..LocalOptions::default()
        };
        let (mut journal, _) = LocalJournal::open(storage, directory.path(), keys, options).unwrap();
        for term in 1..=5 {
            journal.begin_term(WriterId(term), TimestampNs(0)).unwrap();
            assert_eq!(view.last_header().unwrap().unwrap().as_head(), journal.head());
        }
        for height in 1..=5 {
            let block = journal.reader().read(Height(height)).unwrap();
            assert_eq!(view.header(block.height).unwrap().unwrap().hash, block.hash);
        }
        assert_eq!(view.header(Height(6)).unwrap(), None);
        assert_eq!(view.header(Height(0)).unwrap(), None);
    }
}
