use super::csv::{ROW_BYTES_MAX, ROW_CELLS_MAX, Record, Records, Table};
use super::*;
use encoding_rs::{Encoding, WINDOWS_1250, WINDOWS_1251};
use std::io::Write;

const MAX_BYTES: usize = 1 << 16;

fn gzip(bytes: &[u8]) -> Vec<u8> {
    let mut encoder = flate2::write::GzEncoder::new(Vec::new(), flate2::Compression::fast());
    encoder.write_all(bytes).unwrap();
    encoder.finish().unwrap()
}

fn strict(bytes: &[u8]) -> Result<String, TextError> {
    decode(bytes.into(), MAX_BYTES, None)
}

fn named(bytes: &[u8], label: &str) -> Result<String, TextError> {
    decode(bytes.into(), MAX_BYTES, Some(label.parse().unwrap()))
}

fn malformed(encoding: &'static str, line: u64) -> Result<String, TextError> {
    let reason = EncodingProblem::Malformed(encoding);
    Err(TextError::Encoding { line, reason })
}

fn garbled(encoding: &'static str, line: u64) -> Result<String, TextError> {
    let reason = EncodingProblem::IsUtf8(encoding);
    Err(TextError::Encoding { line, reason })
}

fn records(text: &str) -> Result<Vec<Record>, TextError> {
    Records::new(text.as_bytes(), b';').collect()
}

#[test]
fn encoding_line_endings_and_compression_do_not_change_the_text() {
    let expected = "€;name\n1;Zoë\n";
    for ending in ["\n", "\r\n", "\r"] {
        let text = expected.replace('\n', ending);
        let marked = format!("\u{feff}{text}");
        let files: [Vec<u8>; 4] = [
            marked.encode_utf16().flat_map(u16::to_le_bytes).collect(),
            marked.encode_utf16().flat_map(u16::to_be_bytes).collect(),
            marked.into(),
            text.into(),
        ];
        for file in files {
            let two_members = [gzip(&file[..3]), gzip(&file[3..])].concat();
            for bytes in [two_members, gzip(&file), file] {
                assert_eq!(strict(&bytes).as_deref(), Ok(expected), "{bytes:?}");
            }
        }
    }
}

#[test]
fn the_limit_applies_before_and_after_decompression() {
    let (max_bytes, file) = (MAX_BYTES, [b'a'; MAX_BYTES + 1]);
    assert!(strict(&file[1..]).is_ok() && strict(&gzip(&file[1..])).is_ok());
    assert_eq!(strict(&file), Err(TextError::TooLarge { max_bytes }));
    assert_eq!(strict(&gzip(&file)), Err(TextError::ExpandsTooFar { max_bytes }));
}

#[test]
fn damaged_files_and_other_formats_are_refused() {
    assert!(matches!(
        strict(&gzip(b"text")[..15]),
        Err(TextError::DamagedGzip(_))
    ));
    assert!(matches!(
        strict(&gzip(b"PK\x03\x04")),
        Err(TextError::OtherFormat(_))
    ));
    assert!(matches!(strict(b"\xff\xfe\0\0"), Err(TextError::OtherFormat(_))));
    let mixed = ["Zoë\n".repeat(2_000).as_bytes(), b"Zo\xeb\n"].concat();
    assert_eq!(strict(&mixed), malformed("UTF-8", 2_001));
    assert_eq!(strict(b"\xff\xfe\n\0a"), malformed("UTF-16LE", 2));
}

#[test]
fn a_code_page_is_read_only_if_it_is_named() {
    for (label, name) in [
        ("windows-1250", "Łukasz Wałęsa"),
        ("cp1252", "Zoë Müller"),
        ("windows-1254", "Şükrü Ağaoğlu"),
        ("windows-1257", "Jānis Bērziņš"),
        ("macintosh", "José Peña"),
    ] {
        let text = format!("name\n{name}\n");
        let encoding = Encoding::for_label(label.as_bytes()).unwrap();
        let bytes = encoding.encode(&text).0;
        assert_eq!(named(&bytes, label).as_ref(), Ok(&text));
        assert_eq!(strict(&bytes), malformed("UTF-8", 2));
        assert_eq!(named(text.as_bytes(), label), garbled(encoding.name(), 2));
        let joined = [&bytes, text.as_bytes()].concat();
        assert_eq!(named(&joined, label), garbled(encoding.name(), 4));
        assert_eq!(named(format!("\u{feff}{text}").as_bytes(), label), Ok(text));
    }
    assert_eq!(strict(b"a\0b\0"), Err(TextError::ZeroBytes));
    assert_eq!(named(b"a\0b\0", "utf-16le").unwrap(), "ab");
    assert_eq!(named(b"a,b\n", "utf-16le"), malformed("UTF-16LE", 1));
    assert!("cp850".parse::<NamedEncoding>().is_err());
}

#[test]
fn a_line_that_is_utf8_by_chance_counts_only_if_no_line_contradicts_it() {
    let text = "ABC SPÓŁKA\nWałęsa\n";
    assert_eq!(named(&WINDOWS_1250.encode(text).0, "cp1250").unwrap(), text);
    assert_eq!(
        named("a\nBlock Б".as_bytes(), "cp1251"),
        garbled("windows-1251", 2)
    );
}

#[test]
fn an_xml_declaration_decides_before_the_user() {
    let xml = |label: &str| format!("<?xml version='1.0' encoding='{label}'?><a>Время</a>");
    let (cyrillic, wide, unknown) = (xml("windows-1251"), xml("utf-16"), xml("klingon"));
    assert_eq!(
        named(&WINDOWS_1251.encode(&cyrillic).0, "cp1250").unwrap(),
        cyrillic
    );
    assert_eq!(strict(cyrillic.as_bytes()), garbled("windows-1251", 1));
    for to_bytes in [u16::to_le_bytes, u16::to_be_bytes] {
        let bytes: Vec<u8> = wide.encode_utf16().flat_map(to_bytes).collect();
        assert_eq!(strict(&bytes).unwrap(), wide);
    }
    // Programs that build XML as a string often declare UTF-16, but write UTF-8.
    assert_eq!(strict(wide.as_bytes()).unwrap(), wide);
    assert_eq!(strict(&WINDOWS_1251.encode(&wide).0), malformed("UTF-8", 1));
    assert!(
        strict(unknown.as_bytes())
            .unwrap_err()
            .to_string()
            .contains("klingon")
    );
    assert_eq!(named(unknown.as_bytes(), "utf-8").unwrap(), unknown);
}

#[test]
fn a_chunk_may_end_within_a_character() {
    for length in CHUNK_BYTES - 4..=CHUNK_BYTES {
        let text = "\n".repeat(length) + "€";
        let read = |encoding| decode(text.as_bytes().into(), 1 << 20, Some(encoding));
        assert!(read(NamedEncoding::UTF_8).unwrap() == text);
        assert_eq!(
            read(NamedEncoding::WINDOWS_1252),
            garbled("windows-1252", length as u64 + 1)
        );
    }
}

#[test]
fn cells_are_read_with_any_quoting_style() {
    for (line, expected) in [
        ("a;b;", vec!["a", "b", ""]),
        (" a ; \"b\" ", vec!["a", "b"]),
        ("\"a;b\";\"\"", vec!["a;b", ""]),
        ("\"Alma \"\"Bau\"\" Ltd\";1", vec!["Alma \"Bau\" Ltd", "1"]),
        ("\"Alma \"Bau\" Ltd\";1", vec!["Alma \"Bau\" Ltd", "1"]),
        ("\"Alma \"Bau\"\";1", vec!["Alma \"Bau\"", "1"]),
        ("\"\"\"Bau\"\" Ltd\";1", vec!["\"Bau\" Ltd", "1"]),
        ("Alma \"Bau\" Ltd;1", vec!["Alma \"Bau\" Ltd", "1"]),
        ("=\"0012\";1", vec!["=\"0012\"", "1"]),
        ("\"a;\n\"\"b\"\";\"\"c\"\"\";1", vec!["a;\n\"b\";\"c\"", "1"]),
        ("\u{1a}", vec![""]),
    ] {
        let read = records(line).unwrap();
        assert_eq!(Vec::from_iter(read[0].cells()), expected, "{line}");
    }
}

#[test]
fn records_have_their_first_line_with_any_line_ending() {
    for newline in ["\n", "\r\n", "\r"] {
        let read = records(&["a;\"b", "c\";d", "", " ; ", "e;f"].join(newline)).unwrap();
        let found = Vec::from_iter(read.iter().map(|record| (record.line, record.width())));
        assert_eq!(found, [(1, 3), (5, 2)], "{newline:?}");
        assert_eq!(read[0].raw_cell(1), "b\nc");
    }
}

#[test]
fn a_quote_never_swallows_other_cells_or_rows() {
    for rows in [
        "1;\"",
        "1;\"Alma\n2;Bau\n",
        "1;\"Alma\n2;\"\"\n",
        "1;\"Alma;10\n2;\"Bau\";20\n",
        "1;\"Alma;10\n\"2\";\"Bau\";20\n",
        "1;\"Alma;\"10\"\n",
        "1;\"Alma\" Ltd\n2;The \"Bau\"\n",
    ] {
        let reason = RowProblem::UnclosedQuote { column: 1 };
        let error = records(&format!("id;name\n{rows}")).unwrap_err();
        assert_eq!(error, TextError::Row { line: 2, reason }, "{rows}");
    }
}

#[test]
fn rows_are_limited_in_cells_and_bytes() {
    for (row, problem) in [
        (";".repeat(ROW_CELLS_MAX - 1), None),
        (";".repeat(ROW_CELLS_MAX), Some(RowProblem::TooWide)),
        ("a".repeat(ROW_BYTES_MAX - 1), None),
        ("€".repeat(ROW_BYTES_MAX / 2), Some(RowProblem::TooLong)),
        (
            format!(";\"{}", "abcdefg\n".repeat(ROW_BYTES_MAX / 7)),
            Some(RowProblem::TooLong),
        ),
    ] {
        let expected = problem.map_or(Ok(2), |reason| Err(TextError::Row { line: 3, reason }));
        assert_eq!(
            records(&format!("\n\na{row}\nb")).map(|read| read.len()),
            expected
        );
    }
}

#[test]
fn the_header_decides_the_delimiter_and_is_not_a_row() {
    for text in [
        "name,id\n\"Vantrek, Orlo\",1\n",
        "Customers, March\n;\nName;id\nVantrek, Orlo;1\n\u{feff}Name;id\n\u{1a}",
        "```csv\nname;id\nVantrek, Orlo;1\n```\n",
        "sep=:\nname:id\nVantrek, Orlo:1\n",
        "\"NAME\"\t\"id\"\n\"Vantrek, Orlo\"\t1\n",
    ] {
        let table = Table::find(text, |row| row.columns_named("name").count()).unwrap();
        let rows: Vec<Record> = table.rows.map(Result::unwrap).collect();
        let cells = Vec::from_iter(rows.iter().flat_map(Record::cells));
        assert_eq!(cells, ["Vantrek, Orlo", "1"], "{text}");
    }
}

#[test]
fn a_second_header_with_other_columns_is_an_error() {
    for text in [
        "name;id\nA;1\nid;name\n2;B\n",
        "name;id;amount\nA;1;5\nnote;amount;name;id\n;7;B;2\n",
    ] {
        let table = Table::find(text, |row| row.columns_named("name").count()).unwrap();
        let reason = RowProblem::OtherHeader;
        let error = table.rows.collect::<Result<Vec<_>, _>>().err();
        assert_eq!(error, Some(TextError::Row { line: 3, reason }), "{text}");
    }
}

#[test]
fn a_stopped_request_is_not_the_end_of_the_file() {
    let expired = budget::Allowance::new(
        budget::Budget::of_process(),
        budget::Class::Other,
        budget::Phase::Reading,
    );
    expired.abandon();
    let stopped = Some(budget::Refusal::Cancelled.into());
    expired.in_scope(|| {
        assert_eq!(decompress(gzip(b"a").into(), MAX_BYTES).err(), stopped);
        assert_eq!(strict(b"a").err(), stopped);
        assert_eq!(records("a").err(), stopped);
    });
}
