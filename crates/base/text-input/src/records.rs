//! Splits decoded text into CSV records with line numbers.

use csv::{Reader, ReaderBuilder, StringRecord};
use std::io::Read;

/// The delimiters that spreadsheets and exports use.
pub const DELIMITERS: [u8; 4] = *b",;\t|";

/// The records that have at least one value. They may differ in length, and a header is a record like any other.
pub struct Records<'a> {
    text: &'a [u8],
    delimiter: u8,
    reader: Reader<&'a [u8]>,
    unclosed_quote_line: Option<u64>,
}

impl<'a> Records<'a> {
    /// Reads text whose lines end in `\n`. The delimiter must be ASCII.
    pub fn new(text: &'a str, delimiter: u8) -> Self {
        assert!(delimiter.is_ascii());
        Self {
            text: text.as_bytes(),
            delimiter,
            reader: reader(text.as_bytes(), delimiter),
            unclosed_quote_line: None,
        }
    }

    /// Reads the next record, and returns the line on which it starts, from 1.
    pub fn read(&mut self, record: &mut StringRecord) -> Option<u64> {
        loop {
            // The reader's position precedes the empty lines that it is about to skip.
            let position = self.reader.position();
            let rest = &self.text[position.byte() as usize..];
            let line = position.line() + rest.iter().take_while(|&&byte| byte == b'\n').count() as u64;
            let result = self.reader.read_record(record);
            if !result.expect("UTF-8 in memory stays valid when it is split at ASCII bytes") {
                return None;
            }
            if self.reader.position().byte() == self.text.len() as u64 {
                // The parser allows an unclosed quote, which shows by swallowing an appended row.
                let extended = reader(b"\n".chain(rest).chain(&b"\nend"[..]), self.delimiter);
                self.unclosed_quote_line = (extended.into_byte_records().count() == 1).then_some(line);
            }
            if record.iter().any(|value| !value.trim().is_empty()) {
                return Some(line);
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
