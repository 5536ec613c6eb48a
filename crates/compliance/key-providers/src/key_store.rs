//! Opens the store of the account keys: a directory, or a path in Vault's key/value secrets engine, version 2.
//!
//! A Vault standby may answer a read with an earlier state, so reads are checked against the version that a write returned.

use crate::backoff::Backoff;
use crate::settings::{invalid, with_overrides};
use crate::vault::{self, Vault};
use account_keys::{CredentialState, DirectoryStore, KeyStore};
use data_encoding::BASE64;
use serde_json::{Value, json};
use std::collections::BTreeMap;
use std::fmt;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::{Duration, Instant};
use storage::{KeyError, ProviderSettings};

/// How long an earlier version than the one written counts as stale. After that, Vault may have been restored.
const STALENESS_MAX: Duration = Duration::from_mins(5);
/// Vault has no code for this error.
const VERSION_CONFLICT: &str = "check-and-set parameter did not match";

/// `location` is a directory, or `https://HOST:PORT/MOUNT/NAME`. `vault_settings` are named as in a key file.
/// It does not contact the store.
///
/// # Errors
/// [`KeyError::Setting`].
pub fn open_key_store(
    location: &str,
    vault_settings: BTreeMap<String, String>,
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
    let mut settings = with_overrides(&ProviderSettings {
        name: vault::NAME.to_owned(),
        values: vault_settings,
    });
    // The overrides of these three are meant for the transit engine.
    let address = format!("{scheme}://{authority}");
    for (setting, value) in [("address", address.as_str()), ("mount", mount), ("key", name)] {
        settings.values.insert(setting.to_owned(), value.to_owned());
    }
    let (vault, location) = (Vault::new(&settings)?, location.to_owned());
    Ok(Arc::new(VaultStore {
        vault,
        location,
        writes: Mutex::default(),
    }))
}

struct VaultStore {
    vault: Vault,
    location: String,
    /// This process's last write of each object.
    writes: Mutex<BTreeMap<String, LastWrite>>,
}

struct LastWrite {
    version: u64,
    at: Instant,
}

impl VaultStore {
    /// The oldest version that a read may return.
    fn version_min(&self, name: &str) -> u64 {
        let writes = self.writes.lock().unwrap_or_else(PoisonError::into_inner);
        let recent = writes
            .get(name)
            .filter(|write| write.at.elapsed() < STALENESS_MAX);
        recent.map_or(0, |write| write.version)
    }

    fn read_until(
        &self,
        endpoint: &str,
        name: &str,
        is_current: impl Fn(&Value) -> bool,
    ) -> Result<Value, String> {
        let mut backoff = Backoff::start();
        loop {
            let data = self.vault.send(endpoint, &format!("/{name}"), None)?;
            if is_current(&data) {
                return Ok(data);
            }
            if !backoff.wait() {
                return Err(format!(
                    "Vault does not show the last change of object {name}; check its standbys"
                ));
            }
        }
    }

    /// Returns the new version's metadata.
    fn add_version(&self, name: &str, bytes: &[u8]) -> Result<Value, String> {
        let suffix = format!("/{name}");
        let mut backoff = Backoff::start();
        loop {
            // A mount with `cas_required` wants the version that is replaced.
            let version = current_version(&self.vault.send("metadata", &suffix, None)?);
            let secret = json!({ "data": { "base64": BASE64.encode(bytes) }, "options": { "cas": version } });
            let result = self.vault.send("data", &suffix, Some(&secret));
            let was_stale = result
                .as_ref()
                .is_err_and(|reason| reason.contains(VERSION_CONFLICT));
            if !was_stale || !backoff.wait() {
                return result;
            }
        }
    }
}

/// It is 0 if the object does not exist.
fn current_version(metadata: &Value) -> u64 {
    metadata["current_version"].as_u64().unwrap_or(0)
}

/// The versions below `kept` that are not destroyed, or `None` if the metadata does not tell.
fn intact_versions_below(metadata: &Value, kept: u64) -> Option<Vec<u64>> {
    let versions = metadata["versions"].as_object()?;
    let intact = versions
        .iter()
        .filter(|(_, version)| version["destroyed"] != true);
    let numbers = intact.filter_map(|(number, _)| number.parse::<u64>().ok());
    (current_version(metadata) >= kept).then(|| numbers.filter(|number| *number < kept).collect())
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
        let version_min = self.version_min(name);
        let secret = self.read_until("data", name, |secret| {
            secret["metadata"]["version"].as_u64().unwrap_or(0) >= version_min
        })?;
        let bytes = secret["data"]["base64"]
            .as_str()
            .map(|text| BASE64.decode(text.as_bytes()));
        bytes.transpose().or(Err(format!("object {name} is damaged")))
    }

    fn write(&self, name: &str, bytes: &[u8]) -> Result<(), String> {
        let added = self.add_version(name, bytes)?;
        let version = added["version"]
            .as_u64()
            .ok_or("the mount is not a key/value engine of version 2")?;
        if added["deletion_time"].as_str() != Some("") {
            return Err("Vault would delete the keys; set the mount's delete_version_after to 0".to_owned());
        }
        let mut writes = self.writes.lock().unwrap_or_else(PoisonError::into_inner);
        writes.insert(
            name.to_owned(),
            LastWrite {
                version,
                at: Instant::now(),
            },
        );
        Ok(())
    }

    fn purge(&self, name: &str) -> Result<(), String> {
        let version_min = self.version_min(name);
        let metadata = self.read_until("metadata", name, |metadata| {
            current_version(metadata) >= version_min
        })?;
        let kept = current_version(&metadata);
        let earlier = intact_versions_below(&metadata, kept)
            .ok_or_else(|| format!("the versions of object {name} cannot be read"))?;
        if earlier.is_empty() {
            return Ok(());
        }
        self.vault.send(
            "destroy",
            &format!("/{name}"),
            Some(&json!({ "versions": earlier })),
        )?;
        // Vault reports success even if it has destroyed nothing.
        let is_purged =
            |metadata: &Value| intact_versions_below(metadata, kept).is_some_and(|left| left.is_empty());
        self.read_until("metadata", name, is_purged).map(drop)
    }

    fn renew_credential(&self) -> Result<CredentialState, String> {
        self.vault.renew_credential()
    }
}
