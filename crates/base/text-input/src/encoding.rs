//! Chooses a file's encoding. A byte order mark decides, then an XML declaration, then the user, and otherwise it is UTF-8.

use crate::TextError;
use encoding_rs::{EncoderResult, Encoding, UTF_8, UTF_16BE, UTF_16LE, WINDOWS_1252};
use std::str::FromStr;

/// An encoding that the user has named, by any of its labels in the WHATWG Encoding Standard.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct NamedEncoding(&'static Encoding);

impl NamedEncoding {
    pub const UTF_8: Self = Self(UTF_8);
    pub const WINDOWS_1252: Self = Self(WINDOWS_1252);
}

impl FromStr for NamedEncoding {
    type Err = &'static str;

    fn from_str(label: &str) -> Result<Self, Self::Err> {
        Encoding::for_label_no_replacement(label.as_bytes())
            .map(Self)
            .ok_or(
                "is not a known encoding; use a name such as utf-8, utf-16le, windows-1250 or windows-1251",
            )
    }
}

pub(crate) fn choose(bytes: &[u8], named: Option<NamedEncoding>) -> Result<&'static Encoding, TextError> {
    if let Some((marked, _)) = Encoding::for_bom(bytes) {
        return Ok(marked);
    }
    let declared =
        declared_encoding(bytes).and_then(|label| Encoding::for_label_no_replacement(label.as_bytes()));
    // A declaration that was readable as single bytes cannot be in UTF-16.
    let declared = declared.map(Encoding::output_encoding);
    let encoding = declared.or(named.map(|it| it.0)).unwrap_or(UTF_8);
    // Text in a code page is hardly ever valid UTF-8 as well. Each line counts, because files get joined.
    let is_utf8 = |line: &[u8]| !line.is_ascii() && str::from_utf8(line).is_ok();
    if encoding.is_single_byte()
        && let Some(index) = bytes.split(|byte| *byte == b'\n').position(is_utf8)
    {
        return Err(TextError::IsUtf8 {
            encoding: encoding.name(),
            line: index + 1,
        });
    }
    Ok(encoding)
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
