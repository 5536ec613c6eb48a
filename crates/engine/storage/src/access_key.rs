//! The format of API keys, and the hashes stored to verify them.
//!
//! Only an HMAC of the secret is stored, under a key derived from the ledger's data keys. The hash alone is
//! therefore not enough to forge a key or to brute-force one offline.

use crate::keys::hex;
use crate::{DataKey, KeyRing};

const PREFIX: &str = "shq_";
const ID_CHARACTERS: usize = 12;
const SECRET_CHARACTERS: usize = 64;

/// The stored form of an API key.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct StoredAccessKey {
    /// The key's public id.
    pub id: String,
    /// The id of the data key used to compute the hash.
    pub data_key: u32,
    /// The HMAC of the secret, in hexadecimal.
    pub mac: String,
}

/// Derives the key that hashes API key secrets from a data key.
#[must_use]
pub fn derive_access_mac_key(key: &DataKey) -> DataKey {
    key.derive(b"access keys")
}

/// Hashes a secret with a key returned by [`derive_access_mac_key`].
#[must_use]
pub fn access_mac(mac_key: &DataKey, secret: &str) -> String {
    hex(&mac_key.mac(secret.as_bytes()))
}

/// Splits an API key into its public id and its secret. Returns `None` if the key is malformed.
#[must_use]
pub fn split_access_key(text: &str) -> Option<(&str, &str)> {
    let (id, secret) = text.strip_prefix(PREFIX)?.split_once('_')?;
    (id.len() == ID_CHARACTERS && secret.len() == SECRET_CHARACTERS).then_some((id, secret))
}

/// Generates an API key from the system's random number generator. The key is not stored.
///
/// # Panics
/// If the system's random number generator fails.
#[must_use]
pub fn generate_access_key() -> String {
    let mut bytes = [0; (ID_CHARACTERS + SECRET_CHARACTERS) / 2];
    aws_lc_rs::rand::fill(&mut bytes).expect("the system's random generator works");
    let (id, secret) = bytes.split_at(ID_CHARACTERS / 2);
    format!("{PREFIX}{}_{}", hex(id), hex(secret))
}

impl StoredAccessKey {
    /// Hashes an API key under the current data key. Returns `None` if the key is malformed.
    #[must_use]
    pub fn from_key(text: &str, keys: &KeyRing) -> Option<Self> {
        Self::under_data_key(text, &keys.current())
    }

    /// Like [`Self::from_key`], under the given data key.
    #[must_use]
    pub fn under_data_key(text: &str, key: &DataKey) -> Option<Self> {
        let (id, secret) = split_access_key(text)?;
        Some(Self {
            id: id.to_owned(),
            data_key: key.id().0,
            mac: access_mac(&derive_access_mac_key(key), secret),
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::KeyId;

    #[test]
    fn hashing_is_deterministic_and_malformed_keys_are_rejected() {
        let keys = KeyRing::new(DataKey::new(KeyId(7), [1; 32]));
        let text = generate_access_key();
        let stored = StoredAccessKey::from_key(&text, &keys).expect("a generated key is well-formed");
        assert_eq!(Some(&stored), StoredAccessKey::from_key(&text, &keys).as_ref());
        assert!(text.contains(&stored.id) && !text.contains(&stored.mac));
        assert_ne!(generate_access_key(), text);
        for malformed in ["", "shq_", "shq_a_b", &text[1..], &text[..text.len() - 1]] {
            assert_eq!(StoredAccessKey::from_key(malformed, &keys), None, "{malformed}");
        }
    }
}
