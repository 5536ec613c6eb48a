//! Reads text and CSV files as people and spreadsheets save them: compressed with gzip or not, and with any line
//! ending. A code page is never guessed, because a wrong guess silently changes names.
//!
//! Pure crates use this one, so it must not do I/O, read clocks or draw randomness.

pub mod encoding;
mod records;
#[cfg(test)]
mod tests;

pub use csv::StringRecord;
pub use encoding::NamedEncoding;
pub use records::{DELIMITERS, ROW_BYTES_MAX, ROW_CELLS_MAX, Records};

use encoding_rs::{DecoderResult, Encoding, UTF_8, WINDOWS_1252};
use flate2::read::MultiGzDecoder;
use std::borrow::Cow;
use std::io::Read;

/// How much is decompressed or decoded between two checks of the budget.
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
    #[error(
        "the file has zero bytes, so it is damaged or in UTF-16 without a byte order mark; save it as UTF-8"
    )]
    ZeroBytes,
    #[error(
        "line {line}: the text is in UTF-8, and {encoding} would garble it; save the whole file as UTF-8, and name no other encoding"
    )]
    IsUtf8 { encoding: &'static str, line: usize },
    #[error(
        "line {line}: the text is not valid {encoding}; save the file as UTF-8, or set `encoding` to the one that it has, such as windows-1250"
    )]
    Malformed { encoding: &'static str, line: usize },
    #[error("line {line}: the row is longer than {} MiB; check for a missing closing quote", ROW_BYTES_MAX >> 20)]
    RowTooLong { line: u64 },
    #[error("line {line}: the row has more than {ROW_CELLS_MAX} cells")]
    RowTooWide { line: u64 },
    #[error(transparent)]
    Stopped(#[from] budget::Refusal),
}

/// A file's text, without a byte order mark and with `\n` as its only line ending. Owned UTF-8 is decoded in place.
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
    let encoding = encoding::choose(&bytes, named)?;
    if encoding.is_ascii_compatible() && bytes.iter().take(2).any(|byte| *byte == 0) {
        return Err(TextError::ZeroBytes);
    }
    // Measuring first avoids allocating for the worst case, which is three times the file's size.
    let mut length = 0;
    visit_decoded(&bytes, encoding, &mut |chunk| length += chunk.len())?;
    let text = match bytes {
        Cow::Owned(bytes) if encoding == UTF_8 => String::from_utf8(bytes).expect("the bytes were validated"),
        bytes => {
            budget::reserve(length)?;
            let mut text = String::with_capacity(length);
            visit_decoded(&bytes, encoding, &mut |chunk| text.push_str(chunk))?;
            text
        }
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
    budget::reserve(3 * bytes.len())?;
    let encoding = if str::from_utf8(&bytes).is_ok() {
        UTF_8
    } else {
        WINDOWS_1252
    };
    let (text, _, _) = encoding.decode(&bytes);
    let text = text.trim_end_matches(['\0', '\u{1a}']);
    if text.contains('\0') {
        return Err(TextError::ZeroBytes);
    }
    budget::reserve(2 * text.len())?;
    Ok(normalize(text.replace("\r\r\n", "\n")).replace('\u{feff}', ""))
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
    mut bytes: &[u8],
    encoding: &'static Encoding,
    visit: &mut dyn FnMut(&str),
) -> Result<(), TextError> {
    let mut decoder = encoding.new_decoder_without_bom_handling();
    let (mut chunk, mut line) = (String::with_capacity(CHUNK_BYTES), 1);
    loop {
        budget::reserve(0)?;
        chunk.clear();
        let (result, read) = decoder.decode_to_string_without_replacement(bytes, &mut chunk, true);
        line += chunk.matches('\n').count();
        bytes = &bytes[read..];
        visit(&chunk);
        match result {
            DecoderResult::OutputFull => {}
            DecoderResult::InputEmpty => return Ok(()),
            DecoderResult::Malformed(..) => {
                let encoding = encoding.name();
                return Err(TextError::Malformed { encoding, line });
            }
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
