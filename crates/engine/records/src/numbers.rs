//! The directory of account numbers. A number names one account, an account has one number, and neither changes.

use crate::{Collection, Document, PutDocument, Records};
use ledger::{AccountId, EncryptedMetadata, TimestampNs};

/// The first rules version that has the directory.
pub const ACCOUNT_NUMBERS_SINCE: u32 = 9;

/// An entry of the directory. Writing it has no effect if its account or its hash already has an entry.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NumberEntry {
    /// The account that the number names.
    pub account: AccountId,
    /// A keyed hash of the number and the currency.
    pub hash: u128,
    /// The number, encrypted like the account's other text.
    pub number: EncryptedMetadata,
}

fn decode_u128(bytes: &[u8]) -> Option<u128> {
    bytes.try_into().ok().map(u128::from_le_bytes)
}

impl NumberEntry {
    /// The entry that a document writes, if it is one.
    #[must_use]
    pub fn from_document(put: &PutDocument) -> Option<Self> {
        let hash = decode_u128(&put.attachment).filter(|_| put.collection == Collection::AccountNumbers)?;
        Some(Self {
            account: AccountId(put.key),
            hash,
            number: put.value.clone(),
        })
    }

    /// The journaled form, whose attachment is the hash.
    #[must_use]
    pub fn into_document(self) -> PutDocument {
        PutDocument {
            collection: Collection::AccountNumbers,
            key: self.account.0,
            value: self.number,
            attachment: self.hash.to_le_bytes().as_slice().into(),
        }
    }
}

impl Records {
    pub(crate) fn insert_number(&mut self, put: &PutDocument, number: Document) {
        if let Some(entry) = NumberEntry::from_document(put)
            && self.number_holder(entry.hash).is_none()
            && self.number_of(entry.account).is_none()
        {
            let holder = Document {
                timestamp: number.timestamp,
                value: put.key.to_le_bytes().as_slice().into(),
            };
            self.insert_document(Collection::NumberHolders, entry.hash, holder);
            self.insert_document(Collection::AccountNumbers, put.key, number);
        }
    }

    /// The account that has the number with this hash.
    #[must_use]
    pub fn number_holder(&self, hash: u128) -> Option<AccountId> {
        decode_u128(&self.document(Collection::NumberHolders, hash)?.value).map(AccountId)
    }

    /// An account's encrypted number.
    #[must_use]
    pub fn number_of(&self, account: AccountId) -> Option<&EncryptedMetadata> {
        self.document(Collection::AccountNumbers, account.0)
            .map(|it| &it.value)
    }

    /// The whole directory, oldest entry first.
    pub fn numbers(&self) -> impl Iterator<Item = NumberEntry> {
        let holders = self.documents_after(Collection::NumberHolders, TimestampNs(0));
        holders.filter_map(move |(hash, holder)| {
            let account = AccountId(decode_u128(&holder.value)?);
            Some(NumberEntry {
                account,
                hash,
                number: self.number_of(account)?.clone(),
            })
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_first_entry_of_a_number_or_an_account_stays_and_survives_a_snapshot() {
        let entry = |account, hash| NumberEntry {
            account: AccountId(account),
            hash,
            number: b"text".as_slice().into(),
        };
        let entries = [entry(1, 10), entry(2, 10), entry(1, 20), entry(2, 20)];
        let command = crate::Command {
            actor: ledger::ActorId(0),
            documents: entries.map(NumberEntry::into_document).to_vec(),
        };
        let mut records = Records::default();
        records.apply(TimestampNs(1), &command);
        assert_eq!(Vec::from_iter(records.numbers()), [entry(1, 10), entry(2, 20)]);
        assert_eq!(Records::decode(&records.encode()).unwrap(), records);
    }
}
