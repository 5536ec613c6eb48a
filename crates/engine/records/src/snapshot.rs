//! The snapshot encoding of the records. Equal records encode to equal bytes.
//!
//! The format is little-endian: the time of the last change (8 bytes), then two lists, each prefixed with its
//! count (8 bytes). A document is its collection (1), key (16), timestamp (8), length (4) and value. A refund
//! is the refunded transfer's id, its own id and its amount (16 bytes each).

use crate::refund_table::Refund;
use crate::{Collection, Document, Records};
use ledger::{Amount, TimestampNs, TransferId};

/// The bytes are not valid output of [`Records::encode`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct RestoreError;

impl Records {
    /// Serializes the complete state.
    #[must_use]
    pub fn encode(&self) -> Vec<u8> {
        let mut out = self.changed_at.0.to_le_bytes().to_vec();
        out.extend((self.documents.size() as u64).to_le_bytes());
        for ((collection, key), document) in &self.documents {
            out.push(*collection as u8);
            out.extend(key.to_le_bytes());
            out.extend(document.timestamp.0.to_le_bytes());
            out.extend((document.value.len() as u32).to_le_bytes());
            out.extend_from_slice(&document.value);
        }
        out.extend((self.refunds.iter().count() as u64).to_le_bytes());
        for refund in self.refunds.iter() {
            for number in [refund.original.0, refund.id.0, refund.amount.0] {
                out.extend(number.to_le_bytes());
            }
        }
        out
    }

    /// Parses the output of [`Records::encode`].
    ///
    /// # Errors
    /// [`RestoreError`] if the bytes cannot be parsed.
    pub fn decode(mut bytes: &[u8]) -> Result<Self, RestoreError> {
        let input = &mut bytes;
        let mut records = Self {
            changed_at: TimestampNs(u64::from_le_bytes(take(input)?)),
            ..Self::default()
        };
        for _ in 0..u64::from_le_bytes(take(input)?) {
            let [collection] = take(input)?;
            let collection = Collection::from_code(collection).ok_or(RestoreError)?;
            let key = u128::from_le_bytes(take(input)?);
            let timestamp = TimestampNs(u64::from_le_bytes(take(input)?));
            let length = u32::from_le_bytes(take(input)?) as usize;
            let value = input.split_off(..length).ok_or(RestoreError)?.into();
            records.insert_document(collection, key, Document { timestamp, value });
        }
        for _ in 0..u64::from_le_bytes(take(input)?) {
            let mut number = || take(input).map(u128::from_le_bytes);
            let refund = Refund {
                original: TransferId(number()?),
                id: TransferId(number()?),
                amount: Amount(number()?),
            };
            records.refunds.insert(refund).ok_or(RestoreError)?;
        }
        input.is_empty().then_some(records).ok_or(RestoreError)
    }
}

fn take<const N: usize>(input: &mut &[u8]) -> Result<[u8; N], RestoreError> {
    let (head, rest) = input.split_first_chunk().ok_or(RestoreError)?;
    *input = rest;
    Ok(*head)
}
