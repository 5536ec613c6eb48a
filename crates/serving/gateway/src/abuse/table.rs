//! A bounded table of per-client records that evicts old and excess entries.
//!
//! The table has two generations. An entry moves to the young one when it is updated, and the old one is
//! dropped as a whole. An attacker therefore cannot exhaust memory, and eviction needs no scan.

use std::collections::HashMap;
use std::hash::Hash;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Mutex, PoisonError};

/// The maximum number of records per generation.
const RECORDS_MAX: usize = 10_000;
/// The maximum age of a generation. No rule has a longer window or block time.
const GENERATION_S: u64 = 600;

pub(crate) struct ClientTable<K, R> {
    /// Lets readers skip the lock while the table is empty.
    has_entries: AtomicBool,
    generations: Mutex<Generations<K, R>>,
}

struct Generations<K, R> {
    young_since_s: u64,
    young: HashMap<K, Entry<R>>,
    old: HashMap<K, Entry<R>>,
}

#[derive(Default)]
struct Entry<R> {
    record: R,
    blocked_until_s: u64,
}

impl<K, R> Default for ClientTable<K, R> {
    fn default() -> Self {
        Self {
            has_entries: AtomicBool::new(false),
            generations: Mutex::new(Generations {
                young_since_s: 0,
                young: HashMap::new(),
                old: HashMap::new(),
            }),
        }
    }
}

impl<K: Hash + Eq + Clone, R: Default> ClientTable<K, R> {
    /// Updates a record with `add`. If that reports abuse and the client is not blocked yet, blocks it for
    /// `block_s` and returns true.
    pub(crate) fn record(&self, key: K, at_s: u64, block_s: u64, add: impl FnOnce(&mut R) -> bool) -> bool {
        self.has_entries.store(true, Ordering::Relaxed);
        let mut generations = self.generations.lock().unwrap_or_else(PoisonError::into_inner);
        let entry = generations.entry(key, at_s);
        if !add(&mut entry.record) || entry.blocked_until_s > at_s {
            return false;
        }
        *entry = Entry {
            record: R::default(),
            blocked_until_s: at_s + block_s,
        };
        true
    }

    /// Changes a client's record, if it has one.
    pub(crate) fn update_existing(&self, key: &K, update: impl FnOnce(&mut R)) {
        self.with_entry(key, |entry| update(&mut entry.record));
    }

    /// The seconds remaining in a client's block.
    pub(crate) fn remaining_block_s(&self, key: &K, at_s: u64) -> Option<u64> {
        let blocked_until_s = self.with_entry(key, |entry| entry.blocked_until_s)?;
        blocked_until_s.checked_sub(at_s).filter(|left| *left > 0)
    }

    fn with_entry<T>(&self, key: &K, visit: impl FnOnce(&mut Entry<R>) -> T) -> Option<T> {
        if !self.has_entries.load(Ordering::Relaxed) {
            return None;
        }
        let mut generations = self.generations.lock().unwrap_or_else(PoisonError::into_inner);
        let Generations { young, old, .. } = &mut *generations;
        young.get_mut(key).or_else(|| old.get_mut(key)).map(visit)
    }
}

impl<K: Hash + Eq + Clone, R: Default> Generations<K, R> {
    fn entry(&mut self, key: K, at_s: u64) -> &mut Entry<R> {
        if self.young.len() >= RECORDS_MAX || at_s.saturating_sub(self.young_since_s) > GENERATION_S {
            self.old = std::mem::take(&mut self.young);
            self.young_since_s = at_s;
        }
        let Self { young, old, .. } = self;
        young
            .entry(key)
            .or_insert_with_key(|key| old.remove(key).unwrap_or_default())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn trips_on_third(count: &mut u32) -> bool {
        *count += 1;
        *count >= 3
    }

    #[test]
    fn an_abusive_client_is_detected_once_and_blocked_temporarily() {
        let table = ClientTable::<u32, u32>::default();
        assert_eq!(table.remaining_block_s(&1, 0), None);
        let detected: Vec<u64> = (0..30)
            .filter(|time| table.record(1, *time, 10, trips_on_third))
            .collect();
        assert_eq!(detected, [2, 12, 22]);
        assert_eq!(
            (table.remaining_block_s(&1, 25), table.remaining_block_s(&1, 32)),
            (Some(7), None)
        );
        assert_eq!(
            table.remaining_block_s(&2, 25),
            None,
            "other clients are not blocked"
        );
    }

    #[test]
    fn memory_is_bounded_and_active_clients_are_retained() {
        let table = ClientTable::<u32, u32>::default();
        for key in 1..100_000 {
            table.record(key, 5, 10, |_| false);
            table.record(0, 5, 10, |count| {
                *count += 1;
                false
            });
        }
        table.update_existing(&0, |count| assert_eq!(*count, 99_999));
        let generations = table.generations.lock().unwrap();
        assert!(generations.young.len() + generations.old.len() <= 2 * RECORDS_MAX);
    }
}
