//! An immutable multimap from the keys of spellings to terms.

use super::bloom::BloomFilter;

const BATCH: usize = 16;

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
            let (mut present, mut count) = ([0; BATCH], 0);
            for &key in keys {
                present[count] = key;
                count += usize::from(self.keys.may_contain(key.into()));
            }
            let mut buckets = [&self.entries[..0]; BATCH];
            for (entries, &key) in buckets.iter_mut().zip(&present[..count]) {
                let index = bucket(key, self.starts.len() - 1);
                *entries = &self.entries[self.starts[index] as usize..self.starts[index + 1] as usize];
                std::hint::black_box(entries.first().copied());
            }
            for (entries, &key) in buckets.iter().zip(&present[..count]) {
                ids.extend(entries.iter().filter(|entry| entry.0 == key).map(|entry| entry.1));
            }
        }
    }
}

fn bucket(key: u32, count: usize) -> usize {
    ((u64::from(key) * count as u64) >> 32) as usize
}
