//! A bounded map that holds no text: its keys are hashes under a secret key, so nobody can craft a collision.
//!
//! Each shard has two generations. When the young one is full it replaces the old one, and an entry that was not used
//! in between is gone.

use foldhash::HashMap;
use siphasher::sip128::SipHasher13;
use std::sync::{Mutex, MutexGuard, PoisonError};

const SHARDS: usize = 64;

/// A value that can be cached.
pub(crate) trait Cached: Clone {
    /// The memory that it owns outside the table.
    fn heap_bytes(&self) -> usize;
}

impl Cached for () {
    fn heap_bytes(&self) -> usize {
        0
    }
}

#[derive(Clone, Copy, PartialEq, Eq, Hash)]
pub(crate) struct Key(u64, u64);

struct Shard<V> {
    young: HashMap<Key, V>,
    old: HashMap<Key, V>,
    young_bytes: usize,
}

pub(crate) struct Cache<V> {
    secret: (u64, u64),
    generation_bytes_max: usize,
    shards: [Mutex<Shard<V>>; SHARDS],
}

impl<V: Cached> Cache<V> {
    pub fn new(secret: [u8; 16], bytes_max: usize) -> Self {
        let shard = |_| {
            Mutex::new(Shard {
                young: HashMap::default(),
                old: HashMap::default(),
                young_bytes: 0,
            })
        };
        Self {
            secret: SipHasher13::new_with_key(&secret).keys(),
            generation_bytes_max: bytes_max / SHARDS / 2,
            shards: std::array::from_fn(shard),
        }
    }

    /// `kind` tells the uses of one text apart.
    pub fn key(&self, kind: u8, text: &str) -> Key {
        let hash = SipHasher13::new_with_keys(self.secret.0, self.secret.1).hash(text.as_bytes());
        Key(hash.h1, hash.h2 ^ u64::from(kind))
    }

    fn shard(&self, key: Key) -> MutexGuard<'_, Shard<V>> {
        self.shards[key.0 as usize % SHARDS]
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
    }

    pub fn get(&self, key: Key) -> Option<V> {
        let mut shard = self.shard(key);
        if let Some(value) = shard.young.get(&key) {
            return Some(value.clone());
        }
        let value = shard.old.remove(&key)?;
        drop(shard);
        self.insert(key, value.clone());
        Some(value)
    }

    pub fn insert(&self, key: Key, value: V) {
        // A table is at most seven eighths full, and has a control byte for each slot.
        let bytes = size_of::<(Key, V)>() * 5 / 4 + value.heap_bytes();
        let shard = &mut *self.shard(key);
        if shard.young_bytes + bytes > self.generation_bytes_max {
            std::mem::swap(&mut shard.young, &mut shard.old);
            shard.young.clear();
            shard.young_bytes = 0;
        }
        shard.young_bytes += bytes;
        shard.young.insert(key, value);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_entry_in_use_survives_a_flood_that_the_cache_cannot_hold() {
        let cache = Cache::new([7; 16], 16_000);
        let keys: Vec<Key> = (0..10_000)
            .map(|number| cache.key(0, &number.to_string()))
            .collect();
        for key in &keys {
            cache.insert(*key, ());
            assert!(cache.get(keys[0]).is_some());
        }
        assert!(keys.iter().rev().filter_map(|key| cache.get(*key)).count() <= 1_000);
        assert!(cache.get(cache.key(1, "0")).is_none());
    }
}
