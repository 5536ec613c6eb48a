//! Finds damaged and missing segments, and rewrites sealed ones from another copy of their blocks.
//!
//! A copy is accepted only if its chain of hashes ends in the block that the next segment names as its predecessor.

use super::LocalReader;
use super::index::{BlockIndex, SegmentIndex};
use super::segment::{PADDING, PAGE_BYTES, Segment, disk_extent, io_error, list_segments, segment_file_name};
use crate::{BlockCopy, BlockEncryptor, BlockReader, Head, JournalError, ShardId};
use ledger::Height;
use std::collections::BTreeSet;
use std::ops::Range;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use storage::{KeyRing, Storage};

const TEMPORARY_FILE: &str = "repair.tmp";

fn before(height: Height) -> Height {
    Height(height.0.saturating_sub(1))
}

fn stored_heights(storage: &dyn Storage, directory: &Path) -> Result<BTreeSet<Height>, JournalError> {
    Ok(list_segments(storage, directory)?
        .into_iter()
        .map(|(first, _)| first)
        .collect())
}

impl LocalReader {
    /// The sealed segments of a journal that cannot be opened. The caller must hold the directory's lock.
    ///
    /// # Errors
    /// [`JournalError`] if the directory cannot be listed.
    pub fn of_sealed_segments(
        storage: Arc<dyn Storage>,
        directory: &Path,
        keys: KeyRing,
        shard: ShardId,
    ) -> Result<Self, JournalError> {
        let mut heights = stored_heights(&*storage, directory)?;
        heights.insert(Height(1));
        let head = before(heights.last().copied().unwrap_or_default());
        let index = Arc::new(BlockIndex::new(
            head,
            heights.into_iter().map(SegmentIndex::new).collect(),
        ));
        Ok(Self {
            storage,
            directory: directory.to_owned(),
            index,
            keys,
            shard,
        })
    }

    pub(super) fn suspect(&self, height: Height) {
        let segment_of = |height| self.index.find(height).map(|it| it.first_height);
        let segment = segment_of(height);
        if segment == segment_of(self.head()) {
            self.index.is_open_segment_suspect.store(true, Relaxed);
        }
        self.index.suspects().extend(segment);
    }

    /// Makes [`Self::damaged_segments`] examine the segment that an error names. Failed reads do this themselves.
    pub fn note_error(&self, error: &JournalError) {
        let height = match error {
            JournalError::Damaged { height, .. } | JournalError::SegmentGap { expected: height, .. } => {
                Some(*height)
            }
            JournalError::Io { path, .. } => path
                .file_stem()
                .and_then(|it| it.to_str()?.parse().ok())
                .map(Height),
            _ => None,
        };
        height.into_iter().for_each(|height| self.suspect(height));
    }

    /// Whether damage in this segment prevents a start, even from a later snapshot.
    #[must_use]
    pub fn is_read_at_startup(&self, first_height: Height) -> bool {
        self.index
            .first_heights()
            .iter()
            .rev()
            .take(super::recover::SCANNED_SEGMENTS_MAX)
            .any(|it| *it == first_height)
    }

    /// Reads the suspected and the missing segments in full. Returns the heights of those that fail, newest first.
    #[must_use]
    pub fn damaged_segments(&self) -> Vec<(Range<Height>, JournalError)> {
        let known = self.index.first_heights();
        let stored = stored_heights(&*self.storage, &self.directory).unwrap_or_default();
        let suspects = std::mem::take(&mut *self.index.suspects());
        let ends = known.iter().skip(1).copied().chain([Height(self.head().0 + 1)]);
        let segments = known
            .iter()
            .zip(ends)
            .filter(|(first, _)| suspects.contains(first) || !stored.contains(first));
        let damage = segments.filter_map(|(&first, end)| {
            Some((
                first..end,
                self.scan_range(first, before(end)).find_map(Result::err)?,
            ))
        });
        Vec::from_iter(damage).into_iter().rev().collect()
    }

    /// Replaces a segment. Returns false if it is not sealed, or if `source` does not have this journal's blocks.
    ///
    /// # Errors
    /// [`JournalError`]. The segment is then unchanged.
    pub fn replace_segment(
        &self,
        heights: &Range<Height>,
        source: &dyn BlockReader,
    ) -> Result<bool, JournalError> {
        if self
            .index
            .find(heights.end)
            .is_none_or(|next| next.first_height != heights.end)
        {
            return Ok(false);
        }
        let path_of = |first| self.directory.join(segment_file_name(first));
        let last_hash = Segment::open(&*self.storage, &path_of(heights.end), PAGE_BYTES)
            .and_then(|mut next| next.require_header(0, heights.end))
            .inspect_err(|_| self.suspect(heights.end))?
            .previous_hash;
        if !source.contains_final_block(before(heights.end), last_hash)? {
            return Ok(false);
        }
        let (temporary, path) = (self.directory.join(TEMPORARY_FILE), path_of(heights.start));
        let _leftover = self.storage.remove(&temporary);
        match self
            .write_copy(&temporary, heights, source)
            .map(|head| head.hash == last_hash)
        {
            Ok(true) => self
                .storage
                .commit_temporary(&temporary, &path)
                .map(|()| true)
                .map_err(|error| io_error("replace", &path, error)),
            failed => {
                let _leftover = self.storage.remove(&temporary);
                failed
            }
        }
    }

    /// Every block gets the offset that it had, so the index stays valid.
    fn write_copy(
        &self,
        path: &Path,
        heights: &Range<Height>,
        source: &dyn BlockReader,
    ) -> Result<Head, JournalError> {
        let write_error = |error| io_error("write", path, error);
        let file = self.storage.create(path).map_err(write_error)?;
        let mut head = match before(heights.start) {
            Height(0) => Head::default(),
            previous => Head::from_block(&source.read(previous)?),
        };
        let (mut encryptor, mut offset) = (BlockEncryptor::new(&self.keys, self.shard), 0);
        for block in source
            .scan(heights.start)
            .take((heights.end.0 - heights.start.0) as usize)
        {
            let (copy, mut bytes) = (BlockCopy::from_block(&block?), Vec::new());
            head = Head::from_draft(
                &encryptor.encrypt(&head, copy.term, &copy.draft, &mut bytes),
                &copy.draft,
            );
            copy.check_hash(&head)?;
            bytes.resize(disk_extent(copy.draft.body_bytes()) as usize, PADDING);
            file.write_all_at(&bytes, offset).map_err(write_error)?;
            offset += bytes.len() as u64;
        }
        file.sync_data().map_err(write_error)?;
        Ok(head)
    }
}
