//! Turns the bytes of a file into text, however the file was compressed or encoded.

pub(crate) mod table;
pub(crate) mod xml;

use crate::FILE_BYTES_MAX;
use crate::error::ListError;
use encoding_rs::{Encoding, UTF_8, UTF_16BE, UTF_16LE, WINDOWS_1252};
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
    (b"%PDF", "a PDF document; use the XML or CSV edition"),
    (b"{\\rtf", "an RTF document; save it as plain text in UTF-8"),
    (b"\xff\xfe\0\0", "encoded in UTF-32; save it as UTF-8"),
    (b"\0\0\xfe\xff", "encoded in UTF-32; save it as UTF-8"),
    (b"\xfd7zXZ", "compressed with xz; decompress it"),
    (b"\x28\xb5\x2f\xfd", "compressed with Zstandard; decompress it"),
];

/// Decodes a file into text whose lines end in a line feed.
pub(crate) fn read_text(bytes: &[u8]) -> Result<String, ListError> {
    if bytes.len() > FILE_BYTES_MAX {
        return Err(ListError::TooLarge(format!(
            "the file is larger than {} MiB",
            FILE_BYTES_MAX >> 20
        )));
    }
    let text = if bytes.starts_with(b"\x1f\x8b") {
        decode(&decompress(bytes)?)?
    } else {
        decode(bytes)?
    };
    if text.contains('\0') {
        return Err(ListError::Encoding(
            "the file contains zero bytes, so it is damaged or is not text".into(),
        ));
    }
    let text = undo_double_encoding(&text).unwrap_or(text);
    let text = text.trim_start_matches('\u{feff}');
    if text.trim().is_empty() {
        return Err(ListError::Empty("the file is empty".into()));
    }
    Ok(text.replace("\r\n", "\n").replace('\r', "\n"))
}

fn decompress(bytes: &[u8]) -> Result<Vec<u8>, ListError> {
    let mut content = Vec::new();
    let mut decoder = flate2::read::MultiGzDecoder::new(bytes).take(FILE_BYTES_MAX as u64 + 1);
    match decoder.read_to_end(&mut content) {
        Ok(length) if length <= FILE_BYTES_MAX => Ok(content),
        Ok(_) => Err(ListError::TooLarge(format!(
            "the gzip file expands to more than {} MiB",
            FILE_BYTES_MAX >> 20
        ))),
        Err(_) => Err(ListError::Damaged(
            "the gzip file is truncated or damaged; download it again".into(),
        )),
    }
}

fn decode(bytes: &[u8]) -> Result<String, ListError> {
    if let Some((_, advice)) = OTHER_FORMATS.iter().find(|(magic, _)| bytes.starts_with(magic)) {
        return Err(ListError::UnknownFormat(format!("the file is {advice}")));
    }
    let encoding = match (Encoding::for_bom(bytes), bytes) {
        (Some((encoding, _)), _) => encoding,
        (None, [1..=255, 0, 1..=255, 0, ..]) => UTF_16LE,
        (None, [0, 1..=255, 0, 1..=255, ..]) => UTF_16BE,
        (None, _) if str::from_utf8(bytes).is_ok() => UTF_8,
        (None, _) => declared_encoding(bytes).map_or_else(|| legacy_encoding(bytes), Ok)?,
    };
    let text = encoding.decode_without_bom_handling_and_without_replacement(bytes);
    text.map(String::from).ok_or_else(|| {
        let name = encoding.name();
        ListError::Encoding(format!(
            "the file is not valid {name}, so it is truncated or damaged"
        ))
    })
}

/// The encoding in an XML declaration.
fn declared_encoding(bytes: &[u8]) -> Option<&'static Encoding> {
    let start = bytes.strip_prefix(b"<?xml")?.utf8_chunks().next()?.valid();
    let (_, attribute) = start.split_once("?>")?.0.split_once("encoding")?;
    Encoding::for_label(attribute.split(['"', '\'']).nth(1)?.as_bytes())
}

/// Accepts Windows-1252, unless the bytes look like damaged UTF-8 or like the code page of another script.
fn legacy_encoding(bytes: &[u8]) -> Result<&'static Encoding, ListError> {
    let (mut valid, mut invalid) = (0, 0);
    for chunk in bytes.utf8_chunks() {
        valid += chunk
            .valid()
            .chars()
            .filter(|character| !character.is_ascii())
            .count();
        invalid += chunk.invalid().len();
    }
    if valid >= invalid {
        return Ok(UTF_8);
    }
    if bytes.split(u8::is_ascii).any(|run| run.len() >= 4) {
        return Err(ListError::Encoding(
            "the file is not in UTF-8, UTF-16 or Windows-1252; save it as UTF-8".into(),
        ));
    }
    Ok(WINDOWS_1252)
}

/// Repairs UTF-8 that a spreadsheet opened as Windows-1252 and then saved as Unicode.
fn undo_double_encoding(text: &str) -> Option<String> {
    if text.is_ascii() {
        return None;
    }
    let (bytes, _, is_lossy) = WINDOWS_1252.encode(text.trim_start_matches('\u{feff}'));
    if is_lossy {
        None
    } else {
        String::from_utf8(bytes.into_owned()).ok()
    }
}
