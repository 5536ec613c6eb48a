//! Encrypts text under the keys of its accounts.
//!
//! The layout is `0 (4) · nonce (12) · tag (16) · data key id (4) · key set id (4) · count (1) · account ids · ciphertext`,
//! with little-endian numbers. Text under a data key alone starts with that key's id, which is never 0. The nonce is a
//! MAC of the secret key and the plaintext, so equal text encrypts to equal bytes, and a guess cannot be confirmed
//! once any account's key is destroyed.

use crate::KeySet;
use batch_hash::{HmacKey, sha256_each};
use storage::{DataKey, KeyError, KeyId, NONCE_BYTES, Nonce, TAG_BYTES};

const NONCE_AT: usize = 4;
const TAG_AT: usize = NONCE_AT + NONCE_BYTES;
const KEYS_AT: usize = TAG_AT + TAG_BYTES;
const ACCOUNTS_AT: usize = KEYS_AT + 4 + 4 + 1;

/// The most accounts to which one text can belong.
pub const ACCOUNTS_MAX: usize = 64;

/// Stored in place of text that no key could encrypt. It names no account.
pub const UNREADABLE: [u8; ACCOUNTS_AT] = [0; ACCOUNTS_AT];

/// The keys that a ciphertext needs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Header<'a> {
    /// The data key.
    pub data_key: KeyId,
    /// The id of the key set.
    pub key_set: u32,
    accounts: &'a [[u8; 16]],
}

impl<'a> Header<'a> {
    /// Returns `None` if the text is not encrypted under account keys.
    #[must_use]
    pub fn parse(encrypted: &'a [u8]) -> Option<Self> {
        let (fixed, rest) = encrypted.split_first_chunk::<ACCOUNTS_AT>()?;
        let (ids, count) = fixed[KEYS_AT..].as_chunks();
        let count = usize::from(count[0]);
        (fixed[..NONCE_AT] == [0; NONCE_AT] && count <= ACCOUNTS_MAX).then_some(Self {
            data_key: KeyId(u32::from_le_bytes(ids[0])),
            key_set: u32::from_le_bytes(ids[1]),
            accounts: rest.as_chunks().0.get(..count)?,
        })
    }

    /// The accounts to which the text belongs.
    pub fn accounts(&self) -> impl Iterator<Item = u128> + use<'a> {
        self.accounts.iter().map(|id| u128::from_le_bytes(*id))
    }
}

/// A text with the accounts to which it belongs.
pub struct AccountText<'a> {
    /// From 1 to [`ACCOUNTS_MAX`] ids.
    pub accounts: &'a [u128],
    /// What is encrypted.
    pub plaintext: &'a [u8],
}

/// The subkeys of one data key.
pub struct AccountCipher {
    derivation_key: DataKey,
    nonce_key: HmacKey,
}

impl AccountCipher {
    /// Derives the subkeys.
    #[must_use]
    pub fn new(data_key: &DataKey) -> Self {
        Self {
            derivation_key: data_key.derive(b"account text encryption"),
            nonce_key: HmacKey::new(data_key.derive(b"account text nonce").reveal()),
        }
    }

    /// For each list of accounts, the hash of all secrets, each of which has a fixed length.
    fn keys(&self, set: &KeySet, lists: &[&[u128]]) -> Vec<Option<[u8; 32]>> {
        let seeds = set.keys(&lists.concat());
        let bytes: Vec<_> = seeds.iter().map(|it| it.unwrap_or_default()).collect();
        let ranges = lists.iter().scan(0, |end, list| {
            *end += list.len();
            Some(*end - list.len()..*end)
        });
        let secrets = ranges
            .clone()
            .map(|it| [self.derivation_key.reveal(), bytes[it].as_flattened()]);
        let hashes = sha256_each(&Vec::from_iter(secrets));
        ranges
            .zip(hashes)
            .map(|(it, hash)| seeds[it].iter().all(Option::is_some).then_some(hash))
            .collect()
    }

    /// Returns `None` for a text if the key of any of its accounts is destroyed.
    ///
    /// # Panics
    /// Unless each text has 1 to [`ACCOUNTS_MAX`] accounts.
    #[must_use]
    pub fn encrypt_each(&self, set: &KeySet, texts: &[AccountText<'_>]) -> Vec<Option<Vec<u8>>> {
        let keys = self.keys(set, &Vec::from_iter(texts.iter().map(|it| it.accounts)));
        let keyed_texts = keys.iter().zip(texts);
        let messages = keyed_texts
            .clone()
            .map(|(key, text)| [key.as_slice().as_flattened(), text.plaintext]);
        let macs = self.nonce_key.sign_each(&Vec::from_iter(messages));
        keyed_texts
            .zip(macs)
            .map(|((key, text), mac)| key.map(|key| self.seal(set, key, mac.as_chunks().0[0], text)))
            .collect()
    }

    fn seal(&self, set: &KeySet, key: [u8; 32], nonce: Nonce, text: &AccountText<'_>) -> Vec<u8> {
        let AccountText { accounts, plaintext } = *text;
        assert!((1..=ACCOUNTS_MAX).contains(&accounts.len()));
        let key = DataKey::new(self.derivation_key.id(), key);
        let text_at = ACCOUNTS_AT + 16 * accounts.len();
        let mut encrypted = Vec::with_capacity(text_at + plaintext.len());
        encrypted.resize(KEYS_AT, 0);
        encrypted.extend(key.id().0.to_le_bytes());
        encrypted.extend(set.id().to_le_bytes());
        encrypted.push(accounts.len() as u8);
        accounts.iter().for_each(|id| encrypted.extend(id.to_le_bytes()));
        encrypted.extend_from_slice(plaintext);
        let tag = key.encrypt(nonce, &[], &mut encrypted[text_at..]);
        encrypted[NONCE_AT..TAG_AT].copy_from_slice(&nonce);
        encrypted[TAG_AT..KEYS_AT].copy_from_slice(&tag);
        encrypted
    }

    /// Returns `None` if the key of any account is destroyed.
    ///
    /// # Errors
    /// [`KeyError::Authentication`] if the ciphertext was modified, or needs other keys.
    pub fn decrypt(&self, set: &KeySet, encrypted: &[u8]) -> Result<Option<Vec<u8>>, KeyError> {
        let header = Header::parse(encrypted).ok_or(KeyError::Authentication(0))?;
        let Some(key) = self.keys(set, &[&Vec::from_iter(header.accounts())])[0] else {
            return Ok(None);
        };
        let key = DataKey::new(self.derivation_key.id(), key);
        let nonce = encrypted[NONCE_AT..].as_chunks().0[0];
        let mut plaintext = encrypted[ACCOUNTS_AT + 16 * header.accounts.len()..].to_vec();
        key.decrypt(nonce, &[], &mut plaintext, &encrypted[TAG_AT..].as_chunks().0[0])?;
        Ok(Some(plaintext))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::DirectoryStore;

    #[test]
    fn text_needs_the_data_key_and_the_keys_of_all_its_accounts() {
        let directory = tempfile::tempdir().unwrap();
        let mut set = KeySet::create(&DirectoryStore::new(directory.path().into())).unwrap();
        let [cipher, other_cipher] =
            [7, 8].map(|byte| AccountCipher::new(&DataKey::new(KeyId(1), [byte; 32])));
        let pairs = [[1, 2], [2, 1], [1, 1], [2, 3]];
        let text = |accounts| AccountText {
            accounts,
            plaintext: b"Anna",
        };
        let encrypted = cipher.encrypt_each(&set, &pairs.each_ref().map(|pair| text(&pair[..])));
        let encrypted: Vec<_> = encrypted.into_iter().flatten().collect();
        assert_eq!(
            cipher.encrypt_each(&set, &[text(&[1, 2])]).remove(0).unwrap(),
            encrypted[0]
        );
        assert_ne!(encrypted[0][NONCE_AT..TAG_AT], encrypted[1][NONCE_AT..TAG_AT]);
        assert!(other_cipher.decrypt(&set, &encrypted[0]).is_err());
        set.destroy(&[1], &[], None, usize::MAX).unwrap();
        let decrypted = Vec::from_iter(encrypted.iter().map(|it| cipher.decrypt(&set, it).unwrap()));
        assert_eq!(decrypted, [None, None, None, Some(b"Anna".to_vec())]);
        let mixed = cipher.encrypt_each(&set, &[text(&[3, 2, 1]), text(&[9])]);
        assert_eq!(mixed[0], None);
        assert_eq!(mixed[1..], cipher.encrypt_each(&set, &[text(&[9])]));
    }
}
