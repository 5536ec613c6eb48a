//! Turns the bytes of a file into text, however the file was compressed or encoded.

pub(crate) mod table;
pub(crate) mod xml;

use crate::FILE_BYTES_MAX;
use crate::error::ListError;
use text_input::TextError;
use text_input::encoding::undo_double_encoding;

/// Decodes a file into text whose lines end in a line feed.
pub(crate) fn read_text(bytes: &[u8]) -> Result<String, ListError> {
    let text = text_input::decode(bytes.into(), FILE_BYTES_MAX).map_err(list_error)?;
    if text.contains('\0') {
        return Err(ListError::Encoding(
            "the file contains zero bytes, so it is damaged or is not text".into(),
        ));
    }
    let mut text = undo_double_encoding(&text)?.unwrap_or(text);
    text.drain(..text.len() - text.trim_start_matches('\u{feff}').len());
    if text.trim().is_empty() {
        return Err(ListError::Empty("the file is empty".into()));
    }
    Ok(text)
}

fn list_error(error: TextError) -> ListError {
    let message = error.to_string();
    match error {
        TextError::TooLarge { .. }
        | TextError::ExpandsTooFar { .. }
        | TextError::RowTooLong { .. }
        | TextError::RowTooWide { .. } => ListError::TooLarge(message),
        TextError::Stopped(refusal) => refusal.into(),
        TextError::DamagedGzip(_) => ListError::Damaged(message),
        TextError::OtherFormat(_) => ListError::UnknownFormat(message),
        TextError::UnknownEncoding | TextError::Malformed { .. } => ListError::Encoding(message),
    }
}
