//! Turns a stream of MT940 text into a sliding window of normalized lines.

use super::{TEXT_BYTES_MAX, text_too_long};
use crate::StatementError;
use text_input::TextReader;

/// How many lines are searched for the next tag. The limit keeps reading linear.
pub(super) const LOOKAHEAD_LINES: usize = 12;

pub(crate) struct Lines<'a> {
    text: TextReader<'a>,
    /// Whether two at signs separate the lines.
    has_at_signs: bool,
    has_ended: bool,
    /// Decoded text that may be the start of a line separator.
    pending: String,
    window: String,
    /// The start of the unread part of `window`.
    offset: usize,
    lines_ahead: usize,
    consumed: u64,
}

impl<'a> Lines<'a> {
    pub(crate) fn new(text: TextReader<'a>, has_at_signs: bool) -> Self {
        Self {
            text,
            has_at_signs,
            has_ended: false,
            pending: String::new(),
            window: String::new(),
            offset: 0,
            lines_ahead: 0,
            consumed: 0,
        }
    }

    pub(super) fn consumed(&self) -> u64 {
        self.consumed
    }

    /// The unread text: at least the next line and [`LOOKAHEAD_LINES`] more, unless the file ends first.
    pub(super) fn peek(&mut self) -> Result<&str, StatementError> {
        while self.lines_ahead <= LOOKAHEAD_LINES && !self.has_ended {
            self.refill()?;
        }
        Ok(&self.window[self.offset..])
    }

    /// Consumes a line with its line feed. The line is empty only at the end of the file.
    pub(super) fn take_line(&mut self) -> Result<&str, StatementError> {
        let length = self.peek()?.split_inclusive('\n').next().map_or(0, str::len);
        self.offset += length;
        self.lines_ahead = self.lines_ahead.saturating_sub(1);
        self.consumed += u64::from(length > 0);
        Ok(&self.window[self.offset - length..self.offset])
    }

    fn refill(&mut self) -> Result<(), StatementError> {
        self.window.drain(..self.offset);
        self.offset = 0;
        if self.window.len() + self.pending.len() > TEXT_BYTES_MAX {
            return Err(text_too_long(self.consumed + self.lines_ahead as u64 + 1));
        }
        let chunk = self.text.read_chunk()?;
        self.has_ended = chunk.is_empty();
        self.pending.push_str(chunk);
        let length = if self.has_ended {
            self.pending.len()
        } else {
            self.pending.trim_end_matches(['\r', '@']).len()
        };
        let text = normalize(&self.pending[..length], self.has_at_signs);
        self.pending.drain(..length);
        self.lines_ahead += text.matches('\n').count();
        self.window.push_str(&text);
        Ok(())
    }
}

/// Converts every kind of line end to a line feed, and removes transmission control characters and the byte
/// order marks of concatenated files.
fn normalize(text: &str, has_at_signs: bool) -> String {
    let mut text = text
        .replace("\r\r\n", "\n")
        .replace("\r\n", "\n")
        .replace('\r', "\n");
    if has_at_signs {
        text = text.replace("@@", "\n");
    }
    text.retain(|c| !matches!(c, '\0'..='\u{4}' | '\u{c}' | '\u{1a}' | '\u{feff}'));
    text
}
