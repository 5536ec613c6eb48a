//! Finds payment card numbers (PANs) in text and in JSON.
//!
//! A card number has a known issuer prefix, a length that its scheme issues, and a valid Luhn check digit.
//! Its context can then rule it out: it is part of an IBAN, a creditor reference, a UUID, a hash, a decimal
//! amount, a phone number or a longer number. The detector catches mistakes, not deliberate encodings.
//!
//! Every function takes linear time. This crate does no I/O, and no error or `Debug` output shows a digit.
//!
//! # File map
//!
//! - Lengths, issuer prefixes and the Luhn check: `number.rs`.
//! - Searching text with separators: `scan.rs`. Searching JSON: `json.rs`.
//! - Exceptions: `context.rs`, `iban.rs`.

#![deny(missing_docs)]

mod context;
mod fields;
mod fold;
mod iban;
mod json;
mod number;
mod scan;

pub use fields::fields_in_metadata;
pub use json::contains_in_json;
pub use number::{CardNumber, ParseError, parse};

use fold::Escapes;
use std::borrow::Cow;

/// What [`redact`] puts in place of a card number.
pub const REDACTED: &str = "[card number]";

/// Whether the text contains a card number.
#[must_use]
pub fn contains(text: &str) -> bool {
    text.len() >= number::DIGITS_MIN && fold::with_ascii(text.as_bytes(), Escapes::None, scan::contains)
}

/// A quick test that is false only if no part of the text [`contains`] a card number.
#[must_use]
pub fn may_contain(text: &str) -> bool {
    fold::may_hold_card(text.as_bytes())
}

/// Replaces each card number, and the track data that follows it, with [`REDACTED`]. Borrows the text if it
/// contains none.
#[must_use]
pub fn redact(text: &str) -> Cow<'_, str> {
    if !contains(text) {
        return Cow::Borrowed(text);
    }
    // One byte per character, so that positions in it count characters.
    let ascii: Vec<u8> = text.chars().map(fold::to_ascii).collect();
    let (mut redacted, mut characters, mut position) = (String::new(), text.chars(), 0);
    for card in scan::cards(&ascii) {
        let end = context::track_end(&ascii, card.end).unwrap_or(card.end);
        if card.start >= position {
            redacted.extend(characters.by_ref().take(card.start - position));
            redacted.push_str(REDACTED);
            position = card.start;
        }
        if end > position {
            characters.nth(end - position - 1);
            position = end;
        }
    }
    redacted.extend(characters);
    Cow::Owned(redacted)
}

/// The fuzzer's entry point: runs every function on arbitrary bytes.
///
/// # Panics
/// Only if this crate has a bug.
#[doc(hidden)]
pub fn fuzz_text(bytes: &[u8]) {
    let text = String::from_utf8_lossy(bytes);
    let _ = (fields_in_metadata(bytes), parse(&text));
    assert_eq!(contains(&text), redact(&text) != text);
}
