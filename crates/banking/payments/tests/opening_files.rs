//! Tests opening payment files of any type and size.

use crate::support;

use payments::{Initiation, PaymentFile, PaymentsError, open_payments, open_payments_from_bytes};
use std::io::Write;
use support::{mapping, no_progress, own_iban, pain001, test_payment};

/// Walks a file, and lists its payments by end-to-end id or instruction id.
fn list_payments(file: &mut dyn PaymentFile) -> Result<(Initiation, Vec<String>), PaymentsError> {
    let mut ids = Vec::new();
    let header = file.walk(&mut |event| {
        let payments::WalkEvent::Payment(visited) = event else {
            return Ok(());
        };
        let payment = visited.payment;
        let id = payment
            .end_to_end_id
            .or(payment.instruction_id)
            .unwrap_or_default();
        ids.push(format!("{}.{} {id}", visited.batch_index, visited.index));
        Ok(())
    })?;
    Ok((header, ids))
}

fn csv_with_rows(rows: usize) -> String {
    let mut csv = "payment_id,debtor_account,creditor_account,amount,currency\n".to_owned();
    for row in 0..rows {
        csv += &format!("P-{row},{},{},1.00,EUR\n", own_iban(1), own_iban(2));
    }
    csv
}

#[test]
fn file_type_is_detected_from_content_not_name() {
    let folder = tempfile::tempdir().expect("the temporary directory is created");
    let xml = pain001(
        "M1",
        &own_iban(1),
        &[test_payment("E1", "1", "EUR", &own_iban(2))],
    );
    for (name, text, expected) in [
        ("payments.txt", csv_with_rows(1), "0.0 P-0"),
        ("payments", csv_with_rows(1), "0.0 P-0"),
        ("payments.csv", xml.clone(), "0.0 E1"),
        (
            "payments.xml",
            format!(
                "\n  {}",
                xml.split_once("?>").expect("the file has an XML declaration").1
            ),
            "0.0 E1",
        ),
    ] {
        let path = folder.path().join(name);
        std::fs::write(&path, text).expect("the file is written");
        let mut file = open_payments(&path, &mapping(), &mut no_progress()).expect("the file opens");
        for _ in 0..2 {
            assert_eq!(
                list_payments(&mut *file).expect("the file parses").1,
                [expected],
                "{name}"
            );
        }
    }
    let missing = open_payments(&folder.path().join("none"), &mapping(), &mut no_progress());
    assert_eq!(missing.err().map(|error| error.code()), Some("PAY-0013"));
}

#[test]
fn streaming_matches_reading_into_memory() {
    let payments: Vec<_> = (0..300)
        .map(|n| test_payment(&format!("E{n}"), "1", "EUR", &own_iban(2)))
        .collect();
    let xml = pain001("M1", &own_iban(1), &payments);
    let mut in_memory = payments::read_pain001(xml.as_bytes(), &mut no_progress()).expect("the file parses");
    let mut file = open_payments_from_bytes(xml.into_bytes(), &mapping()).expect("the file opens");
    assert_eq!(
        list_payments(&mut *file).expect("the file parses"),
        list_payments(&mut in_memory).expect("the walk succeeds")
    );
    let mut in_memory = payments::read_csv(csv_with_rows(300).as_bytes(), &mapping(), &mut no_progress())
        .expect("the file parses");
    let mut file =
        open_payments_from_bytes(csv_with_rows(300).into_bytes(), &mapping()).expect("the file opens");
    assert_eq!(
        list_payments(&mut *file).expect("the file parses"),
        list_payments(&mut in_memory).expect("the walk succeeds")
    );
}

#[test]
fn walk_fails_if_the_file_changed_since_it_was_opened() {
    let mut file = tempfile::NamedTempFile::new().expect("the temporary file is created");
    file.write_all(csv_with_rows(3).as_bytes())
        .expect("the file is written");
    let mut opened = open_payments(file.path(), &mapping(), &mut no_progress()).expect("the file opens");
    list_payments(&mut *opened).expect("the file parses");
    file.write_all(b"P-9,x,y,1.00,EUR\n")
        .expect("the file is written");
    let error = list_payments(&mut *opened).expect_err("the file has changed");
    assert_eq!(error.code(), "PAY-0013");
}

#[test]
fn unsupported_file_type_is_named() {
    let zip = |inside: &str| format!("PK\u{3}\u{4}......{inside}......").into_bytes();
    let export_1c = encode_windows_1251("1CClientBankExchange\r\nВерсияФормата=1.03\r\n");
    for (bytes, expected) in [
        (zip("xl/workbook.xml"), "an Excel workbook (xlsx)"),
        (
            zip("mimetypeapplication/vnd.oasis.opendocument.spreadsheet"),
            "OpenDocument",
        ),
        (zip("payments.xml"), "a zip archive"),
        (b"\xd0\xcf\x11\xe0\xa1\xb1\x1a\xe1....".to_vec(), "xls"),
        (b"\x1f\x8b\x08\0\0".to_vec(), "gzip"),
        (b"%PDF-1.7".to_vec(), "PDF"),
        (export_1c, "1C"),
        ("\u{feff}1CClientBankExchange\n".into(), "1C"),
        (b"{1:F01TULPKZKAXXXX}{2:I103X}{4:\n:20:1\n-}".to_vec(), "MT103"),
        (
            b":20:STARTUMS\r\n:25:1\r\n:60F:C261121EUR1,00\r\n".to_vec(),
            "MT940",
        ),
        (b":20:1\r\n:28D:1/1\r\n:50H:/1\r\n".to_vec(), "MT101"),
        (b"<!DOCTYPE html><html></html>".to_vec(), "HTML"),
        (b"{ \"payments\": [] }".to_vec(), "JSON"),
        (b"".to_vec(), "an empty file"),
        (b" \r\n".to_vec(), "an empty file"),
        (
            (0..255).cycle().take(2_000).map(|byte| byte ^ 0x13).collect(),
            "binary",
        ),
    ] {
        let error = open_payments_from_bytes(bytes, &mapping())
            .err()
            .expect(expected)
            .to_string();
        assert!(
            error.starts_with("PAY-0003: this is ") && error.contains(expected),
            "{error}"
        );
    }
}

/// Encodes Cyrillic text as Windows-1251.
fn encode_windows_1251(text: &str) -> Vec<u8> {
    let byte = |c: char| match u32::from(c) {
        code @ 0x410..=0x44f => (code - 0x410 + 0xc0) as u8,
        code => code as u8,
    };
    text.chars().map(byte).collect()
}
