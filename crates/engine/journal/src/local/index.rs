//! A sparse in-memory index of block locations, shared by the writer and readers. It holds the list of
//! segments and the page of every 64th block. The pages of older segments are learned when they are read.

use super::segment::PAGE_BYTES;
use super::watch::{LastWrite, Watched};
use ledger::Height;
use std::collections::BTreeSet;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Mutex, MutexGuard, PoisonError, RwLock};

/// The interval between indexed blocks. Blocks in between are found by scanning forward.
const INDEX_STRIDE: u64 = 64;

/// The index of one journal.
#[derive(Default)]
pub(crate) struct BlockIndex {
    head: AtomicU64,
    segments: RwLock<Vec<SegmentIndex>>,
    last_write: Mutex<Option<LastWrite>>,
    watched: Mutex<Option<Watched>>,
    /// A read has failed there since the watch last looked.
    pub(super) is_open_segment_suspect: AtomicBool,
    suspects: Mutex<BTreeSet<Height>>,
}

/// The index of one segment.
#[derive(PartialEq, Eq)]
pub(crate) struct SegmentIndex {
    pub(crate) first_height: Height,
    /// The page numbers of blocks `first_height`, `first_height` + 64, `first_height` + 128 and so on.
    pub(crate) indexed_pages: Vec<u32>,
}

/// The position from which to scan for a block.
#[derive(Clone, Copy, Debug)]
pub(crate) struct SearchStart {
    /// The first height of the segment.
    pub(crate) first_height: Height,
    /// The height of the block at `offset`, which is at most the requested height.
    pub(crate) height: Height,
    pub(crate) offset: u64,
}

impl SearchStart {
    /// The last of a segment's indexed blocks at or below `height`, or else its first block.
    pub(crate) fn nearest(first_height: Height, indexed_pages: &[u32], height: Height) -> Self {
        let last_slot = indexed_pages.len().saturating_sub(1) as u64;
        let slot = last_slot.min((height.0 - first_height.0) / INDEX_STRIDE);
        let page = indexed_pages.get(slot as usize).copied().unwrap_or(0);
        Self {
            first_height,
            height: Height(first_height.0 + slot * INDEX_STRIDE),
            offset: u64::from(page) * PAGE_BYTES,
        }
    }
}

impl SegmentIndex {
    pub(crate) fn new(first_height: Height) -> Self {
        Self {
            first_height,
            indexed_pages: Vec::new(),
        }
    }

    /// Records a block's location, if it is the next one to be indexed.
    pub(crate) fn record(&mut self, height: Height, offset: u64) {
        if height.0 == self.first_height.0 + self.indexed_pages.len() as u64 * INDEX_STRIDE {
            self.indexed_pages
                .push(u32::try_from(offset / PAGE_BYTES).expect("a segment has fewer than 2^32 pages"));
        }
    }
}

impl BlockIndex {
    pub(crate) fn new(head: Height, segments: Vec<SegmentIndex>) -> Self {
        Self {
            head: AtomicU64::new(head.0),
            segments: RwLock::new(segments),
            ..Self::default()
        }
    }

    pub(super) fn last_write(&self) -> MutexGuard<'_, Option<LastWrite>> {
        self.last_write.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(super) fn watched(&self) -> MutexGuard<'_, Option<Watched>> {
        self.watched.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// The first heights of the segments in which a read has failed.
    pub(super) fn suspects(&self) -> MutexGuard<'_, BTreeSet<Height>> {
        self.suspects.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(super) fn first_heights(&self) -> Vec<Height> {
        let segments = self.segments.read().unwrap_or_else(PoisonError::into_inner);
        segments.iter().map(|it| it.first_height).collect()
    }

    /// The last durable block.
    pub(crate) fn head(&self) -> Height {
        Height(self.head.load(Ordering::Acquire))
    }

    /// Publishes a durable block to readers.
    pub(crate) fn publish_block(&self, height: Height, offset: u64, begins_segment: bool) {
        let mut segments = self.segments.write().unwrap_or_else(PoisonError::into_inner);
        if begins_segment {
            // An empty segment of that name may have been replaced by a larger one.
            segments.pop_if(|last| last.first_height >= height);
            segments.push(SegmentIndex::new(height));
        }
        segments
            .last_mut()
            .expect("every block belongs to a segment")
            .record(height, offset);
        drop(segments);
        self.head.store(height.0, Ordering::Release);
    }

    /// Returns where to start scanning for a block at or below the head.
    pub(crate) fn find(&self, height: Height) -> Option<SearchStart> {
        let segments = self.segments.read().unwrap_or_else(PoisonError::into_inner);
        let following_index = segments.partition_point(|segment| segment.first_height <= height);
        let segment = segments.get(following_index.checked_sub(1)?)?;
        Some(SearchStart::nearest(
            segment.first_height,
            &segment.indexed_pages,
            height,
        ))
    }

    /// Records the location of a block that a reader passed on its way from `start`.
    pub(crate) fn learn(&self, start: SearchStart, height: Height, offset: u64) {
        if height == start.height || !(height.0 - start.height.0).is_multiple_of(INDEX_STRIDE) {
            return;
        }
        let mut segments = self.segments.write().unwrap_or_else(PoisonError::into_inner);
        if let Ok(position) = segments.binary_search_by_key(&start.first_height, |it| it.first_height) {
            segments[position].record(start.first_height, 0);
            segments[position].record(height, offset);
        }
    }
}
