use super::*;
use encoding_rs::WINDOWS_1251;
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
                assert_eq!(decode_lossy(bytes.into(), MAX_BYTES).as_deref(), Ok(expected));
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
    let malformed = |encoding, line| Err(TextError::Malformed { encoding, line });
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
        assert!(matches!(
            strict(&bytes),
            Err(TextError::Malformed { line: 2, .. })
        ));
        assert!(matches!(
            named(text.as_bytes(), label),
            Err(TextError::IsUtf8 { .. })
        ));
        let joined = [&bytes, text.as_bytes()].concat();
        assert!(matches!(
            named(&joined, label),
            Err(TextError::IsUtf8 { line: 4, .. })
        ));
        assert_eq!(named(format!("\u{feff}{text}").as_bytes(), label), Ok(text));
    }
    assert_eq!(strict(b"a\0b\0"), Err(TextError::ZeroBytes));
    assert_eq!(named(b"a\0b\0", "utf-16le").unwrap(), "ab");
    assert!("cp850".parse::<NamedEncoding>().is_err());
}

#[test]
fn another_code_page_needs_a_declaration_unless_only_ascii_matters() {
    let bytes = WINDOWS_1251.encode("Время\r\r\n1\u{1a}").0;
    assert!(matches!(
        strict(&bytes),
        Err(TextError::Malformed { line: 1, .. })
    ));
    assert_eq!(decode_lossy(bytes, MAX_BYTES).unwrap(), "Âðåìÿ\n1");
    let xml = "<?xml version='1.0' encoding='windows-1251'?><a>Время</a>";
    assert_eq!(strict(&WINDOWS_1251.encode(xml).0).unwrap(), xml);
}

#[test]
fn records_have_their_first_line_and_an_unclosed_quote_is_found() {
    for (text, lines, unclosed) in [
        ("a,b\n\n , \n\"c\nd\"\n\ne", vec![1, 4, 7], None),
        ("a\n\"b\n\"", vec![1, 2], None),
        ("a\n5\" disk\n", vec![1, 2], None),
        ("a\n\"b\nc,\"\"\n", vec![1, 2], Some(2)),
        ("a\n\"", vec![1], Some(2)),
    ] {
        let (mut records, mut record) = (Records::new(text, b','), StringRecord::new());
        let read: Vec<u64> = std::iter::from_fn(|| records.read(&mut record).unwrap()).collect();
        assert_eq!(
            (read, records.unclosed_quote_line()),
            (lines, unclosed),
            "{text:?}"
        );
    }
}

#[test]
fn rows_are_limited_in_cells_and_bytes() {
    for (row, expected) in [
        (",".repeat(ROW_CELLS_MAX - 1), Ok(Some(3))),
        (",".repeat(ROW_CELLS_MAX), Err(TextError::RowTooWide { line: 3 })),
        ("a".repeat(ROW_BYTES_MAX - 2), Ok(Some(3))),
        (
            "€".repeat(ROW_BYTES_MAX / 2),
            Err(TextError::RowTooLong { line: 3 }),
        ),
    ] {
        let text = format!("\n\na{row}\nb");
        let (mut records, mut record) = (Records::new(&text, b','), StringRecord::new());
        assert_eq!(records.read(&mut record), expected);
        assert!(expected.is_err() || records.read(&mut record) == Ok(Some(4)));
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
        assert_eq!(
            Records::new("a", b',').read(&mut StringRecord::new()).err(),
            stopped
        );
    });
}
