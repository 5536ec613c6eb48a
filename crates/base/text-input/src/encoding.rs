//! Chooses a file's encoding. A byte order mark decides, then an XML declaration, then the user, and otherwise it is UTF-8.

use crate::{EncodingProblem, TextError};
use encoding_rs::{EncoderResult, Encoding, UTF_8, UTF_16BE, UTF_16LE, WINDOWS_1252};
use std::str::FromStr;

/// An encoding that a file or a user has named, by any of its labels in the WHATWG Encoding Standard.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct NamedEncoding(pub(crate) &'static Encoding);

impl NamedEncoding {
    pub const UTF_8: Self = Self(UTF_8);
    pub const WINDOWS_1252: Self = Self(WINDOWS_1252);

    /// The encoding of the file that starts with `head`. `named` is the user's choice.
    ///
    /// # Errors
    /// Fails if the file declares an unknown encoding, or if its first bytes rule out the chosen one.
    pub fn choose(head: &[u8], named: Option<Self>) -> Result<Self, TextError> {
        if head.starts_with(b"\xff\xfe\0\0") || head.starts_with(b"\0\0\xfe\xff") {
            return Err(TextError::OtherFormat("encoded in UTF-32; save it as UTF-8"));
        }
        if let Some((marked, _)) = Encoding::for_bom(head) {
            return Ok(Self(marked));
        }
        let on_first_line = |reason| TextError::Encoding { line: 1, reason };
        let chosen = match declared_label(head) {
            Some(label) => match label.parse::<Self>() {
                // A declaration that was readable as single bytes cannot be in UTF-16.
                Ok(declared) => Self(declared.0.output_encoding()),
                Err(_) => named.ok_or_else(|| on_first_line(EncodingProblem::UnknownLabel(label)))?,
            },
            // The XML standard recognizes a declaration in UTF-16 by these bytes.
            None if head.starts_with(b"<\0?\0") => Self(UTF_16LE),
            None if head.starts_with(b"\0<\0?") => Self(UTF_16BE),
            None => named.unwrap_or(Self::UTF_8),
        };
        // Every delimiter and line break has a zero byte in UTF-16.
        match chosen.0 == UTF_16LE || chosen.0 == UTF_16BE {
            true if !head.contains(&0) => Err(on_first_line(EncodingProblem::Malformed(chosen.name()))),
            false if head.iter().take(2).any(|byte| *byte == 0) => Err(TextError::ZeroBytes),
            _ => Ok(chosen),
        }
    }

    /// The standard name, which is also a label.
    pub fn name(self) -> &'static str {
        self.0.name()
    }

    /// Whether each byte is one character.
    pub fn is_code_page(self) -> bool {
        self.0.is_single_byte()
    }

    /// Decodes the start of a file in order to recognize its format. Invalid bytes are replaced.
    pub fn preview(self, head: &[u8]) -> String {
        self.0.decode_with_bom_removal(head).0.into_owned()
    }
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

/// Finds UTF-8 in a stream that is said to be in a code page. Each line counts, because files get joined.
#[derive(Default)]
pub struct Utf8Check {
    line_breaks: u64,
    /// The start of a character that was cut by the end of a chunk.
    partial: Vec<u8>,
    /// The strongest evidence in the current line.
    current: Evidence,
    has_invalid_line: bool,
    first_possible_line: Option<u64>,
    first_certain_line: Option<u64>,
}

#[derive(Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
enum Evidence {
    #[default]
    Ascii,
    /// Lone letters outside the Latin alphabet. Two capitals in a code page can form one, as in the Polish `SPÓŁKA`.
    Possible,
    Certain,
    Invalid,
}

impl Evidence {
    fn of(text: &str) -> Self {
        let runs = text.split(|c: char| c.is_ascii()).filter(|run| !run.is_empty());
        let weigh = |run: &str| match run.len() > 2 || run.starts_with(|c: char| c < '\u{250}') {
            true => Self::Certain,
            false => Self::Possible,
        };
        runs.map(weigh).max().unwrap_or_default()
    }
}

impl Utf8Check {
    /// Examines the next bytes, and returns the first line that is UTF-8 once that is known.
    pub fn add(&mut self, bytes: &[u8], is_last: bool) -> Option<u64> {
        if self.first_certain_line.is_some() {
            return self.first_certain_line;
        }
        if self.current == Evidence::Ascii && self.partial.is_empty() && bytes.is_ascii() {
            self.line_breaks += memchr::memchr_iter(b'\n', bytes).count() as u64;
        } else {
            let joined = [std::mem::take(&mut self.partial).as_slice(), bytes].concat();
            for part in joined.split_inclusive(|byte| *byte == b'\n') {
                self.add_to_line(part, is_last);
            }
        }
        if is_last {
            self.end_line();
        }
        let is_all_utf8 = is_last && !self.has_invalid_line;
        self.first_certain_line
            .or(self.first_possible_line.filter(|_| is_all_utf8))
    }

    fn add_to_line(&mut self, part: &[u8], is_last: bool) {
        match str::from_utf8(part) {
            Ok(text) => self.current = self.current.max(Evidence::of(text)),
            Err(error) if error.error_len().is_none() && !is_last => {
                let (valid, partial) = part.split_at(error.valid_up_to());
                self.add_to_line(valid, is_last);
                self.partial = partial.to_vec();
            }
            Err(_) => self.current = Evidence::Invalid,
        }
        if part.ends_with(b"\n") {
            self.end_line();
        }
    }

    fn end_line(&mut self) {
        self.line_breaks += 1;
        let line = Some(self.line_breaks);
        match std::mem::take(&mut self.current) {
            Evidence::Ascii => {}
            Evidence::Possible => self.first_possible_line = self.first_possible_line.or(line),
            Evidence::Certain => self.first_certain_line = self.first_certain_line.or(line),
            Evidence::Invalid => self.has_invalid_line = true,
        }
    }
}

/// Returns the label in `<?xml … encoding="…"?>`, in any encoding that extends ASCII.
fn declared_label(bytes: &[u8]) -> Option<String> {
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
