//! Scans the member names, strings and numbers of a JSON document, without building a tree.

use crate::fold::{self, Escapes};
use crate::number::{CardNumber, DIGITS_MIN};
use crate::scan;

/// Whether a member name, string or number in the JSON document contains a card number.
///
/// The document is not validated, and malformed input is safe. It allocates only for a string of more than
/// 512 bytes that has at least 13 digits and needs decoding.
#[must_use]
pub fn contains_in_json(json: &[u8]) -> bool {
    if !fold::may_hold_card(json) {
        return false;
    }
    let mut rest = json;
    while let Some(start) = rest
        .iter()
        .position(|byte| *byte == b'"' || byte.is_ascii_digit())
    {
        let is_string = rest[start] == b'"';
        rest = &rest[start + usize::from(is_string)..];
        let length = if is_string {
            string_length(rest)
        } else {
            number_length(rest)
        };
        let token = &rest[..length];
        let is_card = length >= DIGITS_MIN
            && match is_string {
                true => fold::with_ascii(token, Escapes::Json, scan::contains),
                false => is_card_number(token),
            };
        if is_card {
            return true;
        }
        rest = rest.get(length + usize::from(is_string)..).unwrap_or_default();
    }
    false
}

/// The number of bytes before the closing quote.
fn string_length(text: &[u8]) -> usize {
    let mut length = 0;
    while let Some(byte) = text.get(length) {
        match byte {
            b'"' => return length,
            b'\\' => length += 2,
            _ => length += 1,
        }
    }
    text.len()
}

fn number_length(text: &[u8]) -> usize {
    let is_part = |byte: &&u8| matches!(byte, b'0'..=b'9' | b'.' | b'e' | b'E' | b'+' | b'-');
    text.iter().take_while(is_part).count()
}

/// Accepts an integer, and the two ways in which encoders print one that has passed through a float:
/// `4111111111111111.0` and `4.111111111111111e15`.
fn is_card_number(number: &[u8]) -> bool {
    let is_card = |digits: &[u8]| CardNumber::from_ascii(digits.iter().copied()).is_ok();
    let Some(mark) = number.iter().position(|byte| matches!(byte, b'e' | b'E')) else {
        let integer = number.strip_suffix(b".0").unwrap_or(number);
        return !integer.contains(&b'.') && is_card(integer);
    };
    let exponent = str::from_utf8(&number[mark + 1..])
        .ok()
        .and_then(|text| text.parse().ok());
    matches!(&number[..mark], [_, b'.', fraction @ ..] if exponent == Some(fraction.len()))
        && is_card(&number[..mark])
}
