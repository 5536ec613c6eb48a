//! The documents of [`crate::Collection::ImportReceipts`], which are kept outside memory.

use crate::{Document, Records};
use ledger::TimestampNs;
use spill::SpillMap;

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Receipts {
    /// Each receipt's timestamp and value.
    by_key: SpillMap<16>,
    keys_by_time: SpillMap<8>,
}

fn unpack(bytes: &[u8]) -> Document {
    let (timestamp, value) = bytes
        .split_first_chunk::<8>()
        .expect("a receipt starts with its timestamp");
    Document {
        timestamp: TimestampNs(u64::from_be_bytes(*timestamp)),
        value: value.into(),
    }
}

impl Receipts {
    pub(crate) fn size(&self) -> usize {
        self.by_key.size()
    }

    /// In the order of their keys.
    pub(crate) fn iter(&self) -> impl Iterator<Item = (u128, Document)> {
        self.by_key
            .iter()
            .map(|(key, bytes)| (u128::from_be_bytes(key), unpack(&bytes)))
    }

    pub(crate) fn insert(&mut self, key: u128, document: &Document) {
        let key = key.to_be_bytes();
        if let Some(replaced) = self.by_key.get(key) {
            self.keys_by_time
                .remove(unpack(&replaced).timestamp.0.to_be_bytes());
        }
        let timestamp = document.timestamp.0.to_be_bytes();
        self.keys_by_time.insert(timestamp, &key);
        self.by_key
            .insert(key, &[&timestamp[..], &document.value[..]].concat());
    }
}

impl Records {
    /// Looks up an import receipt.
    #[must_use]
    pub fn receipt(&self, key: u128) -> Option<Document> {
        self.receipts
            .by_key
            .get(key.to_be_bytes())
            .map(|bytes| unpack(&bytes))
    }

    /// The keys and import receipts that were last written before `before`, newest first.
    pub fn receipts_before(&self, before: TimestampNs) -> impl Iterator<Item = (u128, Document)> {
        let before = before.0.to_be_bytes();
        let keys = self.receipts.keys_by_time.range([0; 8], before).rev();
        keys.filter(move |(time, _)| *time != before)
            .filter_map(move |(_, key)| {
                let key = u128::from_be_bytes(key.try_into().expect("a key has 16 bytes"));
                Some((key, self.receipt(key)?))
            })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Collection;

    #[test]
    fn receipts_are_listed_by_time_and_keep_their_place_in_the_snapshot() {
        let document = |time: u64| Document {
            timestamp: TimestampNs(time),
            value: [time as u8].into(),
        };
        let (mut records, mut in_one_map) = (Records::default(), Records::default());
        for collection in [
            Collection::Webhooks,
            Collection::ImportReceipts,
            Collection::PaymentMapping,
        ] {
            for (time, key) in (1..).zip([9, 300, 9, 1]) {
                records.insert_document(collection, key, document(time));
                in_one_map.documents.insert_mut((collection, key), document(time));
            }
        }
        assert_eq!(records.encode(), in_one_map.encode());
        assert_eq!(Records::decode(&records.encode()).unwrap(), records);
        let listed: Vec<_> = records.receipts_before(TimestampNs(4)).collect();
        assert_eq!(listed, [(9, document(3)), (300, document(2))]);
    }
}
