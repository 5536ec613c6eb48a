//! Parses numbers, dates and times as people and spreadsheets write them.
//!
//! The parsers never guess. A cell that can be read in two ways is an error, or is marked so that the caller decides.

mod number;
mod time;

pub use number::{DecimalMark, Number, NumberError};
pub use time::{DateError, DateOrder, Moment, parse_date};

use std::borrow::Cow;
use std::fmt::Display;

/// A choice that all rows of a file must share, such as the decimal mark.
#[derive(Clone, Copy, Debug)]
pub struct Convention<T> {
    /// The choice, and the first line that showed it.
    first: Option<(T, u64)>,
}

impl<T> Default for Convention<T> {
    fn default() -> Self {
        Self { first: None }
    }
}

impl<T: Copy + PartialEq + Display> Convention<T> {
    /// The choice that the rows so far have shown.
    pub fn get(&self) -> Option<T> {
        self.first.map(|(choice, _)| choice)
    }

    /// Notes what a cell shows, if anything.
    ///
    /// # Errors
    /// Fails if an earlier cell has shown another choice. The text completes a sentence that starts with the cell.
    pub fn observe(&mut self, line: u64, shown: Option<T>) -> Result<(), String> {
        let Some(shown) = shown else {
            return Ok(());
        };
        let (first, first_line) = *self.first.get_or_insert((shown, line));
        if shown == first {
            return Ok(());
        }
        Err(format!(
            "has {shown}, but line {first_line} has {first}; write all rows the same way"
        ))
    }
}

/// Strips the quoting that spreadsheets use to force a text value: `'12` and `="12"`.
pub fn strip_text_quoting(text: &str) -> &str {
    let text = text.trim();
    let formula = text.strip_prefix("=\"").and_then(|text| text.strip_suffix('"'));
    formula.or(text.strip_prefix('\'')).unwrap_or(text)
}

/// Maps full-width characters, Arabic-Indic digits, and all kinds of spaces and dashes to ASCII.
pub fn normalize_char(c: char) -> char {
    let digit = |zero: char| char::from_digit(u32::from(c) - u32::from(zero), 10).unwrap_or(c);
    match c {
        '\u{ff01}'..='\u{ff5e}' => char::from_u32(u32::from(c) - 0xfee0).unwrap_or(c),
        '\u{660}'..='\u{669}' => digit('\u{660}'),
        '\u{6f0}'..='\u{6f9}' => digit('\u{6f0}'),
        '\u{2010}'..='\u{2015}' | '\u{2212}' => '-',
        '\n' => c,
        c if c.is_whitespace() => ' ',
        c => c,
    }
}

fn normalize(cell: &str) -> Cow<'_, str> {
    let text = strip_text_quoting(cell);
    match text.bytes().all(|byte| matches!(byte, b' '..=b'~')) {
        true => Cow::Borrowed(text),
        false => Cow::Owned(text.chars().map(normalize_char).collect()),
    }
}

/// An empty text qualifies.
fn is_digits(text: &str) -> bool {
    text.bytes().all(|byte| byte.is_ascii_digit())
}
