//! A key for every account, which can be destroyed without touching any other.
//!
//! A [`KeySet`] derives the keys from a few secret seeds, so using a key writes nothing. Destroying one replaces a seed
//! with those descendants that do not lead to it. The seeds exist only in a [`KeyStore`] and in its replaceable copy,
//! never in the journal. Text is encrypted under its accounts' keys together with a data key, so neither the
//! store nor the data key opens it alone.
//!
//! The crate must not know the ledger, or decide which keys to destroy.
//!
//! # File map
//!
//! - The tree of seeds: `tree.rs`. Each account's key: `key_set.rs`.
//! - Encrypting text: `cipher.rs`. Storing the seeds: `store.rs`.

#![deny(missing_docs)]

mod cipher;
mod key_set;
mod loaded;
mod objects;
mod store;
mod tree;

pub use cipher::{ACCOUNTS_MAX, AccountCipher, AccountText, Header, UNREADABLE};
pub use key_set::KeySet;
pub use loaded::AccountKeys;
pub use store::{CredentialState, DEFAULT_DIRECTORY, DirectoryStore, KeyStore, StoreError};
