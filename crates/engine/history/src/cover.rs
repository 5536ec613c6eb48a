//! Covers: Bloom filters that each span the rows of many recent memtables and runs.
//!
//! Each run has its own filter, but there are dozens of young runs, and checking a new id against each would
//! cost one cache miss per run. With covers, a new id is checked against only a few filters.

use crate::bloom::Bloom;
use crate::run::IdRange;
use std::sync::{Arc, OnceLock};

/// A cover is closed after about this many flushes.
const FLUSHES_PER_COVER: u64 = 32;
/// The number of covers to keep. Older rows rely on the filters of their runs, which by then are few.
const COVERS_MAX: usize = 16;

/// A filter over the unique keys of all rows from `first_row` up to the next cover.
pub(crate) struct Cover {
    pub first_row: u64,
    filter: Bloom,
    /// The ranges of transfer ids and pending ids, set when the cover is closed.
    id_ranges: OnceLock<(IdRange, IdRange)>,
}

impl Cover {
    fn new(first_row: u64, flush_rows: u32) -> Self {
        Self {
            first_row,
            filter: Bloom::for_keys(u64::from(flush_rows) * FLUSHES_PER_COVER),
            id_ranges: OnceLock::new(),
        }
    }

    #[inline]
    pub fn prefetch(&self, key: u64) {
        self.filter.prefetch(key);
    }

    /// Whether this cover's rows may contain the key. For a closed cover, `in_bounds` first checks the id
    /// against its ranges.
    #[inline]
    pub fn may_contain(&self, key: u64, in_bounds: impl Fn(&IdRange, &IdRange) -> bool) -> bool {
        let is_in_range = self
            .id_ranges
            .get()
            .is_none_or(|(ids, pendings)| in_bounds(ids, pendings));
        is_in_range && self.filter.may_contain(key)
    }
}

/// All covers, plus the key count of the newest one and its id ranges as of the last flush. Used only by the
/// writer thread.
pub(crate) struct Covers {
    /// Oldest first. The last one receives new keys.
    covers: Vec<Arc<Cover>>,
    newest_key_count: u64,
    id_range: IdRange,
    pending_id_range: IdRange,
    flush_rows: u32,
}

impl Covers {
    /// Starts with one empty cover at row `first_row`.
    pub fn new(first_row: u64, flush_rows: u32) -> Self {
        Self {
            covers: vec![Arc::new(Cover::new(first_row, flush_rows))],
            newest_key_count: 0,
            id_range: IdRange::default(),
            pending_id_range: IdRange::default(),
            flush_rows,
        }
    }

    /// The covers to include in a view, oldest first.
    pub fn all(&self) -> &[Arc<Cover>] {
        &self.covers
    }

    #[inline]
    fn newest(&self) -> &Cover {
        self.covers.last().expect("there is always at least one cover")
    }

    /// Prefetches the filter block that [`Covers::insert`] changes.
    #[inline]
    pub fn prefetch(&self, key: u64) {
        self.newest().prefetch(key);
    }

    /// Adds a unique key.
    #[inline]
    pub fn insert(&mut self, key: u64) {
        self.newest().filter.insert(key);
        self.newest_key_count += 1;
    }

    /// Called at each flush with the id ranges added since the previous one. If the newest cover is full,
    /// closes it and starts a new one at `next_row`.
    pub fn rotate(&mut self, next_row: u64, (ids, pendings): (IdRange, IdRange)) {
        self.id_range = self.id_range.union(ids);
        self.pending_id_range = self.pending_id_range.union(pendings);
        if self.newest_key_count < u64::from(self.flush_rows) * FLUSHES_PER_COVER {
            return;
        }
        let bounds = (
            std::mem::take(&mut self.id_range),
            std::mem::take(&mut self.pending_id_range),
        );
        assert!(
            self.newest().id_ranges.set(bounds).is_ok(),
            "a cover is closed only once"
        );
        self.covers.push(Arc::new(Cover::new(next_row, self.flush_rows)));
        self.newest_key_count = 0;
        let surplus = self.covers.len().saturating_sub(COVERS_MAX);
        self.covers.drain(..surplus);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::hash::{KeyHasher, KeyKind};

    #[test]
    fn covers_match_every_key_since_the_oldest_and_few_others() {
        const FLUSH_ROWS: u32 = 64;
        let hasher = KeyHasher::new([9; 16]);
        let mut covers = Covers::new(0, FLUSH_ROWS);
        let mut ids = IdRange::default();
        let rows = u64::from(FLUSH_ROWS) * FLUSHES_PER_COVER * (COVERS_MAX as u64 + 4);
        for row in 0..rows {
            if row % u64::from(FLUSH_ROWS) == 0 {
                covers.rotate(row, (std::mem::take(&mut ids), IdRange::default()));
            }
            covers.insert(hasher.key(KeyKind::Id, u128::from(row)));
            ids.add(u128::from(row));
        }
        let all = covers.all();
        assert_eq!(all.len(), COVERS_MAX);
        let oldest_row = all[0].first_row;
        assert!(oldest_row > 0, "the first covers were dropped");
        let matches = |id: u64| {
            let key = hasher.key(KeyKind::Id, u128::from(id));
            all.iter()
                .any(|cover| cover.may_contain(key, |ids, _| ids.contains(u128::from(id))))
        };
        assert!((oldest_row..rows).all(matches));
        assert!((rows..2 * rows).filter(|&id| matches(id)).count() < rows as usize / 100);
        let stale_matches = (0..oldest_row).filter(|&id| matches(id)).count();
        assert!(
            stale_matches < oldest_row as usize / 100,
            "{stale_matches} of {oldest_row} older keys still match"
        );
    }
}
