//! In-memory index of the ids used by recent rows, which are not yet durable in the archive.
//!
//! It holds the parts of each row that a retry, post or void needs. Lookups below its first row belong to the
//! archive. Rows are kept in two generations, so that eviction drops a whole table and a lookup probes at
//! most two. The largest ids are remembered after eviction, which proves a time-ordered id new without any lookup.

use crate::hash::IdHasher;
use crate::hot_path::{PREFETCH_DISTANCE, prefetch};
use crate::outcome::decode_failure_reason;
use crate::{
    EncryptedMetadata, Resolution, RowKind, RowNumber, TimestampNs, Transfer, TransferFlags, TransferId, Used,
};
use hashbrown::HashTable;
use std::collections::BTreeMap;

/// Minimum number of rows before a generation is rotated. A smaller one is not worth its own table.
const GENERATION_ROWS_MIN: u32 = 4_096;

/// The largest id of a set, for each value of the top four bits. Separate maxima keep a few high ids, such as those of
/// a monitoring probe, from hiding that the others ascend.
#[derive(Debug, Default)]
struct LargestIds([TransferId; 16]);

impl LargestIds {
    #[inline]
    fn add(&mut self, id: TransferId) {
        let largest = &mut self.0[(id.0 >> 124) as usize];
        *largest = id.max(*largest);
    }

    #[inline]
    fn may_contain(&self, id: TransferId) -> bool {
        id <= self.0[(id.0 >> 124) as usize]
    }
}

#[derive(Debug, Default)]
struct Generation {
    first_row: RowNumber,
    /// A rollback does not lower these.
    largest_ids: LargestIds,
    /// Each row's transfer. The row of a failed id has code 0, which no valid transfer has; an expiry has id
    /// 0.
    rows: Vec<Transfer>,
    /// Offsets of rows by their id.
    ids: HashTable<u32>,
    /// Offsets of posts, voids and expiries by the id of the pending transfer that they resolve.
    resolutions: HashTable<u32>,
    /// Encrypted metadata by row offset.
    metadata: BTreeMap<u32, EncryptedMetadata>,
}

impl Generation {
    fn end_row(&self) -> RowNumber {
        RowNumber(self.first_row.0 + self.rows.len() as u64)
    }

    #[inline(always)]
    fn find(&self, hash: u64, id: TransferId) -> Option<u32> {
        if !self.largest_ids.may_contain(id) {
            return None;
        }
        self.ids
            .find(hash, |&offset| self.rows[offset as usize].id == id)
            .copied()
    }

    fn id_usage(&self, offset: u32) -> Used {
        let transfer = self.rows[offset as usize];
        if transfer.code.0 == 0 {
            return Used::Burnt(decode_failure_reason(&transfer));
        }
        Used::Applied {
            transfer,
            metadata: self.metadata.get(&offset).cloned(),
        }
    }

    fn find_resolution(&self, hash: u64, pending_id: TransferId) -> Option<Resolution> {
        let offset = self.resolutions.find(hash, |&offset| {
            self.rows[offset as usize].pending_id == pending_id
        })?;
        let row = &self.rows[*offset as usize];
        Some(match row {
            row if row.id.0 == 0 => Resolution::Expired,
            row if row.flags.contains(TransferFlags::VOID_PENDING_TRANSFER) => Resolution::Voided,
            _ => Resolution::Posted,
        })
    }

    fn is_timestamp_taken(&self, timestamp: TimestampNs) -> bool {
        self.rows
            .binary_search_by_key(&timestamp, |row| row.timestamp)
            .is_ok()
    }

    fn push(&mut self, hasher: IdHasher, transfer: Transfer, encrypted_metadata: Option<&EncryptedMetadata>) {
        let offset = u32::try_from(self.rows.len()).unwrap_or(u32::MAX);
        assert!(offset != u32::MAX, "the archive has fallen behind by 2^32 rows");
        self.rows.push(transfer);
        if let Some(upcoming) = self.rows.spare_capacity_mut().get(PREFETCH_DISTANCE) {
            prefetch(upcoming);
        }
        let rows = &self.rows;
        if transfer.id.0 != 0 {
            self.largest_ids.add(transfer.id);
            self.ids
                .insert_unique(hasher.hash(transfer.id.0), offset, |&other| {
                    hasher.hash(rows[other as usize].id.0)
                });
        }
        if transfer.pending_id.0 != 0 {
            self.resolutions
                .insert_unique(hasher.hash(transfer.pending_id.0), offset, |&other| {
                    hasher.hash(rows[other as usize].pending_id.0)
                });
        }
        if let Some(encrypted_metadata) = encrypted_metadata {
            self.metadata.insert(offset, encrypted_metadata.clone());
        }
    }

    fn pop(&mut self, hasher: IdHasher) {
        let Some(transfer) = self.rows.pop() else { return };
        let offset = self.rows.len() as u32;
        if let Ok(entry) = self
            .ids
            .find_entry(hasher.hash(transfer.id.0), |&other| other == offset)
        {
            entry.remove();
        }
        let hash = hasher.hash(transfer.pending_id.0);
        if let Ok(entry) = self.resolutions.find_entry(hash, |&other| other == offset) {
            entry.remove();
        }
        self.metadata.remove(&offset);
    }

    fn reset(&mut self, first_row: RowNumber) {
        self.first_row = first_row;
        self.largest_ids = LargestIds::default();
        self.rows.clear();
        self.ids.clear();
        self.resolutions.clear();
        self.metadata.clear();
    }
}

/// The two newest generations of rows.
#[derive(Debug)]
pub(crate) struct RecentRows {
    previous: Generation,
    current: Generation,
    /// The first row that this index ever held. Nothing is known about earlier ids.
    start_row: RowNumber,
    /// Covers the rows from `start_row` up to the previous generation.
    largest_evicted_ids: LargestIds,
    generation_rows_min: u32,
    hasher: IdHasher,
}

impl RecentRows {
    /// Creates an empty index whose next row is `first_row`.
    pub(crate) fn starting_at(first_row: RowNumber, hasher: IdHasher) -> Self {
        let generation = || Generation {
            first_row,
            ..Generation::default()
        };
        Self {
            previous: generation(),
            current: generation(),
            start_row: first_row,
            largest_evicted_ids: LargestIds::default(),
            generation_rows_min: GENERATION_ROWS_MIN,
            hasher,
        }
    }

    /// The first row that this index covers.
    #[inline]
    pub(crate) fn first_row(&self) -> RowNumber {
        self.previous.first_row
    }

    /// Whether an evicted row may have used this id.
    #[inline]
    pub(crate) fn may_have_evicted(&self, id: TransferId) -> bool {
        self.largest_evicted_ids.may_contain(id)
    }

    /// If the archive has this id, then it is in a row below the returned one.
    #[inline]
    pub(crate) fn archive_search_end(&self, id: TransferId) -> RowNumber {
        match self.may_have_evicted(id) {
            true => self.first_row(),
            false => self.start_row,
        }
    }

    /// The number of the next row.
    #[inline]
    pub(crate) fn next_row(&self) -> RowNumber {
        self.current.end_row()
    }

    /// Starts loading the part of the table into which [`RecentRows::push`] will insert this id.
    #[inline(always)]
    pub(crate) fn prefetch(&self, id: TransferId) {
        std::hint::black_box(self.current.ids.iter_hash(self.hasher.hash(id.0)));
    }

    #[inline(always)]
    pub(crate) fn find(&self, id: TransferId) -> Option<Used> {
        let hash = self.hasher.hash(id.0);
        if let Some(offset) = self.current.find(hash, id) {
            return Some(self.current.id_usage(offset));
        }
        self.previous
            .find(hash, id)
            .map(|offset| self.previous.id_usage(offset))
    }

    pub(crate) fn find_resolution(&self, pending_id: TransferId) -> Option<Resolution> {
        let hash = self.hasher.hash(pending_id.0);
        self.current
            .find_resolution(hash, pending_id)
            .or_else(|| self.previous.find_resolution(hash, pending_id))
    }

    /// Whether a row has this timestamp. Returns `None` if the timestamp could belong to a row before the
    /// first.
    pub(crate) fn is_timestamp_taken(&self, timestamp: TimestampNs) -> Option<bool> {
        let oldest_row = self.previous.rows.first().or(self.current.rows.first());
        if self.first_row().0 > 0 && oldest_row.is_none_or(|row| timestamp < row.timestamp) {
            return None;
        }
        Some(self.previous.is_timestamp_taken(timestamp) || self.current.is_timestamp_taken(timestamp))
    }

    #[inline]
    pub(crate) fn push(
        &mut self,
        kind: RowKind,
        transfer: &Transfer,
        encrypted_metadata: Option<&EncryptedMetadata>,
    ) {
        debug_assert!((kind == RowKind::Burnt) == (transfer.code.0 == 0));
        debug_assert!((kind == RowKind::Expired) == (transfer.id.0 == 0));
        self.current.push(self.hasher, *transfer, encrypted_metadata);
    }

    /// Removes the rows from `from_row` onward. They must belong to the newest generation.
    pub(crate) fn truncate(&mut self, from_row: RowNumber) {
        assert!(
            from_row >= self.current.first_row,
            "only rows of the current command can be rolled back"
        );
        while self.next_row() > from_row {
            self.current.pop(self.hasher);
        }
    }

    /// See [`crate::Ledger::set_generation_rows_min`].
    pub(crate) fn set_generation_rows_min(&mut self, rows: u32) {
        self.generation_rows_min = rows.max(1);
    }

    /// Evicts old generations, given that all rows below `archived_below` are durable in the archive.
    pub(crate) fn evict(&mut self, archived_below: RowNumber) {
        while archived_below >= self.previous.end_row()
            && self.current.rows.len() >= self.generation_rows_min as usize
        {
            let first_row = self.current.end_row();
            for id in self.previous.largest_ids.0 {
                self.largest_evicted_ids.add(id);
            }
            std::mem::swap(&mut self.previous, &mut self.current);
            self.current.reset(first_row);
        }
    }
}
