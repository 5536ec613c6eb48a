//! AES-256-GCM data keys, and the errors in loading and using them.
//!
//! Every ciphertext records the id of its key, which allows keys to be rotated. Key material must never be
//! printed.

use aws_lc_rs::aead::{AES_256_GCM, Aad, LessSafeKey, Nonce as AeadNonce, UnboundKey};
use batch_hash::HmacKey;
use data_encoding::{HEXLOWER, HEXLOWER_PERMISSIVE};
use std::fmt;
use std::io;
use std::path::PathBuf;
use std::sync::OnceLock;

/// The length of a nonce.
pub const NONCE_BYTES: usize = 12;
/// The length of an authentication tag.
pub const TAG_BYTES: usize = 16;
/// A nonce. It must never be used twice with the same key.
pub type Nonce = [u8; NONCE_BYTES];

/// Identifies a data key, and is stored with everything that the key encrypts. 0 is not a valid id.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct KeyId(pub u32);

/// An AES-256-GCM key and its id.
pub struct DataKey {
    id: KeyId,
    key: LessSafeKey,
    /// Most keys never compute a MAC.
    mac_key: OnceLock<Box<HmacKey>>,
    bytes: [u8; 32],
}

impl fmt::Debug for DataKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "DataKey({})", self.id.0)
    }
}

/// A key could not be loaded, or decryption failed.
#[derive(Debug, thiserror::Error)]
pub enum KeyError {
    /// The key file cannot be read or created.
    #[error("KEY-0001: key file {path}: {source}")]
    File {
        /// The key file's path.
        path: PathBuf,
        source: io::Error,
    },
    /// The key file is malformed, or is accessible to other users.
    #[error("KEY-0002: key file {path}: {reason}")]
    Format {
        /// The key file's path.
        path: PathBuf,
        /// A description of the problem.
        reason: String,
    },
    /// The key file is missing although data was encrypted with its keys. No other key can replace them.
    #[error(
        "KEY-0005: key file {path} is missing, but the journal was encrypted with its keys; restore the \
         file, because no data can be read without it"
    )]
    Missing {
        /// The key file's path.
        path: PathBuf,
    },
    /// The data refers to a key that is not in the key ring.
    #[error("KEY-0003: data key {0} is not in the key file")]
    UnknownKey(u32),
    /// The ciphertext, tag, nonce or associated data was modified, or a different key was used to encrypt.
    #[error("KEY-0004: authentication failed under data key {0}")]
    Authentication(u32),
    /// The key provider is unreachable, or refuses the request. A later attempt may succeed.
    #[error("KEY-0006: the key provider {provider} cannot be used: {reason}")]
    Provider {
        /// The provider's name and location.
        provider: String,
        /// What went wrong. It contains no secret.
        reason: Box<str>,
    },
    /// A key is not the one that its fingerprint in the key file describes.
    #[error("KEY-0007: data key {0} does not match its fingerprint in the key file; restore the file")]
    Fingerprint(u32),
    /// A changed key file would take a key away from a running process, or would trust a retired key again.
    #[error("KEY-0008: the changed key file {change} data key {id}; restore the previous file")]
    Refused {
        /// The affected key.
        id: u32,
        /// What the file does to the key.
        change: &'static str,
    },
    /// A provider's setting is missing, unknown or invalid.
    #[error("KEY-0009: key provider setting {name}: {reason}")]
    Setting {
        /// The setting's name.
        name: String,
        /// A description of the problem.
        reason: Box<str>,
    },
}

impl DataKey {
    /// Creates a key from its 32 bytes.
    #[must_use]
    pub fn new(id: KeyId, bytes: [u8; 32]) -> Self {
        assert!(id.0 != 0, "key id 0 is not allowed");
        let unbound = UnboundKey::new(&AES_256_GCM, &bytes).expect("32 bytes are an AES-256 key");
        Self {
            id,
            key: LessSafeKey::new(unbound),
            mac_key: OnceLock::new(),
            bytes,
        }
    }

    /// Creates a key from the system's random number generator.
    #[must_use]
    pub fn generate(id: KeyId) -> Self {
        let mut bytes = [0; 32];
        aws_lc_rs::rand::fill(&mut bytes).expect("the system's random generator works");
        Self::new(id, bytes)
    }

    /// The key material, for a key provider to wrap.
    #[must_use]
    pub fn reveal(&self) -> &[u8; 32] {
        &self.bytes
    }

    /// Identifies the key and its id without revealing the key. Key files and recovery bundles store it.
    #[must_use]
    pub fn fingerprint(&self) -> String {
        let key = self.derive(b"recovery bundle fingerprint");
        hex(&key.mac(&self.id.0.to_le_bytes())[..16])
    }

    /// The key's id.
    #[must_use]
    pub fn id(&self) -> KeyId {
        self.id
    }

    /// Encrypts in place and returns the tag. The nonce must never have been used with this key.
    #[must_use]
    pub fn encrypt(&self, nonce: Nonce, associated_data: &[u8], bytes: &mut [u8]) -> [u8; TAG_BYTES] {
        let nonce = AeadNonce::assume_unique_for_key(nonce);
        let tag = self
            .key
            .seal_in_place_separate_tag(nonce, Aad::from(associated_data), bytes)
            .expect("the length is within AES-GCM's limit");
        tag.as_ref().try_into().expect("a tag has 16 bytes")
    }

    /// Decrypts in place.
    ///
    /// # Errors
    /// [`KeyError::Authentication`]; the bytes are then undefined.
    pub fn decrypt(
        &self,
        nonce: Nonce,
        associated_data: &[u8],
        bytes: &mut [u8],
        tag: &[u8; TAG_BYTES],
    ) -> Result<(), KeyError> {
        let nonce = AeadNonce::assume_unique_for_key(nonce);
        self.key
            .open_in_place_separate_tag(nonce, Aad::from(associated_data), tag, bytes)
            .map(|_| ())
            .or(Err(KeyError::Authentication(self.id.0)))
    }

    fn mac_key(&self) -> &HmacKey {
        self.mac_key.get_or_init(|| Box::new(HmacKey::new(&self.bytes)))
    }

    /// HMAC-SHA-256 of the bytes under this key.
    #[must_use]
    pub fn mac(&self, bytes: &[u8]) -> [u8; 32] {
        self.mac_key().sign(&[bytes])
    }

    /// Like [`Self::mac`] for each message, but faster.
    #[must_use]
    pub fn mac_each<'a>(&self, messages: impl Iterator<Item = &'a [u8]>) -> Vec<[u8; 32]> {
        self.mac_key()
            .sign_each(&Vec::from_iter(messages.map(|it| [it, &[]])))
    }

    /// Derives a subkey for one purpose, such as a file or a kind of data, with HKDF-Expand (SHA-256). The id
    /// is unchanged.
    #[must_use]
    pub fn derive(&self, purpose: &[u8]) -> Self {
        // One block of HKDF-Expand (RFC 5869) with the data key as the pseudorandom key.
        Self::new(self.id, self.mac_key().sign(&[b"shanraq ", purpose, &[1]]))
    }
}

/// Encodes bytes as lower-case hexadecimal.
pub fn hex(bytes: &[u8]) -> String {
    HEXLOWER.encode(bytes)
}

pub(crate) fn decode_hex_key(text: &str) -> Option<[u8; 32]> {
    let mut bytes = [0; 32];
    let is_key = text.len() == 64
        && HEXLOWER_PERMISSIVE
            .decode_mut(text.as_bytes(), &mut bytes)
            .is_ok();
    is_key.then_some(bytes)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_derived_key_is_independent_of_its_parent_and_siblings() {
        let key = DataKey::new(KeyId(1), [7; 32]);
        let mut bytes = *b"text";
        let tag = key.derive(b"one").encrypt([0; 12], b"", &mut bytes);
        assert!(
            key.derive(b"two")
                .decrypt([0; 12], b"", &mut bytes.clone(), &tag)
                .is_err()
        );
        assert!(key.decrypt([0; 12], b"", &mut bytes.clone(), &tag).is_err());
        key.derive(b"one")
            .decrypt([0; 12], b"", &mut bytes, &tag)
            .unwrap();
    }
}
