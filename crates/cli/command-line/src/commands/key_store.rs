//! The option with which a command names the store of the account keys.

use account_keys::KeyStore;
use anyhow::{Context, Result};
use clap::Args;
use node::MetadataCipher;
use std::collections::BTreeMap;
use std::sync::Arc;
use storage::KeyRing;

/// Where the account keys are.
#[derive(Debug, Args)]
pub struct KeyStoreArgs {
    /// The store of the account keys: a directory, or https://HOST:PORT/MOUNT/NAME in Vault. SHANRAQ_VAULT_TOKEN_FILE and
    /// SHANRAQ_VAULT_CA_FILE name Vault's credentials. Default: `account-keys` beside the key file.
    #[arg(long, value_name = "LOCATION", env = "SHANRAQ_KEY_STORE")]
    pub key_store: Option<String>,
}

impl KeyStoreArgs {
    /// Validates the location, without contacting the store.
    pub fn open(&self) -> Result<Option<Arc<dyn KeyStore>>> {
        let store = self
            .key_store
            .as_deref()
            .map(|location| key_providers::open_key_store(location, BTreeMap::new()));
        store.transpose().context("--key-store")
    }

    /// Chooses the default store beside the key file, if there is one and no other is named.
    pub fn or_beside(&self, key_file: &std::path::Path) -> Self {
        let default = account_keys::DirectoryStore::beside(key_file);
        let default = default.exists().then(|| default.display().to_string());
        Self {
            key_store: self.key_store.clone().or(default),
        }
    }

    /// Overrides the location in a node's configuration.
    pub fn apply_to(&self, config: &mut server::config::Config) {
        if let Some(location) = &self.key_store {
            config
                .privacy
                .get_or_insert_default()
                .key_store
                .clone_from(location);
        }
    }

    /// A cipher for reading blocks without a node.
    pub fn cipher(&self, keys: KeyRing) -> Result<MetadataCipher> {
        Ok(cipher_with(keys, self.open()?))
    }
}

/// Like [`KeyStoreArgs::cipher`], for the store of a node's configuration.
pub fn cipher_with(keys: KeyRing, store: Option<Arc<dyn KeyStore>>) -> MetadataCipher {
    let cipher = MetadataCipher::new(keys, store);
    if let Err(error) = cipher.account_keys().load_published() {
        eprintln!("warning: {error}");
    }
    cipher
}
