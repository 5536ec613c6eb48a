//! The earlier versions of labels and of the mapping.
//!
//! A version is stored under the time at which its successor was written, so the versions of one document form a list.
//! Its value is the replacing actor (16 bytes), its own time (8) and its ciphertext, with little-endian numbers.

use crate::{Collection, Document, PutDocument, Records};
use ledger::{ActorId, TimestampNs};

/// A value that a document had before.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct EarlierVersion<'a> {
    /// When it was written.
    pub written_at: TimestampNs,
    /// When the next version was written.
    pub replaced_at: TimestampNs,
    /// Who wrote the next version.
    pub replaced_by: ActorId,
    /// The ciphertext.
    pub value: &'a [u8],
}

impl EarlierVersion<'_> {
    /// The document as it was.
    #[must_use]
    pub fn to_document(&self) -> Document {
        Document {
            timestamp: self.written_at,
            value: self.value.into(),
        }
    }
}

impl Records {
    /// Writing the same value again changes nothing, so an application that repeats all labels every day uses no memory.
    pub(crate) fn insert_version(&mut self, actor: ActorId, put: &PutDocument, document: Document) {
        if let Some(replaced) = self.document(put.collection, put.key) {
            if replaced.value == document.value {
                return;
            }
            let value = [
                &actor.0.to_le_bytes()[..],
                &replaced.timestamp.0.to_le_bytes(),
                &replaced.value,
            ]
            .concat();
            let earlier = Document {
                timestamp: document.timestamp,
                value: value.into(),
            };
            self.insert_document(Collection::EarlierVersions, document.timestamp.0.into(), earlier);
        }
        self.insert_document(put.collection, put.key, document);
    }

    /// The earlier versions of a label or of the mapping, newest first. An added shard has only the labels,
    /// without their actors.
    pub fn earlier_versions(
        &self,
        collection: Collection,
        key: u128,
    ) -> impl Iterator<Item = EarlierVersion<'_>> {
        let newest = self
            .document(collection, key)
            .and_then(|it| self.version_replaced_at(it.timestamp));
        std::iter::successors(newest, |it| self.version_replaced_at(it.written_at))
    }

    /// The label or mapping that the write at this time replaced with another value, if it replaced any.
    #[must_use]
    pub fn version_replaced_at(&self, replaced_at: TimestampNs) -> Option<EarlierVersion<'_>> {
        let stored = self.document(Collection::EarlierVersions, replaced_at.0.into())?;
        let (actor, rest) = stored.value.split_first_chunk()?;
        let (written_at, value) = rest.split_first_chunk()?;
        Some(EarlierVersion {
            written_at: TimestampNs(u64::from_le_bytes(*written_at)),
            replaced_at,
            replaced_by: ActorId(u128::from_le_bytes(*actor)),
            value,
        })
    }
}
