//! Opens the store of the account keys: a directory, or a path in Vault's key/value secrets engine, version 2.

use crate::settings::{invalid, with_overrides};
use crate::vault::{self, Vault};
use account_keys::{DirectoryStore, KeyStore};
use data_encoding::BASE64;
use serde_json::json;
use std::collections::BTreeMap;
use std::fmt;
use std::path::Path;
use std::sync::Arc;
use storage::{KeyError, ProviderSettings};

/// `location` is a directory, or `https://HOST:PORT/MOUNT/NAME`. It does not contact the store.
///
/// # Errors
/// [`KeyError::Setting`].
pub fn open_key_store(
    location: &str,
    token_file: Option<&Path>,
    ca_file: Option<&Path>,
) -> Result<Arc<dyn KeyStore>, KeyError> {
    let Some((scheme, rest)) = location.split_once("://") else {
        let directory =
            std::path::absolute(location).map_err(|error| invalid("key_store", error.to_string()))?;
        return Ok(Arc::new(DirectoryStore::new(directory)));
    };
    let parts = rest.trim_end_matches('/').split_once('/');
    let parts = parts.and_then(|(authority, path)| Some((authority, path.rsplit_once('/')?)));
    let Some((authority, (mount, name))) = parts.filter(|_| scheme.starts_with("http")) else {
        return Err(invalid(
            "key_store",
            "must be a directory, or https://HOST:PORT/MOUNT/NAME in Vault",
        ));
    };
    let mut values = BTreeMap::new();
    for (setting, path) in [("token_file", token_file), ("ca_file", ca_file)] {
        values.extend(path.map(|path| (setting.to_owned(), path.display().to_string())));
    }
    let mut settings = with_overrides(&ProviderSettings {
        name: vault::NAME.to_owned(),
        values,
    });
    // The overrides of these three are meant for the transit engine.
    let address = format!("{scheme}://{authority}");
    for (setting, value) in [("address", address.as_str()), ("mount", mount), ("key", name)] {
        settings.values.insert(setting.to_owned(), value.to_owned());
    }
    let (vault, location) = (Vault::new(&settings)?, location.to_owned());
    Ok(Arc::new(VaultStore { vault, location }))
}

struct VaultStore {
    vault: Vault,
    location: String,
}

impl fmt::Debug for VaultStore {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str(&self.location)
    }
}

impl KeyStore for VaultStore {
    fn describe(&self) -> String {
        self.location.clone()
    }

    fn read(&self, name: &str) -> Result<Option<Vec<u8>>, String> {
        let secret = self.vault.send("data", &format!("/{name}"), None)?;
        let bytes = secret["data"]["base64"]
            .as_str()
            .map(|text| BASE64.decode(text.as_bytes()));
        bytes.transpose().or(Err(format!("object {name} is damaged")))
    }

    fn write(&self, name: &str, bytes: &[u8]) -> Result<(), String> {
        let suffix = format!("/{name}");
        // A mount with `cas_required` wants the version that is replaced.
        let version = self.vault.send("metadata", &suffix, None)?["current_version"].as_u64();
        let secret =
            json!({ "data": { "base64": BASE64.encode(bytes) }, "options": { "cas": version.unwrap_or(0) } });
        match self.vault.send("data", &suffix, Some(&secret))?["deletion_time"].as_str() {
            Some("") => Ok(()),
            Some(_) => {
                Err("Vault would delete the keys; set the mount's delete_version_after to 0".to_owned())
            }
            None => Err("the mount is not a key/value engine of version 2".to_owned()),
        }
    }

    fn purge(&self, name: &str) -> Result<(), String> {
        let suffix = format!("/{name}");
        let metadata = self.vault.send("metadata", &suffix, None)?;
        let (Some(current), Some(versions)) = (
            metadata["current_version"].as_u64(),
            metadata["versions"].as_object(),
        ) else {
            return Err(format!("the versions of object {name} cannot be read"));
        };
        let intact = versions
            .iter()
            .filter(|(_, version)| version["destroyed"] != true);
        let numbers = intact.filter_map(|(number, _)| number.parse::<u64>().ok());
        let earlier: Vec<u64> = numbers.filter(|number| *number < current).collect();
        match earlier.is_empty() {
            true => Ok(()),
            false => self
                .vault
                .send("destroy", &suffix, Some(&json!({ "versions": earlier })))
                .map(drop),
        }
    }
}
