//! Turns a file's bytes into text, and the text into records with line numbers.

use crate::AmlError;
use csv::StringRecord;
use flate2::read::MultiGzDecoder;
use std::io::Read;

/// The limit applies both before and after decompression.
const MAX_FILE_BYTES: u64 = 1 << 30;

/// Returns the file's text, with `\n` as its only line ending.
pub(super) fn read(reader: &mut dyn Read) -> Result<String, AmlError> {
    let mut bytes = read_bounded(reader)?;
    if bytes.starts_with(&[0x1f, 0x8b]) {
        bytes = read_bounded(&mut MultiGzDecoder::new(&bytes[..])).map_err(|error| match error {
            AmlError::Read(cause) => AmlError::InvalidFile(format!("the gzip data is damaged: {cause}")),
            other => other,
        })?;
    }
    let mut text = decode(bytes)?;
    text.drain(..text.len() - text.trim_start_matches('\u{feff}').len());
    if text.contains('\r') {
        text = text.replace("\r\n", "\n").replace('\r', "\n");
    }
    Ok(text)
}

fn read_bounded(reader: &mut dyn Read) -> Result<Vec<u8>, AmlError> {
    let mut bytes = Vec::new();
    let mut limited = reader.take(MAX_FILE_BYTES + 1);
    limited.read_to_end(&mut bytes).map_err(AmlError::Read)?;
    if limited.limit() == 0 {
        return Err(invalid("the file holds more than 1 GiB; split it by period"));
    }
    Ok(bytes)
}

fn decode(bytes: Vec<u8>) -> Result<String, AmlError> {
    match bytes[..] {
        [b'P', b'K', 3, 4, ..] => Err(invalid("the file is a workbook or a ZIP archive; save it as CSV")),
        [0xff, 0xfe, 0, 0, ..] | [0, 0, 0xfe, 0xff, ..] => {
            Err(invalid("the file is in UTF-32; save it as UTF-8"))
        }
        // Without a byte order mark, the first character of the header reveals the byte order.
        [0xff, 0xfe, ..] | [1..=255, 0, ..] => decode_utf16(&bytes, u16::from_le_bytes),
        [0xfe, 0xff, ..] | [0, 1..=255, ..] => decode_utf16(&bytes, u16::from_be_bytes),
        _ => String::from_utf8(bytes).map_err(|error| {
            let valid = &error.as_bytes()[..error.utf8_error().valid_up_to()];
            let line = 1 + valid.iter().filter(|&&byte| byte == b'\n').count();
            invalid(&format!("line {line} is not valid UTF-8; save the file as UTF-8"))
        }),
    }
}

fn decode_utf16(bytes: &[u8], to_unit: fn([u8; 2]) -> u16) -> Result<String, AmlError> {
    let (pairs, rest) = bytes.as_chunks();
    let text: Result<String, _> = char::decode_utf16(pairs.iter().copied().map(to_unit)).collect();
    text.ok()
        .filter(|_| rest.is_empty())
        .ok_or_else(|| invalid("the file contains invalid UTF-16; save it as UTF-8"))
}

fn invalid(reason: &str) -> AmlError {
    AmlError::InvalidFile(reason.to_owned())
}

/// The records of a text that have at least one value.
pub(super) struct Records<'a> {
    text: &'a str,
    reader: csv::Reader<&'a [u8]>,
}

impl<'a> Records<'a> {
    pub fn new(text: &'a str, delimiter: u8) -> Self {
        let mut builder = csv::ReaderBuilder::new();
        builder.delimiter(delimiter).has_headers(false).flexible(true);
        Self {
            text,
            reader: builder.from_reader(text.as_bytes()),
        }
    }

    /// Reads the next record, and returns the line on which it starts.
    pub fn read(&mut self, record: &mut StringRecord) -> Result<Option<u64>, AmlError> {
        loop {
            // The reader's position precedes the empty lines that it is about to skip.
            let position = self.reader.position();
            let rest = &self.text.as_bytes()[position.byte() as usize..];
            let line = position.line() + rest.iter().take_while(|&&byte| byte == b'\n').count() as u64;
            match self.reader.read_record(record) {
                Ok(true) if record.iter().all(|value| value.trim().is_empty()) => {}
                Ok(is_record) => return Ok(is_record.then_some(line)),
                Err(error) => return Err(invalid(&format!("line {line} is not valid CSV: {error}"))),
            }
        }
    }

    /// Whether the record that was just read swallowed the rest of the file, which the parser allows.
    pub fn ended_inside_quotes(&self, record: &StringRecord) -> bool {
        self.reader.position().byte() == self.text.len() as u64
            && record
                .iter()
                .next_back()
                .is_some_and(|value| value.contains('\n'))
            && !self.text.trim_end().ends_with('"')
    }
}
