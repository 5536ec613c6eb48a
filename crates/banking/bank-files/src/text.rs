//! Detects a file's encoding and decodes it incrementally, tracking line numbers for error messages.
//!
//! Invalid bytes are errors and are never replaced. The encoding is never guessed: it must follow from the
//! bytes, a declaration or the mapping.

use encoding_rs::{Decoder, DecoderResult, Encoding, UTF_8, UTF_16BE, UTF_16LE};
use payment_model::{LocatedError, PaymentsError};
use std::io::{self, BufRead, Read};
use text_input::encoding::{declared_encoding, utf16_without_bom};

/// The detected encoding of a file.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct TextEncoding {
    encoding: &'static Encoding,
    /// Length of the byte order mark.
    bom_length: usize,
    /// The advice to show if decoding fails.
    remedy: &'static str,
}

impl TextEncoding {
    fn new(encoding: &'static Encoding, remedy: &'static str) -> Self {
        Self {
            encoding,
            bom_length: 0,
            remedy,
        }
    }

    /// The encoding of an XML file: by byte order mark, else by its declaration, else UTF-8.
    ///
    /// # Errors
    /// Fails if the encoding is unknown.
    pub fn detect_for_xml(head: &[u8]) -> Result<Self, PaymentsError> {
        let remedy = "declare the encoding, or save the file as UTF-8";
        if let Some(encoding) = from_bom(head, remedy)? {
            return Ok(encoding);
        }
        match head {
            [b'<', 0, _, 0, ..] => return Ok(Self::new(UTF_16LE, remedy)),
            [0, b'<', 0, _, ..] => return Ok(Self::new(UTF_16BE, remedy)),
            _ => {}
        }
        let Some(label) = declared_encoding(head) else {
            return Ok(Self::new(UTF_8, remedy));
        };
        let encoding = Encoding::for_label(label.as_bytes()).ok_or_else(|| {
            let text = format!("the declared encoding {label:?} is not known; save the file as UTF-8");
            PaymentsError::Encoding(LocatedError::new(1, "encoding", text))
        })?;
        // The declaration was readable as single bytes, so the file is not UTF-16. Programs that build XML as
        // a string often declare UTF-16 but write UTF-8. Any other bytes are rejected.
        let actual = if encoding == UTF_16LE || encoding == UTF_16BE {
            UTF_8
        } else {
            encoding
        };
        Ok(Self::new(actual, remedy))
    }

    /// The encoding of a CSV file: by byte order mark, else by its content if that is unambiguous, else
    /// `label`, else UTF-8.
    ///
    /// # Errors
    /// Fails if the label is unknown.
    pub fn detect_for_csv(head: &[u8], is_utf8: bool, label: Option<&str>) -> Result<Self, PaymentsError> {
        let remedy = "save the file as UTF-8, or name its encoding in the mapping (csv.encoding)";
        if let Some(encoding) = from_bom(head, remedy)? {
            return Ok(encoding);
        }
        if let Some(encoding) = utf16_without_bom(head) {
            return Ok(Self::new(encoding, remedy));
        }
        let Some(label) = label.filter(|_| !is_utf8) else {
            return Ok(Self::new(UTF_8, remedy));
        };
        match Encoding::for_label(label.as_bytes()) {
            // A file without zero bytes is not UTF-16.
            Some(encoding) if encoding == UTF_16LE || encoding == UTF_16BE => Ok(Self::new(UTF_8, remedy)),
            Some(encoding) => Ok(Self::new(encoding, remedy)),
            None => Err(PaymentsError::Encoding(LocatedError::new(
                0,
                "encoding",
                format!("{label:?} is not known"),
            ))),
        }
    }

    /// Decodes the start of a file lossily, for file type detection.
    pub fn decode_lossy(self, head: &[u8]) -> String {
        let head = head.get(self.bom_length..).unwrap_or_default();
        self.encoding.decode_without_bom_handling(head).0.into_owned()
    }
}

fn from_bom(head: &[u8], remedy: &'static str) -> Result<Option<TextEncoding>, PaymentsError> {
    if head.starts_with(&[0xff, 0xfe, 0, 0]) || head.starts_with(&[0, 0, 0xfe, 0xff]) {
        let text = "UTF-32 is not supported; save the file as UTF-8";
        return Err(PaymentsError::Encoding(LocatedError::new(1, "encoding", text)));
    }
    Ok(
        Encoding::for_bom(head).map(|(encoding, bom_length)| TextEncoding {
            encoding,
            bom_length,
            remedy,
        }),
    )
}

/// Incrementally determines whether a byte stream is meant to be UTF-8.
#[derive(Default)]
pub struct Utf8Check {
    /// The start of a character that was split at the end of the last chunk.
    partial: Vec<u8>,
    /// The number of valid non-ASCII characters. Text in other encodings rarely forms one by chance.
    valid_count: u64,
    /// The number of invalid byte sequences.
    invalid_count: u64,
}

impl Utf8Check {
    /// Examines the next bytes of the stream.
    pub fn add(&mut self, bytes: &[u8]) {
        // There is already enough evidence of another encoding.
        if self.invalid_count > 10_000 && !self.is_utf8() {
            return;
        }
        let joined;
        let mut bytes = bytes;
        if !self.partial.is_empty() {
            joined = [&self.partial, bytes].concat();
            bytes = &joined;
        }
        let mut partial = Vec::new();
        loop {
            let error = match std::str::from_utf8(bytes) {
                Ok(text) => {
                    self.count_non_ascii(text.as_bytes());
                    break;
                }
                Err(error) => error,
            };
            let (valid, rest) = bytes.split_at(error.valid_up_to());
            self.count_non_ascii(valid);
            let Some(invalid_len) = error.error_len() else {
                partial = rest.to_vec();
                break;
            };
            self.invalid_count += 1;
            bytes = &rest[invalid_len..];
        }
        self.partial = partial;
    }

    fn count_non_ascii(&mut self, valid: &[u8]) {
        self.valid_count += valid.iter().filter(|byte| **byte >= 0xc0).count() as u64;
    }

    /// Whether the input is non-ASCII UTF-8, apart from at most a few invalid bytes. Those are later rejected
    /// with their line number, because decoding the file in another encoding would garble every name in it.
    pub fn is_utf8(&self) -> bool {
        self.valid_count > 8 * (self.invalid_count + u64::from(!self.partial.is_empty()))
    }
}

/// The number of bytes that are decoded at a time.
const CHUNK_BYTES: usize = 64 * 1024;

/// Streams a file's text as UTF-8.
pub struct TextReader<'a> {
    source: Box<dyn Read + 'a>,
    text_encoding: TextEncoding,
    decoder: Decoder,
    raw: Vec<u8>,
    raw_offset: usize,
    raw_end: usize,
    /// Bytes of the file that were decoded.
    bytes_read: u64,
    text: String,
    text_offset: usize,
    has_ended: bool,
    /// Line breaks decoded so far.
    decoded_lines: u64,
    /// Line breaks consumed so far.
    consumed_lines: u64,
    read_limit: usize,
    error: Option<DecodeError>,
}

impl<'a> TextReader<'a> {
    /// Decodes `source` from its first byte.
    pub fn new(source: impl Read + 'a, text_encoding: TextEncoding) -> Self {
        Self {
            source: Box::new(source),
            text_encoding,
            decoder: text_encoding.encoding.new_decoder_without_bom_handling(),
            raw: vec![0; CHUNK_BYTES],
            raw_offset: 0,
            raw_end: 0,
            bytes_read: 0,
            text: String::with_capacity(CHUNK_BYTES),
            text_offset: 0,
            has_ended: false,
            decoded_lines: 0,
            consumed_lines: 0,
            read_limit: usize::MAX,
            error: None,
        }
    }

    /// The current line, from 1.
    pub fn line(&self) -> u64 {
        1 + self.consumed_lines
    }

    /// Bytes of the file read so far.
    pub fn bytes_read(&self) -> u64 {
        self.bytes_read
    }

    /// Sets an approximate limit on the bytes that may be consumed before the next call. Without it, a caller
    /// that accumulates text could buffer the whole file.
    pub fn set_read_limit(&mut self, bytes: usize) {
        self.read_limit = bytes;
    }

    fn decode_next_chunk(&mut self) -> io::Result<()> {
        self.text.clear();
        self.text_offset = 0;
        while self.text.is_empty() && !self.has_ended {
            if let Some(error) = &self.error {
                return Err(io::Error::new(io::ErrorKind::InvalidData, error.clone()));
            }
            if self.raw_offset == self.raw_end {
                let is_first = self.bytes_read == 0;
                self.raw_end = read_full(&mut self.source, &mut self.raw)?;
                self.raw_offset = if is_first {
                    self.text_encoding.bom_length.min(self.raw_end)
                } else {
                    0
                };
                self.bytes_read += self.raw_end as u64;
            }
            let is_last = self.raw_end < self.raw.len();
            let raw = &self.raw[self.raw_offset..self.raw_end];
            let (result, consumed) =
                self.decoder
                    .decode_to_string_without_replacement(raw, &mut self.text, is_last);
            self.raw_offset += consumed;
            self.decoded_lines += count_line_breaks(self.text.as_bytes());
            match result {
                DecoderResult::InputEmpty => self.has_ended = is_last,
                DecoderResult::OutputFull => {}
                DecoderResult::Malformed(..) => {
                    let text = format!(
                        "the text is not valid {}; {}",
                        self.text_encoding.encoding.name(),
                        self.text_encoding.remedy
                    );
                    self.error = Some(DecodeError(LocatedError::new(1 + self.decoded_lines, "", text)));
                }
            }
        }
        Ok(())
    }
}

fn count_line_breaks(bytes: &[u8]) -> u64 {
    bytes.iter().filter(|byte| **byte == b'\n').count() as u64
}

impl Read for TextReader<'_> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let text = self.fill_buf()?;
        let length = buffer.len().min(text.len());
        buffer[..length].copy_from_slice(&text[..length]);
        self.consume(length);
        Ok(length)
    }
}

impl BufRead for TextReader<'_> {
    fn fill_buf(&mut self) -> io::Result<&[u8]> {
        if self.read_limit == 0 {
            return Err(io::Error::new(io::ErrorKind::InvalidData, ReadLimitExceeded));
        }
        if self.text_offset == self.text.len() {
            self.decode_next_chunk()?;
        }
        Ok(&self.text.as_bytes()[self.text_offset..])
    }

    fn consume(&mut self, length: usize) {
        let end = (self.text_offset + length).min(self.text.len());
        self.consumed_lines += count_line_breaks(&self.text.as_bytes()[self.text_offset..end]);
        self.text_offset = end;
        self.read_limit = self.read_limit.saturating_sub(length);
    }
}

/// A decoding error, wrapped so that it can pass through readers that support only I/O errors.
#[derive(Clone, Debug, thiserror::Error)]
#[error("{0}")]
struct DecodeError(LocatedError);

/// The read limit was exceeded before the expected terminator was found.
#[derive(Clone, Copy, Debug, thiserror::Error)]
#[error("a tag, comment or text exceeds the size limit")]
struct ReadLimitExceeded;

/// Whether the error means that the read limit was exceeded.
pub fn is_read_limit_exceeded(error: &io::Error) -> bool {
    error
        .get_ref()
        .is_some_and(|inner| inner.is::<ReadLimitExceeded>())
}

/// Converts an I/O error that originated in a [`TextReader`].
pub fn to_payments_error(error: &io::Error) -> PaymentsError {
    match error
        .get_ref()
        .and_then(|inner| inner.downcast_ref::<DecodeError>())
    {
        Some(DecodeError(location)) => PaymentsError::Encoding(location.clone()),
        None => PaymentsError::Read(io::Error::new(error.kind(), error.to_string())),
    }
}

/// Reads until the buffer is full or the file ends.
pub fn read_full(source: &mut (impl Read + ?Sized), chunk: &mut [u8]) -> io::Result<usize> {
    let mut filled = 0;
    while filled < chunk.len() {
        match source.read(&mut chunk[filled..]) {
            Ok(0) => break,
            Ok(read) => filled += read,
            Err(error) if error.kind() == io::ErrorKind::Interrupted => {}
            Err(error) => return Err(error),
        }
    }
    Ok(filled)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn decode(bytes: &[u8], encoding: TextEncoding) -> Result<String, PaymentsError> {
        let mut text = String::new();
        let mut reader = TextReader::new(bytes, encoding);
        match reader.read_to_string(&mut text) {
            Ok(_) => Ok(text),
            Err(error) => Err(to_payments_error(&error)),
        }
    }

    fn decode_xml(bytes: &[u8]) -> Result<String, PaymentsError> {
        decode(bytes, TextEncoding::detect_for_xml(bytes)?)
    }

    fn decode_csv(bytes: &[u8], label: Option<&str>) -> Result<String, PaymentsError> {
        let mut check = Utf8Check::default();
        bytes.chunks(3).for_each(|piece| check.add(piece));
        decode(
            bytes,
            TextEncoding::detect_for_csv(bytes, check.is_utf8(), label)?,
        )
    }

    fn utf16(text: &str, is_big_endian: bool) -> Vec<u8> {
        let unit = |unit: u16| {
            if is_big_endian {
                unit.to_be_bytes()
            } else {
                unit.to_le_bytes()
            }
        };
        text.encode_utf16().flat_map(unit).collect()
    }

    #[test]
    fn every_encoding_that_banks_use_gives_the_same_text() {
        let text = "<?xml version=\"1.0\"?><Nm>Müller</Nm>";
        let mut with_bom = vec![0xef, 0xbb, 0xbf];
        with_bom.extend(text.as_bytes());
        let mut utf16_le = vec![0xff, 0xfe];
        utf16_le.extend(utf16(text, false));
        let mut utf16_be = vec![0xfe, 0xff];
        utf16_be.extend(utf16(text, true));
        for bytes in [
            text.as_bytes().to_vec(),
            with_bom,
            utf16_le,
            utf16_be,
            utf16(text, false),
            utf16(text, true),
        ] {
            assert_eq!(decode_xml(&bytes).expect("the text decodes"), text);
        }
    }

    #[test]
    fn the_declaration_decides_among_single_byte_encodings() {
        for (label, byte, letter) in [
            ("ISO-8859-1", 0xfc, 'ü'),
            ("iso-8859-15", 0xa4, '€'),
            ("windows-1252", 0x80, '€'),
            ("windows-1251", 0xd8, 'Ш'),
        ] {
            let mut bytes = format!("<?xml version='1.0' encoding='{label}'?><a>").into_bytes();
            bytes.push(byte);
            let text = decode_xml(&bytes).expect("the text decodes");
            assert!(text.ends_with(letter), "{label}: {text}");
        }
    }

    #[test]
    fn invalid_bytes_and_labels_are_rejected_with_their_line() {
        let error = decode_xml(b"<a>\n<b>\n\xff").expect_err("the bytes are not UTF-8");
        let error = error.to_string();
        assert!(
            error.starts_with("PAY-0001: line 3: ") && error.contains("declare the encoding"),
            "{error}"
        );
        let error =
            decode_xml(b"<?xml version=\"1.0\" encoding=\"klingon\"?>").expect_err("the encoding is unknown");
        let error = error.to_string();
        assert!(
            error.starts_with("PAY-0001") && error.contains("\"klingon\""),
            "{error}"
        );
        assert!(decode_xml(&[0xff, 0xfe, 0, 0]).is_err());
        let mut odd_length = vec![0xff, 0xfe];
        odd_length.extend(utf16("<a>\n", false));
        odd_length.push(b'x');
        let error = decode_xml(&odd_length)
            .expect_err("the file ends in half a character")
            .to_string();
        assert!(error.starts_with("PAY-0001: line 2: "), "{error}");
    }

    #[test]
    fn utf8_declared_as_utf16_is_accepted_but_other_bytes_are_not() {
        let text = "<?xml version=\"1.0\" encoding=\"utf-16\"?><Nm>Әсел</Nm>";
        assert_eq!(decode_xml(text.as_bytes()).expect("the text decodes"), text);
        let error = decode_xml(b"<?xml version=\"1.0\" encoding=\"utf-16\"?>\xcc")
            .expect_err("the bytes are neither UTF-16 nor UTF-8");
        let error = error.to_string();
        assert!(
            error.starts_with("PAY-0001") && error.contains("valid UTF-8"),
            "{error}"
        );
    }

    #[test]
    fn detected_csv_encoding_takes_precedence_over_the_mapping() {
        let text = "name;amount\nЖанна;1\n";
        let (cyrillic, _, _) = encoding_rs::WINDOWS_1251.encode(text);
        for (bytes, label) in [
            (text.as_bytes().to_vec(), None),
            (text.as_bytes().to_vec(), Some("windows-1251")),
            (cyrillic.to_vec(), Some("windows-1251")),
            (utf16(text, false), Some("windows-1251")),
            (utf16(text, true), None),
        ] {
            assert_eq!(
                decode_csv(&bytes, label).expect("the text decodes"),
                text,
                "{label:?}"
            );
        }
        assert_eq!(
            decode_csv(b"a;b", Some("utf-16")).expect("the text decodes"),
            "a;b"
        );
        let with_stray_byte = [text.as_bytes(), "Алия;2\n".as_bytes(), b"\xcc;3\n"].concat();
        let error = decode_csv(&with_stray_byte, Some("windows-1251")).expect_err("one byte is not UTF-8");
        let error = error.to_string();
        assert!(
            error.starts_with("PAY-0001: line 4: ") && error.contains("valid UTF-8"),
            "{error}"
        );
        let error = decode_csv(&cyrillic, None)
            .expect_err("the bytes are not UTF-8")
            .to_string();
        assert!(
            error.starts_with("PAY-0001: line 2: ") && error.contains("csv.encoding"),
            "{error}"
        );
        assert!(decode_csv(b"a", Some("klingon")).is_err());
    }

    #[test]
    fn characters_split_across_chunks_are_decoded() {
        for lead in 0..4 {
            let text = format!("{}{}", "x".repeat(lead), "€ü\n".repeat(CHUNK_BYTES / 3));
            assert!(decode_xml(text.as_bytes()).expect("the text decodes") == text);
            let mut reader = TextReader::new(
                text.as_bytes(),
                TextEncoding::detect_for_xml(b"").expect("the default encoding is UTF-8"),
            );
            io::copy(&mut reader, &mut io::sink()).expect("the file is readable");
            assert_eq!(reader.line(), 1 + (CHUNK_BYTES / 3) as u64);
        }
    }
}
