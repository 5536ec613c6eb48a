//! Encrypts and decrypts the text that belongs to accounts, and withholds that of erased ones.

use super::Node;
use crate::{ReadError, Withheld};
use account_keys::{ACCOUNTS_MAX, AccountKeys, Header, KeySet};
use history::{AccountSide, Filter, HistoryError, Order, Reader, StoredRow};
use ledger::{AccountId, EVENTS_PER_REQUEST_MAX, EncryptedMetadata, RowKind, TransferFlags};
use records::Collection;
use std::collections::BTreeSet;
use std::sync::Arc;

/// Decrypted text, or why it is withheld. Both are `None` if nothing is stored.
pub type StoredText = (Option<Vec<u8>>, Option<Withheld>);

/// The text that a set of accounts has in the books.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct TextCensus {
    /// The transfers with metadata, each counted once.
    pub transfers: u64,
    /// Those of them whose other account is not in the set.
    pub shared_transfers: u64,
    /// The other accounts of the shared transfers.
    pub counterparties: BTreeSet<AccountId>,
    /// The accounts, names and transfers whose text is encrypted under a data key alone.
    pub indestructible: u64,
}

fn is_indestructible(encrypted: &[u8]) -> u64 {
    Header::parse(encrypted).is_none().into()
}

/// The first transfer of the linked chain that a row continues. It holds the metadata of a transaction.
fn first_of_chain(reader: &Reader, row: &StoredRow) -> Result<Option<StoredRow>, HistoryError> {
    let mut filter = Filter {
        limit: 1,
        order: Order::NewestFirst,
        after: Some(row.number),
        ..Filter::default()
    };
    let mut first = None;
    for _ in 0..ACCOUNTS_MAX {
        let previous = reader.query_transfers(&filter)?.items.pop();
        let Some(previous) = previous.filter(|it| it.row.transfer.flags.contains(TransferFlags::LINKED))
        else {
            break;
        };
        filter.after = Some(previous.number);
        first = Some(previous);
    }
    Ok(first)
}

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
        if Header::parse(encrypted).is_none() {
            let text = self.decrypt(encrypted)?.unwrap_or_default();
            let erasable = self.inner.metadata_cipher.encrypt_for(set, &accounts, &text);
            *encrypted = erasable.unwrap_or_else(|| account_keys::UNREADABLE.as_slice().into());
        }
        Ok(())
    }

    /// Whether the account is erased, or its erasure is pending.
    #[must_use]
    pub fn is_erased(&self, account: AccountId) -> bool {
        self.inner
            .shared
            .controls
            .load()
            .privacy()
            .erasure(account.0)
            .is_some()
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
        let Some(encrypted) = encrypted else {
            return Ok((None, None));
        };
        let decrypted = self.decrypt(encrypted)?;
        // The ciphertext also names the accounts that a post inherits, and the other accounts of a transaction.
        let is_erased = match Header::parse(encrypted) {
            Some(header) => header.accounts().any(|id| self.is_erased(AccountId(id))),
            None => accounts.into_iter().any(|id| self.is_erased(id)),
        };
        Ok(match decrypted {
            _ if is_erased => (None, Some(Withheld::Erased)),
            Ok(text) => (Some(text), None),
            Err(reason) => (None, Some(reason)),
        })
    }

    /// Decrypts anything from a block or from history for the node's own use, even if its erasure is pending.
    /// Returns `None` for text whose key no longer exists.
    ///
    /// # Errors
    /// [`ReadError::HistoryUnreadable`] if it is damaged, or [`ReadError::AccountKeysUnavailable`].
    pub fn decrypt_metadata(
        &self,
        encrypted: Option<EncryptedMetadata>,
    ) -> Result<Option<Vec<u8>>, ReadError> {
        match encrypted.map(|it| self.decrypt(&it)).transpose()? {
            Some(Err(Withheld::KeyUnavailable)) => self.key_set().map(|_| None),
            decrypted => Ok(decrypted.and_then(Result::ok)),
        }
    }

    fn decrypt(&self, encrypted: &[u8]) -> Result<Result<Vec<u8>, Withheld>, ReadError> {
        // A follower can get text under a new key set before its background work has loaded that.
        if Header::parse(encrypted).is_some() {
            let _ = self.key_set();
        }
        self.inner.metadata_cipher.decrypt(encrypted).map_err(|error| {
            tracing::error!(%error, code = "NOD-0019", "cannot decrypt metadata");
            ReadError::HistoryUnreadable
        })
    }

    /// This shard's part of [`Node::text_census`]. A transfer counts on its home shard, which has its whole chain.
    pub(super) async fn local_text_census(
        &self,
        accounts: &BTreeSet<AccountId>,
    ) -> Result<TextCensus, ReadError> {
        let (mut census, mut counted, records) = (TextCensus::default(), BTreeSet::new(), self.records());
        for id in accounts {
            let is_own = self.owns_all([id.0].into_iter());
            let account = match self.find_account(*id).await {
                Err(ReadError::AccountNotFound(_)) if !is_own => continue,
                found => found?.number,
            };
            let metadata = self
                .query_history(move |reader| reader.account_metadata(account))
                .await?;
            let label = records
                .document(Collection::AccountLabels, id.0)
                .map(|it| &it.value);
            census.indestructible += metadata
                .iter()
                .chain(label.filter(|_| is_own))
                .chain(records.number_of(*id).filter(|_| is_own))
                .map(|it| is_indestructible(it))
                .sum::<u64>();
            let mut filter = Filter {
                account: Some(AccountSide {
                    account,
                    include_debits: true,
                    include_credits: true,
                }),
                limit: EVENTS_PER_REQUEST_MAX as u32,
                order: Order::OldestFirst,
                ..Filter::default()
            };
            loop {
                let page = self.scan_history(move |reader| {
                    let mut page = reader.query_transfers(&filter)?;
                    let heads = page
                        .items
                        .iter()
                        .filter_map(|it| first_of_chain(reader, it).transpose());
                    let heads: Vec<StoredRow> = heads.collect::<Result<_, _>>()?;
                    let cursor = page.items.last().map(|it| it.number);
                    page.items.extend(heads);
                    Ok((page, cursor))
                });
                let (page, cursor) = page.await?;
                for stored in page.items.iter().filter(|it| it.row.kind == RowKind::Applied) {
                    let Some(metadata) = &stored.metadata else {
                        continue;
                    };
                    let transfer = &stored.row.transfer;
                    let owners: Vec<AccountId> = match Header::parse(metadata) {
                        Some(header) => header.accounts().map(AccountId).collect(),
                        None => vec![transfer.debit_account_id, transfer.credit_account_id],
                    };
                    if owners.contains(id)
                        && self.owns_all([transfer.id.0].into_iter())
                        && counted.insert(stored.number)
                    {
                        let others: Vec<AccountId> =
                            owners.into_iter().filter(|it| !accounts.contains(it)).collect();
                        census.transfers += 1;
                        census.shared_transfers += u64::from(!others.is_empty());
                        census.counterparties.extend(others);
                        census.indestructible += is_indestructible(metadata);
                    }
                }
                filter.after = cursor;
                if !page.has_more {
                    break;
                }
            }
        }
        Ok(census)
    }
}
