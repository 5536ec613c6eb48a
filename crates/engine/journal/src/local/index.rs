//! A sparse in-memory index of block locations, shared by the writer and readers. It holds the list of
//! segments and the page of every 64th block.

use super::segment::PAGE_BYTES;
use ledger::Height;
use std::path::PathBuf;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{PoisonError, RwLock};

/// The interval between indexed blocks. Blocks in between are found by scanning forward.
const INDEX_STRIDE: u64 = 64;

/// The index of one journal.
#[derive(Default)]
pub(crate) struct BlockIndex {
    head: AtomicU64,
    segments: RwLock<Vec<SegmentIndex>>,
}

/// The index of one segment.
pub(crate) struct SegmentIndex {
    pub(crate) first_height: Height,
    pub(crate) path: PathBuf,
    /// The page numbers of blocks `first_height`, `first_height` + 64, `first_height` + 128 and so on.
    indexed_pages: Vec<u32>,
}

/// The position from which to scan for a block.
#[derive(Clone, Debug)]
pub(crate) struct SearchStart {
    pub(crate) path: PathBuf,
    /// The height of the block at `offset`, which is at most the requested height.
    pub(crate) height: Height,
    pub(crate) offset: u64,
}

impl SegmentIndex {
    pub(crate) fn new(first_height: Height, path: PathBuf) -> Self {
        Self {
            first_height,
            path,
            indexed_pages: Vec::new(),
        }
    }

    /// Records a block's location.
    pub(crate) fn record(&mut self, height: Height, offset: u64) {
        if (height.0 - self.first_height.0).is_multiple_of(INDEX_STRIDE) {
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
        }
    }

    /// The last durable block.
    pub(crate) fn head(&self) -> Height {
        Height(self.head.load(Ordering::Acquire))
    }

    /// Publishes a durable block to readers. `new_segment_path` is set if the block is the first in its segment.
    pub(crate) fn publish_block(&self, height: Height, offset: u64, new_segment_path: Option<PathBuf>) {
        let mut segments = self.segments.write().unwrap_or_else(PoisonError::into_inner);
        if let Some(path) = new_segment_path {
            // An empty segment of that name may have been replaced by a larger one.
            segments.retain(|other| other.first_height < height);
            segments.push(SegmentIndex::new(height, path));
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
        let slot = (height.0 - segment.first_height.0) / INDEX_STRIDE;
        let page = segment.indexed_pages.get(usize::try_from(slot).ok()?)?;
        Some(SearchStart {
            path: segment.path.clone(),
            height: Height(segment.first_height.0 + slot * INDEX_STRIDE),
            offset: u64::from(*page) * PAGE_BYTES,
        })
    }
}
