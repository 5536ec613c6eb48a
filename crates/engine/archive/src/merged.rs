//! Merges many small objects into one large object, so that a restore needs few requests. The small objects
//! stay until they expire.

use crate::catalog::TimelineSpan;
use crate::pack::Pack;
use crate::store::PutOutcome;
use crate::{ArchiveError, Store, Timeline};
use journal::BlockReader;
use ledger::Height;

/// A merge is due after this many objects, or earlier once they have this many bytes.
pub(crate) const MERGE_AFTER_OBJECTS: u64 = 10_000;
const MERGE_AFTER_BYTES: u64 = 16 << 20;
/// Objects of this average size are not worth merging.
const LARGE_OBJECT_BYTES: u64 = 1 << 20;

/// A range of archived blocks that is due to be written again as one object.
#[derive(Clone, Debug)]
pub struct Merge {
    timeline: Timeline,
    first: Height,
    last: Height,
}

impl Merge {
    /// Writes the merged object from the journal, using only spare bandwidth. Returns its size, or `None` if
    /// another writer was first.
    ///
    /// # Errors
    /// [`ArchiveError::Store`], [`ArchiveError::Journal`]. The small objects are unaffected.
    pub fn run(&self, store: &Store, blocks: &dyn BlockReader) -> Result<Option<u64>, ArchiveError> {
        let Some(pack) = Pack::from_blocks(blocks.scan_encrypted(self.first), self.last, usize::MAX)? else {
            return Ok(None);
        };
        let (object, bytes) = (
            self.timeline.merged_object(self.first, pack.last.height),
            pack.bytes.len() as u64,
        );
        Ok((store.put_new_in_background(&object, pack.bytes)? == PutOutcome::Written).then_some(bytes))
    }
}

/// The small objects after the last merge.
#[derive(Clone, Copy, Debug)]
pub(crate) struct UnmergedObjects {
    first: Height,
    objects: u64,
    bytes: u64,
}

impl UnmergedObjects {
    pub(crate) fn starting_after(last: Height) -> Self {
        Self {
            first: Height(last.0 + 1),
            objects: 0,
            bytes: 0,
        }
    }

    /// Counts an object that ends with block `last`, and returns the merge that this makes due.
    pub(crate) fn add(
        &mut self,
        timeline: &Timeline,
        bytes: u64,
        last: Height,
        objects_max: u64,
    ) -> Option<Merge> {
        self.objects += 1;
        self.bytes += bytes;
        if self.objects < objects_max && self.bytes < MERGE_AFTER_BYTES {
            return None;
        }
        let completed = std::mem::replace(self, Self::starting_after(last));
        (completed.bytes / completed.objects < LARGE_OBJECT_BYTES).then(|| Merge {
            timeline: timeline.clone(),
            first: completed.first,
            last,
        })
    }
}

impl Store {
    /// The small objects after the last copy, as the size and last block of each. `end` is the timeline's
    /// last block.
    pub(crate) fn list_unmerged(
        &self,
        timeline: &Timeline,
        end: Height,
    ) -> Result<(UnmergedObjects, Vec<(u64, Height)>), ArchiveError> {
        let copy_ends = self
            .list_copies(timeline)?
            .into_iter()
            .map(|copy| copy.last_height);
        let start =
            UnmergedObjects::starting_after(copy_ends.fold(Height(timeline.first_height.0 - 1), Height::max));
        let small_objects = TimelineSpan::unbounded(timeline).small_objects(self, &[start.first..=end])?;
        Ok((
            start,
            small_objects
                .iter()
                .map(|entry| (entry.bytes, entry.last_height))
                .collect(),
        ))
    }
}
