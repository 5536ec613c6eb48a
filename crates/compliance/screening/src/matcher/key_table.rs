//! An immutable multimap from the keys of spellings to terms.

use super::spelling::Joining;

/// A key, the id of a term that has it, and how that term is joined.
pub(super) type KeyEntry = (u32, u32, Joining);

pub(super) struct KeyTable {
    /// The entries, sorted by key, with single words first.
    entries: Vec<KeyEntry>,
    /// Where each equal share of the key space starts in `entries`. A binary search would miss the cache more often.
    starts: Vec<usize>,
}

impl KeyTable {
    pub fn new(mut entries: Vec<KeyEntry>) -> Self {
        entries.sort_unstable_by_key(|entry| (entry.0, entry.2 != Joining::Single));
        entries.shrink_to_fit();
        let count = entries.len() / 8 + 1;
        let start = |index| entries.partition_point(|entry| bucket(entry.0, count) < index);
        let starts = (0..=count).map(start).collect();
        Self { entries, starts }
    }

    /// The entries with this key. Single words precede joined ones.
    pub fn get(&self, key: u32) -> impl Iterator<Item = KeyEntry> {
        let index = bucket(key, self.starts.len() - 1);
        let entries = &self.entries[self.starts[index]..self.starts[index + 1]];
        // A frequent key makes its bucket long.
        let start = entries.partition_point(|entry| entry.0 < key);
        entries[start..]
            .iter()
            .copied()
            .take_while(move |entry| entry.0 == key)
    }
}

fn bucket(key: u32, count: usize) -> usize {
    ((u64::from(key) * count as u64) >> 32) as usize
}
