//! A process's copy of the key set, and its synchronization with the key store.

use crate::{KeySet, KeyStore, StoreError};
use arc_swap::ArcSwapOption;
use std::collections::BTreeSet;
use std::fmt;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::sync::{Arc, Mutex, MutexGuard, OnceLock, PoisonError};

/// In Base64, this stays below Vault's default limit of 1 MiB per entry.
const OBJECT_BYTES_MAX: usize = 512 << 10;

/// The key set in memory. Once it is loaded, an outage of the store affects no request. Every method that takes the
/// store's time blocks.
pub struct AccountKeys {
    store: Option<Arc<dyn KeyStore>>,
    /// The object that names the ledger's key set. Several ledgers can share a store.
    pointer_name: String,
    loaded: ArcSwapOption<KeySet>,
    generation: AtomicU64,
    /// The sets that [`Self::get`] has tried to load.
    attempted: Mutex<BTreeSet<u32>>,
    replace_copies: OnceLock<ReplaceCopies>,
}

/// Leaves no copy of the set with this id that is older than the store.
type ReplaceCopies = Box<dyn Fn(u32) -> Result<(), String> + Send + Sync>;

impl fmt::Debug for AccountKeys {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.debug_tuple("AccountKeys").field(&self.store).finish()
    }
}

impl AccountKeys {
    /// Loads nothing yet. `ledger` is a name that all copies of the ledger share.
    #[must_use]
    pub fn new(store: Option<Arc<dyn KeyStore>>, ledger: &str) -> Self {
        Self {
            store,
            pointer_name: format!("ledger-{ledger}"),
            loaded: ArcSwapOption::empty(),
            generation: AtomicU64::new(0),
            attempted: Mutex::default(),
            replace_copies: OnceLock::new(),
        }
    }

    /// Makes every destruction end with this call, and fail with it. Only the first one that is set counts.
    pub fn replace_copies_with(&self, replace: ReplaceCopies) {
        _ = self.replace_copies.set(replace);
    }

    /// The key store.
    ///
    /// # Errors
    /// [`StoreError::NotConfigured`].
    pub fn store(&self) -> Result<&dyn KeyStore, StoreError> {
        self.store.as_deref().ok_or(StoreError::NotConfigured)
    }

    /// The set in memory, if any.
    #[must_use]
    pub fn loaded(&self) -> Option<Arc<KeySet>> {
        self.loaded.load_full()
    }

    /// Increases whenever the set in memory changes.
    #[must_use]
    pub fn generation(&self) -> u64 {
        self.generation.load(Relaxed)
    }

    fn attempted(&self) -> MutexGuard<'_, BTreeSet<u32>> {
        self.attempted.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// The set with this id. The first call loads it if necessary; after a failure only [`Self::synchronize`] does.
    #[must_use]
    pub fn get(&self, id: u32) -> Option<Arc<KeySet>> {
        let loaded = || self.loaded().filter(|set| set.id() == id);
        loaded().or_else(|| {
            let mut attempted = self.attempted();
            if loaded().is_none() && attempted.insert(id) {
                self.install(KeySet::load(self.store.as_deref()?, id).ok()?);
            }
            loaded()
        })
    }

    fn install(&self, set: KeySet) {
        if !self.loaded().is_some_and(|it| it.has_same_keys(&set)) {
            self.loaded.store(Some(Arc::new(set)));
            self.generation.fetch_add(1, Relaxed);
        }
    }

    /// Whether the store yields the key of any of these accounts. Without accounts, it only checks that the set exists.
    ///
    /// # Errors
    /// [`StoreError`].
    pub fn stores_any(&self, id: u32, accounts: &[u128]) -> Result<bool, StoreError> {
        let store = self.store()?;
        KeySet::stores_any(store, id, accounts).map_err(|reason| StoreError::new(store, reason))
    }

    /// Creates a new set in the store, and returns its id.
    ///
    /// # Errors
    /// [`StoreError`].
    pub fn create(&self) -> Result<u32, StoreError> {
        KeySet::create(self.store()?).map(|set| set.id())
    }

    /// The id of the set that some copy of this ledger has published.
    ///
    /// # Errors
    /// [`StoreError`].
    pub fn published_id(&self) -> Result<Option<u32>, StoreError> {
        let (store, name) = (self.store()?, &self.pointer_name);
        let parse = |bytes: Vec<u8>| {
            let id = u32::from_str_radix(String::from_utf8_lossy(&bytes).trim(), 16);
            id.or(Err(format!("object {name} is damaged")))
        };
        let id = store.read(name).and_then(|bytes| bytes.map(parse).transpose());
        id.map_err(|reason| StoreError::new(store, reason))
    }

    /// Loads the published set, if there is a store and it has one. It tells a ledger that was restored to a time
    /// before privacy was enabled which accounts are erased.
    ///
    /// # Errors
    /// [`StoreError`].
    pub fn load_published(&self) -> Result<(), StoreError> {
        match self.store.as_ref().map(|_| self.published_id()).transpose()? {
            Some(Some(id)) => self.synchronize(id, &[], &[], false),
            _ => Ok(()),
        }
    }

    /// Loads a set without the keys of the `destroyed` and `unconfirmed` accounts. With `may_write`, it also destroys
    /// them in the store, even if a restore of the store has brought them back, and publishes the set.
    ///
    /// # Errors
    /// [`StoreError`]. The call can be repeated.
    pub fn synchronize(
        &self,
        id: u32,
        destroyed: &[u128],
        unconfirmed: &[u128],
        may_write: bool,
    ) -> Result<(), StoreError> {
        let store = self.store()?;
        let mut set = KeySet::load(store, id)?;
        let written = set.destroy(
            destroyed,
            unconfirmed,
            may_write.then_some(store),
            OBJECT_BYTES_MAX,
        );
        self.install(set);
        if may_write && self.published_id().ok() != Some(Some(id)) {
            let published = store.write(&self.pointer_name, format!("{id:08x}\n").as_bytes());
            published.map_err(|reason| StoreError::new(store, reason))?;
        }
        written?;
        match self
            .replace_copies
            .get()
            .filter(|_| may_write && !unconfirmed.is_empty())
        {
            Some(replace) => replace(id).map_err(|reason| StoreError::new(store, reason)),
            None => Ok(()),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::DirectoryStore;

    /// Fails every change from the one with this number on, either before or after it takes effect.
    #[derive(Debug)]
    struct Crashing(DirectoryStore, AtomicU64);

    impl Crashing {
        fn step(&self, change: impl FnOnce() -> Result<(), String>) -> Result<(), String> {
            let survive = || self.1.try_update(Relaxed, Relaxed, |left| left.checked_sub(1));
            survive().or(Err("crash"))?;
            change()?;
            survive().map(drop).or(Err("crash".to_owned()))
        }
    }

    impl KeyStore for Crashing {
        fn describe(&self) -> String {
            self.0.describe()
        }

        fn read(&self, name: &str) -> Result<Option<Vec<u8>>, String> {
            self.0.read(name)
        }

        fn write(&self, name: &str, bytes: &[u8]) -> Result<(), String> {
            self.step(|| self.0.write(name, bytes))
        }

        fn purge(&self, name: &str) -> Result<(), String> {
            self.step(|| self.0.purge(name))
        }
    }

    #[test]
    fn a_crash_at_any_step_of_a_destruction_loses_no_other_key() {
        let directory = tempfile::tempdir().unwrap();
        let open = |steps| {
            let store = Crashing(
                DirectoryStore::new(directory.path().into()),
                AtomicU64::new(steps),
            );
            AccountKeys::new(Some(Arc::new(store)), "test")
        };
        let id = open(u64::MAX).create().unwrap();
        let original = open(0).get(id).unwrap();
        let mut crashes = 0;
        for steps in 0..16 {
            let erased: Vec<u128> = (0..3).map(|it| 3 * u128::from(steps) + it).collect();
            crashes += u32::from(open(steps).synchronize(id, &[], &erased, true).is_err());
            let after_crash = open(0).get(id).unwrap();
            open(u64::MAX).synchronize(id, &[], &erased, true).unwrap();
            let after_retry = open(0).get(id).unwrap();
            assert!(erased.iter().all(|it| after_retry.keys(&[*it])[0].is_none()));
            for other in erased[2] + 1..200 {
                assert!(original.keys(&[other])[0].is_some());
                assert_eq!(after_crash.keys(&[other])[0], original.keys(&[other])[0]);
                assert_eq!(after_retry.keys(&[other])[0], original.keys(&[other])[0]);
            }
        }
        assert!((8..16).contains(&crashes), "{crashes}");
    }

    #[test]
    fn a_reader_destroys_keys_only_in_its_own_memory() {
        let directory = tempfile::tempdir().unwrap();
        let open = || {
            AccountKeys::new(
                Some(Arc::new(DirectoryStore::new(directory.path().into()))),
                "test",
            )
        };
        let (reader, id) = (open(), open().create().unwrap());
        reader.synchronize(id, &[1], &[2], false).unwrap();
        assert!([1, 2].iter().all(|it| reader.get(id).unwrap().is_destroyed(*it)));
        assert!(![1, 2].iter().any(|it| open().get(id).unwrap().is_destroyed(*it)));
        assert_eq!(reader.published_id(), Ok(None));
        assert_eq!(reader.stores_any(id, &[1]), Ok(true));
        open().synchronize(id, &[1], &[], true).unwrap();
        assert_eq!(reader.stores_any(id, &[1]), Ok(false));
        assert_eq!(reader.stores_any(id, &[1, 2]), Ok(true));
    }
}
