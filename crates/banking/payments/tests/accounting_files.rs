//! Journals and charts as people save them.

use payments::accounting_files::{decode, read_chart, read_journal};

const HEADER: &str = "entry,date,account,debit,credit\n";

fn postings(bytes: &[u8]) -> Vec<String> {
    let mut postings = Vec::new();
    for entry in read_journal(&decode(bytes, 1 << 20, None).unwrap()).unwrap() {
        for it in &entry.postings {
            postings.push(format!(
                "{} {} {} {:?} {}",
                entry.number,
                entry.date,
                it.account,
                it.side,
                it.amount.to_minor(2).unwrap().0
            ));
        }
    }
    postings
}

#[test]
fn a_journal_reads_the_same_however_it_was_saved() {
    for text in [
        "entry,date,account,debit,credit\nJ1,2026-11-30,5100,1250.50,\nJ1,2026-11-30,2500,,1250.5\n",
        "November\r\n\r\nEntry;Date;Account code;Debit;Credit\r\nJ1;30.11.2026;5100;1.250,50;0,00\r\n;;2500;-;1 250,50\r\n",
        "entry\tdate\taccount\tdebit\tcredit\nJ1\t11/30/2026\t'5100\t1,250.50\nj1\t\t2500\t\t1250.50\nTotal\t\t\t1250.50\t1250.50",
    ] {
        let utf16 = Vec::from_iter(
            format!("\u{feff}{text}")
                .encode_utf16()
                .flat_map(u16::to_le_bytes),
        );
        for bytes in [text.as_bytes(), &utf16] {
            assert_eq!(
                postings(bytes),
                [
                    "J1 2026-11-30 5100 Debit 125050",
                    "J1 2026-11-30 2500 Credit 125050"
                ]
            );
        }
    }
}

#[test]
fn an_uncertain_cell_refuses_the_file_with_its_line_and_column() {
    let journal = |rows: &str| read_journal(&format!("{HEADER}{rows}")).map(drop);
    let chart = |rows: &str| read_chart(&format!("code,name,type,opposite code\n{rows}")).map(drop);
    let many = String::from_iter((0..1_001).map(|it| format!("J{it},2026-11-30,1,1\n")));
    for (result, line, column) in [
        (journal("J,2026-11-30,1,\"1,250\""), 2, "debit"),
        (journal("J,2026-11-30,1,12.50\n,,2,,\"12,50\""), 3, "credit"),
        (journal("J,11/30/2026,1,5\n,30/11/2026,2,,5"), 3, "date"),
        (journal("J,2026-11-30,1,,(5)"), 2, "credit"),
        (journal("J,2026-11-30,1,5,5"), 2, "debit"),
        (journal("J,01/02/2026,1,5"), 2, "date"),
        (journal(",2026-11-30,1,5"), 2, "entry"),
        (journal("J,2026-11-30,1,5\n,2026-11-29,2,,5"), 3, "date"),
        (journal("J,2026-11-30,1,5\n,,2,,5\n,,Total,6,6"), 4, "debit"),
        (journal(&"J,2026-11-30,1,5\n,,2,,5\n".repeat(3)), 4, "entry"),
        (
            journal("007,2026-11-30,1,5\n70,2026-11-30,1,5\n7,,2,,5"),
            4,
            "entry",
        ),
        (journal("2.02611E+11,2026-11-30,1,5"), 2, "entry"),
        (journal(&many), 1_002, "entry"),
        (chart("65536,Cash,asset"), 2, "code"),
        (chart("1,Cash,Assets\n1,Till,asset"), 3, "code"),
        (chart("1,Cash,bank"), 2, "type"),
        (chart("1,Cash,asset,2\n2,Fees,Revenue"), 2, "opposite_code"),
    ] {
        let message = result.unwrap_err().to_string();
        assert!(
            message.contains(&format!("line {line}")) && message.contains(&format!("{column}:")),
            "{message}"
        );
    }
    let message = chart("1300.0,Cash,asset").unwrap_err().to_string();
    assert!(message.contains("\"1300.0\""), "{message}");
    assert!(journal("").is_err() && chart("").is_err());
}

#[test]
fn a_row_of_units_and_an_invisible_character_are_named() {
    let units = read_journal(&format!("{HEADER},YYYY-MM-DD,,EUR,EUR\nJ,2026-11-30,1,5\n"));
    let message = units.unwrap_err().to_string();
    assert!(
        message.contains("line 2") && message.contains("units"),
        "{message}"
    );
    let message = read_chart("code,name,type\n1,Ca\u{7}sh,asset\n")
        .unwrap_err()
        .to_string();
    assert!(
        message.contains("name: ") && message.contains("U+0007"),
        "{message}"
    );
}
