//! Visits each sealed segment once: checks that the next one continues it, and compacts it if that saves enough.
//!
//! A segment is *sealed* once a later one holds a durable block. It is replaced by one rename, and only after every
//! block of the synced copy was decrypted and checked. A reader that has the old file open keeps reading it.

use super::index::{SearchStart, SegmentIndex};
use super::segment::{PAGE_BYTES, PageContent, Segment, io_error, list_segments, segment_file_name};
use super::{compact_file, watermark};
use crate::{BlockDecryptor, Damage, HEADER_BYTES, Head, JournalError, ShardId};
use ledger::Height;
use std::collections::VecDeque;
use std::ops::Range;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use storage::{KeyRing, Storage, hex};

/// A segment is left alone if headers and ciphertext fill more of it than this.
const CONTENT_PERCENT_MAX: u64 = 75;
const TEMPORARY_SUFFIX: &str = ".compacting";

/// Compacts the segments of a local journal, concurrently with its writer and readers.
pub struct SegmentCompactor {
    storage: Arc<dyn Storage>,
    directory: PathBuf,
    keys: KeyRing,
    shard: ShardId,
    /// The heights of each sealed segment that is still to be visited.
    queue: VecDeque<Range<Height>>,
    /// Segments that begin below this height have been queued.
    queued_below: Height,
}

/// The result of one [`SegmentCompactor::step`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum CompactStatus {
    /// Every sealed segment has been visited.
    Idle,
    /// A segment was checked and left as it is.
    Unchanged,
    /// A segment was compacted.
    Compacted,
}

/// What a scan to the end of a segment found.
#[derive(PartialEq, Eq)]
struct Survey {
    head: Head,
    index: SegmentIndex,
    content_bytes: u64,
    end_offset: u64,
}

impl SegmentCompactor {
    /// Creates a compactor for the journal in a directory.
    #[must_use]
    pub fn new(storage: Arc<dyn Storage>, directory: &Path, keys: KeyRing, shard: ShardId) -> Self {
        Self {
            storage,
            directory: directory.to_owned(),
            keys,
            shard,
            queue: VecDeque::new(),
            queued_below: Height(0),
        }
    }

    /// Visits the next sealed segment.
    ///
    /// # Errors
    /// After [`JournalError::Io`], a later step tries the segment again. Any other error reports damage, and the
    /// segment stays as it is.
    pub fn step(&mut self) -> Result<CompactStatus, JournalError> {
        if self.queue.is_empty() {
            self.remove_leftovers()?;
            self.queue_sealed_segments()?;
        }
        let Some(heights) = self.queue.pop_front() else {
            return Ok(CompactStatus::Idle);
        };
        let result = self.visit(&heights);
        if matches!(result, Err(JournalError::Io { .. })) {
            self.queue.push_back(heights);
        }
        result
    }

    fn remove_leftovers(&self) -> Result<(), JournalError> {
        let names = self
            .storage
            .list(&self.directory)
            .map_err(|source| io_error("list", &self.directory, source))?;
        for name in names.iter().filter(|name| name.ends_with(TEMPORARY_SUFFIX)) {
            let path = self.directory.join(name);
            self.storage
                .remove(&path)
                .map_err(|source| io_error("remove", &path, source))?;
        }
        Ok(())
    }

    fn queue_sealed_segments(&mut self) -> Result<(), JournalError> {
        // Read first, so that the listing has every segment up to this height.
        let durable = watermark::read(&*self.storage, &self.directory)?.unwrap_or_default();
        let files = list_segments(&*self.storage, &self.directory)?;
        let mut first_heights: Vec<Height> = files.iter().map(|(first, _)| *first).collect();
        first_heights.retain(|first| *first <= durable);
        let Some(&newest) = first_heights.last() else {
            return Ok(());
        };
        first_heights.retain(|first| *first >= self.queued_below);
        self.queue = first_heights.windows(2).map(|pair| pair[0]..pair[1]).collect();
        self.queued_below = newest;
        Ok(())
    }

    fn open(&self, first_height: Height) -> Result<Segment, JournalError> {
        let path = self.directory.join(segment_file_name(first_height));
        Segment::open(&*self.storage, &path, PAGE_BYTES)
    }

    fn visit(&self, heights: &Range<Height>) -> Result<CompactStatus, JournalError> {
        let mut segment = self.open(heights.start)?;
        // Of a compacted segment, only the end is read.
        let start = SearchStart::nearest(heights.start, segment.stored_index(), heights.end);
        let survey = self.survey(&mut segment, start, None)?;
        let mut next = self.open(heights.end)?;
        let expected = Height(survey.head.height.0 + 1);
        if heights.end != expected {
            return Err(JournalError::SegmentGap {
                file: next.path,
                found: heights.end,
                expected,
            });
        }
        let next_header = next.require_header(0, expected)?;
        next_header
            .check_follows(self.shard, &survey.head)
            .map_err(|damage| next.damage_error(0, expected, damage))?;

        let is_dense = survey.content_bytes * 100 > segment.length * CONTENT_PERCENT_MAX;
        if segment.is_compacted() || is_dense {
            return Ok(CompactStatus::Unchanged);
        }
        // The name is unique, so that a process that is shutting down cannot rename its successor's partial copy.
        let mut name = [0_u8; 8];
        aws_lc_rs::rand::fill(&mut name).expect("the system's random generator works");
        let temporary = self.directory.join(format!("{}{TEMPORARY_SUFFIX}", hex(&name)));
        let result = self.replace(&segment, start, &survey, &temporary);
        if result.is_err() {
            // If this fails too, `remove_leftovers` does it.
            let _ = self.storage.remove(&temporary);
        }
        result.map(|()| CompactStatus::Compacted)
    }

    fn replace(
        &self,
        original: &Segment,
        start: SearchStart,
        survey: &Survey,
        temporary: &Path,
    ) -> Result<(), JournalError> {
        self.storage
            .create(temporary)
            .and_then(|file| compact_file::write(&*original.file, &survey.index.indexed_pages, &*file))
            .map_err(|source| io_error("compact", &original.path, source))?;
        let mut copy = Segment::open(&*self.storage, temporary, PAGE_BYTES)?;
        // Damage in the copy is most likely the original's, at the same offset.
        copy.path.clone_from(&original.path);
        let copied = self.survey(&mut copy, start, Some(BlockDecryptor::new(self.keys.clone())))?;
        if copied != *survey || copy.last_nonzero(copied.end_offset)?.is_some() {
            return Err(copy.damage_error(copied.end_offset, Height(copied.head.height.0 + 1), Damage::Hole));
        }
        self.storage
            .commit_temporary(temporary, &original.path)
            .map_err(|source| io_error("replace", &original.path, source))
    }

    /// Checks the chain of headers from `start` on, and with a decryptor every byte of the blocks.
    fn survey(
        &self,
        segment: &mut Segment,
        start: SearchStart,
        mut decryptor: Option<BlockDecryptor>,
    ) -> Result<Survey, JournalError> {
        let mut survey = Survey {
            head: segment.head_before(start.offset, start.height)?,
            index: SegmentIndex::new(start.height),
            content_bytes: 0,
            end_offset: start.offset,
        };
        loop {
            let offset = survey.end_offset;
            let height = Height(survey.head.height.0 + 1);
            let PageContent::Block(header) = segment.page_at(offset, height)? else {
                return Ok(survey);
            };
            header
                .check_follows(self.shard, &survey.head)
                .map_err(|damage| segment.damage_error(offset, height, damage))?;
            if let Some(decryptor) = &mut decryptor {
                segment.decrypt_block(offset, &header, decryptor)?;
            }
            survey.head = header.as_head();
            survey.index.record(height, offset);
            survey.content_bytes += (HEADER_BYTES + header.stored_bytes()) as u64;
            survey.end_offset += segment.checked_extent(offset, &header)?;
        }
    }
}
