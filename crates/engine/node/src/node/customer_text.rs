//! Encrypts and decrypts the text that belongs to accounts, and withholds that of erased ones.

use super::Node;
use crate::metadata::account_header;
use crate::{PlainText, ReadError, SubmitError, Withheld};
use account_keys::{AccountKeys, AccountText, KeySet};
use ledger::envelope::Envelope;
use ledger::{AccountId, EncryptedMetadata, Events, Transfer};
use std::sync::Arc;

/// Decrypted text, or why it is withheld. Both are `None` if nothing is stored.
pub type StoredText = (Option<Vec<u8>>, Option<Withheld>);

impl Node {
    /// The node's copy of the account keys.
    #[must_use]
    pub fn account_keys(&self) -> &Arc<AccountKeys> {
        self.inner.metadata_cipher.account_keys()
    }

    /// The key set for new text, or `None` while privacy is off.
    ///
    /// # Errors
    /// [`ReadError::AccountKeysUnavailable`].
    pub fn key_set(&self) -> Result<Option<Arc<KeySet>>, ReadError> {
        let in_use = self.inner.shared.controls.load().privacy().keys();
        let set = in_use.map(|it| {
            self.account_keys()
                .get(it.id)
                .ok_or(ReadError::AccountKeysUnavailable)
        });
        set.transpose()
    }

    /// Encrypts text under the keys of its accounts if that is possible, and otherwise under the data key.
    #[must_use]
    pub fn encrypt_text(
        &self,
        set: Option<&KeySet>,
        accounts: &[AccountId],
        text: &[u8],
    ) -> EncryptedMetadata {
        let cipher = &self.inner.metadata_cipher;
        let encrypted = set.and_then(|set| cipher.encrypt_for(set, accounts, text));
        encrypted.unwrap_or_else(|| cipher.encrypt(text))
    }

    /// Like [`Node::encrypt_text`], in an envelope with these attributes and the hash of the text's reference.
    #[must_use]
    pub fn encrypt_event_text(
        &self,
        set: Option<&KeySet>,
        accounts: &[AccountId],
        attributes: Envelope<'_>,
        text: PlainText,
    ) -> EncryptedMetadata {
        let cipher = &self.inner.metadata_cipher;
        let reference_hash = text.reference.as_deref().map(|it| cipher.reference_hash(it));
        let ciphertext = self.encrypt_text(set, accounts, &text.into_bytes());
        let stored = Envelope {
            reference_hash,
            ciphertext: Some(&ciphertext[..]),
            ..attributes
        };
        stored.encode()
    }

    /// Like [`Node::encrypt_event_text`] for each text and the accounts at its position, but faster.
    #[must_use]
    pub fn encrypt_event_texts(
        &self,
        set: Option<&KeySet>,
        accounts: &[[AccountId; 2]],
        texts: Vec<PlainText>,
    ) -> Vec<EncryptedMetadata> {
        let cipher = &self.inner.metadata_cipher;
        let mut hashes = cipher
            .reference_hashes(texts.iter().filter_map(|it| it.reference.as_deref()))
            .into_iter();
        let hashes: Vec<_> = texts
            .iter()
            .map(|it| it.reference.as_ref().and_then(|_| hashes.next()))
            .collect();
        let plaintexts: Vec<_> = texts.into_iter().map(PlainText::into_bytes).collect();
        let stored = |position: usize, ciphertext: &[u8]| {
            let envelope = Envelope {
                reference_hash: hashes[position],
                ciphertext: Some(ciphertext),
                ..Envelope::default()
            };
            envelope.encode()
        };
        let Some(set) = set else {
            let encrypted = cipher.encrypt_all(&plaintexts).into_iter().enumerate();
            return encrypted.map(|(position, it)| stored(position, &it)).collect();
        };
        let accounts: Vec<_> = accounts.iter().map(|pair| pair.map(|id| id.0)).collect();
        let texts = accounts
            .iter()
            .zip(&plaintexts)
            .map(|(accounts, plaintext)| AccountText { accounts, plaintext });
        let encrypted = cipher
            .encrypt_each_for(set, &Vec::from_iter(texts))
            .into_iter()
            .enumerate();
        encrypted
            .map(|(position, it)| match it {
                Some(ciphertext) => stored(position, &ciphertext),
                None => stored(position, &cipher.encrypt(&plaintexts[position])),
            })
            .collect()
    }

    /// Makes sure that a later erasure can destroy this text. Text that no account key can encrypt is discarded.
    ///
    /// # Errors
    /// [`ReadError`] if it cannot be decrypted.
    pub fn make_erasable(
        &self,
        set: &KeySet,
        accounts: [AccountId; 2],
        encrypted: &mut EncryptedMetadata,
    ) -> Result<(), ReadError> {
        let stored = Envelope::parse(encrypted);
        if stored.ciphertext.is_none() || account_header(encrypted).is_some() {
            return Ok(());
        }
        let text = self.decrypt(encrypted)?.unwrap_or_default().into_bytes();
        let erasable = self.inner.metadata_cipher.encrypt_for(set, &accounts, &text);
        let replacement = Envelope {
            reference_hash: stored.reference_hash.filter(|_| erasable.is_some()),
            ciphertext: Some(erasable.as_deref().unwrap_or(account_keys::UNREADABLE.as_slice())),
            ..stored
        };
        *encrypted = replacement.encode();
        Ok(())
    }

    /// Whether new transfers get blocks of attributes, because no node of the previous release can read them any more.
    #[must_use]
    pub fn stores_attribute_blocks(&self) -> bool {
        // This shard's rules say nothing about the others, but a ledger adopts the defaults only after all have activated theirs.
        self.rules_version() >= ledger::ATTRIBUTES_SINCE
            && self.inner.shared.controls.load().has_safe_defaults()
    }

    /// Rewrites blocks of attributes as headers, unless the ledger stores blocks.
    pub(super) fn encode_for_every_node(&self, transfers: &mut Events<Transfer>) -> Result<(), SubmitError> {
        match transfers.metadata.is_empty()
            || self.stores_attribute_blocks()
            || transfers.rewrite_as_headers()
        {
            true => Ok(()),
            false => Err(SubmitError::LACKS_RULES),
        }
    }

    /// Whether the account is erased, or its erasure is pending and not suspended.
    #[must_use]
    pub fn is_erased(&self, account: AccountId) -> bool {
        self.inner.shared.controls.load().privacy().withholds(account.0)
            || self.inner.metadata_cipher.is_destroyed(account)
    }

    /// Decrypts the text of these accounts for a reader.
    ///
    /// # Errors
    /// [`ReadError::HistoryUnreadable`] if it is damaged.
    pub fn read_text(
        &self,
        accounts: [AccountId; 2],
        encrypted: Option<&[u8]>,
    ) -> Result<StoredText, ReadError> {
        let (text, withheld) = self.read_plain_text(accounts, encrypted)?;
        Ok((text.metadata, withheld))
    }

    /// The transaction id and the reference that are stored with a transfer. A withheld reference is `None`.
    ///
    /// # Errors
    /// [`ReadError::HistoryUnreadable`] if the text is damaged.
    pub fn read_annotations(
        &self,
        accounts: [AccountId; 2],
        encrypted: Option<&[u8]>,
    ) -> Result<(Option<u128>, Option<String>), ReadError> {
        let stored = encrypted.map(Envelope::parse).unwrap_or_default();
        let with_reference = encrypted.filter(|_| stored.reference_hash.is_some());
        let (text, _) = self.read_plain_text(accounts, with_reference)?;
        Ok((stored.transaction_id, text.reference))
    }

    /// Like [`Node::read_text`], with the reference.
    ///
    /// # Errors
    /// Same as [`Node::read_text`].
    pub fn read_plain_text(
        &self,
        accounts: [AccountId; 2],
        encrypted: Option<&[u8]>,
    ) -> Result<(PlainText, Option<Withheld>), ReadError> {
        let Some(encrypted) = encrypted.filter(|it| Envelope::parse(it).ciphertext.is_some()) else {
            return Ok((PlainText::default(), None));
        };
        let decrypted = self.decrypt(encrypted)?;
        // The ciphertext also names the accounts that a post inherits, and the other accounts of a transaction.
        let is_erased = match account_header(encrypted) {
            Some(header) => header.accounts().any(|id| self.is_erased(AccountId(id))),
            None => accounts.into_iter().any(|id| self.is_erased(id)),
        };
        Ok(match decrypted {
            _ if is_erased => (PlainText::default(), Some(Withheld::Erased)),
            Ok(text) => (text, None),
            Err(reason) => (PlainText::default(), Some(reason)),
        })
    }

    /// Decrypts anything from a block or from history for the node's own use, even if its erasure is pending.
    /// Returns `None` for text whose key no longer exists, and an empty object for a reference without metadata.
    ///
    /// # Errors
    /// [`ReadError::HistoryUnreadable`] if it is damaged, or [`ReadError::AccountKeysUnavailable`].
    pub fn decrypt_metadata(
        &self,
        encrypted: Option<EncryptedMetadata>,
    ) -> Result<Option<Vec<u8>>, ReadError> {
        let Some(encrypted) = encrypted else {
            return Ok(None);
        };
        let PlainText { metadata, reference } = self.decrypt_text(&encrypted)?;
        Ok(metadata.or_else(|| reference.is_some().then(|| b"{}".to_vec())))
    }

    /// Like [`Node::decrypt_metadata`], with the reference.
    ///
    /// # Errors
    /// Same as [`Node::decrypt_metadata`].
    pub fn decrypt_text(&self, encrypted: &[u8]) -> Result<PlainText, ReadError> {
        match self.decrypt(encrypted)? {
            Err(Withheld::KeyUnavailable) => self.key_set().map(|_| PlainText::default()),
            decrypted => Ok(decrypted.unwrap_or_default()),
        }
    }

    fn decrypt(&self, encrypted: &[u8]) -> Result<Result<PlainText, Withheld>, ReadError> {
        // A follower can get text under a new key set before its background work has loaded that.
        if account_header(encrypted).is_some() {
            let _ = self.key_set();
        }
        self.inner
            .metadata_cipher
            .decrypt_text(encrypted)
            .map_err(|error| {
                tracing::error!(%error, code = "NOD-0019", "cannot decrypt metadata");
                ReadError::HistoryUnreadable
            })
    }
}
