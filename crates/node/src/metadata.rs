//! Metadata encryption and the layout of encrypted metadata.
//!
//! `key id (4, little endian) · nonce (12) · tag (16) · ciphertext`. The nonce is a MAC of the plaintext, so
//! equal metadata encrypts to equal bytes and the ledger can compare it without a key. Two plaintexts share a
//! nonce with probability 2^-96 per pair. Destroying the key leaves the ciphertext and its hashes unchanged.

use ledger::EncryptedMetadata;
use storage::{DataKey, Derived, KeyError, KeyId, KeyRing, NONCE_BYTES, Nonce, TAG_BYTES};

const KEY_ID_BYTES: usize = 4;
const HEADER_BYTES: usize = KEY_ID_BYTES + NONCE_BYTES + TAG_BYTES;
const ENCRYPTION_KEY_CONTEXT: &[u8] = b"metadata encryption";
const NONCE_KEY_CONTEXT: &[u8] = b"metadata nonce";

/// Encrypts and decrypts metadata with the keys of a key ring.
#[derive(Debug)]
pub struct MetadataCipher {
    keys: KeyRing,
    current: Derived<MetadataKeys>,
}

/// The subkeys of one data key.
struct MetadataKeys {
    encryption_key: DataKey,
    nonce_key: DataKey,
}

impl MetadataKeys {
    fn new(key: &DataKey) -> Self {
        Self {
            encryption_key: key.derive(ENCRYPTION_KEY_CONTEXT),
            nonce_key: key.derive(NONCE_KEY_CONTEXT),
        }
    }

    fn encrypt(&self, plaintext: &[u8]) -> EncryptedMetadata {
        encrypt(&self.encryption_key, &self.nonce_key, plaintext)
    }

    fn encrypt_all(&self, plaintexts: &[Vec<u8>]) -> Vec<EncryptedMetadata> {
        plaintexts
            .iter()
            .map(|plaintext| self.encrypt(plaintext))
            .collect()
    }
}

impl MetadataCipher {
    /// Encrypts with whichever key of the ring is current at the time.
    pub fn new(keys: KeyRing) -> Self {
        Self {
            current: Derived::new(&keys, |keys| MetadataKeys::new(&keys.current())),
            keys,
        }
    }

    pub fn encrypt(&self, plaintext: &[u8]) -> EncryptedMetadata {
        self.current.get().encrypt(plaintext)
    }

    /// Encrypts all plaintexts under the same key, even if the current key changes meanwhile.
    pub fn encrypt_all(&self, plaintexts: &[Vec<u8>]) -> Vec<EncryptedMetadata> {
        self.current.get().encrypt_all(plaintexts)
    }

    /// Encrypts all plaintexts once for each key of the ring.
    pub fn encrypt_all_with_each_key(&self, plaintexts: &[Vec<u8>]) -> Vec<Vec<EncryptedMetadata>> {
        let keys = self.keys.all_keys().into_iter();
        keys.map(|key| MetadataKeys::new(&key).encrypt_all(plaintexts))
            .collect()
    }

    /// Decrypts metadata with the key that its header names.
    ///
    /// # Errors
    /// [`KeyError`] if the key is missing or the ciphertext was modified.
    pub fn decrypt(&self, encrypted: &[u8]) -> Result<Vec<u8>, KeyError> {
        let key_id = encrypted
            .first_chunk()
            .map_or(0, |key_id| u32::from_le_bytes(*key_id));
        let key = self.keys.get(KeyId(key_id))?.derive(ENCRYPTION_KEY_CONTEXT);
        let (header, ciphertext) = encrypted
            .split_at_checked(HEADER_BYTES)
            .ok_or(KeyError::Authentication(key_id))?;
        let nonce = header[KEY_ID_BYTES..KEY_ID_BYTES + NONCE_BYTES]
            .try_into()
            .expect("the header has a nonce");
        let tag = header[KEY_ID_BYTES + NONCE_BYTES..]
            .try_into()
            .expect("the header has a tag");
        let mut plaintext = ciphertext.to_vec();
        key.decrypt(nonce, &[], &mut plaintext, tag)?;
        Ok(plaintext)
    }
}

fn encrypt(encryption_key: &DataKey, nonce_key: &DataKey, plaintext: &[u8]) -> EncryptedMetadata {
    let nonce: Nonce = nonce_key.mac(plaintext)[..NONCE_BYTES]
        .try_into()
        .expect("a MAC is longer than a nonce");
    let mut encrypted = Vec::with_capacity(HEADER_BYTES + plaintext.len());
    encrypted.extend_from_slice(&encryption_key.id().0.to_le_bytes());
    encrypted.extend_from_slice(&nonce);
    encrypted.extend_from_slice(&[0; TAG_BYTES]);
    encrypted.extend_from_slice(plaintext);
    let tag = encryption_key.encrypt(nonce, &[], &mut encrypted[HEADER_BYTES..]);
    encrypted[KEY_ID_BYTES + NONCE_BYTES..HEADER_BYTES].copy_from_slice(&tag);
    encrypted.into()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn cipher() -> MetadataCipher {
        MetadataCipher::new(KeyRing::new(DataKey::new(KeyId(1), [7; 32])))
    }

    #[test]
    fn encryption_round_trips_and_is_deterministic() {
        let encrypted = cipher().encrypt(br#"{"name":"Anna"}"#);
        assert_eq!(cipher().decrypt(&encrypted).unwrap(), br#"{"name":"Anna"}"#);
        assert_eq!(encrypted, cipher().encrypt(br#"{"name":"Anna"}"#));
        assert_ne!(encrypted[..32], cipher().encrypt(br#"{"name":"Bert"}"#)[..32]);
    }

    #[test]
    fn any_flipped_bit_fails_decryption() {
        let encrypted = cipher().encrypt(b"{}");
        for bit in 0..encrypted.len() * 8 {
            let mut bytes = encrypted.to_vec();
            bytes[bit / 8] ^= 1 << (bit % 8);
            assert!(cipher().decrypt(&bytes).is_err(), "bit {bit}");
        }
        assert!(cipher().decrypt(&encrypted[..20]).is_err());
    }
}
