//! Reads TOML configuration files in the encodings that editors produce, and resolves the paths in them.
//!
//! This crate decodes a file's bytes into text for a TOML parser, and expands `~` and `$HOME` in paths. It
//! knows no specific setting and never alters a file's meaning: a file is either read as intended or rejected
//! with a line number and a reason.

mod characters;
pub mod path;

pub use characters::InvalidCharacter;

use std::io::{Error, ErrorKind, Result};
use std::path::Path;

/// A replacement for [`std::fs::read_to_string`] for TOML files. It accepts UTF-8, and UTF-16 as saved by
/// Windows programs, with or without a byte order mark. Comments may be in any legacy encoding.
///
/// # Errors
/// Fails if the file cannot be read, or with [`ErrorKind::InvalidData`] if it contains a hard-to-see
/// character that TOML forbids. The message gives the line, the column and what to type instead.
pub fn read_to_string(path: &Path) -> Result<String> {
    read_source(path, "#")
}

/// [`read_to_string`] for another language that is ASCII outside its strings and comments. `comment_marker` is its
/// line comment marker.
///
/// # Errors
/// As [`read_to_string`].
pub fn read_source(path: &Path, comment_marker: &str) -> Result<String> {
    let (text, is_lossless) = decode(&std::fs::read(path)?).map_err(invalid_data)?;
    match characters::find_invalid_character(&text, is_lossless, comment_marker) {
        None => Ok(text),
        Some(error) => Err(invalid_data(error)),
    }
}

/// Decodes a file as [`read_to_string`] does, but allows any character.
///
/// # Errors
/// Fails if the file cannot be read, or is in an unsupported encoding.
pub fn read_text(path: &Path) -> Result<String> {
    Ok(decode(&std::fs::read(path)?).map_err(invalid_data)?.0)
}

fn invalid_data(reason: impl ToString) -> Error {
    Error::new(ErrorKind::InvalidData, reason.to_string())
}

/// Returns the text, and whether every byte was decoded. Invalid bytes become U+FFFD.
fn decode(bytes: &[u8]) -> std::result::Result<(String, bool), &'static str> {
    match bytes {
        [0xff, 0xfe, 0, 0, ..] | [0, 0, 0xfe, 0xff, ..] => {
            Err("the file is in UTF-32, which is not supported; save it as UTF-8")
        }
        [0xef, 0xbb, 0xbf, rest @ ..] => Ok(decode_utf8(rest)),
        [0xff, 0xfe, rest @ ..] => decode_utf16(rest, u16::from_le_bytes),
        [0xfe, 0xff, rest @ ..] => decode_utf16(rest, u16::from_be_bytes),
        // Without a byte order mark, rely on a TOML file starting with an ASCII character.
        [1..=255, 0, ..] => decode_utf16(bytes, u16::from_le_bytes),
        [0, 1..=255, ..] => decode_utf16(bytes, u16::from_be_bytes),
        _ => Ok(decode_utf8(bytes)),
    }
}

fn decode_utf8(bytes: &[u8]) -> (String, bool) {
    match std::str::from_utf8(bytes) {
        Ok(text) => (text.to_owned(), true),
        Err(_) => (String::from_utf8_lossy(bytes).into_owned(), false),
    }
}

fn decode_utf16(
    bytes: &[u8],
    to_code_unit: fn([u8; 2]) -> u16,
) -> std::result::Result<(String, bool), &'static str> {
    let (pairs, rest) = bytes.as_chunks::<2>();
    let units: Vec<u16> = pairs.iter().copied().map(to_code_unit).collect();
    match String::from_utf16(&units) {
        Ok(text) if rest.is_empty() => Ok((text, true)),
        _ => Err("the file starts as UTF-16 but is not valid UTF-16; save it as UTF-8"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read(bytes: &[u8]) -> Result<String> {
        let file = tempfile::NamedTempFile::new().expect("a temporary file can be created");
        std::fs::write(file.path(), bytes).expect("the temporary file is writable");
        read_to_string(file.path())
    }

    fn encode_utf16(text: &str, to_bytes: fn(u16) -> [u8; 2]) -> Vec<u8> {
        text.encode_utf16().flat_map(to_bytes).collect()
    }

    #[test]
    fn every_supported_encoding_decodes_to_the_same_text() {
        let text = "# für Zürich\r\n[log]\r\nlevel = \"warn\"\r\n";
        let (little, big) = (
            encode_utf16(text, u16::to_le_bytes),
            encode_utf16(text, u16::to_be_bytes),
        );
        let encodings = [
            text.as_bytes().to_vec(),
            [b"\xef\xbb\xbf".as_slice(), text.as_bytes()].concat(),
            [b"\xff\xfe".as_slice(), &little].concat(),
            [b"\xfe\xff".as_slice(), &big].concat(),
            little,
            big,
        ];
        for bytes in encodings {
            assert_eq!(
                read(&bytes).expect("the encoding is supported"),
                text,
                "{bytes:x?}"
            );
        }
        assert_eq!(read(b"").expect("an empty file is valid"), "");
    }

    #[test]
    fn a_legacy_encoding_is_accepted_in_comments_and_rejected_in_values() {
        let comment =
            read(b"# f\xfcr uns\nname = \"x\" # \xcf\xf0\xe8\n").expect("comments may use any encoding");
        assert!(comment.contains("\nname = \"x\" #"), "{comment}");
        let error = read(b"# f\xfcr uns\nname = \"Z\xfcrich\"\n").expect_err("the encoding is unknown");
        let message = error.to_string();
        assert!(
            message.contains("line 2, column 10") && message.contains("save the file as UTF-8"),
            "{message}"
        );
    }

    #[test]
    fn undecodable_files_are_rejected_with_a_remedy() {
        for bytes in [
            b"\xff\xfe\0\0a\0\0\0".as_slice(),
            b"\xff\xfea\0b",
            b"a\0\x00\xd8a\0",
        ] {
            let message = read(bytes).expect_err("the bytes are not valid text").to_string();
            assert!(message.contains("save it as UTF-8"), "{message}");
        }
    }
}
