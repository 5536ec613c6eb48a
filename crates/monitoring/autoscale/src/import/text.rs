//! Decodes a file's bytes.

use super::MAX_CSV_BYTES;
use crate::error::AutoscaleError;
use encoding_rs::{Encoding, UTF_8, UTF_16BE, UTF_16LE, WINDOWS_1252};

/// The file as text whose lines end in `\n`.
pub(super) fn decode(bytes: &[u8]) -> Result<String, AutoscaleError> {
    let invalid = |reason: &str| Err(AutoscaleError::InvalidFile(reason.to_owned()));
    if bytes.len() > MAX_CSV_BYTES {
        let limit = MAX_CSV_BYTES >> 20;
        return invalid(&format!(
            "the file is larger than {limit} MiB; export it with a longer step"
        ));
    }
    if bytes.starts_with(b"PK\x03\x04") || bytes.starts_with(b"\xD0\xCF\x11\xE0") {
        return invalid("the file is a workbook or a ZIP archive; save the sheet as CSV");
    }
    if bytes.starts_with(b"\x1F\x8B") {
        return invalid("the file is compressed with gzip; decompress it first");
    }
    let (text, _, _) = encoding_without_bom(bytes).decode(bytes);
    let text = text.trim_end_matches(['\0', '\u{1A}']);
    if text.contains('\0') {
        return invalid(
            "the file is not text in UTF-8, UTF-16 or a Windows code page; save it as CSV in UTF-8",
        );
    }
    if text.trim().is_empty() {
        return invalid("the file is empty");
    }
    let text = text.replace("\r\r\n", "\n").replace("\r\n", "\n");
    Ok(text.replace('\r', "\n").replace('\u{FEFF}', ""))
}

/// Times and numbers are ASCII, so any code page gives the same series as Windows-1252.
fn encoding_without_bom(bytes: &[u8]) -> &'static Encoding {
    let head = &bytes[..bytes.len().min(512)];
    let zeros = |parity| {
        head.iter()
            .skip(parity)
            .step_by(2)
            .filter(|byte| **byte == 0)
            .count()
    };
    if zeros(1) > head.len() / 4 {
        UTF_16LE
    } else if zeros(0) > head.len() / 4 {
        UTF_16BE
    } else if std::str::from_utf8(bytes).is_ok() {
        UTF_8
    } else {
        WINDOWS_1252
    }
}
