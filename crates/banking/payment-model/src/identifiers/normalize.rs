//! Normalizes identifiers as users and programs write them, and detects values that were corrupted.
//!
//! This module is pure, and must not make any correction that requires a guess.

use super::IdentError;
use text_input::cells::{normalize_char, strip_text_quoting};

const ELECTRONIC_CHARS_MAX: usize = 70;

/// Whether normalization would change nothing, as for most identifiers that programs write.
fn is_electronic(text: &str) -> bool {
    text.len() <= ELECTRONIC_CHARS_MAX
        && !text.starts_with("IBAN")
        && text
            .bytes()
            .all(|byte| byte.is_ascii_digit() || byte.is_ascii_uppercase())
}

/// Strips spreadsheet text quoting and invisible characters, and maps full-width characters and all
/// whitespace to ASCII.
pub(super) fn normalize_text(text: &str) -> String {
    if is_electronic(text) {
        return text.to_owned();
    }
    let visible = strip_text_quoting(text).chars().filter(|c| !is_invisible(*c));
    let normalized: String = visible.map(normalize_char).collect();
    normalized.trim().to_owned()
}

/// Converts to the electronic IBAN format: normalized, upper case, without separators or an "IBAN" prefix.
/// The result is truncated well above the longest IBAN.
pub(super) fn to_electronic_format(text: &str) -> String {
    if is_electronic(text) {
        return text.to_owned();
    }
    let text = normalize_text(text);
    let letters = text.chars().filter(|c| !matches!(c, ' ' | '-' | '\n'));
    let uppercase: String = letters
        .flat_map(char::to_uppercase)
        .take(ELECTRONIC_CHARS_MAX)
        .collect();
    let without_prefix = uppercase.strip_prefix("IBAN").unwrap_or(&uppercase);
    without_prefix
        .strip_prefix(':')
        .unwrap_or(without_prefix)
        .to_owned()
}

/// Zero-width spaces, direction marks and soft hyphens, which come from copying web pages and documents.
fn is_invisible(c: char) -> bool {
    matches!(c, '\u{ad}' | '\u{200b}'..='\u{200f}' | '\u{202a}'..='\u{202e}' | '\u{2060}'..='\u{2069}' | '\u{feff}')
}

/// Returns the Latin capital that a letter from another alphabet resembles.
pub(super) fn latin_lookalike(letter: char) -> Option<char> {
    const LOOKALIKES: &[(&str, char)] = &[
        ("АΑ", 'A'),
        ("ВΒ", 'B'),
        ("С", 'C'),
        ("ЕΕ", 'E'),
        ("Ԍ", 'G'),
        ("НΗҢ", 'H'),
        ("ІΙӀ", 'I'),
        ("Ј", 'J'),
        ("КΚҚ", 'K'),
        ("МΜ", 'M'),
        ("Ν", 'N'),
        ("ОΟ", 'O'),
        ("РΡ", 'P'),
        ("Ѕ", 'S'),
        ("ТΤ", 'T'),
        ("ҮΥ", 'Y'),
        ("ХΧ", 'X'),
        ("Ζ", 'Z'),
    ];
    let capital = letter.to_uppercase().next()?;
    let pair = LOOKALIKES.iter().find(|(alike, _)| alike.contains(capital))?;
    Some(pair.1)
}

/// Returns the digit that a Latin capital is commonly mistaken for.
pub(super) fn digit_lookalike(letter: char) -> Option<char> {
    match letter {
        'O' | 'Q' => Some('0'),
        'I' | 'L' => Some('1'),
        'Z' => Some('2'),
        'S' => Some('5'),
        'B' => Some('8'),
        _ => None,
    }
}

/// Rejects placeholders for a missing identifier, and identifiers that were corrupted.
pub(super) fn reject_placeholder(text: &str) -> Result<(), IdentError> {
    const PLACEHOLDERS: &[&str] = &[
        "n/a",
        "n.a.",
        "na",
        "nan",
        "none",
        "null",
        "nil",
        "unknown",
        "notprovided",
        "not provided",
        "tbd",
        "tba",
        "xxx",
        "нет",
    ];
    let is_spreadsheet_error = text.starts_with('#')
        && !text
            .trim_end_matches("/0!")
            .contains(|c: char| c.is_ascii_digit());
    let has_digits = text.contains(char::is_numeric);
    let is_words = !has_digits && text.contains(char::is_whitespace);
    let is_placeholder =
        !text.contains(char::is_alphanumeric) || is_words || text.bytes().all(|byte| byte == b'0');
    if is_spreadsheet_error || is_placeholder || PLACEHOLDERS.contains(&text.to_lowercase().as_str()) {
        return Err(IdentError::Placeholder);
    }
    if is_mangled_number(text) {
        return Err(IdentError::MangledNumber);
    }
    Ok(())
}

/// Detects long account numbers that a program converted to floating point, such as `1.91431E+18` or
/// `4711000123.0`.
fn is_mangled_number(text: &str) -> bool {
    let is_digits = |text: &str| !text.is_empty() && text.bytes().all(|byte| byte.is_ascii_digit());
    let split_decimal = |text: &str| {
        text.split_once(['.', ','])
            .map(|(whole, rest)| (whole.to_owned(), rest.to_owned()))
    };
    if let Some((mantissa, exponent)) = text.split_once(['E', 'e']) {
        let has_decimal_mantissa =
            split_decimal(mantissa).is_some_and(|(whole, rest)| is_digits(&whole) && is_digits(&rest));
        return match exponent.strip_prefix('+') {
            Some(exponent) => is_digits(exponent) && (has_decimal_mantissa || is_digits(mantissa)),
            None => is_digits(exponent) && has_decimal_mantissa,
        };
    }
    split_decimal(text).is_some_and(|(whole, rest)| whole.len() >= 6 && is_digits(&whole) && rest == "0")
}
