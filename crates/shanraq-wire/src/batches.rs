//! The two messages that carry thousands of transfers, with a faster protobuf codec than the generated one.
//!
//! Generated code goes through the transport's buffer for every field. Here, each element is read from one slice and
//! written in one piece. Only scalar fields are handled directly: text, nested messages, unknown fields and malformed
//! input go to the generated code, so both codecs accept the same input.

use crate::v1::{Transfer, TransferResult};
use ledger::hot_path::RecordBuffer;
use prost::bytes::{Buf, BufMut};
use prost::encoding::{self, DecodeContext, WireType};
use prost::{DecodeError, Message};

/// The number of the repeated field in both messages.
const ELEMENTS_FIELD: u32 = 1;

/// Holds the scalar fields of either element.
type Scalars = RecordBuffer<256>;

/// A message that consists mostly of scalar fields.
trait Element: Message + Default {
    fn encode_scalars(&self, out: &mut Scalars);

    /// Reads the value that follows `key` and returns the remaining input. Returns `None` for any other field, and for
    /// a malformed value.
    fn merge_scalar<'a>(&mut self, key: u64, input: &'a [u8]) -> Option<&'a [u8]>;

    /// The encoded length of the fields that are not scalars.
    fn other_fields_len(&self) -> usize;

    fn encode_other_fields(&self, out: &mut impl BufMut);
}

#[inline(always)]
fn take_varint(input: &[u8]) -> Option<(u64, &[u8])> {
    let mut value = 0;
    // The generated code reads the rare values of ten bytes.
    for (index, byte) in input.iter().take(9).enumerate() {
        value |= u64::from(byte & 0x7f) << (7 * index);
        if *byte < 0x80 {
            return Some((value, &input[index + 1..]));
        }
    }
    None
}

/// The wire type, encoding and decoding of each protobuf scalar type.
macro_rules! scalar {
    (wire_type fixed64) => {
        WireType::SixtyFourBit as u64
    };
    (wire_type fixed32) => {
        WireType::ThirtyTwoBit as u64
    };
    (wire_type $varint:ident) => {
        WireType::Varint as u64
    };
    (put fixed64, $out:expr, $value:expr) => {
        $out.fixed($value.to_le_bytes())
    };
    (put fixed32, $out:expr, $value:expr) => {
        $out.fixed($value.to_le_bytes())
    };
    (put $varint:ident, $out:expr, $value:expr) => {
        $out.varint($value as u64)
    };
    (take fixed64, $input:expr) => {
        $input
            .split_first_chunk()
            .map(|(it, rest)| (u64::from_le_bytes(*it), rest))
    };
    (take fixed32, $input:expr) => {
        $input
            .split_first_chunk()
            .map(|(it, rest)| (u32::from_le_bytes(*it), rest))
    };
    (take bool, $input:expr) => {
        take_varint($input).map(|(it, rest)| (it != 0, rest))
    };
    (take varint, $input:expr) => {
        take_varint($input).map(|(it, rest)| (it as _, rest))
    };
}

/// Implements the scalar methods of [`Element`]. A field that is missing from the list is a compile error.
macro_rules! scalar_fields {
    (except $($other:ident),+; $($kind:ident $name:ident = $number:literal;)*) => {
        #[inline]
        fn encode_scalars(&self, out: &mut Scalars) {
            let Self { $($other: _,)+ $($name),* } = *self;
            $(if $name as u64 != 0 {
                out.varint($number << 3 | scalar!(wire_type $kind));
                scalar!(put $kind, out, $name);
            })*
        }

        #[inline(always)]
        fn merge_scalar<'a>(&mut self, key: u64, input: &'a [u8]) -> Option<&'a [u8]> {
            let rest;
            match key >> 3 {
                $($number if key & 7 == scalar!(wire_type $kind) => (self.$name, rest) = scalar!(take $kind, input)?,)*
                _ => return None,
            }
            Some(rest)
        }
    };
}

impl Element for Transfer {
    scalar_fields! {
        except metadata_json, details;
        fixed64 id = 1;
        fixed64 id_high = 2;
        fixed64 debit_account_id = 3;
        fixed64 debit_account_id_high = 4;
        fixed64 credit_account_id = 5;
        fixed64 credit_account_id_high = 6;
        varint amount = 7;
        fixed64 amount_high = 8;
        varint ledger = 9;
        varint code = 10;
        varint flags = 11;
        varint timeout = 12;
        fixed64 pending_id = 13;
        fixed64 pending_id_high = 14;
        fixed64 timestamp = 15;
        fixed64 user_data_128 = 17;
        fixed64 user_data_128_high = 18;
        fixed64 user_data_64 = 19;
        fixed32 user_data_32 = 20;
        fixed64 not_before = 21;
    }

    #[inline]
    fn other_fields_len(&self) -> usize {
        let metadata_len = match self.metadata_json.is_empty() {
            true => 0,
            false => encoding::string::encoded_len(16, &self.metadata_json),
        };
        let details = self.details.as_deref();
        metadata_len + details.map_or(0, |it| encoding::message::encoded_len(22, it))
    }

    fn encode_other_fields(&self, out: &mut impl BufMut) {
        if !self.metadata_json.is_empty() {
            encoding::string::encode(16, &self.metadata_json, out);
        }
        if let Some(details) = self.details.as_deref() {
            encoding::message::encode(22, details, out);
        }
    }
}

impl Element for TransferResult {
    scalar_fields! {
        except high;
        varint result = 1;
        fixed64 timestamp = 2;
        varint debit_debits_pending = 3;
        varint debit_debits_posted = 4;
        varint debit_credits_pending = 5;
        varint debit_credits_posted = 6;
        varint credit_debits_pending = 7;
        varint credit_debits_posted = 8;
        varint credit_credits_pending = 9;
        varint credit_credits_posted = 10;
        varint reason = 12;
        bool debit_hidden = 13;
        bool credit_hidden = 14;
        varint refused_by = 15;
    }

    #[inline]
    fn other_fields_len(&self) -> usize {
        self.high
            .as_ref()
            .map_or(0, |high| encoding::message::encoded_len(11, high))
    }

    fn encode_other_fields(&self, out: &mut impl BufMut) {
        if let Some(high) = &self.high {
            encoding::message::encode(11, high, out);
        }
    }
}

fn encode_elements(elements: &[impl Element], out: &mut impl BufMut) {
    let (mut header, mut scalars) = (RecordBuffer::<24>::default(), Scalars::default());
    for element in elements {
        scalars.clear();
        element.encode_scalars(&mut scalars);
        header.clear();
        header.varint(u64::from(ELEMENTS_FIELD) << 3 | WireType::LengthDelimited as u64);
        header.varint((scalars.as_slice().len() + element.other_fields_len()) as u64);
        out.put_slice(header.as_slice());
        out.put_slice(scalars.as_slice());
        element.encode_other_fields(out);
    }
}

fn merge_element<E: Element>(
    elements: &mut Vec<E>,
    wire_type: WireType,
    input: &mut impl Buf,
    context: DecodeContext,
) -> Result<(), DecodeError> {
    let chunk = input.chunk();
    let contiguous = take_varint(chunk)
        .filter(|_| wire_type == WireType::LengthDelimited)
        .and_then(|(length, rest)| rest.split_at_checked(usize::try_from(length).ok()?));
    let Some((mut fields, following)) = contiguous else {
        return encoding::message::merge_repeated(wire_type, elements, input, context);
    };
    if elements.is_empty() {
        // The elements of a batch have similar sizes. The estimate saves copying them as the vector grows.
        let estimate = input.remaining() / (chunk.len() - following.len());
        elements.reserve_exact(estimate.min(ledger::EVENTS_PER_REQUEST_MAX));
    }
    let element = elements.push_mut(E::default());
    while !fields.is_empty() {
        fields = match take_varint(fields).and_then(|(key, value)| element.merge_scalar(key, value)) {
            Some(rest) => rest,
            None => merge_generated(element, fields, context.clone())?,
        };
    }
    input.advance(chunk.len() - following.len());
    Ok(())
}

/// Reads one field with the generated code, and returns the remaining input.
#[inline(never)]
fn merge_generated<'a>(
    element: &mut impl Message,
    mut fields: &'a [u8],
    context: DecodeContext,
) -> Result<&'a [u8], DecodeError> {
    let (number, wire_type) = encoding::decode_key(&mut fields)?;
    element.merge_field(number, wire_type, &mut fields, context)?;
    Ok(fields)
}

macro_rules! batch_message {
    ($(#[$doc:meta])* $message:ident { $(#[$field_doc:meta])* $field:ident: $element:ty }) => {
        $(#[$doc])*
        #[derive(Clone, Debug, Default, PartialEq)]
        pub struct $message {
            $(#[$field_doc])*
            pub $field: Vec<$element>,
        }

        impl Message for $message {
            fn encode_raw(&self, out: &mut impl BufMut) {
                encode_elements(&self.$field, out);
            }

            fn merge_field(
                &mut self,
                number: u32,
                wire_type: WireType,
                input: &mut impl Buf,
                context: DecodeContext,
            ) -> Result<(), DecodeError> {
                if number != ELEMENTS_FIELD {
                    return encoding::skip_field(wire_type, number, input, context);
                }
                merge_element(&mut self.$field, wire_type, input, context).map_err(|mut error| {
                    error.push(stringify!($message), stringify!($field));
                    error
                })
            }

            fn encoded_len(&self) -> usize {
                encoding::message::encoded_len_repeated(ELEMENTS_FIELD, &self.$field)
            }

            fn clear(&mut self) {
                self.$field.clear();
            }
        }
    };
}

batch_message! {
    /// The request of `CreateTransfers`.
    CreateTransfersRequest {
        /// From 1 to 8,190.
        transfers: Transfer
    }
}

batch_message! {
    /// The response of `CreateTransfers`.
    CreateTransfersReply {
        /// One per transfer, in order.
        results: TransferResult
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;
    use proptest::test_runner::RngSeed;

    /// What prost generates for the two messages.
    #[derive(Clone, PartialEq, Message)]
    struct Generated<E: Message + Default + std::fmt::Debug> {
        #[prost(message, repeated, tag = "1")]
        elements: Vec<E>,
    }

    /// One field with any number and wire type. Few of them are malformed on their own.
    fn field() -> impl Strategy<Value = Vec<u8>> {
        (1..24_u32, 0..4, any::<u64>(), 0..64).prop_map(|(number, kind, bits, shift)| {
            let (mut out, value) = (Vec::new(), bits >> shift);
            match kind {
                0 => encoding::uint64::encode(number, &value, &mut out),
                1 => encoding::fixed64::encode(number, &value, &mut out),
                2 => encoding::fixed32::encode(number, &(value as u32), &mut out),
                // Valid both as text and as a message whose field 3 is a varint.
                _ => encoding::bytes::encode(number, &vec![3 << 3, value as u8 & 0x7f], &mut out),
            }
            out
        })
    }

    /// A batch of one element with those of `fields` that it can have.
    fn valid_batch<E: Element>(fields: &[Vec<u8>]) -> Vec<u8> {
        let valid = fields.iter().filter(|field| E::decode(&field[..]).is_ok());
        let mut out = Vec::new();
        encoding::bytes::encode(
            ELEMENTS_FIELD,
            &valid.flatten().copied().collect::<Vec<u8>>(),
            &mut out,
        );
        out
    }

    fn assert_codecs_agree<M: Message + Default, E: Element + Clone + PartialEq + std::fmt::Debug>(
        input: &[u8],
        elements_of: fn(&M) -> &Vec<E>,
    ) {
        let expected = Generated::<E>::decode(input).ok().map(|it| it.elements);
        let (head, tail) = input.split_at(input.len() / 2);
        for decoded in [M::decode(input), M::decode(head.chain(tail))] {
            assert_eq!(decoded.as_ref().ok().map(elements_of), expected.as_ref());
            if let Ok(message) = decoded {
                let encoded = message.encode_to_vec();
                assert_eq!(encoded.len(), message.encoded_len());
                assert_eq!(
                    &Generated::<E>::decode(&encoded[..]).unwrap().elements,
                    elements_of(&message)
                );
            }
        }
    }

    proptest! {
        #![proptest_config(ProptestConfig { cases: 2_000, rng_seed: RngSeed::Fixed(1), ..ProptestConfig::default() })]

        #[test]
        fn valid_damaged_and_truncated_batches_decode_as_with_generated_code(
            fields in proptest::collection::vec(field(), 0..120),
            (position, byte) in any::<(usize, u8)>(),
        ) {
            for valid in [valid_batch::<Transfer>(&fields), valid_batch::<TransferResult>(&fields)] {
                let valid = valid.repeat(2);
                let mut damaged = valid.clone();
                damaged[position % valid.len()] = byte;
                for input in [&valid[..], &damaged, &valid[..position % valid.len()]] {
                    assert_codecs_agree(input, |it: &CreateTransfersRequest| &it.transfers);
                    assert_codecs_agree(input, |it: &CreateTransfersReply| &it.results);
                }
            }
        }
    }

    #[test]
    fn a_transfer_keeps_its_details() {
        let details = crate::v1::PaymentDetails {
            creditor: Some(crate::v1::Party {
                name: "Alder".to_owned(),
                ..Default::default()
            }),
            reference: "order-1".to_owned(),
            ..Default::default()
        };
        let transfers = vec![Transfer {
            id: 1,
            metadata_json: "{}".to_owned(),
            details: Some(Box::new(details)),
            ..Transfer::default()
        }];
        let request = CreateTransfersRequest { transfers };
        let encoded = request.encode_to_vec();
        assert_eq!(CreateTransfersRequest::decode(&encoded[..]).unwrap(), request);
        assert_codecs_agree(&encoded, |it: &CreateTransfersRequest| &it.transfers);
    }

    #[test]
    fn the_longest_elements_fit_the_buffer() {
        let mut fields = vec![Vec::new(); 3 * 21];
        for (number, fields) in (1..).zip(fields.chunks_mut(3)) {
            encoding::uint64::encode(number, &u64::MAX, &mut fields[0]);
            encoding::fixed64::encode(number, &u64::MAX, &mut fields[1]);
            encoding::fixed32::encode(number, &u32::MAX, &mut fields[2]);
        }
        assert_codecs_agree(
            &valid_batch::<Transfer>(&fields),
            |it: &CreateTransfersRequest| &it.transfers,
        );
        assert_codecs_agree(
            &valid_batch::<TransferResult>(&fields),
            |it: &CreateTransfersReply| &it.results,
        );
    }
}
