//! Reduces Unicode text and JSON escapes to one ASCII byte per character, so that the scanner knows neither.

use crate::number::DIGITS_MIN;
use crate::scan::next_window;

/// Stands for every character that means nothing to the scanner.
const OTHER: u8 = b'*';
/// Longer text that needs folding goes to the heap.
const STACK_BYTES: usize = 512;
/// The first byte of every full-width digit in UTF-8.
const FULL_WIDTH_LEAD: u8 = 0xEF;

/// How a text treats a backslash.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Escapes {
    None,
    Json,
}

pub(crate) fn to_ascii(character: char) -> u8 {
    match character {
        '\0'..='\x7f' => character as u8,
        // No-break, typographic, zero-width and ideographic spaces.
        '\u{a0}' | '\u{2000}'..='\u{200b}' | '\u{202f}' | '\u{3000}' => b' ',
        // Hyphens, dashes, the minus sign, and the mark that Japanese keyboards produce for the hyphen key.
        '\u{2010}'..='\u{2015}' | '\u{2212}' | '\u{30fc}' => b'-',
        '\u{ff01}'..='\u{ff5e}' => (u32::from(character) - 0xfee0) as u8,
        _ => OTHER,
    }
}

/// Whether the text may hold an escape, or a character that [`to_ascii`] translates.
fn needs_folding(text: &[u8]) -> bool {
    // Without branches or an early exit, this loop is vectorized.
    let is_lead = |byte: u8| (byte == b'\\') | (byte == 0xC2) | (byte >= 0xE2);
    text.iter().fold(false, |found, byte| found | is_lead(*byte))
}

/// False if the text cannot hold a card number, however its characters are encoded.
pub(crate) fn may_hold_card(text: &[u8]) -> bool {
    next_window(text, 0).is_some()
        || needs_folding(text) && has_enough_digits(text) && may_encode_part_of_card(text)
}

/// Whether an escape or a multi-byte character may fold to a digit or a separator. Letters and currency signs
/// do not. A test compares this with [`to_ascii`].
fn may_encode_part_of_card(text: &[u8]) -> bool {
    text.iter().enumerate().any(|(index, byte)| match byte {
        b'\\' => matches!(
            text[index + 1..],
            [b'u', b'0', b'0', b'2' | b'3' | b'a' | b'A', ..]
                | [b'u', b'2' | b'3', b'0' | b'2', b'0'..=b'2' | b'f' | b'F', ..]
                | [b'u', b'f' | b'F', ..]
        ),
        0xC2 | 0xE2.. => matches!(
            text[index..],
            [0xC2, 0xA0, ..] | [0xE2, 0x80 | 0x88, ..] | [0xE3 | FULL_WIDTH_LEAD, ..]
        ),
        _ => false,
    })
}

/// Even an escaped digit contains an ASCII digit.
fn has_enough_digits(text: &[u8]) -> bool {
    let is_digit = |byte: &u8| u8::from(byte.is_ascii_digit() | (*byte == FULL_WIDTH_LEAD));
    let count = |chunk: &[u8]| usize::from(chunk.iter().map(is_digit).fold(0, u8::wrapping_add));
    text.chunks(usize::from(u8::MAX)).map(count).sum::<usize>() >= DIGITS_MIN
}

/// Runs `scan` on the folded text. Returns false without it if the text cannot hold a card number.
pub(crate) fn with_ascii(text: &[u8], escapes: Escapes, scan: fn(&[u8]) -> bool) -> bool {
    if !needs_folding(text) {
        return scan(text);
    }
    if !may_hold_card(text) {
        return false;
    }
    let (mut stack, mut heap) = ([0; STACK_BYTES], Vec::new());
    let buffer = stack.get_mut(..text.len()).unwrap_or_else(|| {
        heap.resize(text.len(), 0);
        &mut heap[..]
    });
    let mut length = 0;
    for chunk in text.utf8_chunks() {
        let mut characters = chunk.valid().chars();
        while let Some(character) = characters.next() {
            buffer[length] = match character {
                '\\' if escapes == Escapes::Json => unescape(&mut characters).map_or(OTHER, to_ascii),
                _ => to_ascii(character),
            };
            length += 1;
        }
        if !chunk.invalid().is_empty() {
            buffer[length] = OTHER;
            length += 1;
        }
    }
    scan(&buffer[..length])
}

/// Consumes what follows a backslash. Returns `None` for control characters, surrogates and invalid escapes.
fn unescape(characters: &mut std::str::Chars<'_>) -> Option<char> {
    match characters.next()? {
        'u' => {
            let (hex, rest) = characters.as_str().split_at_checked(4)?;
            let code = u32::from_str_radix(hex, 16).ok()?;
            *characters = rest.chars();
            char::from_u32(code)
        }
        literal @ ('/' | '\\' | '"') => Some(literal),
        _ => None,
    }
}
