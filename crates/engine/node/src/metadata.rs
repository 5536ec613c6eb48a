//! Metadata encryption and the layout of encrypted metadata.
//!
//! `key id (4, little endian) · nonce (12) · tag (16) · ciphertext`. The nonce is a MAC of the plaintext, so
//! equal metadata encrypts to equal bytes and the ledger can compare it without a key. Two plaintexts share a
//! nonce with probability 2^-96 per pair. Destroying the key leaves the ciphertext and its hashes unchanged.
//!
//! While privacy is on, customers' text is encrypted under the keys of its accounts instead; see [`account_keys`].
//! A transfer's ciphertext may follow the attributes of an [`Envelope`].

use account_keys::{AccountCipher, AccountKeys, AccountText, Header, KeySet, KeyStore};
use ledger::envelope::Envelope;
use ledger::{AccountId, EncryptedMetadata};
use std::collections::BTreeMap;
use std::sync::Arc;
use storage::{DataKey, Derived, KeyError, KeyId, KeyRing, NONCE_BYTES, Nonce, TAG_BYTES};

const KEY_ID_BYTES: usize = 4;
const HEADER_BYTES: usize = KEY_ID_BYTES + NONCE_BYTES + TAG_BYTES;
const ENCRYPTION_KEY_CONTEXT: &[u8] = b"metadata encryption";
const NONCE_KEY_CONTEXT: &[u8] = b"metadata nonce";
const REFERENCE_KEY_CONTEXT: &[u8] = b"reference index";
/// The hash outlives an erasure, so it is only as long as a fast search needs. It is part of the journal format.
const REFERENCE_HASH_BITS: u32 = 20;

/// The decrypted text of an event.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct PlainText {
    /// The JSON text as submitted.
    pub metadata: Option<Vec<u8>>,
    /// Only a transfer can have one.
    pub reference: Option<String>,
}

impl PlainText {
    /// The bytes that are encrypted. A reference follows the metadata after a zero byte, which JSON never contains.
    #[must_use]
    pub fn into_bytes(self) -> Vec<u8> {
        let mut bytes = self.metadata.unwrap_or_default();
        if let Some(reference) = self.reference {
            bytes.push(0);
            bytes.extend_from_slice(reference.as_bytes());
        }
        bytes
    }

    fn from_bytes(bytes: Vec<u8>, has_reference: bool) -> Self {
        if has_reference && let Some(end) = bytes.iter().position(|byte| *byte == 0) {
            return Self {
                metadata: (end > 0).then(|| bytes[..end].to_vec()),
                reference: Some(String::from_utf8_lossy(&bytes[end + 1..]).into_owned()),
            };
        }
        Self {
            metadata: Some(bytes),
            reference: None,
        }
    }
}

/// The header of stored text that is encrypted under account keys.
pub(crate) fn account_header(stored: &[u8]) -> Option<Header<'_>> {
    Header::parse(Envelope::parse(stored).ciphertext?)
}

/// Encrypts and decrypts metadata with the keys of a key ring.
#[derive(Debug)]
pub struct MetadataCipher {
    keys: KeyRing,
    current: Derived<MetadataKeys>,
    /// Derived from the oldest data key, which a ring never loses, so that a rotation changes no hash.
    reference_key: Derived<DataKey>,
    account_ciphers: Derived<BTreeMap<KeyId, AccountCipher>>,
    account_keys: Arc<AccountKeys>,
}

/// Why stored text is not shown.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Withheld {
    /// One of its accounts is erased.
    Erased,
    /// Its key set cannot be loaded from the key store.
    KeyUnavailable,
}

impl Withheld {
    /// The name in the API.
    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            Self::Erased => "erased",
            Self::KeyUnavailable => "key_unavailable",
        }
    }
}

/// The subkeys of one data key.
struct MetadataKeys {
    encryption_key: DataKey,
    nonce_key: DataKey,
    account_cipher: AccountCipher,
}

impl MetadataKeys {
    fn new(key: &DataKey) -> Self {
        Self {
            encryption_key: key.derive(ENCRYPTION_KEY_CONTEXT),
            nonce_key: key.derive(NONCE_KEY_CONTEXT),
            account_cipher: AccountCipher::new(key),
        }
    }

    fn encrypt(&self, plaintext: &[u8]) -> EncryptedMetadata {
        encrypt(&self.encryption_key, self.nonce_key.mac(plaintext), plaintext)
    }

    fn encrypt_all(&self, plaintexts: &[Vec<u8>]) -> Vec<EncryptedMetadata> {
        let macs = self.nonce_key.mac_each(plaintexts.iter().map(Vec::as_slice));
        plaintexts
            .iter()
            .zip(macs)
            .map(|(plaintext, mac)| encrypt(&self.encryption_key, mac, plaintext))
            .collect()
    }
}

impl MetadataCipher {
    /// Encrypts with whichever key of the ring is current at the time.
    pub fn new(keys: KeyRing, key_store: Option<Arc<dyn KeyStore>>) -> Self {
        Self {
            current: Derived::new(&keys, |keys| MetadataKeys::new(&keys.current())),
            reference_key: Derived::new(&keys, |keys| keys.oldest().derive(REFERENCE_KEY_CONTEXT)),
            account_ciphers: Derived::new(&keys, |keys| {
                let keys = keys.all_keys().into_iter();
                keys.map(|key| (key.id(), AccountCipher::new(&key))).collect()
            }),
            account_keys: Arc::new(AccountKeys::new(key_store, &keys.oldest().fingerprint())),
            keys,
        }
    }

    pub fn account_keys(&self) -> &Arc<AccountKeys> {
        &self.account_keys
    }

    /// Encrypts under the keys of the accounts. Returns `None` if one is unknown (0) or has lost its key.
    pub fn encrypt_for(
        &self,
        set: &KeySet,
        accounts: &[AccountId],
        plaintext: &[u8],
    ) -> Option<EncryptedMetadata> {
        let accounts = &Vec::from_iter(accounts.iter().map(|id| id.0));
        self.encrypt_each_for(set, &[AccountText { accounts, plaintext }])
            .pop()?
            .map(Into::into)
    }

    /// Like [`Self::encrypt_for`] for each text, but faster.
    pub fn encrypt_each_for(&self, set: &KeySet, texts: &[AccountText<'_>]) -> Vec<Option<Vec<u8>>> {
        let encrypted = self.current.get().account_cipher.encrypt_each(set, texts);
        encrypted
            .into_iter()
            .zip(texts)
            .map(|(it, text)| it.filter(|_| !text.accounts.contains(&0)))
            .collect()
    }

    /// The accounts whose keys encrypt a text. There are none for text under a data key alone.
    pub fn owners(encrypted: &[u8]) -> impl Iterator<Item = AccountId> {
        account_header(encrypted)
            .into_iter()
            .flat_map(|it| it.accounts())
            .map(AccountId)
    }

    /// Whether the key store says that the account is erased.
    pub fn is_destroyed(&self, account: AccountId) -> bool {
        self.account_keys
            .loaded()
            .is_some_and(|set| set.is_destroyed(account.0))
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

    /// The key under which the index lists a reference.
    pub(crate) fn reference_hash(&self, reference: &str) -> u32 {
        self.reference_hashes([reference].into_iter())[0]
    }

    pub(crate) fn reference_hashes<'a>(&self, references: impl Iterator<Item = &'a str>) -> Vec<u32> {
        let macs = self.reference_key.get().mac_each(references.map(str::as_bytes));
        macs.iter()
            .map(|mac| u32::from_be_bytes(mac.as_chunks().0[0]) >> (u32::BITS - REFERENCE_HASH_BITS))
            .collect()
    }

    /// Decrypts stored text, which may have the attributes of an [`Envelope`].
    ///
    /// # Errors
    /// Same as [`Self::decrypt`].
    pub fn decrypt_text(&self, stored: &[u8]) -> Result<Result<PlainText, Withheld>, KeyError> {
        let envelope = Envelope::parse(stored);
        let Some(ciphertext) = envelope.ciphertext else {
            return Ok(Ok(PlainText::default()));
        };
        let decrypted = self.decrypt(ciphertext)?;
        Ok(decrypted.map(|bytes| PlainText::from_bytes(bytes, envelope.reference_hash.is_some())))
    }

    /// Decrypts a bare ciphertext with the keys that it names.
    ///
    /// # Errors
    /// [`KeyError`] if the data key is missing or the ciphertext was modified.
    pub fn decrypt(&self, encrypted: &[u8]) -> Result<Result<Vec<u8>, Withheld>, KeyError> {
        let Some(header) = Header::parse(encrypted) else {
            return self.decrypt_with_data_key(encrypted).map(Ok);
        };
        if encrypted == account_keys::UNREADABLE {
            return Ok(Err(Withheld::Erased));
        }
        let Some(set) = self
            .account_keys
            .loaded()
            .filter(|set| set.id() == header.key_set)
        else {
            return Ok(Err(Withheld::KeyUnavailable));
        };
        let ciphers = self.account_ciphers.get();
        let cipher = ciphers
            .get(&header.data_key)
            .ok_or(KeyError::UnknownKey(header.data_key.0))?;
        Ok(cipher.decrypt(&set, encrypted)?.ok_or(Withheld::Erased))
    }

    fn decrypt_with_data_key(&self, encrypted: &[u8]) -> Result<Vec<u8>, KeyError> {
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

fn encrypt(encryption_key: &DataKey, mac: [u8; 32], plaintext: &[u8]) -> EncryptedMetadata {
    let nonce: Nonce = mac.as_chunks().0[0];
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
        MetadataCipher::new(KeyRing::new(DataKey::new(KeyId(1), [7; 32])), None)
    }

    #[test]
    fn encryption_round_trips_and_is_deterministic() {
        let encrypted = cipher().encrypt(br#"{"name":"Anna"}"#);
        assert_eq!(
            cipher().decrypt(&encrypted).unwrap().unwrap(),
            br#"{"name":"Anna"}"#
        );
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
