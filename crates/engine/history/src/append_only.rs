//! Append-only containers for one writer and concurrent readers, without locks or `unsafe`: [`SegmentedVec`],
//! a vector whose elements never move, and [`LeveledHashTable`], an open-addressing hash table.
//!
//! A reader may see elements newer than its published position, and must ignore them based on their record
//! number.

use ledger::hot_path::prefetch;
use std::sync::OnceLock;
use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering};

const FIRST_SEGMENT_BITS: u32 = 8;
const LEVELS_MAX: usize = 25;

/// A vector stored in segments of doubling size. Elements start as `Default` and are filled in through shared
/// references.
pub(crate) struct SegmentedVec<T> {
    levels: [OnceLock<Box<[T]>>; LEVELS_MAX],
}

impl<T> Default for SegmentedVec<T> {
    fn default() -> Self {
        Self {
            levels: [const { OnceLock::new() }; LEVELS_MAX],
        }
    }
}

impl<T: Default> SegmentedVec<T> {
    #[inline]
    fn locate(index: usize) -> (usize, usize) {
        let shifted = index + (1 << FIRST_SEGMENT_BITS);
        let level = shifted.ilog2();
        ((level - FIRST_SEGMENT_BITS) as usize, shifted - (1 << level))
    }

    /// Returns the element, if its segment has been allocated.
    #[inline(always)]
    pub fn get(&self, index: usize) -> Option<&T> {
        let (level, offset) = Self::locate(index);
        Some(&self.levels.get(level)?.get()?[offset])
    }

    /// All allocated elements in order, including those that were never filled in.
    pub fn iter(&self) -> impl Iterator<Item = &T> {
        self.levels.iter().map_while(OnceLock::get).flatten()
    }

    /// Returns the element, allocating its segment if necessary. Only the writer thread may call this.
    #[inline]
    pub fn get_or_allocate(&self, index: usize) -> &T {
        let (level, offset) = Self::locate(index);
        let segment = self.levels[level].get_or_init(|| {
            (0..1_usize << (level + FIRST_SEGMENT_BITS as usize))
                .map(|_| T::default())
                .collect()
        });
        &segment[offset]
    }
}

/// A key and its value. Key 0 marks a free slot.
#[derive(Default)]
#[repr(align(16))]
pub(crate) struct Slot {
    key: AtomicU64,
    value: AtomicU64,
}

impl Slot {
    /// The value, or 0 if it has not been set yet.
    #[inline]
    pub fn value(&self) -> u64 {
        self.value.load(Ordering::Acquire)
    }

    /// Sets the value with release ordering, so that a reader of the value also sees all earlier writes.
    #[inline]
    pub fn set(&self, value: u64) {
        self.value.store(value, Ordering::Release);
    }
}

/// A hash table that grows without moving entries: when a level is three quarters full, a level of twice the
/// size is added.
pub(crate) struct LeveledHashTable {
    levels: [OnceLock<Box<[Slot]>>; LEVELS_MAX],
    first_level_bits: u32,
    last_level_len: AtomicUsize,
    last_level: AtomicUsize,
}

impl LeveledHashTable {
    /// Creates a table that holds about `keys` keys before it grows.
    pub fn for_keys(keys: usize) -> Self {
        let slots = (keys.max(32) * 3 / 2).next_power_of_two();
        Self {
            levels: [const { OnceLock::new() }; LEVELS_MAX],
            first_level_bits: slots.ilog2(),
            last_level_len: AtomicUsize::new(0),
            last_level: AtomicUsize::new(0),
        }
    }

    #[inline]
    fn home_slot(key: u64, slots: &[Slot]) -> usize {
        // The highest bits keep the slots almost in key order, which makes sorting them cheap.
        usize::try_from(key >> (64 - slots.len().trailing_zeros())).expect("a slot index fits")
    }

    /// Calls `check` with the value of each slot that has this key, until it returns `Some`.
    #[inline]
    pub fn find<T, E>(
        &self,
        key: u64,
        mut check: impl FnMut(u64) -> Result<Option<T>, E>,
    ) -> Result<Option<T>, E> {
        for slots in self.levels.iter().map_while(OnceLock::get) {
            let mut slot_index = Self::home_slot(key, slots);
            loop {
                let slot_key = slots[slot_index].key.load(Ordering::Acquire);
                if slot_key == 0 {
                    break;
                }
                if slot_key == key
                    && let Some(result) = check(slots[slot_index].value())?
                {
                    return Ok(Some(result));
                }
                slot_index = (slot_index + 1) & (slots.len() - 1);
            }
        }
        Ok(None)
    }

    /// Returns the slot of a key that occurs at most once.
    #[inline]
    pub fn slot(&self, key: u64) -> Option<&Slot> {
        for slots in self.levels.iter().map_while(OnceLock::get) {
            let mut slot_index = Self::home_slot(key, slots);
            loop {
                let slot_key = slots[slot_index].key.load(Ordering::Acquire);
                if slot_key == key {
                    return Some(&slots[slot_index]);
                }
                if slot_key == 0 {
                    break;
                }
                slot_index = (slot_index + 1) & (slots.len() - 1);
            }
        }
        None
    }

    /// Starts loading the slots for a key. Several prefetches overlap, whereas lookups would stall one after
    /// another.
    #[inline]
    pub fn prefetch(&self, key: u64) {
        for slots in self.levels.iter().map_while(OnceLock::get) {
            prefetch(&slots[Self::home_slot(key, slots)]);
        }
    }

    /// Inserts an entry, keeping any others with the same key. Only the writer thread may call this.
    #[inline]
    pub fn insert(&self, key: u64, value: u64) -> &Slot {
        let mut last_level = self.last_level.load(Ordering::Relaxed);
        let mut used = self.last_level_len.load(Ordering::Relaxed);
        let capacity = 1_usize << (self.first_level_bits as usize + last_level);
        if used >= capacity / 4 * 3 {
            last_level += 1;
            used = 0;
            self.last_level.store(last_level, Ordering::Relaxed);
        }
        self.last_level_len.store(used + 1, Ordering::Relaxed);
        let slots = self.levels[last_level].get_or_init(|| {
            (0..1_usize << (self.first_level_bits as usize + last_level))
                .map(|_| Slot::default())
                .collect()
        });
        let mut slot_index = Self::home_slot(key, slots);
        while slots[slot_index].key.load(Ordering::Relaxed) != 0 {
            slot_index = (slot_index + 1) & (slots.len() - 1);
        }
        slots[slot_index].set(value);
        slots[slot_index].key.store(key, Ordering::Release);
        &slots[slot_index]
    }

    /// Returns all entries in ascending order. The table must no longer be written to.
    pub fn sorted_entries(&self) -> Vec<(u64, u64)> {
        let mut entries = Vec::new();
        for slots in self.levels.iter().map_while(OnceLock::get) {
            let (start, mut end) = (entries.len(), entries.len());
            entries.resize(start + slots.len() / 4 * 3 + 1, (0, 0));
            // Whether a slot is free is unpredictable, so this does not branch on it.
            for slot in slots {
                entries[end] = (slot.key.load(Ordering::Acquire), slot.value());
                end += usize::from(entries[end].0 != 0);
            }
            entries.truncate(end);
            insertion_sort(&mut entries[start..]);
        }
        // The stable sort only has to merge the sorted levels.
        entries.sort();
        entries
    }
}

/// Takes linear time here, because an entry is only as far out of order as it is from its home slot.
fn insertion_sort(entries: &mut [(u64, u64)]) {
    for index in 1..entries.len() {
        let (entry, mut hole) = (entries[index], index);
        while hole > 0 && entries[hole - 1].0 > entry.0 {
            entries[hole] = entries[hole - 1];
            hole -= 1;
        }
        entries[hole] = entry;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn elements_are_preserved_as_the_vector_grows() {
        let vector = SegmentedVec::<AtomicU64>::default();
        assert!(vector.get(0).is_none());
        for i in 0..10_000 {
            vector.get_or_allocate(i).store(i as u64 + 1, Ordering::Relaxed);
        }
        for i in 0..10_000 {
            assert_eq!(vector.get(i).unwrap().load(Ordering::Relaxed), i as u64 + 1);
        }
        assert!(vector.get(1 << 20).is_none());
    }

    #[test]
    fn every_key_is_found_again_when_the_table_outgrows_its_first_level() {
        let table = LeveledHashTable::for_keys(10);
        let key = |i: u64| i.wrapping_mul(0x9e37_79b9_7f4a_7c15).max(1);
        for i in 1..5_000 {
            table.insert(key(i), i);
        }
        for i in 1..5_000 {
            assert_eq!(table.slot(key(i)).unwrap().value(), i);
        }
        assert!(table.slot(key(5_000)).is_none());
        let mut expected: Vec<_> = (1..5_000).map(|i| (key(i), i)).collect();
        expected.sort_unstable();
        assert_eq!(table.sorted_entries(), expected);
    }

    #[test]
    fn find_visits_every_value_of_a_duplicate_key() {
        let table = LeveledHashTable::for_keys(10);
        table.insert(9, 1);
        table.insert(9, 2);
        let found: Result<_, ()> = table.find(9, |value| Ok((value == 2).then_some(value)));
        assert_eq!(found, Ok(Some(2)));
        let found: Result<Option<u64>, ()> = table.find(9, |_| Ok(None));
        assert_eq!(found, Ok(None));
    }
}
