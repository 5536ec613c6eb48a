//! Splits decoded text into CSV records with line numbers.

use crate::TextError;
use csv::{Reader, ReaderBuilder, StringRecord};
use std::io::{Read, Take};

/// The delimiters that spreadsheets and exports use.
pub const DELIMITERS: [u8; 4] = *b",;\t|";
/// The most cells of a row: four times what a spreadsheet can save.
pub const ROW_CELLS_MAX: usize = 65_536;
/// The longest row, with its line breaks.
pub const ROW_BYTES_MAX: usize = 4 << 20;
/// A longer row takes too much time for the budget to be checked only now and then.
const SHORT_ROW_BYTES_MAX: u64 = 4 << 10;

/// The records that have at least one value. They may differ in length, and a header is a record like any other.
pub struct Records<'a> {
    text: &'a [u8],
    delimiter: u8,
    reader: Reader<Take<&'a [u8]>>,
    unclosed_quote_line: Option<u64>,
}

impl<'a> Records<'a> {
    /// Reads text whose lines end in `\n`. The delimiter must be ASCII.
    pub fn new(text: &'a str, delimiter: u8) -> Self {
        assert!(delimiter.is_ascii());
        Self {
            text: text.as_bytes(),
            delimiter,
            reader: reader(text.as_bytes().take(0), delimiter),
            unclosed_quote_line: None,
        }
    }

    /// Reads the next record, and returns the line on which it starts, from 1.
    ///
    /// # Errors
    /// Fails if the row exceeds a limit, or if the request is stopped. No record may be read after that.
    pub fn read(&mut self, record: &mut StringRecord) -> Result<Option<u64>, TextError> {
        loop {
            // The reader's position precedes the empty lines that it is about to skip.
            let position = self.reader.position();
            let rest = &self.text[position.byte() as usize..];
            let empty_lines = rest.iter().take_while(|&&byte| byte == b'\n').count() as u64;
            let (line, start) = (position.line() + empty_lines, position.byte() + empty_lines);
            self.reader
                .get_mut()
                .set_limit(empty_lines + ROW_BYTES_MAX as u64 + 1);
            let result = self.reader.read_record(record);
            match self.reader.position().byte() - start {
                length if length > ROW_BYTES_MAX as u64 => return Err(TextError::RowTooLong { line }),
                _ if record.len() > ROW_CELLS_MAX => return Err(TextError::RowTooWide { line }),
                ..=SHORT_ROW_BYTES_MAX => budget::checkpoint()?,
                _ => budget::reserve(0)?,
            }
            if !result.expect("UTF-8 in memory stays valid when it is split at ASCII bytes") {
                return Ok(None);
            }
            if self.reader.position().byte() == self.text.len() as u64 {
                // The parser allows an unclosed quote, which shows by swallowing an appended row.
                let extended = reader(b"\n".chain(rest).chain(&b"\nend"[..]), self.delimiter);
                self.unclosed_quote_line = (extended.into_byte_records().count() == 1).then_some(line);
            }
            if record.iter().any(|value| !value.trim().is_empty()) {
                return Ok(Some(line));
            }
        }
    }

    /// The line of the last record, once it has been read, if the text ends inside its quotes.
    pub fn unclosed_quote_line(&self) -> Option<u64> {
        self.unclosed_quote_line
    }
}

fn reader<R: Read>(source: R, delimiter: u8) -> Reader<R> {
    let mut builder = ReaderBuilder::new();
    builder.delimiter(delimiter).has_headers(false).flexible(true);
    builder.from_reader(source)
}
