//! Decodes a stream of MT940 text into a sliding window of normalized lines.

use super::{TEXT_BYTES_MAX, text_too_long};
use crate::StatementError;
use crate::input::{CHUNK_BYTES, read_up_to};
use bank_files::text::Utf8Check;
use encoding_rs::{Decoder, Encoding, IBM866, UTF_8, WINDOWS_1251, WINDOWS_1252};
use std::io::Read;
use text_input::encoding::utf16_without_bom;

/// How many lines are searched for the next tag. The limit keeps reading linear.
pub(super) const LOOKAHEAD_LINES: usize = 12;

/// Infers the encoding and the line separator from the whole file, because MT940 declares neither.
#[derive(Default)]
pub(crate) struct TextSurvey {
    utf8: Utf8Check,
    non_ascii: u64,
    /// The non-ASCII bytes that follow two others.
    in_runs: u64,
    ibm866_letters: u64,
    /// The last eight bytes, apart from the zeros of UTF-16.
    recent: u64,
    /// Older German systems separate lines with two at signs.
    has_at_signs: bool,
}

impl TextSurvey {
    pub(crate) fn add(&mut self, bytes: &[u8]) {
        const AT_SIGNS: u64 = u64::from_be_bytes(*b"@@:25:\0\0");
        self.utf8.add(bytes);
        for &byte in bytes {
            if byte == 0 {
                continue;
            }
            self.recent = (self.recent << 8) | u64::from(byte);
            self.has_at_signs |= (self.recent << 16) == AT_SIGNS;
            if byte >= 0x80 {
                self.non_ascii += 1;
                self.in_runs += u64::from(self.recent & 0x0080_8080 == 0x0080_8080);
                self.ibm866_letters += u64::from(byte <= 0xaf);
            }
        }
    }

    /// Cyrillic words consist of non-ASCII bytes, which are isolated in Latin text. The structure and the
    /// references are ASCII, so a wrong guess affects only names and descriptions.
    fn encoding(&self) -> &'static Encoding {
        if self.utf8.is_utf8() {
            UTF_8
        } else if self.in_runs * 3 <= self.non_ascii {
            WINDOWS_1252
        } else if self.ibm866_letters * 3 > self.non_ascii {
            IBM866
        } else {
            WINDOWS_1251
        }
    }

    /// Opens the surveyed text, which starts with `head`.
    pub(crate) fn lines<'a>(&self, source: &'a mut dyn Read, head: &[u8]) -> Lines<'a> {
        Lines {
            source,
            // This decoder lets a byte order mark override the encoding.
            decoder: utf16_without_bom(head).unwrap_or(self.encoding()).new_decoder(),
            has_at_signs: self.has_at_signs,
            has_ended: false,
            pending: String::new(),
            window: String::new(),
            offset: 0,
            lines_ahead: 0,
            consumed: 0,
        }
    }
}

pub(crate) struct Lines<'a> {
    source: &'a mut dyn Read,
    decoder: Decoder,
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

impl Lines<'_> {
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
        let bytes = read_up_to(&mut *self.source, CHUNK_BYTES)?;
        self.has_ended = bytes.is_empty();
        let capacity = self.decoder.max_utf8_buffer_length(bytes.len());
        self.pending
            .reserve(capacity.expect("the size of a chunk cannot overflow"));
        let (_, read, _) = self
            .decoder
            .decode_to_string(&bytes, &mut self.pending, self.has_ended);
        assert_eq!(read, bytes.len(), "the buffer has room for the whole chunk");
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
