//! Reads configuration files as editors save them, and resolves the paths in them.
//!
//! This crate decodes a file's bytes into text for a TOML parser, and expands `~` and `$HOME` in paths. It
//! knows no specific setting and never alters a file's meaning: a file is either read as intended or rejected
//! with a line number and a reason.

pub mod path;

use std::io::{Error, ErrorKind, Result};
use std::path::Path;

/// Like [`read_text`], for TOML. It reports a syntax error at a character outside ASCII, such as a no-break space, with the
/// code point, because the parser's own message would point at what looks right. Other errors are left to the caller's parser.
///
/// # Errors
/// As [`read_text`], and with [`ErrorKind::InvalidData`] at such a character.
pub fn read_to_string(path: &Path) -> Result<String> {
    let text = read_text(path)?;
    match describe_stray_character(&text) {
        None => Ok(text),
        Some(message) => Err(Error::new(ErrorKind::InvalidData, message)),
    }
}

/// A replacement for [`std::fs::read_to_string`] that also accepts a byte order mark, and UTF-16 that has one.
///
/// # Errors
/// Fails if the file cannot be read, or with [`ErrorKind::InvalidData`] at the first line in another encoding.
pub fn read_text(path: &Path) -> Result<String> {
    let bytes = std::fs::read(path)?;
    let (text, encoding, is_malformed) = encoding_rs::UTF_8.decode(&bytes);
    // Zeros are the rest of UTF-32, or of UTF-16 without its mark.
    let invalid = text.find(|c: char| c == '\0' || (is_malformed && c == char::REPLACEMENT_CHARACTER));
    let Some(offset) = invalid else {
        return Ok(text.into_owned());
    };
    let (line, name) = (line_at(&text, offset), encoding.name());
    let message = format!("line {line}: the text is not valid {name}; save the file as UTF-8");
    Err(Error::new(ErrorKind::InvalidData, message))
}

/// The message does not quote the line, which may hold a secret.
fn describe_stray_character(text: &str) -> Option<String> {
    if text.is_ascii() {
        return None;
    }
    let error = toml::from_str::<toml::Table>(text).err()?;
    let span = error.span()?;
    // The parser may stop just before or just behind the character.
    let is_cause = |&(offset, c): &(usize, char)| {
        !c.is_ascii() && offset + c.len_utf8() >= span.start && offset <= span.end
    };
    let (offset, character) = text.char_indices().find(is_cause)?;
    let column = text[..offset].chars().rev().take_while(|c| *c != '\n').count() + 1;
    Some(format!(
        "line {}, column {column}: {}; replace the character U+{:04X} with its ASCII form, or delete it",
        line_at(text, offset),
        error.message(),
        u32::from(character)
    ))
}

fn line_at(text: &str, offset: usize) -> usize {
    text[..offset].matches('\n').count() + 1
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read(bytes: &[u8]) -> Result<String> {
        let file = tempfile::NamedTempFile::new().expect("a temporary file can be created");
        std::fs::write(file.path(), bytes).expect("the temporary file is writable");
        read_to_string(file.path())
    }

    #[test]
    fn a_byte_order_mark_decides_the_encoding() {
        let text = "# für Zürich\r\n[log]\r\n\"größe\" = \"“so”\u{a0}sagt er\"\r\n";
        let marked = format!("\u{feff}{text}");
        let files: [Vec<u8>; 4] = [
            marked.encode_utf16().flat_map(u16::to_le_bytes).collect(),
            marked.encode_utf16().flat_map(u16::to_be_bytes).collect(),
            marked.into(),
            text.into(),
        ];
        for bytes in files {
            assert_eq!(
                read(&bytes).expect("the encoding is supported"),
                text,
                "{bytes:x?}"
            );
        }
        assert_eq!(read(b"").expect("an empty file is valid"), "");
    }

    #[test]
    fn another_encoding_is_rejected_with_its_line_and_a_remedy() {
        let files: [(&[u8], usize); 4] = [
            (b"a = 1\nname = \"Z\xfcrich\"\n", 2),
            (b"\xff\xfe\0\0a\0\0\0", 1),
            (b"\xff\xfe\n\0b", 2),
            (b"a\0=\0", 1),
        ];
        for (bytes, line) in files {
            let message = read(bytes).expect_err("the bytes are not valid text").to_string();
            assert!(
                message.starts_with(&format!("line {line}: ")) && message.ends_with("save the file as UTF-8"),
                "{message}"
            );
        }
    }

    #[test]
    fn a_look_alike_character_is_named_by_its_code_point() {
        for (text, position, code) in [
            ("[log]\nlevel =\u{a0}\"warn\"", "line 2, column 8", "U+00A0"),
            ("level\u{3000}= 1", "line 1, column 6", "U+3000"),
            ("a = “warn”", "line 1, column 5", "U+201C"),
            ("a = \"warn”\nb = 1", "line 1, column 10", "U+201D"),
            ("dir\u{435}ctory = 1", "line 1, column 4", "U+0435"),
        ] {
            let message = read(text.as_bytes()).expect_err(text).to_string();
            assert!(
                message.starts_with(position) && message.contains(code),
                "{message}"
            );
        }
        assert!(read("name = \"Zürich\"\nlevel = warn".as_bytes()).is_ok());
    }
}
