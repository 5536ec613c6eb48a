//! Encrypts and hashes login secrets with keys derived from the ledger's data keys.

use aws_lc_rs::rand;
use data_encoding::BASE64URL_NOPAD;
use login_methods::MacKey;
use std::sync::Arc;
use storage::{DataKey, Derived, KeyRing, Nonce, TAG_BYTES};

const NONCE_BYTES: usize = size_of::<Nonce>();

/// Login-specific keys derived from each data key.
pub(crate) struct Secrets(Derived<LoginKeys>);

struct LoginKeys {
    current: DerivedKeys,
    /// In the order of the data keys' ids.
    all: Vec<DerivedKeys>,
    /// The ids of the data keys that are not decrypt-only.
    trusted: Vec<u32>,
}

struct DerivedKeys {
    encryption_key: DataKey,
    mac_key: Arc<MacKey>,
}

impl DerivedKeys {
    fn new(key: &DataKey) -> Self {
        let mac_secret = key.derive(b"login hashes").mac(b"identity");
        Self {
            encryption_key: key.derive(b"login secrets"),
            mac_key: Arc::new(MacKey::new(key.id().0, &mac_secret)),
        }
    }
}

impl LoginKeys {
    fn find(&self, data_key: u32) -> Option<&DerivedKeys> {
        self.all.iter().find(|keys| keys.mac_key.number == data_key)
    }
}

impl Secrets {
    pub(crate) fn new(keys: &KeyRing) -> Self {
        Self(Derived::new(keys, |keys| LoginKeys {
            current: DerivedKeys::new(&keys.current()),
            all: keys.all_keys().iter().map(|key| DerivedKeys::new(key)).collect(),
            trusted: keys.trusted_keys().iter().map(|key| key.id().0).collect(),
        }))
    }

    /// The key for new keyed hashes.
    pub(crate) fn mac_key(&self) -> Arc<MacKey> {
        self.0.get().current.mac_key.clone()
    }

    /// The key for hashes that were made under this data key.
    pub(crate) fn mac_key_of(&self, data_key: u32) -> Option<Arc<MacKey>> {
        Some(self.0.get().find(data_key)?.mac_key.clone())
    }

    /// Whether a value that a client presents may be under this data key. Whoever holds a retired key could
    /// have forged such a value, and a forged login ticket opens a session.
    pub(crate) fn is_trusted(&self, data_key: u32) -> bool {
        self.0.get().trusted.contains(&data_key)
    }

    /// Like [`Self::decrypt`], for a value that a client presents.
    pub(crate) fn decrypt_presented(&self, purpose: &str, encrypted: &str) -> Option<String> {
        let key_id = encrypted.split_once('.')?.0.parse().ok()?;
        self.is_trusted(key_id)
            .then(|| self.decrypt(purpose, encrypted))?
    }

    /// The key for decoy passkeys. Decoys that changed with a rotation would reveal which passkeys are real.
    pub(crate) fn decoy_key(&self) -> Arc<MacKey> {
        self.0.get().all[0].mac_key.clone()
    }

    /// Encrypts to `KEY_ID.CIPHERTEXT`, which decrypts only for the same purpose. The purpose includes the
    /// owner.
    pub(crate) fn encrypt(&self, purpose: &str, text: &str) -> String {
        let keys = self.0.get();
        let key = &keys.current.encryption_key;
        let mut nonce: Nonce = [0; NONCE_BYTES];
        rand::fill(&mut nonce).expect("the system has a source of randomness");
        let mut encrypted = [&nonce, &[0; TAG_BYTES][..], text.as_bytes()].concat();
        let tag = key.encrypt(
            nonce,
            purpose.as_bytes(),
            &mut encrypted[NONCE_BYTES + TAG_BYTES..],
        );
        encrypted[NONCE_BYTES..NONCE_BYTES + TAG_BYTES].copy_from_slice(&tag);
        format!("{}.{}", key.id().0, BASE64URL_NOPAD.encode(&encrypted))
    }

    /// Decrypts a value that was encrypted for this purpose. Returns `None` for anything else.
    pub(crate) fn decrypt(&self, purpose: &str, encrypted: &str) -> Option<String> {
        let (key_id, encrypted) = encrypted.split_once('.')?;
        let keys = self.0.get();
        let key = keys.find(key_id.parse().ok()?)?;
        let encrypted = BASE64URL_NOPAD.decode(encrypted.as_bytes()).ok()?;
        let (nonce, rest) = encrypted.split_first_chunk::<NONCE_BYTES>()?;
        let (tag, text) = rest.split_first_chunk::<TAG_BYTES>()?;
        let mut text = text.to_vec();
        key.encryption_key
            .decrypt(*nonce, purpose.as_bytes(), &mut text, tag)
            .ok()?;
        String::from_utf8(text).ok()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use storage::{KeyFile, KeyId, KeyState, StoredKey};

    #[test]
    fn a_retired_key_decrypts_stored_values_but_not_those_that_a_client_presents() {
        let (old, new) = (DataKey::generate(KeyId(1)), DataKey::generate(KeyId(2)));
        let secrets_with = |old_state| {
            let mut file = KeyFile::new(&new);
            file.keys.insert(0, StoredKey::plain(&old, old_state));
            Secrets::new(&KeyRing::unlock(&file).unwrap())
        };
        let before = Secrets::new(&KeyRing::unlock(&KeyFile::new(&old)).unwrap());
        let (during, after) = (
            secrets_with(KeyState::Previous),
            secrets_with(KeyState::DecryptOnly),
        );
        let ticket = before.encrypt("ticket", "anna");
        assert_eq!(
            during.decrypt_presented("ticket", &ticket).as_deref(),
            Some("anna")
        );
        assert_eq!(after.decrypt_presented("ticket", &ticket), None);
        assert_eq!(after.decrypt("ticket", &ticket).as_deref(), Some("anna"));
        assert_eq!((after.mac_key().number, after.decoy_key().number), (2, 1));
    }

    #[test]
    fn a_value_decrypts_only_for_its_purpose_and_only_if_unmodified() {
        let secrets = Secrets::new(&KeyRing::new(DataKey::new(KeyId(7), [1; 32])));
        let encrypted = secrets.encrypt("totp anna", "secret");
        assert!(
            encrypted.starts_with("7.") && !encrypted.contains("secret"),
            "{encrypted}"
        );
        assert_ne!(encrypted, secrets.encrypt("totp anna", "secret"));
        assert_eq!(
            secrets.decrypt("totp anna", &encrypted).as_deref(),
            Some("secret")
        );
        assert_eq!(secrets.decrypt("totp bert", &encrypted), None);
        for malformed in [
            "",
            "7",
            "7.",
            "8.AAAA",
            &encrypted[..encrypted.len() - 2],
            &encrypted.replace("7.", "1."),
        ] {
            assert_eq!(secrets.decrypt("totp anna", malformed), None, "{malformed}");
        }
        let other_ledger_secrets = Secrets::new(&KeyRing::new(DataKey::new(KeyId(7), [2; 32])));
        assert_eq!(other_ledger_secrets.decrypt("totp anna", &encrypted), None);
    }
}
