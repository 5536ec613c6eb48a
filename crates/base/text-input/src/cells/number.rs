//! Unsigned decimal numbers with a point or a comma, and with grouped thousands.

use super::{is_digits, normalize};
use std::fmt;

/// The character before a number's fraction.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum DecimalMark {
    #[default]
    Point,
    Comma,
}

impl DecimalMark {
    pub fn symbol(self) -> char {
        match self {
            Self::Point => '.',
            Self::Comma => ',',
        }
    }

    fn other_symbol(self) -> char {
        match self {
            Self::Point => ',',
            Self::Comma => '.',
        }
    }

    /// The mark, if the cell is a clear number with only one of the two. A sign or a currency may surround the number.
    pub fn shown_by(cell: &str) -> Option<Self> {
        let number = cell.trim_matches(|c: char| !c.is_numeric());
        if is_digits(number) {
            return None;
        }
        let is_clear = |mark| Number::parse(number, mark).is_ok_and(|it| it.unclear_separator.is_none());
        match (is_clear(Self::Point), is_clear(Self::Comma)) {
            (true, false) => Some(Self::Point),
            (false, true) => Some(Self::Comma),
            _ => None,
        }
    }
}

impl fmt::Display for DecimalMark {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str(match self {
            Self::Point => "a decimal point",
            Self::Comma => "a decimal comma",
        })
    }
}

/// Why a cell is not a number.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum NumberError {
    NotANumber,
    /// This point or comma neither groups thousands nor precedes the fraction.
    InvalidSeparator(char),
}

/// A number of any length, as read with one decimal mark.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Number {
    /// Digits with exactly one point, which may be the first or the last character.
    pub plain: String,
    /// The separator of a cell such as `1,250`, which the other mark would read as another number.
    pub unclear_separator: Option<char>,
}

impl Number {
    /// Reads a cell. The other mark, a space or an apostrophe may group thousands.
    ///
    /// # Errors
    /// Fails on any other character, and on groups of the wrong length.
    pub fn parse(cell: &str, mark: DecimalMark) -> Result<Self, NumberError> {
        let text = normalize(cell);
        let text = text.trim();
        let (whole, fraction) = text.rsplit_once(mark.symbol()).unwrap_or((text, ""));
        if !is_digits(fraction) || (whole.is_empty() && fraction.is_empty()) {
            return Err(error(text, mark));
        }
        let Some(separator) = whole
            .chars()
            .find(|c| !c.is_ascii_digit())
            .map(normalize_separator)
        else {
            let may_be_thousands = are_thousands_groups(&[whole, fraction]) && !whole.starts_with('0');
            return Ok(Self {
                plain: [whole, ".", fraction].concat(),
                unclear_separator: may_be_thousands.then_some(mark.symbol()),
            });
        };
        let is_other_mark = separator == mark.other_symbol();
        let groups: Vec<&str> = whole.split(|c| normalize_separator(c) == separator).collect();
        if !(is_other_mark || matches!(separator, ' ' | '\'')) || !are_thousands_groups(&groups) {
            return Err(error(text, mark));
        }
        let may_be_decimals = is_other_mark && groups.len() == 2 && whole.len() == text.len();
        Ok(Self {
            plain: groups.concat() + "." + fraction,
            unclear_separator: may_be_decimals.then_some(separator),
        })
    }
}

/// Accepts groups of three digits, or Indian grouping: twos, then a final three.
fn are_thousands_groups(groups: &[&str]) -> bool {
    let is_group = |group: &str, length| group.len() == length && is_digits(group);
    let [first, middle @ .., last] = groups else {
        return false;
    };
    let is_first_valid = (1..=3).any(|length| is_group(first, length));
    let middle_groups_have = |length| middle.iter().all(|group| is_group(group, length));
    is_first_valid
        && is_group(last, 3)
        && (middle_groups_have(3) || (first.len() < 3 && middle_groups_have(2)))
}

fn error(text: &str, mark: DecimalMark) -> NumberError {
    let is_numeric = text.starts_with(|c: char| c.is_ascii_digit())
        && text
            .chars()
            .all(|c| c.is_ascii_digit() || matches!(normalize_separator(c), '.' | ',' | ' ' | '\''));
    match is_numeric {
        true if text.contains(mark.other_symbol()) => NumberError::InvalidSeparator(mark.other_symbol()),
        true if text.matches(mark.symbol()).count() > 1 => NumberError::InvalidSeparator(mark.symbol()),
        _ => NumberError::NotANumber,
    }
}

/// Maps all kinds of whitespace and apostrophes to their ASCII form.
fn normalize_separator(c: char) -> char {
    match c {
        c if c.is_whitespace() => ' ',
        '\u{2018}' | '\u{2019}' | '\u{2bc}' | '`' | '\u{b4}' => '\'',
        c => c,
    }
}

#[cfg(test)]
mod tests {
    use super::DecimalMark::{Comma, Point};
    use super::*;

    #[test]
    fn a_cell_shows_its_mark_only_if_the_other_cannot_read_it() {
        for (cell, expected) in [
            ("980.5", Some(Point)),
            ("(€1,250.50)", Some(Point)),
            ("1,234,567", Some(Point)),
            ("980,5", Some(Comma)),
            ("-1.250,50 EUR", Some(Comma)),
            ("0,500", Some(Comma)),
            ("1234,567", Some(Comma)),
            ("1,250", None),
            ("1.250", None),
            ("1 250", None),
            ("250", None),
            ("30.11.2026", None),
            ("", None),
        ] {
            assert_eq!(DecimalMark::shown_by(cell), expected, "{cell}");
        }
    }
}
