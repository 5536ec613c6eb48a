//! File system abstraction ([`Storage`], [`StorageFile`]) and data encryption keys ([`KeyRing`]).
//!
//! Higher layers reach the disk only through these traits, so that the simulator can tear writes, flip bits
//! and fill the disk underneath production code. This crate must not depend on the contents of the files.
//!
//! # File map
//!
//! - The disk interface: `fs.rs`. The format of API keys: `access_key.rs`.
//! - Data keys: `keys.rs`. Their file: `key_file.rs`. Reloading them: `key_ring.rs`.

mod access_key;
mod fs;
mod key_file;
mod key_ring;
#[cfg(test)]
mod key_ring_tests;
mod keys;
mod proof;
mod read_only;

pub use access_key::{
    StoredAccessKey, access_mac, derive_access_mac_key, generate_access_key, split_access_key,
};
pub use fs::{DirectoryLock, FileSystem, Storage, StorageFile};
pub use key_file::{KeyFile, KeyState, ProviderSettings, StoredKey};
pub use key_ring::{Derived, KeyRing, KeyRingStatus, KeyStatus, KeyUnwrapper, set_key_unwrapper};
pub use keys::{DataKey, KeyError, KeyId, NONCE_BYTES, Nonce, TAG_BYTES, hex};
pub use proof::{first_administrator_proofs, member_proofs, monitor_keys, recovery_proofs};
pub use read_only::ReadOnlyFileSystem;
