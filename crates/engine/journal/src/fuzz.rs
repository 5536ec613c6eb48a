//! The fuzzing entry point, which checks the decoder properties that must hold for any input.

use crate::codec::{BODY_VERSION, decode, find_request};
use crate::{Draft, HEADER_BYTES, Header};
use ledger::TimestampNs;

/// Feeds arbitrary bytes to the decoders: as a header, and as the body of a block. Returns whether the body
/// was a canonical encoding.
///
/// # Panics
/// If a decoder panics, or accepts bytes that re-encode differently. Both are bugs.
#[must_use]
pub fn fuzz_decode(bytes: &[u8]) -> bool {
    if let Ok(header) = Header::decode(bytes) {
        assert!(
            header.encode() == bytes[..HEADER_BYTES],
            "the header re-encodes to different bytes"
        );
    }
    // The input starts with the entry and event counts, so that it is self-contained.
    let Some((&[entry_count, events_low, events_high], body)) = bytes.split_first_chunk() else {
        return false;
    };
    let block_timestamp = TimestampNs(1_000);
    let search = find_request(
        body,
        BODY_VERSION,
        block_timestamp,
        TimestampNs(1_000 + u64::from(events_low)),
    );
    let Ok((entries, leaves)) = decode(
        body,
        BODY_VERSION,
        entry_count.into(),
        u16::from_le_bytes([events_low, events_high]).into(),
        block_timestamp,
    ) else {
        return false;
    };
    assert!(search.is_ok(), "the search fails in a valid body");
    let mut draft = Draft::new();
    for entry in &entries {
        draft.push_entry(entry);
    }
    assert!(draft.body() == body, "the entries re-encode to different bytes");
    assert!(
        draft.merkle_root() == leaves.root(body),
        "the Merkle leaf boundaries differ"
    );
    true
}
