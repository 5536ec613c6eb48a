//! Documents: encrypted values that a later command may replace.

use crate::Records;
use ledger::{ActorId, EncryptedMetadata, TimestampNs};
use std::ops::Bound::{Excluded, Included};

/// The rules version from which every shard knows the ledgers' durability.
pub const SHARED_DURABILITY_SINCE: u32 = 9;

/// Limits how long one command occupies the sequencer.
pub const DOCUMENTS_PER_COMMAND_MAX: usize = 1_000;

/// A kind of document. The numbers are part of the disk format.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
#[repr(u8)]
pub enum Collection {
    /// An account's name and aliases. The key is the account's id.
    AccountLabels = 1,
    /// The mapping with which uploaded payment files are imported. Its key is 0.
    PaymentMapping = 2,
    /// What became of the payments of an uploaded file.
    ImportReceipts = 3,
    /// Whether a ledger's writes wait for the partner region. The key is the ledger's number.
    LedgerDurability = 4,
    /// An endpoint that receives events. The key is the webhook's number.
    Webhooks = 5,
    /// How far a webhook's delivery has come. The key is the webhook's number.
    WebhookProgress = 6,
    /// An account's number, which is written only once. The key is the account's id. See [`crate::NumberEntry`].
    AccountNumbers = 7,
    /// The id of the account that has a number. The key is the number's hash. It is derived from
    /// [`Self::AccountNumbers`], and no command writes it.
    NumberHolders = 8,
    /// A label or a mapping that was replaced. The key is the time of its replacement. No command writes it.
    EarlierVersions = 9,
}

impl Collection {
    /// The collection with that number, if there is one.
    #[must_use]
    pub fn from_code(code: u8) -> Option<Self> {
        [
            Self::AccountLabels,
            Self::PaymentMapping,
            Self::ImportReceipts,
            Self::LedgerDurability,
            Self::Webhooks,
            Self::WebhookProgress,
            Self::AccountNumbers,
            Self::NumberHolders,
            Self::EarlierVersions,
        ]
        .into_iter()
        .find(|collection| *collection as u8 == code)
    }
}

/// A stored document.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Document {
    /// When it was last written. The journal entry at this time holds its attachment.
    pub timestamp: TimestampNs,
    /// The ciphertext.
    pub value: EncryptedMetadata,
}

/// Creates or replaces one document.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PutDocument {
    /// The kind of document.
    pub collection: Collection,
    /// Identifies the document within its collection.
    pub key: u128,
    /// The ciphertext that every node keeps in its state.
    pub value: EncryptedMetadata,
    /// Ciphertext that is too large for memory, and stays only in the journal. Empty if there is none.
    pub attachment: EncryptedMetadata,
}

/// Writes 1 to [`DOCUMENTS_PER_COMMAND_MAX`] documents, in order. It cannot fail.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Command {
    /// The sender, as authenticated by the API layer.
    pub actor: ActorId,
    /// Each takes one nanosecond of ledger time.
    pub documents: Vec<PutDocument>,
}

impl Records {
    /// Applies a command whose first document gets `first_timestamp`, without keeping what it replaces.
    pub fn apply(&mut self, first_timestamp: TimestampNs, command: &Command) {
        self.apply_under(ledger::RECORDS_SINCE, first_timestamp, command);
    }

    /// Like [`Self::apply`], but keeps the [earlier versions](Self::earlier_versions) if the rules have them.
    pub fn apply_under(&mut self, rules_version: u32, first_timestamp: TimestampNs, command: &Command) {
        for (timestamp, put) in (first_timestamp.0..).zip(&command.documents) {
            self.changed_at = TimestampNs(timestamp);
            let document = Document {
                timestamp: self.changed_at,
                value: put.value.clone(),
            };
            match put.collection {
                Collection::AccountNumbers | Collection::NumberHolders => self.insert_number(put, document),
                Collection::AccountLabels | Collection::PaymentMapping
                    if rules_version >= ledger::PARTIES_SINCE =>
                {
                    self.insert_version(command.actor, put, document);
                }
                Collection::EarlierVersions => {}
                collection => self.insert_document(collection, put.key, document),
            }
        }
    }

    pub(crate) fn insert_document(&mut self, collection: Collection, key: u128, document: Document) {
        if collection == Collection::ImportReceipts {
            self.receipts.insert(key, &document);
            return;
        }
        if let Some(replaced) = self.documents.get(&(collection, key)) {
            self.keys_by_time.remove_mut(&(collection, replaced.timestamp));
        }
        self.keys_by_time
            .insert_mut((collection, document.timestamp), key);
        let replaced_bytes = self
            .documents
            .get(&(collection, key))
            .map_or(0, |it| it.value.len());
        self.document_bytes = self.document_bytes + document.value.len() - replaced_bytes;
        self.documents.insert_mut((collection, key), document);
    }

    /// Looks up a document.
    ///
    /// # Panics
    /// For an import receipt. Use [`Records::receipt`].
    #[must_use]
    pub fn document(&self, collection: Collection, key: u128) -> Option<&Document> {
        assert_ne!(collection, Collection::ImportReceipts);
        self.documents.get(&(collection, key))
    }

    /// The total length of the documents, without the import receipts.
    #[must_use]
    pub fn document_bytes(&self) -> usize {
        self.document_bytes
    }

    /// The number of documents, without the import receipts.
    #[must_use]
    pub fn document_count(&self) -> usize {
        self.documents.size()
    }

    /// The keys and documents of a collection that were last written after `after`, oldest first.
    ///
    /// # Panics
    /// For import receipts. Use [`Records::receipts_before`].
    pub fn documents_after(
        &self,
        collection: Collection,
        after: TimestampNs,
    ) -> impl DoubleEndedIterator<Item = (u128, &Document)> {
        assert_ne!(collection, Collection::ImportReceipts);
        let times = (
            Excluded((collection, after)),
            Included((collection, TimestampNs(u64::MAX))),
        );
        let keys = self.keys_by_time.range(times);
        keys.map(move |(_, key)| (*key, &self.documents[&(collection, *key)]))
    }
}
