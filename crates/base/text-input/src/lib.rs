//! Reads text and CSV files as people and spreadsheets save them. A code page is never guessed, because a wrong guess
//! silently changes names.
//!
//! Pure crates use this one, so it must not open files, read clocks or draw randomness.
//!
//! # File map
//!
//! - Choosing the encoding: `encoding.rs`. Decoding a stream: `reader.rs`. Showing the result: `spelling.rs`.
//! - The delimiter and the header row: `csv/table.rs`. Quoting: `csv/records.rs`.
//! - Numbers: `cells/number.rs`. Dates and times: `cells/time.rs`.

pub mod cells;
pub mod csv;
pub mod encoding;
mod error;
mod reader;
mod spelling;
#[cfg(test)]
mod tests;

pub use encoding::NamedEncoding;
pub use error::{EncodingProblem, RowProblem, TextError};
pub use reader::TextReader;
pub use spelling::SpellingSample;

use flate2::read::MultiGzDecoder;
use std::borrow::Cow;
use std::io::Read;

/// How much is decompressed or decoded at a time.
const CHUNK_BYTES: usize = 64 << 10;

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
    (b"\xfd7zXZ", "compressed with xz; decompress it"),
    (b"\x28\xb5\x2f\xfd", "compressed with Zstandard; decompress it"),
];

/// A file's text, without a byte order mark and with `\n` as its only line ending. The file may be compressed with gzip.
/// Owned UTF-8 is decoded in place.
///
/// # Errors
/// Fails if [`decompress`] does, if the file has another format or encoding, or at the first invalid byte.
pub fn decode(
    bytes: Cow<'_, [u8]>,
    max_bytes: usize,
    named: Option<NamedEncoding>,
) -> Result<String, TextError> {
    let bytes = decompress(bytes, max_bytes)?;
    refuse_other_formats(&bytes)?;
    let encoding = NamedEncoding::choose(&bytes, named)?;
    // Measuring first avoids allocating for the worst case, which is three times the file's size.
    let mut length = 0;
    visit_decoded(&bytes, encoding, &mut |chunk| length += chunk.len())?;
    let text = match bytes {
        Cow::Owned(bytes) if encoding == NamedEncoding::UTF_8 => {
            String::from_utf8(bytes).expect("the bytes were validated")
        }
        bytes => {
            budget::reserve(length)?;
            let mut text = String::with_capacity(length);
            visit_decoded(&bytes, encoding, &mut |chunk| text.push_str(chunk))?;
            text
        }
    };
    Ok(normalize(text))
}

/// The content of a gzip file. Any other file is returned as it is.
///
/// # Errors
/// Fails if the gzip data is damaged, if the file exceeds `max_bytes` before or after decompression, or if the
/// request is stopped.
pub fn decompress(bytes: Cow<'_, [u8]>, max_bytes: usize) -> Result<Cow<'_, [u8]>, TextError> {
    if bytes.len() > max_bytes {
        return Err(TextError::TooLarge { max_bytes });
    }
    if !bytes.starts_with(b"\x1f\x8b") {
        return Ok(bytes);
    }
    let mut content = Vec::new();
    let (mut decoder, mut chunk) = (MultiGzDecoder::new(&*bytes), vec![0; CHUNK_BYTES]);
    loop {
        let read = decoder.read(&mut chunk).map_err(|error| {
            TextError::DamagedGzip(format!("{error}, after {} bytes of content", content.len()))
        })?;
        if read == 0 {
            content.shrink_to_fit();
            return Ok(content.into());
        }
        let length = content.len() + read;
        if length > max_bytes {
            return Err(TextError::ExpandsTooFar { max_bytes });
        }
        let capacity = length.next_power_of_two().min(max_bytes);
        budget::reserve(capacity.saturating_sub(content.capacity()))?;
        content.reserve_exact(capacity - content.len());
        content.extend_from_slice(&chunk[..read]);
    }
}

fn refuse_other_formats(bytes: &[u8]) -> Result<(), TextError> {
    let format = OTHER_FORMATS.iter().find(|(magic, _)| bytes.starts_with(magic));
    format.map_or(Ok(()), |(_, advice)| Err(TextError::OtherFormat(advice)))
}

fn visit_decoded(
    bytes: &[u8],
    encoding: NamedEncoding,
    visit: &mut dyn FnMut(&str),
) -> Result<(), TextError> {
    let mut reader = TextReader::new(bytes, encoding);
    loop {
        budget::reserve(0)?;
        match reader.read_chunk()? {
            "" => return Ok(()),
            chunk => visit(chunk),
        }
    }
}

/// Works in place, because the text may be the largest allocation of the process.
fn normalize(mut text: String) -> String {
    text.drain(..text.len() - text.trim_start_matches('\u{feff}').len());
    if !text.contains('\r') {
        return text;
    }
    let (mut bytes, mut follows_cr) = (text.into_bytes(), false);
    bytes.retain_mut(|byte| {
        let ends_crlf = follows_cr && *byte == b'\n';
        follows_cr = *byte == b'\r';
        if follows_cr {
            *byte = b'\n';
        }
        !ends_crlf
    });
    String::from_utf8(bytes).expect("only ASCII bytes were changed")
}
