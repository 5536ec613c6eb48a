//! An immutable multimap from the keys of spellings to terms.

use super::bloom::BloomFilter;
use super::{Positions, positions};

const BATCH: usize = 32;

pub(super) struct KeyTable {
    /// Each key with the id of a term that has it, sorted.
    entries: Vec<(u32, u32)>,
    /// Where each equal share of the key space starts in `entries`. A binary search would miss the cache more often.
    starts: Vec<u32>,
    keys: BloomFilter,
}

impl KeyTable {
    pub fn new(mut entries: Vec<(u32, u32)>) -> Self {
        entries.sort_unstable();
        entries.dedup();
        entries.shrink_to_fit();
        let mut keys = BloomFilter::with_capacity(entries.chunk_by(|left, right| left.0 == right.0).count());
        let (count, mut starts) = (entries.len() / 4 + 1, Vec::new());
        for (&(key, _), position) in entries.iter().zip(0..) {
            keys.insert(key.into());
            starts.resize(bucket(key, count) + 1, position);
        }
        starts.resize(count + 1, entries.len() as u32);
        Self {
            entries,
            starts,
            keys,
        }
    }

    /// Adds the ids of the terms that have these keys. Each step covers many keys, so that their cache misses overlap.
    pub fn find(&self, keys: &[u32], ids: &mut Vec<u32>) {
        for keys in keys.chunks(BATCH) {
            // A store whose address depended on the filter would make each lookup wait for the one before.
            let known = keys.iter().rev().fold(0, |set, &key| {
                set << 1 | Positions::from(self.keys.may_contain(key.into()))
            });
            if known == 0 {
                continue;
            }
            let present = || positions(known).map(|index| keys[index]);
            let mut buckets = [&self.entries[..0]; BATCH];
            for (entries, key) in buckets.iter_mut().zip(present()) {
                let index = bucket(key, self.starts.len() - 1);
                *entries = &self.entries[self.starts[index] as usize..self.starts[index + 1] as usize];
                std::hint::black_box(entries.first().copied());
            }
            for (entries, key) in buckets.iter().zip(present()) {
                ids.extend(entries.iter().filter(|entry| entry.0 == key).map(|entry| entry.1));
            }
        }
    }
}

fn bucket(key: u32, count: usize) -> usize {
    ((u64::from(key) * count as u64) >> 32) as usize
}
