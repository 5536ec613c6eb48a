//! Opens a payment file, detecting its type from its content instead of its name.
//!
//! Unsupported types are named in the error. Parsing the payments is left to the readers.

use crate::readers::csv_reader::CsvFile;
use crate::readers::pain001::Pain001File;
use crate::readers::verified_file::VerifiedFile;
use payment_model::{LocatedError, Mapping, PaymentFile, PaymentsError, Progress};
use std::path::Path;
use text_input::NamedEncoding;

/// Opens a pain.001 or CSV file, and hashes it so that later walks can detect changes. Each walk holds one
/// payment at a time, regardless of the file's size.
///
/// # Errors
/// Fails if the file is unreadable, too large or of an unsupported type. Errors in its content are found by
/// the first walk.
pub fn open_payments(
    path: &Path,
    mapping: &Mapping,
    progress: &mut dyn FnMut(Progress),
) -> Result<Box<dyn PaymentFile>, PaymentsError> {
    select_reader(VerifiedFile::open(path, progress)?, mapping)
}

/// Like [`open_payments`], for bytes in memory.
///
/// # Errors
/// See [`open_payments`].
pub fn open_payments_from_bytes(
    bytes: Vec<u8>,
    mapping: &Mapping,
) -> Result<Box<dyn PaymentFile>, PaymentsError> {
    select_reader(VerifiedFile::from_bytes(bytes, &mut |_| ())?, mapping)
}

fn select_reader(
    source_file: VerifiedFile,
    mapping: &Mapping,
) -> Result<Box<dyn PaymentFile>, PaymentsError> {
    // The mapping's encoding applies only to CSV.
    let named = match source_file.head.trim_ascii_start().starts_with(b"<") {
        true => mapping.encoding,
        false => mapping.csv_encoding()?,
    };
    let start = sniff_text(&source_file.head, named)?;
    Ok(if start.starts_with('<') {
        Box::new(Pain001File {
            source_file,
            encoding: mapping.encoding,
        })
    } else {
        Box::new(CsvFile::new(source_file, mapping))
    })
}

/// Returns the start of a file as text, if it may be CSV or XML.
///
/// # Errors
/// Names the detected type if it is unsupported.
pub(crate) fn sniff_text(head: &[u8], named: Option<NamedEncoding>) -> Result<String, PaymentsError> {
    if let Some(kind) = detect_binary_format(head) {
        return Err(unsupported_type_error(kind));
    }
    let text = NamedEncoding::choose(head, named)?.preview(head);
    let start = text.trim_start_matches(|c: char| c.is_whitespace() || c == '\u{feff}');
    match detect_text_format(start) {
        Some(kind) => Err(unsupported_type_error(kind)),
        None => Ok(start.to_owned()),
    }
}

/// The description of an unsupported file type, and the remedy.
type UnsupportedType = (&'static str, &'static str);

const SAVE_AS_CSV: &str = "save the sheet as CSV (UTF-8)";
const UNPACK: &str = "unpack it first";
const USE_SUPPORTED_FORMAT: &str = "provide payments as pain.001 or CSV";

fn unsupported_type_error((what, remedy): UnsupportedType) -> PaymentsError {
    PaymentsError::UnknownMessage(LocatedError::new(
        0,
        "",
        format!("this is {what}, which is not supported: {remedy}"),
    ))
}

/// Binary formats, by their magic bytes.
const BINARY_FORMATS: &[(&[u8], UnsupportedType)] = &[
    (b"\x1f\x8b", ("a file compressed with gzip", UNPACK)),
    (b"BZh", ("a file compressed with bzip2", UNPACK)),
    (b"\xfd7zXZ\0", ("a file compressed with xz", UNPACK)),
    (b"\x28\xb5\x2f\xfd", ("a file compressed with zstd", UNPACK)),
    (b"7z\xbc\xaf\x27\x1c", ("a 7z archive", UNPACK)),
    (b"Rar!", ("a RAR archive", UNPACK)),
    (
        b"\xd0\xcf\x11\xe0\xa1\xb1\x1a\xe1",
        (
            "an old Excel workbook (xls) or another Office document",
            SAVE_AS_CSV,
        ),
    ),
    (b"%PDF", ("a PDF document", USE_SUPPORTED_FORMAT)),
    (b"\x89PNG", ("an image (PNG)", USE_SUPPORTED_FORMAT)),
    (b"\xff\xd8\xff", ("an image (JPEG)", USE_SUPPORTED_FORMAT)),
    (b"SQLite format 3\0", ("an SQLite database", USE_SUPPORTED_FORMAT)),
];

fn detect_binary_format(head: &[u8]) -> Option<UnsupportedType> {
    let contains = |name: &[u8]| head.windows(name.len()).any(|window| window == name);
    if head.starts_with(b"PK\x03\x04") || head.starts_with(b"PK\x05\x06") {
        return Some(match () {
            () if contains(b"opendocument.spreadsheet") => ("an OpenDocument spreadsheet (ods)", SAVE_AS_CSV),
            () if contains(b"word/") => ("a Word document (docx)", USE_SUPPORTED_FORMAT),
            () if contains(b"xl/") || contains(b"[Content_Types].xml") => {
                ("an Excel workbook (xlsx)", SAVE_AS_CSV)
            }
            () => ("a zip archive", UNPACK),
        });
    }
    let known = BINARY_FORMATS.iter().find(|(magic, _)| head.starts_with(magic));
    known.map(|(_, kind)| *kind)
}

/// Text formats, by their case-insensitive prefix.
const TEXT_FORMATS: &[(&str, UnsupportedType)] = &[
    (
        "1cclientbankexchange",
        ("a 1C export (1CClientBankExchange)", USE_SUPPORTED_FORMAT),
    ),
    ("<!doctype html", ("a web page (HTML)", USE_SUPPORTED_FORMAT)),
    ("<html", ("a web page (HTML)", USE_SUPPORTED_FORMAT)),
    ("<table", ("a web page (HTML)", SAVE_AS_CSV)),
    ("{\\rtf", ("a text document (RTF)", USE_SUPPORTED_FORMAT)),
    ("-----begin ", ("an encrypted or signed file", "decrypt it first")),
    ("una:+", ("an EDIFACT message", USE_SUPPORTED_FORMAT)),
    ("unb+", ("an EDIFACT message", USE_SUPPORTED_FORMAT)),
    ("ofxheader", ("an OFX file", USE_SUPPORTED_FORMAT)),
    ("!type:", ("a QIF file", USE_SUPPORTED_FORMAT)),
    ("0128a", ("a DTAUS file", USE_SUPPORTED_FORMAT)),
    ("vol1", ("a BACS file", USE_SUPPORTED_FORMAT)),
];

fn detect_text_format(text: &str) -> Option<UnsupportedType> {
    if text.is_empty() {
        return Some(("an empty file", "check that it was saved completely"));
    }
    let has_prefix = |prefix: &str| {
        let start = text.get(..prefix.len());
        start.is_some_and(|begin| begin.eq_ignore_ascii_case(prefix))
    };
    if let Some((_, kind)) = TEXT_FORMATS.iter().find(|(prefix, _)| has_prefix(prefix)) {
        return Some(*kind);
    }
    let first_line = text.lines().next().unwrap_or("");
    let is_ach = first_line.len() == 94 && first_line.starts_with("101 ");
    match () {
        () if has_prefix("{1:F") || has_prefix(":20:") || has_prefix(":20 :") => {
            Some((describe_swift_message(text), USE_SUPPORTED_FORMAT))
        }
        () if is_json(text) => Some(("JSON", USE_SUPPORTED_FORMAT)),
        () if is_ach => Some(("an ACH file (NACHA)", USE_SUPPORTED_FORMAT)),
        () if has_many_control_chars(text) => Some(("a binary file", USE_SUPPORTED_FORMAT)),
        () => None,
    }
}

/// Identifies a SWIFT MT message by its header or by its distinctive fields.
fn describe_swift_message(text: &str) -> &'static str {
    let has = |field: &str| text.contains(field);
    match () {
        () if has("{2:I940") || has("{2:O940") || has("\n:60F:") => "an account statement (SWIFT MT940)",
        () if has("{2:I942") || has("{2:O942") || has("\n:34F:") => "an account report (SWIFT MT942)",
        () if has("{2:I101") || has("{2:O101") || has("\n:21R:") || has("\n:28D:") => "a SWIFT MT101",
        () if has("{2:I103") || has("{2:O103") || has("\n:23B:") => "a SWIFT MT103",
        () => "a SWIFT MT message",
    }
}

fn is_json(text: &str) -> bool {
    let mut characters = text.chars().filter(|c| !c.is_whitespace());
    matches!(
        (characters.next(), characters.next()),
        (Some('{'), Some('"' | '}')) | (Some('['), Some('{' | '[' | ']'))
    )
}

/// Whether the text has too many control characters. A few are tolerated, because legacy programs write them.
fn has_many_control_chars(text: &str) -> bool {
    let control_count = text
        .chars()
        .filter(|c| *c < ' ' && !matches!(c, '\t' | '\n' | '\r' | '\u{c}'))
        .count();
    control_count > 4 && control_count * 20 > text.chars().count()
}
