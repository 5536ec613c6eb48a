//! Wraps and unwraps data keys with a key that never leaves Vault or a PKCS#11 token, and opens the store of the
//! account keys.
//!
//! A key file names its provider and the provider's settings. [`install`] lets `storage::KeyRing` read such
//! files. Errors never contain a key, a token or a PIN.
//!
//! # File map
//!
//! - Vault: `vault/`. Its logins: `vault/auth.rs`. An HSM: `pkcs11.rs`.
//! - Settings: `settings.rs`. Retries: `backoff.rs`. The key store in Vault: `key_store.rs`.

mod backoff;
mod key_store;
mod pkcs11;
mod settings;
mod vault;

pub use key_store::open_key_store;
pub use settings::with_overrides;

use account_keys::CredentialState;
use pkcs11::Pkcs11Token;
use std::collections::BTreeMap;
use std::sync::{Mutex, PoisonError};
use storage::{DataKey, KeyError, KeyFile, KeyState, ProviderSettings, StoredKey};
use vault::Vault;

/// A service that encrypts data keys. An error is the reason for a failure.
trait KeyProvider {
    /// The provider's name and location, for error messages.
    fn describe(&self) -> String;

    /// Encrypts a key to text without spaces.
    fn wrap(&self, key: &[u8; 32]) -> Result<String, String>;

    fn unwrap(&self, wrapped: &str) -> Result<Vec<u8>, String>;

    /// Checks, as far as is safe, that a starting process could unwrap these keys.
    fn probe(&self, keys: &[StoredKey]) -> Result<CredentialState, String>;
}

/// Validates the settings. It does not contact the provider.
fn open(settings: &ProviderSettings) -> Result<Box<dyn KeyProvider>, KeyError> {
    match settings.name.as_str() {
        vault::NAME => Ok(Box::new(Vault::new(settings)?)),
        pkcs11::NAME => Ok(Box::new(Pkcs11Token::new(settings)?)),
        other => Err(settings::invalid(
            "provider",
            format!("{other:?} is not one of file, vault and pkcs11"),
        )),
    }
}

fn failure(provider: &dyn KeyProvider, reason: String) -> KeyError {
    KeyError::Provider {
        provider: provider.describe(),
        reason: reason.into(),
    }
}

/// Lets this process read key files with wrapped keys. Calling it again has no effect.
pub fn install() {
    storage::set_key_unwrapper(unwrap_once);
}

/// Unwraps a key, and remembers it for the life of the process. Whatever reads the key file later, such as a
/// drill or a reload that only changes a key's state, therefore works during an outage of the provider.
fn unwrap_once(settings: &ProviderSettings, wrapped: &str) -> Result<[u8; 32], KeyError> {
    type Unwrapped = BTreeMap<(ProviderSettings, String), [u8; 32]>;
    static UNWRAPPED: Mutex<Unwrapped> = Mutex::new(BTreeMap::new());
    let unwrapped = || UNWRAPPED.lock().unwrap_or_else(PoisonError::into_inner);
    let entry = (settings.clone(), wrapped.to_owned());
    if let Some(key) = unwrapped().get(&entry) {
        return Ok(*key);
    }
    let provider = open(&with_overrides(settings))?;
    let key = provider.unwrap(wrapped).and_then(|bytes| {
        <[u8; 32]>::try_from(bytes).map_err(|_| "the unwrapped key does not have 32 bytes".to_owned())
    });
    let key = key.map_err(|reason| failure(&*provider, reason))?;
    unwrapped().insert(entry, key);
    Ok(key)
}

/// Renews the provider's credential, and checks that a starting process could use the provider.
///
/// # Errors
/// [`KeyError::Setting`] or [`KeyError::Provider`].
pub fn probe(file: &KeyFile) -> Result<CredentialState, KeyError> {
    if file.provider.is_file() {
        return Ok(CredentialState::Lasting);
    }
    let provider = open(&with_overrides(&file.provider))?;
    provider
        .probe(&file.keys)
        .map_err(|reason| failure(&*provider, reason))
}

/// Wraps a key for a key file, and checks that the provider also unwraps it.
///
/// # Errors
/// [`KeyError::Setting`] or [`KeyError::Provider`].
pub fn wrap(settings: &ProviderSettings, key: &DataKey, state: KeyState) -> Result<StoredKey, KeyError> {
    let mut stored = StoredKey::plain(key, state);
    if settings.is_file() {
        return Ok(stored);
    }
    let provider = open(settings)?;
    let wrapped = provider.wrap(key.reveal()).and_then(|wrapped| {
        let is_one_word = !wrapped.is_empty() && wrapped.bytes().all(|byte| byte.is_ascii_graphic());
        match is_one_word && provider.unwrap(&wrapped)? == key.reveal() {
            true => Ok(wrapped),
            false => Err("it does not return the key that it wrapped".to_owned()),
        }
    });
    stored.material = wrapped.map_err(|reason| failure(&*provider, reason))?;
    Ok(stored)
}

#[cfg(test)]
mod tests {
    use super::*;

    const VAULT: &str = "address=https://127.0.0.1:8200 key=ledger token_file=/token";
    const PKCS11: &str = "module=/module.so token=ledger key=wrapping pin_file=/pin";

    /// The name of the setting that is rejected. A later `name=value` replaces an earlier one.
    fn rejected_setting(provider: &str, values: &str) -> Option<String> {
        let pairs = values.split(' ').filter_map(|pair| pair.split_once('='));
        let settings = ProviderSettings {
            name: provider.to_owned(),
            values: pairs.map(|(name, value)| (name.into(), value.into())).collect(),
        };
        match open(&settings) {
            Ok(_) => None,
            Err(KeyError::Setting { name, .. }) => Some(name),
            Err(error) => panic!("{error}"),
        }
    }

    #[test]
    fn an_invalid_setting_is_rejected_by_name() {
        for (provider, valid, change, rejected) in [
            ("vault", VAULT, "mount=a/b namespace=bank/ledger/", None),
            ("vault", VAULT, "address=http://[::1]:8200/", None),
            ("vault", VAULT, "address=https://localhost", None),
            ("vault", VAULT, "address=http://192.0.2.1:8200", Some("address")),
            ("vault", VAULT, "address=127.0.0.1:8200", Some("address")),
            (
                "vault",
                VAULT,
                "address=https://127.0.0.1:8200/ui",
                Some("address"),
            ),
            ("vault", VAULT, "key=a/b", Some("key")),
            ("vault", VAULT, "mount=../sys", Some("mount")),
            ("vault", VAULT, "token_file=token", Some("token_file")),
            ("vault", VAULT, "token_file=/a\nb", Some("token_file")),
            ("vault", VAULT, "token=secret", Some("token")),
            ("vault", VAULT, "auth=approle role=a auth_mount=b/c", None),
            ("vault", VAULT, "auth=kubernetes", Some("role")),
            ("vault", VAULT, "auth=ldap", Some("auth")),
            ("vault", VAULT, "role=a", Some("auth")),
            ("pkcs11", PKCS11, "mechanism=des", Some("mechanism")),
            ("vault", "", "", Some("address")),
            ("pkcs11", PKCS11, "", None),
            ("pkcs11", PKCS11, "module=module.so", Some("module")),
            ("pkcs11", PKCS11, "token=", Some("token")),
            ("kms", "", "", Some("provider")),
        ] {
            let found = rejected_setting(provider, &format!("{valid} {change}"));
            assert_eq!(found.as_deref(), rejected, "{provider} {change}");
        }
    }
}
