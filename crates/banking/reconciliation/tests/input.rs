//! Archives, streaming and limits.

use crate::support::{camt, camt_entry, mt940, read};
use reconciliation::{ReadLimits, pack_for_upload, read_statements, read_statements_from};
use std::io::{self, Cursor, Read, Seek, SeekFrom};

/// Archives written by Python's `zipfile`; see `archives/generate.py`. Each holds [`days`].
pub const ARCHIVES: [&[u8]; 3] = [
    include_bytes!("archives/windows.zip"),
    include_bytes!("archives/macos.zip"),
    include_bytes!("archives/zip64.zip"),
];

fn days() -> String {
    [2, 10]
        .map(|day| format!(":20:{day}\n:25:1\n:60F:C260301EUR0,\n:61:260302C5,NTRF\n:62F:C260302EUR5,\n"))
        .concat()
}

/// Returns a few bytes per call.
struct Trickle<'a>(Cursor<&'a [u8]>);

impl Read for Trickle<'_> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let length = buffer.len().min(3);
        self.0.read(&mut buffer[..length])
    }
}

impl Seek for Trickle<'_> {
    fn seek(&mut self, position: SeekFrom) -> io::Result<u64> {
        self.0.seek(position)
    }
}

#[test]
fn archives_give_the_statements_of_their_members_despite_short_reads() {
    for archive in ARCHIVES {
        let outcome = read_statements_from(Trickle(Cursor::new(archive)), ReadLimits::STREAMED, None);
        assert_eq!(outcome.map(|file| file.statements), Ok(read(&days())));
    }
}

#[test]
fn a_damaged_archive_never_gives_other_statements() {
    let expected = read(&days());
    for archive in ARCHIVES {
        assert!(read_statements(&archive.repeat(2)).is_err());
        for position in 4..archive.len() {
            assert!(read_statements(&archive[..position]).is_err(), "{position}");
            let mut bytes = archive.to_vec();
            bytes[position] ^= 0x80;
            if let Ok(statements) = read_statements(&bytes) {
                assert_eq!(statements, expected, "{position}");
            }
        }
    }
}

#[test]
fn an_unreadable_member_is_refused_by_name() {
    let archive = ARCHIVES[0];
    let find = |text: &[u8]| {
        archive
            .windows(text.len())
            .position(|window| window == text)
            .unwrap()
    };
    let (header, content) = (find(b"PK\x01\x02"), find(b":20:"));
    for (position, patch, code, reason) in [
        (header + 8, "\x01", "RCN-0001", "encrypted"),
        (header + 10, "\x0c", "RCN-0001", "method 12"),
        (content, "PK\x03\x04", "RCN-0001", "another archive"),
        (content, ":21:", "RCN-0002", "CRC-32"),
    ] {
        let mut bytes = archive.to_vec();
        bytes[position..position + patch.len()].copy_from_slice(patch.as_bytes());
        let text = read_statements(&bytes).unwrap_err().to_string();
        assert!(
            text.starts_with(code) && text.contains(reason) && text.contains("10.sta"),
            "{text}"
        );
    }
}

#[test]
fn the_members_of_an_archive_share_its_limits() {
    // Each of the two members is padded to 2,000 bytes.
    for (bytes, items, code) in [
        (4_000, 4, None),
        (3_999, 4, Some("RCN-0003")),
        (4_000, 3, Some("RCN-0003")),
    ] {
        let outcome = read_statements_from(Cursor::new(ARCHIVES[2]), ReadLimits { bytes, items }, None);
        assert_eq!(outcome.err().map(|error| error.code()), code);
    }
}

#[test]
fn a_chunk_may_end_within_a_character_or_a_line_end() {
    let text = mt940(2, 0, &[(100, "A")]);
    for line_end in ["\r\n", "@@"] {
        let body = text.replace('\n', line_end);
        let letter = body.find('ß').unwrap();
        for cut in letter..letter + 6 {
            let padding = " ".repeat((64 << 10) - cut);
            assert_eq!(read(&format!("{padding}{body}")), read(&text), "{cut}");
        }
    }
    let long = read(&mt940(2, 0, &vec![(100, "A"); 3_000]));
    assert!(long[0].adds_up() && long[0].entries.len() == 3_000);
}

#[test]
fn one_item_cannot_grow_without_limit() {
    let remittance = format!(
        "<NtryDtls><TxDtls><RmtInf>{}</RmtInf></TxDtls></NtryDtls>",
        format!("<Ustrd>{}</Ustrd>", "x".repeat(60_000)).repeat(18)
    );
    for text in [
        mt940(2, 0, &[(100, "x".repeat(1_200_000).as_str())]),
        camt("5", &camt_entry("5", &remittance)),
    ] {
        assert_eq!(read_statements(text.as_bytes()).unwrap_err().code(), "RCN-0002");
    }
}

#[test]
fn members_that_are_not_statements_are_skipped_with_a_warning() {
    let archive: &[u8] = include_bytes!("archives/documents.zip");
    let file = read_statements_from(Cursor::new(archive), ReadLimits::STREAMED, None).unwrap();
    assert_eq!((file.statements, file.warnings.len()), (read(&days()), 3));
}

#[test]
fn a_large_upload_is_compressed() {
    let text = camt(
        "5",
        &(camt_entry("5", "") + &format!("<X>{}</X>", "x".repeat(10_000)).repeat(110)),
    );
    let packed = pack_for_upload(text.as_bytes()).unwrap();
    assert!(packed.len() < text.len() / 10);
    assert!(read_statements(&packed).unwrap()[0].adds_up());
}
