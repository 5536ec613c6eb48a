//! Turns the bytes of a file into text, however the file was compressed or encoded.

pub(crate) mod table;
pub(crate) mod xml;

use crate::FILE_BYTES_MAX;
use crate::error::ListError;
use text_input::encoding::undo_double_encoding;
use text_input::{NamedEncoding, RowProblem, TextError};

/// Decodes a file into text whose lines end in a line feed.
///
/// # Errors
/// Fails if the file is empty, too large or no text in that encoding, or if it has terminal codes.
pub fn read_text(bytes: &[u8], encoding: Option<NamedEncoding>) -> Result<String, ListError> {
    let bytes = text_input::decompress(bytes.into(), FILE_BYTES_MAX)?;
    let encoding = publishers_encoding(&bytes).or(encoding);
    let text = text_input::decode(bytes, FILE_BYTES_MAX, encoding)?;
    if text.contains('\0') {
        return Err(ListError::Encoding(
            "the file contains zero bytes, so it is damaged or is not text".into(),
        ));
    }
    // The rest of a terminal's color code would become part of a name, which would then match nothing.
    if let Some((before, _)) = text.split_once('\u{1b}') {
        return Err(ListError::Damaged(format!(
            "line {}: the invisible character U+001B starts a terminal code; save the file without colors",
            before.matches('\n').count() + 1
        )));
    }
    let mut text = undo_double_encoding(&text)?.unwrap_or(text);
    text.drain(..text.len() - text.trim_start_matches('\u{feff}').len());
    if text.trim().is_empty() {
        return Err(ListError::Empty("the file is empty".into()));
    }
    Ok(text)
}

/// OFSI and OFAC have published their CSV files in Windows-1252, and in UTF-8.
fn publishers_encoding(bytes: &[u8]) -> Option<NamedEncoding> {
    let first_line = bytes.split(|byte| *byte == b'\n').next()?;
    let is_publishers =
        first_line.starts_with(b"Last Updated,") || first_line.windows(5).any(|it| it == b",-0- ");
    is_publishers.then(|| match str::from_utf8(bytes) {
        Ok(_) => NamedEncoding::UTF_8,
        Err(_) => NamedEncoding::WINDOWS_1252,
    })
}

impl From<TextError> for ListError {
    fn from(error: TextError) -> Self {
        let message = error.to_string();
        match error {
            TextError::Row {
                reason: RowProblem::UnclosedQuote { .. } | RowProblem::OtherHeader,
                ..
            }
            | TextError::DamagedGzip(_)
            | TextError::Unreadable(_) => Self::Damaged(message),
            TextError::TooLarge { .. } | TextError::ExpandsTooFar { .. } | TextError::Row { .. } => {
                Self::TooLarge(message)
            }
            TextError::Stopped(refusal) => refusal.into(),
            TextError::OtherFormat(_) => Self::UnknownFormat(message),
            TextError::ZeroBytes | TextError::Encoding { .. } => Self::Encoding(message),
        }
    }
}
