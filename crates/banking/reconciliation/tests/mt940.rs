//! Reading MT940 in the banks' dialects.

use crate::support::{mt940, read};
use reconciliation::{
    Entry, FILE_BYTES_MAX, ReadLimits, StatementError, read_statements, read_statements_from, summarize,
};
use std::io::{Cursor, Write};

fn entry(fields: &str) -> Entry {
    let text = format!(":20:A\n:25:1\n:28C:1\n:60F:C260301EUR0,\n{fields}\n:62F:C260301EUR0,\n");
    let statements = read(&text);
    assert_eq!(
        (statements.len(), statements[0].entries.len()),
        (1, 1),
        "{fields}"
    );
    statements[0].entries[0].clone()
}

fn gzip(bytes: &[u8]) -> Vec<u8> {
    let mut encoder = flate2::write::GzEncoder::new(Vec::new(), flate2::Compression::fast());
    encoder.write_all(bytes).unwrap();
    encoder.finish().unwrap()
}

#[test]
fn statement_lines_give_their_amount_date_and_reference() {
    for (line, amount, date, reference) in [
        (
            "2603020303C12,5NTRFINV-1//B1",
            "12.50",
            "2026-03-03",
            Some("INV-1"),
        ),
        ("260302D7,NMSCNONREF", "-7.00", "2026-03-02", None),
        ("260302    DR7,01NMSC", "-7.01", "2026-03-02", None),
        ("260302C800NTRFA/B//C", "800.00", "2026-03-02", Some("A/B")),
        ("260302RC3,00NRTINONREF", "-3.00", "2026-03-02", None),
        ("260302RDR3,00NRTINONREF", "3.00", "2026-03-02", None),
        ("260302DD3,00FCHGNONREF//", "-3.00", "2026-03-02", None),
        ("2512310102C1,NTRFEREF\nNL00BANK0123", "1.00", "2026-01-02", None),
        ("2601021231C1,NTRF", "1.00", "2025-12-31", None),
        ("260230D0,125S   ", "-0.125", "2026-02-28", None),
        ("2402300230D1.25NONREF", "-1.25", "2024-02-29", None),
        ("2603020302DR\n9,99N024NONREF", "-9.99", "2026-03-02", None),
        (
            "260302C000000000042,00N1234711            A. Jansen",
            "42.00",
            "2026-03-02",
            Some("4711"),
        ),
        (
            "260302C1,NTRFLONGER-THAN-SIXTEEN//1",
            "1.00",
            "2026-03-02",
            Some("LONGER-THAN-SIXTEEN"),
        ),
    ] {
        let entry = entry(&format!(":61:{line}"));
        assert_eq!(entry.amount.to_string(), amount, "{line}");
        assert_eq!(entry.date().unwrap().to_string(), date, "{line}");
        assert_eq!(entry.details[0].owner_reference.as_deref(), reference, "{line}");
    }
}

#[test]
fn end_to_end_ids_are_found_in_structured_and_free_text() {
    for (text, id) in [
        ("166?00GUTSCHRIFT?20EREF+INV-7?21SVWZ+Miete", Some("INV-7")),
        ("166?00GUTSCHRIFT?20EREF+INV-7?21Miete", Some("INV-7")),
        (
            "166?20EREF+1234567890123456789012?2\n1345?22SVWZ+x",
            Some("1234567890123456789012345"),
        ),
        ("166?20EREF+NOTPROVIDED?21SVWZ+x", None),
        ("020\n:86:020~00TRF~20EREF+PL-1~32Nowak", Some("PL-1")),
        ("/TRTP/SEPA/EREF/2026/03\n/17/NAME/Smit", Some("2026/03/17")),
        ("/EREF/A-1//CNTP/NL00/BANK/Smit///REMI/USTD//x/", Some("A-1")),
        ("/NAME/Smit/ER\nEF/A-2", Some("A-2")),
        ("Rent EREF: A-3 MREF: 9", Some("A-3")),
        ("EREF+A 4 SVWZ+Rent", Some("A 4")),
        ("Who ordered this?20 units", None),
    ] {
        let entry = entry(&format!(":61:260302C1,NTRFNONREF\n:86:{text}"));
        assert_eq!(entry.details[0].end_to_end_id.as_deref(), id, "{text}");
    }
}

#[test]
fn text_that_resembles_a_tag_or_a_trailer_stays_in_its_description() {
    let entry = entry(":61:260302C1,NTRF\n:86:paid at 12\n:20:15 and 13\n:44:00\n\n-\nby card\n:NS:01note");
    assert_eq!(
        entry.description,
        "paid at 12 :20:15 and 13 :44:00 - by card note"
    );
}

#[test]
fn headers_trailers_and_line_ends_do_not_change_the_statements() {
    let days = [mt940(2, 0, &[(100, "A")]), mt940(3, 100, &[(-30, "B")])];
    let expected = read(&days.concat());
    for (header, trailer) in [
        ("", ""),
        (
            "{1:F01BANKDEFFAXXX0000000000}{2:I940BANKDEFFXXXXN}{3:{108:X}}{4:\n",
            "-}{5:{CHK:1}}",
        ),
        ("{1:F01BANKDEFFAXXX0000000000}{4:", "-}\n"),
        ("BANKNL2A\n940\nBANKNL2A\n", "-\n"),
        (
            "0000 01BANKNL2AXXXX00001\n940 00\n",
            ":64:C260303EUR1,\n:86:D1C1\n-XXX\n",
        ),
        (":940:\n\n", ":99X:unknown\n"),
        ("\u{feff}\u{1}\n", "-\u{3}\n"),
    ] {
        let text: String = days
            .iter()
            .map(|day| format!("{header}{}{trailer}", day.trim_end_matches("-\n")))
            .collect();
        for line_end in ["\n", "\r\n", "\r"] {
            assert_eq!(read(&text.replace('\n', line_end)), expected, "{text}");
        }
    }
    assert_eq!(read(&days.concat().replace('\n', "@@")), expected);
}

#[test]
fn a_code_page_is_read_only_if_it_is_named() {
    let text = mt940(2, 0, &[(100, "A")]);
    let latin1: Vec<u8> = text.chars().map(|c| c as u8).collect();
    let utf16: Vec<u8> = format!("\u{feff}{text}")
        .encode_utf16()
        .flat_map(u16::to_le_bytes)
        .collect();
    let read_as = |bytes: &[u8], label: &str| {
        read_statements_from(Cursor::new(bytes), ReadLimits::STREAMED, label.parse().ok())
    };
    assert_eq!(read_statements(&utf16).unwrap(), read(&text));
    for bytes in [&gzip(&latin1), &latin1, &utf16] {
        assert_eq!(read_as(bytes, "windows-1252").unwrap().statements, read(&text));
    }
    for refused in [read_as(&latin1, ""), read_as(text.as_bytes(), "windows-1252")] {
        assert!(
            matches!(&refused, Err(StatementError::Encoding(at)) if at.line == 6),
            "{refused:?}"
        );
    }
    let cyrillic = b":20:A\n:25:1\n:61:260302C1,NTRF\n:86:\xce\xef\xeb\xe0\xf2\xe0\n:62F:C260302KZT1,\n";
    let file = read_as(cyrillic, "windows-1251").unwrap();
    assert_eq!(file.statements[0].entries[0].description, "Оплата");
    assert!(file.warnings[0].contains("Оплата"), "{:?}", file.warnings);
}

#[test]
fn pages_may_omit_the_header_and_the_currency() {
    let statements = read(
        ":25:1\n:60F:C000000EUR0,\n:61:260302C5,NTRF\n:62M:C2603025,\n\
         :60M:C260302EUR5,\n:61:260302D7,NTRF\n:62F:D260302EUR2",
    );
    assert_eq!(statements.len(), 2);
    assert!(
        statements
            .iter()
            .all(|page| page.adds_up() && page.account == "1")
    );
}

#[test]
fn a_wrong_or_missing_balance_is_reported_and_reading_goes_on() {
    let text = mt940(2, 0, &[(100, "A")]).replace("EUR1,00", "EUR1,50")
        + &mt940(3, 0, &[(100, "B")]).replace(":62F:C260303EUR1,00\n", "")
        + &mt940(4, 0, &[(100, "C")]).replace("DAILY", "\u{1b}[2J");
    let report = summarize(&read(&text));
    let results: Vec<_> = report
        .statements
        .iter()
        .map(|one| (one.adds_up, one.problems.len()))
        .collect();
    assert_eq!(results, [(false, 1), (false, 1), (true, 0)]);
    assert!(report.to_string().contains("\\u{1b}[2J"));
}

#[test]
fn a_file_that_is_cut_within_a_statement_never_gives_fewer_entries() {
    for header in ["", "BANKNL2A\n940\n", "{1:F01BANKDEFF}{4:\n"] {
        let first = format!("{header}{}", mt940(2, 0, &[(100, "A")]));
        let text = format!("{first}{header}{}", mt940(3, 100, &[(250, "B"), (-30, "C")]));
        for length in first.len() + 1..text.len() {
            match read_statements(&text.as_bytes()[..length]) {
                Ok(statements) => assert_eq!(summarize(&statements).entries, 3, "{header} {length}"),
                Err(error) => assert_eq!(error.code(), "RCN-0002"),
            }
        }
    }
}

#[test]
fn a_damaged_entry_is_an_error_with_its_line() {
    let text = mt940(2, 0, &[(100, "A"), (250, "B")]);
    for (intact, damaged, line) in [
        (":61:260302C2,50", ":61:260302X2,50", 7),
        (":61:260302C2,50", ":61:261302C2,50", 7),
        (":61:260302C2,50", ":61:260302C2.000,50", 7),
        (":61:260302C2,50", "61:260302C2,50", 7),
        (":61:260302C2,50", ":67:260302C2,50", 7),
        ("\n:61:260302C2,50", ":61:260302C2,50", 6),
        ("EUR3,50", "EUR3,5O", 9),
    ] {
        let outcome = read_statements(text.replace(intact, damaged).as_bytes());
        assert!(
            matches!(&outcome, Err(StatementError::Damaged(at)) if at.line == line),
            "{damaged}: {outcome:?}"
        );
    }
}

#[test]
fn other_files_are_refused_with_their_code() {
    let compressed = gzip(mt940(2, 0, &[]).as_bytes());
    for (bytes, code) in [
        (Vec::new(), "RCN-0001"),
        (b"date,amount\n2026-03-02,1\n".to_vec(), "RCN-0001"),
        (b"\x89PNG\r\n".to_vec(), "RCN-0001"),
        (b"PK\x03\x04".to_vec(), "RCN-0002"),
        (compressed[..compressed.len() - 4].to_vec(), "RCN-0002"),
        (vec![0; FILE_BYTES_MAX + 1], "RCN-0003"),
        (gzip(&[0; 1 << 20]).repeat(65), "RCN-0003"),
    ] {
        let error = read_statements(&bytes).unwrap_err();
        assert!(
            error.code() == code && error.to_string().starts_with(code),
            "{error}"
        );
    }
}

#[test]
fn the_entries_of_an_interim_report_are_pending() {
    let statements = read(":20:A\n:25:1\n:34F:EUR0,\n:13D:2603021200+0100\n:61:260302C5,NTRF\n:90C:1EUR5,\n");
    assert!(statements[0].entries[0].is_pending && !statements[0].adds_up());
}

#[test]
fn a_point_that_may_group_thousands_is_refused() {
    let statement =
        |amount| format!(":20:A\n:25:1\n:28C:1\n:60F:C260301EUR{amount}\n:62F:C260301EUR{amount}\n");
    assert!(read_statements(statement("10.000").as_bytes()).is_err());
    assert_eq!(
        read(&statement("10.00"))[0].opening,
        read(&statement("10,000"))[0].opening
    );
}
