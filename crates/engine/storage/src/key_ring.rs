//! The key ring: a process's unwrapped data keys, shared by all its components and replaced on a reload.
//!
//! A ring never loses a key, and a key never changes. Only loading and reloading call a key provider, and
//! using a key takes no lock.

use crate::keys::decode_hex_key;
use crate::{DataKey, KeyError, KeyFile, KeyId, KeyState, ProviderSettings, Storage, StoredKey};
use arc_swap::{ArcSwap, ArcSwapOption, Guard};
use std::collections::BTreeMap;
use std::fmt;
use std::ops::Deref;
use std::path::Path;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, OnceLock};

/// Unwraps one key with the given provider. It may block on the network.
pub type KeyUnwrapper = fn(&ProviderSettings, &str) -> Result<[u8; 32], KeyError>;

static UNWRAPPER: OnceLock<KeyUnwrapper> = OnceLock::new();

/// Lets this process read wrapped keys. The providers live in another crate, which keeps network clients out
/// of the ledger's core. Only the first call has an effect.
pub fn set_key_unwrapper(unwrapper: KeyUnwrapper) {
    UNWRAPPER.get_or_init(|| unwrapper);
}

/// A handle to the data keys. All clones see a reload.
#[derive(Clone, Debug)]
pub struct KeyRing(Arc<SharedKeys>);

#[derive(Debug)]
struct SharedKeys {
    loaded: ArcSwap<LoadedKeys>,
    /// Incremented after `loaded` is replaced.
    generation: AtomicU64,
    reload_error: ArcSwapOption<String>,
    reload_lock: Mutex<()>,
}

#[derive(Debug)]
struct LoadedKeys {
    file: KeyFile,
    current: Arc<DataKey>,
    keys: BTreeMap<KeyId, Arc<DataKey>>,
}

/// What a key ring holds, without any secret.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct KeyRingStatus {
    /// `file`, `vault` or `pkcs11`.
    pub provider: String,
    /// In the order of their ids.
    pub keys: Vec<KeyStatus>,
    /// Why the last reload failed, if it did. The keys are then those of the last file that was accepted.
    pub reload_error: Option<String>,
}

/// One key of a [`KeyRingStatus`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct KeyStatus {
    pub id: KeyId,
    pub state: KeyState,
    /// See [`DataKey::fingerprint`].
    pub fingerprint: String,
}

impl LoadedKeys {
    fn unlock(file: &KeyFile) -> Result<Self, KeyError> {
        let unlock = |stored: &StoredKey| Ok((stored.id, Arc::new(unlock_key(&file.provider, stored)?)));
        let keys: BTreeMap<_, _> = file.keys.iter().map(unlock).collect::<Result<_, KeyError>>()?;
        Ok(Self {
            current: keys[&file.current().id].clone(),
            file: file.clone(),
            keys,
        })
    }

    fn require_kept_by(&self, replacement: &KeyFile) -> Result<(), KeyError> {
        for key in &self.file.keys {
            let change = match replacement.keys.iter().find(|other| other.id == key.id) {
                None => "drops",
                Some(other) if other.fingerprint != key.fingerprint => "alters",
                Some(other) if key.state == KeyState::DecryptOnly && other.state != key.state => {
                    "reactivates"
                }
                Some(_) => continue,
            };
            return Err(KeyError::Refused { id: key.id.0, change });
        }
        Ok(())
    }
}

fn unlock_key(provider: &ProviderSettings, stored: &StoredKey) -> Result<DataKey, KeyError> {
    let bytes = match (provider.is_file(), UNWRAPPER.get()) {
        (true, _) => decode_hex_key(&stored.material),
        (false, Some(unwrap)) => Some(unwrap(provider, &stored.material)?),
        (false, None) => {
            return Err(KeyError::Setting {
                name: "provider".to_owned(),
                reason: format!("this program does not support {}", provider.name).into(),
            });
        }
    };
    let key = bytes.map(|bytes| DataKey::new(stored.id, bytes));
    key.filter(|key| key.fingerprint() == stored.fingerprint)
        .ok_or(KeyError::Fingerprint(stored.id.0))
}

impl KeyRing {
    /// A ring of one key.
    #[must_use]
    pub fn new(key: DataKey) -> Self {
        Self::unlock(&KeyFile::new(&key)).expect("an unwrapped key matches its own fingerprint")
    }

    /// Unwraps the keys of a key file.
    ///
    /// # Errors
    /// [`KeyError::Provider`], [`KeyError::Setting`] or [`KeyError::Fingerprint`].
    pub fn unlock(file: &KeyFile) -> Result<Self, KeyError> {
        Ok(Self(Arc::new(SharedKeys {
            loaded: ArcSwap::from_pointee(LoadedKeys::unlock(file)?),
            generation: AtomicU64::new(0),
            reload_error: ArcSwapOption::empty(),
            reload_lock: Mutex::new(()),
        })))
    }

    /// Reads the key file, first creating it with a random key if it does not exist. Use this only when
    /// nothing has been encrypted yet; otherwise use [`KeyRing::read_file`].
    ///
    /// # Errors
    /// Same as [`KeyRing::read_file`], and [`KeyError::File`] if the file cannot be created.
    pub fn read_or_create(storage: &dyn Storage, path: &Path) -> Result<Self, KeyError> {
        let file_error = |source| KeyError::File {
            path: path.to_owned(),
            source,
        };
        if !storage.exists(path).map_err(file_error)? {
            let text = KeyFile::new(&DataKey::generate(KeyId(1))).to_text();
            storage.replace(path, text.as_bytes()).map_err(file_error)?;
        }
        Self::read_file(storage, path)
    }

    /// Reads an existing key file without modifying anything, and unwraps its keys.
    ///
    /// # Errors
    /// Those of [`KeyFile::read`] and [`KeyRing::unlock`].
    pub fn read_file(storage: &dyn Storage, path: &Path) -> Result<Self, KeyError> {
        Self::unlock(&KeyFile::read(storage, path)?)
    }

    /// Parses the contents of a key file, and unwraps its keys.
    ///
    /// # Errors
    /// A description of the problem.
    pub fn parse(text: &str) -> Result<Self, String> {
        Self::unlock(&KeyFile::parse(text)?).map_err(|error| error.to_string())
    }

    /// Replaces the keys with those of the key file, and returns whether the file had changed. It may block on
    /// the key provider, but users of the ring never wait for it.
    ///
    /// # Errors
    /// Those of [`KeyRing::read_file`], and [`KeyError::Refused`]. The ring is then unchanged.
    pub fn reload(&self, storage: &dyn Storage, path: &Path) -> Result<bool, KeyError> {
        let _lock = self.0.reload_lock.lock().expect("a reload does not panic");
        let result = KeyFile::read(storage, path).and_then(|file| {
            let loaded = self.0.loaded.load_full();
            if loaded.file == file {
                return Ok(false);
            }
            loaded.require_kept_by(&file)?;
            self.0.loaded.store(Arc::new(LoadedKeys::unlock(&file)?));
            self.0.generation.fetch_add(1, Ordering::Release);
            Ok(true)
        });
        let error = result.as_ref().err().map(|error| Arc::new(error.to_string()));
        self.0.reload_error.store(error);
        result
    }

    /// A number that changes with every reload that changes the ring.
    #[must_use]
    pub fn generation(&self) -> u64 {
        self.0.generation.load(Ordering::Acquire)
    }

    /// The key used to encrypt new data. Two calls may return different keys.
    #[must_use]
    pub fn current(&self) -> Arc<DataKey> {
        self.0.loaded.load().current.clone()
    }

    /// The key with the lowest id, for values that must not change with a rotation.
    #[must_use]
    pub fn oldest(&self) -> Arc<DataKey> {
        self.all_keys().swap_remove(0)
    }

    /// Every key, in the order of their ids.
    #[must_use]
    pub fn all_keys(&self) -> Vec<Arc<DataKey>> {
        self.0.loaded.load().keys.values().cloned().collect()
    }

    /// The keys whose proofs are accepted, the current one first.
    #[must_use]
    pub fn trusted_keys(&self) -> Vec<Arc<DataKey>> {
        let loaded = self.0.loaded.load();
        let states = [KeyState::Current, KeyState::Staged, KeyState::Previous];
        let stored = states.into_iter().flat_map(|state| loaded.file.keys_in(state));
        stored.map(|key| loaded.keys[&key.id].clone()).collect()
    }

    /// Looks up a key by id.
    ///
    /// # Errors
    /// [`KeyError::UnknownKey`].
    pub fn get(&self, id: KeyId) -> Result<Arc<DataKey>, KeyError> {
        let key = self.0.loaded.load().keys.get(&id).cloned();
        key.ok_or(KeyError::UnknownKey(id.0))
    }

    /// The provider, the keys and the outcome of the last reload.
    #[must_use]
    pub fn status(&self) -> KeyRingStatus {
        let loaded = self.0.loaded.load();
        let status = |key: &StoredKey| KeyStatus {
            id: key.id,
            state: key.state,
            fingerprint: key.fingerprint.clone(),
        };
        KeyRingStatus {
            provider: loaded.file.provider.name.clone(),
            keys: loaded.file.keys.iter().map(status).collect(),
            reload_error: self.0.reload_error.load().as_deref().cloned(),
        }
    }

    /// The [`KeyFile::revision`] of the loaded file.
    #[must_use]
    pub fn revision(&self) -> String {
        self.0.loaded.load().file.revision()
    }

    /// The loaded file with its keys unwrapped.
    #[must_use]
    pub fn to_plain_file(&self) -> KeyFile {
        let loaded = self.0.loaded.load();
        let plain = |key: &StoredKey| StoredKey::plain(&loaded.keys[&key.id], key.state);
        KeyFile {
            provider: ProviderSettings::file(),
            keys: loaded.file.keys.iter().map(plain).collect(),
            is_rotating: loaded.file.is_rotating,
        }
    }
}

/// A value that is computed from a key ring, and computed again on its first use after a reload.
pub struct Derived<T> {
    keys: KeyRing,
    derive: fn(&KeyRing) -> T,
    /// The value, with a generation that is at most that of the keys that it was computed from.
    cached: ArcSwap<(u64, T)>,
}

/// A short-lived reference to a [`Derived`] value.
struct DerivedGuard<T>(Guard<Arc<(u64, T)>>);

impl<T> Deref for DerivedGuard<T> {
    type Target = T;

    fn deref(&self) -> &T {
        &self.0.1
    }
}

impl<T> Derived<T> {
    /// Computes the value for the first time.
    pub fn new(keys: &KeyRing, derive: fn(&KeyRing) -> T) -> Self {
        Self {
            keys: keys.clone(),
            derive,
            cached: ArcSwap::from_pointee((keys.generation(), derive(keys))),
        }
    }

    /// The value for the keys that are loaded now.
    pub fn get(&self) -> impl Deref<Target = T> + use<T> {
        let (generation, cached) = (self.keys.generation(), self.cached.load());
        if cached.0 >= generation {
            return DerivedGuard(cached);
        }
        let fresh = Arc::new((generation, (self.derive)(&self.keys)));
        self.cached.store(fresh.clone());
        DerivedGuard(Guard::from_inner(fresh))
    }
}

impl<T> fmt::Debug for Derived<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Derived(..)")
    }
}
