//! The encoding of attributes before [`crate::ATTRIBUTES_SINCE`]: a marker and a value for each, in a fixed order.

use super::{Envelope, Value};

const PARTY_CHANGE_MARKER: &[u8] = b"\xff\xff\xff\xffprty";
const RENEWAL_MARKER: &[u8] = b"\xff\xff\xff\xffrnew";
const TRANSACTION_MARKER: &[u8] = b"\xff\xff\xff\xfftxid";
const REFERENCE_MARKER: &[u8] = b"\xff\xff\xff\xffrefh";

/// Leaves `input` unchanged unless it starts with the whole header.
fn read_header<V: Value>(marker: &[u8], input: &mut &[u8]) -> Option<V> {
    let mut rest = input.strip_prefix(marker)?;
    let value = V::read(&mut rest)?;
    *input = rest;
    Some(value)
}

fn write_header(marker: &[u8], value: Option<impl Value>, out: &mut Vec<u8>) {
    if let Some(value) = value {
        out.extend_from_slice(marker);
        value.write(out);
    }
}

pub(super) fn parse(stored: &[u8]) -> Envelope<'_> {
    let (mut envelope, mut rest) = (Envelope::default(), stored);
    envelope.party_change = read_header(PARTY_CHANGE_MARKER, &mut rest);
    envelope.renewal = read_header(RENEWAL_MARKER, &mut rest);
    envelope.transaction_id = read_header(TRANSACTION_MARKER, &mut rest);
    let may_lack_text = rest.len() < stored.len();
    envelope.reference_hash = read_header(REFERENCE_MARKER, &mut rest);
    envelope.ciphertext = (!may_lack_text || !rest.is_empty()).then_some(rest);
    envelope
}

pub(super) fn encode(envelope: &Envelope<'_>) -> Vec<u8> {
    let mut stored = Vec::new();
    write_header(PARTY_CHANGE_MARKER, envelope.party_change, &mut stored);
    write_header(RENEWAL_MARKER, envelope.renewal, &mut stored);
    write_header(TRANSACTION_MARKER, envelope.transaction_id, &mut stored);
    write_header(REFERENCE_MARKER, envelope.reference_hash, &mut stored);
    stored.extend_from_slice(envelope.ciphertext.unwrap_or_default());
    stored
}
