//! Hashes, encrypts and decrypts the entries of the directory of account numbers.

use super::Node;
use crate::ReadError;
use ledger::{AccountId, EncryptedMetadata};

/// A number is stored in a JSON object, because screening reads all of an account's text as one.
const FIELD: &str = "account_number";
const HASH_KEY_CONTEXT: &[u8] = b"account numbers";

impl Node {
    /// The number that the directory has for this account, in electronic form. It is `None` if there is none, or
    /// if it is withheld, as that of an erased account is.
    ///
    /// # Errors
    /// [`ReadError::HistoryUnreadable`] if it is damaged.
    pub fn account_number(&self, account: AccountId) -> Result<Option<String>, ReadError> {
        let records = self.records();
        let (json, _) = self.read_text([account; 2], records.number_of(account).map(|it| &it[..]))?;
        let Some(json) = json else { return Ok(None) };
        let stored: serde_json::Value =
            serde_json::from_slice(&json).map_err(|_| ReadError::HistoryUnreadable)?;
        Ok(stored[FIELD].as_str().map(str::to_owned))
    }

    /// Encrypts a number under the data key.
    #[must_use]
    pub fn encrypt_account_number(&self, number: &str) -> EncryptedMetadata {
        self.encrypt_metadata(serde_json::json!({ FIELD: number }).to_string().as_bytes())
    }

    /// Like [`Self::account_number_hasher`] for each id, but faster.
    #[must_use]
    pub fn hash_account_numbers(&self, derived: &[AccountId]) -> Vec<u128> {
        let bytes: Vec<_> = derived.iter().map(|id| id.0.to_le_bytes()).collect();
        let macs = self
            .keys()
            .oldest()
            .derive(HASH_KEY_CONTEXT)
            .mac_each(bytes.iter().map(|it| &it[..]));
        macs.iter()
            .map(|mac| u128::from_le_bytes(mac.as_chunks().0[0]))
            .collect()
    }

    /// Returns the function that turns the id derived from a number and a currency into their hash in the directory.
    /// It uses the oldest data key, so a rotation changes no hash.
    pub fn account_number_hasher(&self) -> impl Fn(AccountId) -> u128 + use<> {
        let key = self.keys().oldest().derive(HASH_KEY_CONTEXT);
        move |derived: AccountId| {
            let mac = key.mac(&derived.0.to_le_bytes());
            u128::from_le_bytes(*mac.first_chunk().expect("a MAC has 32 bytes"))
        }
    }
}
