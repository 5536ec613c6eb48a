//! Detects a file's encoding from its bytes.

use crate::TextError;
use encoding_rs::{EncoderResult, Encoding, UTF_8, UTF_16BE, UTF_16LE, WINDOWS_1252};

/// Recognizes UTF-8 and UTF-16, with or without a byte order mark.
pub(crate) fn unicode(bytes: &[u8]) -> Option<&'static Encoding> {
    let mut head = &bytes[..bytes.len().min(512)];
    while let [unpadded @ .., 0, 0] = head {
        head = unpadded;
    }
    let marked = Encoding::for_bom(bytes).map(|(encoding, _)| encoding);
    marked
        .or_else(|| utf16_without_bom(head))
        .or_else(|| match bytes {
            [1..=255, 0, ..] => Some(UTF_16LE),
            [0, 1..=255, ..] => Some(UTF_16BE),
            _ => str::from_utf8(bytes).is_ok().then_some(UTF_8),
        })
}

/// The encoding that an XML file declares. Otherwise Windows-1252, unless the bytes look like damaged UTF-8 or like
/// the code page of another script.
pub(crate) fn legacy(bytes: &[u8]) -> Result<&'static Encoding, TextError> {
    let label = declared_encoding(bytes).filter(|_| bytes.starts_with(b"<?xml"));
    if let Some(declared) = label.and_then(|label| Encoding::for_label(label.as_bytes())) {
        return Ok(declared);
    }
    let (mut valid, mut invalid) = (0, 0);
    for chunk in bytes.utf8_chunks() {
        budget::checkpoint()?;
        valid += chunk.valid().chars().filter(|c| !c.is_ascii()).count();
        invalid += chunk.invalid().len();
    }
    if valid >= invalid {
        return Ok(UTF_8);
    }
    let is_latin = bytes.split(u8::is_ascii).all(|run| run.len() < 4);
    is_latin.then_some(WINDOWS_1252).ok_or(TextError::UnknownEncoding)
}

/// Recognizes UTF-16 from the start of a file: delimiters and digits have a zero byte, always on the same side.
pub fn utf16_without_bom(head: &[u8]) -> Option<&'static Encoding> {
    let count_zeros = |side: usize| {
        head.iter()
            .skip(side)
            .step_by(2)
            .filter(|byte| **byte == 0)
            .count()
    };
    let (even_zeros, odd_zeros) = (count_zeros(0), count_zeros(1));
    let is_frequent = |zeros: usize| zeros * 16 > head.len();
    match () {
        () if is_frequent(odd_zeros) && odd_zeros > 8 * even_zeros => Some(UTF_16LE),
        () if is_frequent(even_zeros) && even_zeros > 8 * odd_zeros => Some(UTF_16BE),
        () => None,
    }
}

/// Returns the label in `<?xml … encoding="…"?>`, in any encoding that extends ASCII.
pub fn declared_encoding(bytes: &[u8]) -> Option<String> {
    let head = &bytes[..bytes.len().min(256)];
    let head: String = head.iter().map(|byte| char::from(*byte)).collect();
    let head = head.trim_start();
    let declaration = head.strip_prefix("<?xml")?.split("?>").next()?;
    let (_, rest) = declaration.split_once("encoding")?;
    let rest = rest.trim_start().strip_prefix('=')?.trim_start();
    let quote = rest.chars().next().filter(|c| matches!(c, '"' | '\''))?;
    rest[1..].split(quote).next().map(|label| label.trim().to_owned())
}

/// Repairs UTF-8 that a spreadsheet opened as Windows-1252 and then saved as Unicode.
///
/// # Errors
/// Fails if the request is stopped.
pub fn undo_double_encoding(text: &str) -> Result<Option<String>, budget::Refusal> {
    let text = text.trim_start_matches('\u{feff}');
    let rest = &text[Encoding::ascii_valid_up_to(text.as_bytes())..];
    // The first byte of a UTF-8 sequence is in this range, and the second is not ASCII.
    let rest = rest.strip_prefix(|it| ('\u{c2}'..='\u{f4}').contains(&it));
    if !rest.is_some_and(|rest| rest.starts_with(|it: char| !it.is_ascii())) {
        return Ok(None);
    }
    let length = text.chars().count();
    budget::reserve(length)?;
    let mut bytes = Vec::with_capacity(length);
    let (result, _) = WINDOWS_1252
        .new_encoder()
        .encode_from_utf8_to_vec_without_replacement(text, &mut bytes, true);
    Ok(String::from_utf8(bytes)
        .ok()
        .filter(|_| result == EncoderResult::InputEmpty))
}
