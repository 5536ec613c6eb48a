//! The keys of all accounts, and their objects in the key store.
//!
//! A salted hash of an account's id selects one of 256 trees and a leaf in it.
//! Every version of a tree yields the same key for each account that is not destroyed, so no crash and no lost update
//! can cost anybody else their key.

use crate::objects::{Object, Salt};
use crate::tree::{HEIGHT, Seed, Tree};
use crate::{KeyStore, StoreError};
use aws_lc_rs::hmac;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::{PoisonError, RwLock};

const TREES: usize = 1 << (64 - HEIGHT);
/// How many requests to the store run at once when a whole set is read or created.
const CONCURRENT_REQUESTS_MAX: usize = 8;
/// A key that is not cached costs 56 hashes. This many fill a table of 200 MB.
const CACHED_KEYS_MAX: usize = 3_500_000;
const CACHED_KEY_BYTES: usize = 100;

/// The keys of all accounts, except the destroyed ones.
pub struct KeySet {
    id: u32,
    salt: Salt,
    leaf_hash: hmac::Key,
    trees: Vec<Tree>,
    cache: RwLock<foldhash::HashMap<u128, Option<Seed>>>,
}

pub(crate) fn random<const N: usize>() -> [u8; N] {
    let mut bytes = [0; N];
    aws_lc_rs::rand::fill(&mut bytes).expect("the system's random generator works");
    bytes
}

fn object_name(id: u32, tree: usize) -> String {
    format!("{}{tree:02x}", KeySet::object_prefix(id))
}

/// Runs a request for every tree, and returns the results in order.
///
/// The first runs alone, so that a store that is down or rejects the login is tried once. The others run in rounds,
/// so that none starves under a rate limit.
fn map_trees<T: Send>(request: impl Fn(usize) -> Result<T, String> + Sync) -> Result<Vec<T>, String> {
    let request = &request;
    let mut results = vec![request(0)?];
    while results.len() < TREES {
        let round = (results.len()..TREES).take(CONCURRENT_REQUESTS_MAX);
        let finished: Result<Vec<T>, String> = std::thread::scope(|scope| {
            let threads: Vec<_> = round.map(|index| scope.spawn(move || request(index))).collect();
            threads
                .into_iter()
                .map(|it| it.join().expect("a request does not panic"))
                .collect()
        });
        results.extend(finished?);
    }
    Ok(results)
}

impl KeySet {
    fn new(id: u32, salt: Salt, trees: Vec<Tree>) -> Self {
        Self {
            id,
            salt,
            leaf_hash: hmac::Key::new(hmac::HMAC_SHA256, &salt),
            trees,
            cache: RwLock::default(),
        }
    }

    /// What the names of all of a set's objects begin with.
    #[must_use]
    pub fn object_prefix(id: u32) -> String {
        format!("{id:08x}-")
    }

    /// Creates a set with a random id in the store.
    pub(crate) fn create(store: &dyn KeyStore) -> Result<Self, StoreError> {
        let trees = (0..TREES).map(|_| Tree::new(random())).collect();
        let set = Self::new(u32::from_le_bytes(random()).max(1), random(), trees);
        let written = match store.read(&object_name(set.id, 0)) {
            Ok(None) => map_trees(|index| {
                Object::root(store, object_name(set.id, index)).create(&set.salt, &set.trees[index])
            }),
            Ok(Some(_)) => Err("the new key set's id is taken; try again".to_owned()),
            Err(reason) => Err(reason),
        };
        written.map_err(|reason| StoreError::new(store, reason))?;
        // Reading back only now waits for a lagging replica once, instead of once per object.
        match Self::load(store, set.id)?.has_same_keys(&set) {
            true => Ok(set),
            false => Err(StoreError::new(
                store,
                "the key set differs from what was written".to_owned(),
            )),
        }
    }

    /// Reads the first tree, and those of the accounts.
    pub(crate) fn stores_any(store: &dyn KeyStore, id: u32, accounts: &[u128]) -> Result<bool, String> {
        let read = |index: usize| Object::root(store, object_name(id, index)).read();
        let locator = Self::new(id, read(0)?.0, Vec::new());
        let mut leaves = BTreeMap::<usize, Vec<u64>>::new();
        for account in accounts {
            let (index, leaf) = locator.locate(*account);
            leaves.entry(index).or_default().push(leaf);
        }
        for (index, leaves) in leaves {
            let (_, tree) = read(index)?;
            if leaves.into_iter().any(|leaf| !tree.is_punctured(leaf)) {
                return Ok(true);
            }
        }
        Ok(false)
    }

    pub(crate) fn load(store: &dyn KeyStore, id: u32) -> Result<Self, StoreError> {
        let objects = map_trees(|index| Object::root(store, object_name(id, index)).read());
        let objects = objects.map_err(|reason| StoreError::new(store, reason))?;
        let (salt, _) = objects[TREES - 1];
        let trees = objects.into_iter().map(|(_, tree)| tree).collect();
        Ok(Self::new(id, salt, trees))
    }

    /// Destroys keys in memory, and in the store if one is given. The trees of `unconfirmed` are rewritten even
    /// if they are already punctured, because an earlier attempt may have stopped in between. All the accounts'
    /// trees are purged, so that an earlier version that was missed does not stay.
    pub(crate) fn destroy(
        &mut self,
        accounts: &[u128],
        unconfirmed: &[u128],
        store: Option<&dyn KeyStore>,
        object_bytes_max: usize,
    ) -> Result<(), StoreError> {
        let mut changed: BTreeSet<usize> = unconfirmed.iter().map(|id| self.locate(*id).0).collect();
        let mut punctured = BTreeSet::new();
        for account in accounts.iter().chain(unconfirmed) {
            let (index, leaf) = self.locate(*account);
            punctured.insert(index);
            changed.extend(self.trees[index].puncture(leaf).then_some(index));
        }
        self.cache = RwLock::default();
        let Some(store) = store else {
            return Ok(());
        };
        let written = punctured.into_iter().try_for_each(|index| {
            let object = Object::root(store, object_name(self.id, index));
            match changed.contains(&index) {
                true => object.replace(&self.salt, &self.trees[index], object_bytes_max),
                false => object.purge(),
            }
        });
        written.map_err(|reason| StoreError::new(store, reason))
    }

    /// Whether both sets yield the same keys.
    pub(crate) fn has_same_keys(&self, other: &Self) -> bool {
        self.id == other.id && self.trees == other.trees
    }

    /// The set's id, which every ciphertext records.
    #[must_use]
    pub fn id(&self) -> u32 {
        self.id
    }

    /// The account's tree and leaf.
    fn locate(&self, account: u128) -> (usize, u64) {
        let hash = hmac::sign(&self.leaf_hash, &account.to_le_bytes());
        let position = u64::from_le_bytes(hash.as_ref().as_chunks().0[0]);
        ((position >> HEIGHT) as usize, position & ((1 << HEIGHT) - 1))
    }

    /// Whether the account's key no longer exists.
    #[must_use]
    pub fn is_destroyed(&self, account: u128) -> bool {
        let (index, leaf) = self.locate(account);
        self.trees[index].is_punctured(leaf)
    }

    /// How many keys no longer exist. Of two versions of a set, the later one has more.
    #[must_use]
    pub fn destroyed_count(&self) -> usize {
        self.trees.iter().map(Tree::punctured_count).sum()
    }

    /// The key of each account, unless it is destroyed.
    pub(crate) fn keys(&self, accounts: &[u128]) -> Vec<Option<Seed>> {
        let cache = self.cache.read().unwrap_or_else(PoisonError::into_inner);
        let cached: Vec<_> = accounts.iter().map(|id| cache.get(id).copied()).collect();
        drop(cache);
        let missing = accounts.iter().zip(&cached).filter(|(_, key)| key.is_none());
        let missing: BTreeSet<u128> = missing.map(|(id, _)| *id).collect();
        metrics::Cache::AccountKeys.count_many(accounts.len() - missing.len(), missing.len());
        let derived = if missing.is_empty() {
            BTreeMap::new()
        } else {
            self.derive_and_cache(missing)
        };
        accounts
            .iter()
            .zip(cached)
            .map(|(id, key)| key.unwrap_or_else(|| derived[id]))
            .collect()
    }

    fn derive_and_cache(&self, accounts: BTreeSet<u128>) -> BTreeMap<u128, Option<Seed>> {
        let leaves = accounts.iter().map(|id| self.locate(*id));
        let leaves: Vec<_> = leaves.map(|(index, leaf)| (&self.trees[index], leaf)).collect();
        let derived: BTreeMap<_, _> = accounts.into_iter().zip(Tree::derive_each(&leaves)).collect();
        let mut cache = self.cache.write().unwrap_or_else(PoisonError::into_inner);
        if cache.len() >= CACHED_KEYS_MAX.min(budget::cache_bytes(25) / CACHED_KEY_BYTES) {
            // A seed is random, so this evicts a random quarter.
            let victims = random::<1>()[0] % 4;
            cache.retain(|_, seed| seed.is_some_and(|it| it[0] % 4 != victims));
        }
        cache.extend(&derived);
        derived
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};

    #[test]
    fn trees_keep_their_order_and_a_failure_ends_the_requests_after_its_round() {
        assert_eq!(map_trees(Ok).unwrap(), (0..TREES).collect::<Vec<_>>());
        for (failing, expected_requests) in [(0, 1), (1, 1 + CONCURRENT_REQUESTS_MAX), (TREES - 1, TREES)] {
            let requests = AtomicUsize::new(0);
            let result = map_trees(|index| {
                requests.fetch_add(1, Relaxed);
                (index != failing)
                    .then_some(index)
                    .ok_or_else(|| "down".to_owned())
            });
            assert!(result.is_err());
            assert_eq!(requests.into_inner(), expected_requests);
        }
    }
}
