//! The snapshot encoding of the records. Equal records encode to equal bytes.
//!
//! The format is little-endian: the time of the last change (8 bytes), then two lists, each prefixed with its
//! count (8 bytes). A document is its collection (1), key (16), timestamp (8), length (4) and value. A refund
//! is the refunded transfer's id, its own id and its amount (16 bytes each).

use crate::refund_table::Refund;
use crate::{Collection, Document, Records};
use ledger::{Amount, TimestampNs, TransferId};
use std::io::{self, Read, Write};

/// The bytes are not valid output of [`Records::encode`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct RestoreError;

impl Records {
    /// Serializes the complete state.
    #[must_use]
    pub fn encode(&self) -> Vec<u8> {
        let mut out = Vec::new();
        self.encode_to(&mut out).expect("writing to memory cannot fail");
        out
    }

    /// Like [`Records::encode`], into a stream.
    ///
    /// # Errors
    /// Any error from `out`.
    pub fn encode_to(&self, out: &mut impl Write) -> io::Result<()> {
        out.write_all(&self.changed_at.0.to_le_bytes())?;
        out.write_all(&((self.documents.size() + self.receipts.size()) as u64).to_le_bytes())?;
        let first_receipt = (Collection::ImportReceipts, 0_u128);
        for ((collection, key), document) in self.documents.range(..first_receipt) {
            write_document(out, *collection, *key, document)?;
        }
        for (key, document) in self.receipts.iter() {
            write_document(out, Collection::ImportReceipts, key, &document)?;
        }
        for ((collection, key), document) in self.documents.range(first_receipt..) {
            write_document(out, *collection, *key, document)?;
        }
        out.write_all(&(self.refunds.size() as u64).to_le_bytes())?;
        for refund in self.refunds.iter() {
            let numbers = [refund.original.0, refund.id.0, refund.amount.0].map(u128::to_le_bytes);
            out.write_all(numbers.as_flattened())?;
        }
        Ok(())
    }

    /// Parses the output of [`Records::encode`].
    ///
    /// # Errors
    /// [`RestoreError`] if the bytes cannot be parsed.
    pub fn decode(mut bytes: &[u8]) -> Result<Self, RestoreError> {
        let records = Self::decode_from(&mut bytes)?;
        bytes.is_empty().then_some(records).ok_or(RestoreError)
    }

    /// Like [`Records::decode`], from a stream, which may continue after the records.
    ///
    /// # Errors
    /// [`RestoreError`] if the bytes cannot be read or parsed.
    pub fn decode_from(input: &mut impl Read) -> Result<Self, RestoreError> {
        let mut records = Self {
            changed_at: TimestampNs(u64::from_le_bytes(take(input)?)),
            ..Self::default()
        };
        for _ in 0..u64::from_le_bytes(take(input)?) {
            let [collection] = take(input)?;
            let collection = Collection::from_code(collection).ok_or(RestoreError)?;
            let key = u128::from_le_bytes(take(input)?);
            let timestamp = TimestampNs(u64::from_le_bytes(take(input)?));
            let value = take_value(input)?.into();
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
        Ok(records)
    }
}

fn write_document(
    out: &mut impl Write,
    collection: Collection,
    key: u128,
    document: &Document,
) -> io::Result<()> {
    out.write_all(&[collection as u8])?;
    out.write_all(&key.to_le_bytes())?;
    out.write_all(&document.timestamp.0.to_le_bytes())?;
    out.write_all(&(document.value.len() as u32).to_le_bytes())?;
    out.write_all(&document.value)
}

fn take_value(input: &mut impl Read) -> Result<Vec<u8>, RestoreError> {
    let length = u32::from_le_bytes(take(input)?);
    let mut value = Vec::new();
    match Read::take(input, u64::from(length)).read_to_end(&mut value) {
        Ok(count) if count == length as usize => Ok(value),
        _ => Err(RestoreError),
    }
}

fn take<const N: usize>(input: &mut impl Read) -> Result<[u8; N], RestoreError> {
    let mut bytes = [0; N];
    input.read_exact(&mut bytes).or(Err(RestoreError))?;
    Ok(bytes)
}
