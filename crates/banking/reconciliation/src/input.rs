//! Detects a file's compression, encoding and format, and enforces the size limits.

use crate::{Statement, StatementError, camt, mt940};
use payments::text::{TextEncoding, Utf8Check};
use text_input::TextError;

/// The size limit of a file, both before and after decompression.
pub const FILE_BYTES_MAX: usize = 64 << 20;
/// The limit on the statements, entries and entry details of a file, counted together.
pub const ITEMS_MAX: usize = 500_000;
/// How much of a file decides its format.
const HEAD_BYTES: usize = 4_096;

/// Reads all statements of a camt.053 or MT940 file, which may be compressed with gzip.
///
/// A statement that lacks a balance or does not add up is returned like any other; see
/// [`Statement::adds_up`].
///
/// # Errors
/// Fails if the file has another format, is truncated or damaged, or exceeds [`FILE_BYTES_MAX`] or
/// [`ITEMS_MAX`].
pub fn read_statements(bytes: &[u8]) -> Result<Vec<Statement>, StatementError> {
    match text_input::decompress(bytes.into(), FILE_BYTES_MAX) {
        Ok(content) => read_uncompressed(&content),
        Err(TextError::DamagedGzip(cause)) => Err(StatementError::damaged(0, "gzip", &cause)),
        Err(_) => Err(StatementError::TooLarge {
            max: FILE_BYTES_MAX,
            unit: "bytes",
        }),
    }
}

fn read_uncompressed(bytes: &[u8]) -> Result<Vec<Statement>, StatementError> {
    if bytes.starts_with(b"PK\x03\x04") {
        return Err(StatementError::UnknownFormat(
            "the file is a ZIP archive, which must be unpacked".to_owned(),
        ));
    }
    let head = &bytes[..bytes.len().min(HEAD_BYTES)];
    let detect = |is_utf8, label| {
        TextEncoding::detect_for_csv(head, is_utf8, label).map_err(StatementError::from_payments)
    };
    let unicode = detect(true, None)?;
    if unicode.decode_lossy(head).trim_start().starts_with('<') {
        return camt::read(bytes);
    }
    // MT940 declares no encoding. Its structure and its references are ASCII, so a wrong guess affects only
    // descriptions.
    let mut check = Utf8Check::default();
    check.add(bytes);
    let encoding = detect(check.is_utf8(), Some(guess_code_page(bytes)))?;
    mt940::read(&encoding.decode_lossy(bytes))
}

/// Tells Cyrillic text, whose words consist of non-ASCII bytes, from Latin text, where such bytes are
/// isolated.
fn guess_code_page(bytes: &[u8]) -> &'static str {
    let count = |test: fn(u8) -> bool| bytes.iter().filter(|byte| test(**byte)).count();
    let non_ascii = count(|byte| byte >= 0x80);
    let in_runs = bytes
        .windows(3)
        .filter(|run| run.iter().all(|byte| *byte >= 0x80))
        .count();
    if in_runs * 3 <= non_ascii {
        "windows-1252"
    } else if count(|byte| matches!(byte, 0x80..=0xaf)) * 3 > non_ascii {
        "ibm866"
    } else {
        "windows-1251"
    }
}

/// Counts the items of a file against [`ITEMS_MAX`].
#[derive(Default)]
pub(crate) struct ItemCount(usize);

impl ItemCount {
    pub(crate) fn add(&mut self) -> Result<(), StatementError> {
        self.0 += 1;
        self.check()
    }

    pub(crate) fn check(&self) -> Result<(), StatementError> {
        if self.0 > ITEMS_MAX {
            return Err(StatementError::TooLarge {
                max: ITEMS_MAX,
                unit: "statements, entries and details",
            });
        }
        Ok(())
    }
}
