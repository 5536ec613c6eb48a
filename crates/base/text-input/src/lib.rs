//! Reads text and CSV files as people and spreadsheets save them: compressed with gzip or not, in UTF-8, UTF-16 or
//! Windows-1252, and with any line ending.
//!
//! Pure crates use this one, so it must not do I/O, read clocks or draw randomness.

pub mod encoding;
mod records;
#[cfg(test)]
mod tests;

pub use csv::StringRecord;
pub use records::{DELIMITERS, Records};

use encoding_rs::{DecoderResult, Encoding, UTF_8, WINDOWS_1252};
use flate2::read::MultiGzDecoder;
use std::borrow::Cow;
use std::io::Read;

const OTHER_FORMATS: &[(&[u8], &str)] = &[
    (
        b"PK\x03\x04",
        "a ZIP archive or a workbook; unpack it, or save the sheet as CSV in UTF-8",
    ),
    (
        b"\xd0\xcf\x11\xe0",
        "an Excel workbook; save the sheet as CSV in UTF-8",
    ),
    (b"%PDF", "a PDF document; use the data file that it was made from"),
    (b"{\\rtf", "an RTF document; save it as plain text in UTF-8"),
    (b"\xff\xfe\0\0", "encoded in UTF-32; save it as UTF-8"),
    (b"\0\0\xfe\xff", "encoded in UTF-32; save it as UTF-8"),
    (b"\xfd7zXZ", "compressed with xz; decompress it"),
    (b"\x28\xb5\x2f\xfd", "compressed with Zstandard; decompress it"),
];

/// Why a file is not readable as text. Callers add their own error code.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum TextError {
    #[error("the file is larger than {} MiB", .max_bytes >> 20)]
    TooLarge { max_bytes: usize },
    #[error("the gzip file expands to more than {} MiB", .max_bytes >> 20)]
    ExpandsTooFar { max_bytes: usize },
    #[error("the gzip file is truncated or damaged ({0}); download or compress it again")]
    DamagedGzip(String),
    #[error("the file is {0}")]
    OtherFormat(&'static str),
    #[error("the file is not in UTF-8, UTF-16 or Windows-1252; save it as UTF-8")]
    UnknownEncoding,
    #[error(
        "line {line} is not valid {encoding}, so the file is damaged or mixes encodings; save it as UTF-8"
    )]
    Malformed { encoding: &'static str, line: usize },
}

/// A file's text, without a byte order mark and with `\n` as its only line ending. Owned UTF-8 is decoded in place.
///
/// # Errors
/// Fails if [`decompress`] does, if the file has another format or encoding, or at the first invalid byte.
pub fn decode(bytes: Cow<'_, [u8]>, max_bytes: usize) -> Result<String, TextError> {
    let bytes = decompress(bytes, max_bytes)?;
    refuse_other_formats(&bytes)?;
    let encoding = encoding::unicode(&bytes).or_else(|| encoding::legacy(&bytes));
    let encoding = encoding.ok_or(TextError::UnknownEncoding)?;
    let text = if encoding == UTF_8 {
        String::from_utf8(bytes.into_owned()).map_err(|error| malformed(error.as_bytes(), encoding))?
    } else {
        let text = encoding.decode_without_bom_handling_and_without_replacement(&bytes);
        text.ok_or_else(|| malformed(&bytes, encoding))?.into_owned()
    };
    Ok(normalize(text))
}

/// Like [`decode`], for files in which only ASCII matters, such as times and numbers. Every code page is read as
/// Windows-1252, invalid bytes are replaced, and what concatenation and old editors leave behind is dropped.
///
/// # Errors
/// Fails if [`decompress`] does, or if the file is not text.
pub fn decode_lossy(bytes: Cow<'_, [u8]>, max_bytes: usize) -> Result<String, TextError> {
    let bytes = decompress(bytes, max_bytes)?;
    refuse_other_formats(&bytes)?;
    let (text, _, _) = encoding::unicode(&bytes).unwrap_or(WINDOWS_1252).decode(&bytes);
    let text = text.trim_end_matches(['\0', '\u{1a}']);
    if text.contains('\0') {
        return Err(TextError::UnknownEncoding);
    }
    Ok(normalize(text.replace("\r\r\n", "\n")).replace('\u{feff}', ""))
}

/// The content of a gzip file. Any other file is returned as it is.
///
/// # Errors
/// Fails if the gzip data is damaged, or if the file exceeds `max_bytes` before or after decompression.
pub fn decompress(bytes: Cow<'_, [u8]>, max_bytes: usize) -> Result<Cow<'_, [u8]>, TextError> {
    if bytes.len() > max_bytes {
        return Err(TextError::TooLarge { max_bytes });
    }
    if !bytes.starts_with(b"\x1f\x8b") {
        return Ok(bytes);
    }
    let mut content = Vec::new();
    let mut decoder = MultiGzDecoder::new(&*bytes).take((max_bytes as u64).saturating_add(1));
    match decoder.read_to_end(&mut content) {
        Ok(length) if length <= max_bytes => Ok(content.into()),
        Ok(_) => Err(TextError::ExpandsTooFar { max_bytes }),
        Err(error) => Err(TextError::DamagedGzip(format!(
            "{error}, after {} bytes of content",
            content.len()
        ))),
    }
}

fn refuse_other_formats(bytes: &[u8]) -> Result<(), TextError> {
    let format = OTHER_FORMATS.iter().find(|(magic, _)| bytes.starts_with(magic));
    format.map_or(Ok(()), |(_, advice)| Err(TextError::OtherFormat(advice)))
}

/// Locates the first invalid byte.
fn malformed(mut bytes: &[u8], encoding: &'static Encoding) -> TextError {
    let mut decoder = encoding.new_decoder_without_bom_handling();
    let (mut buffer, mut line) = ([0; 4096], 1);
    loop {
        let (result, read, written) = decoder.decode_to_utf8_without_replacement(bytes, &mut buffer, true);
        line += buffer[..written].iter().filter(|&&byte| byte == b'\n').count();
        bytes = &bytes[read..];
        if result != DecoderResult::OutputFull {
            let encoding = encoding.name();
            return TextError::Malformed { encoding, line };
        }
    }
}

fn normalize(mut text: String) -> String {
    text.drain(..text.len() - text.trim_start_matches('\u{feff}').len());
    if text.contains('\r') {
        text = text.replace("\r\n", "\n").replace('\r', "\n");
    }
    text
}
