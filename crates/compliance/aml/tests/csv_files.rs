//! The forms of CSV that a backtest accepts and rejects.

use crate::support::{Random, SECOND_NS, rules};
use aml::{AmlError, CsvOptions, Report, Rules, backtest_csv};
use flate2::write::GzEncoder;
use std::io::Write;

const HEADER: &str = "payer,payee,amount,time\n";
const SAMPLE: &str = "payer,payee,amount,time\nZoë,Әлия,100.50,2026-01-30\nӘлия,Zoë,99,2026-01-31\n";

/// Reports a round trip of any amount.
fn any_cycle() -> Rules {
    rules(r#"{"cycle":{"min_amount":"1"}}"#)
}

fn read(bytes: impl AsRef<[u8]>) -> Result<Report, AmlError> {
    backtest_csv(bytes.as_ref(), &any_cycle(), &CsvOptions::default())
}

fn gzip(text: &str) -> Vec<u8> {
    let mut encoder = GzEncoder::new(Vec::new(), flate2::Compression::fast());
    encoder.write_all(text.as_bytes()).unwrap();
    encoder.finish().unwrap()
}

fn utf16(text: &str, to_bytes: fn(u16) -> [u8; 2]) -> Vec<u8> {
    text.encode_utf16().flat_map(to_bytes).collect()
}

#[test]
fn a_file_is_in_a_currency_like_the_euro_unless_a_threshold_says_otherwise() {
    let threshold = r#"{"structuring":{"thresholds":[{"ledger":1,"amount":"500000000"}]}}"#;
    for (json, amount, count) in [("{}", 500, 0), ("{}", 5_000, 1), (threshold, 5_000, 0)] {
        let text = format!("{HEADER}a,b,{amount},1\nb,a,{amount},2\n");
        let report = backtest_csv(text.as_bytes(), &rules(json), &CsvOptions::default()).unwrap();
        assert_eq!(report.alerts.len(), count, "{json} {amount}");
    }
}

#[test]
fn encodings_delimiters_and_column_names_do_not_change_the_report() {
    let expected = read(SAMPLE).unwrap();
    assert_eq!(expected.flagged_accounts, ["Zoë", "Әлия"]);
    assert_eq!(expected.alerts[0].transfers, ["line 2", "line 3"]);
    let spaced = SAMPLE.replace("Zoë", "Zoë Ltd").replacen(' ', "\u{a0}", 1);
    assert_eq!(read(spaced).unwrap().flagged_accounts, ["Zoë Ltd", "Әлия"]);
    let with_mark = format!("\u{feff}{SAMPLE}");
    let variants = [
        gzip(SAMPLE),
        utf16(&with_mark, u16::to_le_bytes),
        utf16(&with_mark, u16::to_be_bytes),
        with_mark.into(),
        SAMPLE.replace('\n', "\r\n").into(),
        SAMPLE.replace('\n', "\r").into(),
        SAMPLE.replace(',', ";").replace('.', ",").into(),
        SAMPLE.replace(',', "\t").into(),
        SAMPLE.replace(',', " , ").into(),
        SAMPLE
            .replace(HEADER, "sourceNodeId,targetNodeId,value,step\n")
            .into(),
        SAMPLE
            .replace(HEADER, "Debit Account ID,credit_account_id,AMOUNT,Timestamp\n")
            .into(),
    ];
    for bytes in variants {
        assert_eq!(
            read(&bytes).unwrap(),
            expected,
            "{}",
            String::from_utf8_lossy(&bytes)
        );
    }
}

#[test]
fn rows_are_sorted_and_keep_their_ids_and_ledgers() {
    let text = "March export\n\nid,from,to,amount,date,time,ledger\n\
        late,b,a,5,2026-03-01,10:00,7\nother,b,a,5,2026-03-01,09:30,8\n,,,\nearly,a,b,5,2026-03-01,9:00,7\n";
    let report = read(text).unwrap();
    assert_eq!(report.alerts.len(), 1);
    assert_eq!(report.alerts[0].transfers, ["early", "late"]);
}

#[test]
fn times_are_read_in_every_supported_form() {
    let midnight_s = 1_769_817_600;
    let cases = [
        ("2026-01-31", midnight_s),
        ("2026-01-31T05:00:00+05:00", midnight_s),
        ("2026-01-31 00:01:00", midnight_s + 60),
        ("2026/1/31", midnight_s),
        ("31.01.2026 1:00", midnight_s + 3600),
        ("20260131", midnight_s),
        ("20260131000001", midnight_s + 1),
        ("1769817600", midnight_s),
        ("1769817600000", midnight_s),
        ("1769817600000000", midnight_s),
        ("1769817600000000000", midnight_s),
        ("3", 3 * 86_400),
        ("0.5", 43_200),
    ];
    for (time, seconds) in cases {
        let report = read(format!("{HEADER}a,b,1,{time}\nb,a,1,{time}\n")).unwrap();
        assert_eq!(report.alerts[0].timestamp_ns, seconds * SECOND_NS, "{time}");
    }
}

#[test]
fn amounts_are_converted_to_minor_units_exactly() {
    let exact = rules(r#"{"min_amount":"123456750","cycle":{"match_percent":100}}"#);
    for (amount, mark) in [
        ("1234567.5", '.'),
        ("1234567,5000", ','),
        ("1,234,567.50", '.'),
        ("1.234.567,50", ','),
        ("1 234 567,5", ','),
        ("12,34,567.5", '.'),
    ] {
        let text =
            format!("{HEADER}a,b,\"{amount}\",1\nb,a,\"1234567{mark}50\",2\nc,d,\"1234567{mark}49\",3\n");
        let report = backtest_csv(text.as_bytes(), &exact, &CsvOptions::default()).unwrap();
        assert_eq!(
            (report.alerts.len(), report.counters.out_of_scope),
            (1, 1),
            "{amount}"
        );
    }
}

#[test]
fn a_row_of_units_or_totals_is_named() {
    let error = read(format!("{HEADER}x,y,1,1\nTotal,,1,\n")).unwrap_err();
    assert!(error.to_string().contains("a total"), "{error}");
    let error = read(format!("{HEADER},,EUR,UTC\nx,y,1,1\n")).unwrap_err();
    assert!(error.to_string().contains("units"), "{error}");
}

#[test]
fn a_bad_row_is_named_by_line_and_column() {
    let cases = [
        (",b,1,1", "payer"),
        ("a,b,1", "time"),
        ("a,b,-1,1", "amount"),
        ("a,b,1.000,1", "amount"),
        ("a,b,0.001,1", "amount"),
        ("a,b,$5,1", "amount"),
        ("a,b,9999999999999999999999999999999999999999,1", "amount"),
        ("a,b,1,01/02/2026", "time"),
        ("a,b,1,2026-02-30", "time"),
        ("a,b,1,2026-01-31", "time"),
        ("a,b,1,9999999", "time"),
        ("a,b,1,50,1", "5"),
        ("a,\"b,1,1\nc,d,1,1", "payee"),
    ];
    for (row, expected) in cases {
        let error = read(format!("{HEADER}x,y,1,1\n\n{row}\n").replace('\n', "\r\n")).unwrap_err();
        assert!(
            matches!(&error, AmlError::InvalidRow { line: 4, column, .. } if column == expected),
            "{row}: {error}"
        );
    }
}

#[test]
fn a_file_that_mixes_conventions_is_refused() {
    for (rows, expected) in [
        ("a,b,1.5,1\nb,a,\"1,5\",2", "amount"),
        ("a,b,1,31/01/2026\nb,a,1,01/31/2026", "time"),
    ] {
        let error = read(format!("{HEADER}{rows}")).unwrap_err();
        assert!(
            matches!(&error, AmlError::InvalidRow { line: 3, column, .. } if column == expected),
            "{rows}: {error}"
        );
    }
}

#[test]
fn windows_1252_gives_the_same_report_as_utf8() {
    let text = SAMPLE.replace("Әлия", "José");
    let bytes: Vec<u8> = text.chars().map(|c| u8::try_from(c).unwrap()).collect();
    assert_eq!(read(&bytes).unwrap_err().code(), "AML-0003");
    let options = CsvOptions {
        encoding: "windows-1252".parse().ok(),
        ..CsvOptions::default()
    };
    let report = backtest_csv(&bytes[..], &any_cycle(), &options).unwrap();
    assert_eq!(
        report,
        backtest_csv(text.as_bytes(), &any_cycle(), &CsvOptions::default()).unwrap()
    );
    assert!(report.flagged_accounts.contains(&"José".to_owned()));
}

#[test]
fn a_file_without_a_usable_header_or_encoding_is_rejected() {
    let files: [&[u8]; 6] = [
        b"",
        b"payer,amount,time\n",
        b"payer,payee,amount,amount,time\n",
        b"payer,payee,amount,time\nZo\xeb,Zo\xc3\xab,1,1\n",
        b"\xff\xfep\0a",
        &gzip(SAMPLE)[..30],
    ];
    for bytes in files {
        assert_eq!(read(bytes).unwrap_err().code(), "AML-0003", "{bytes:?}");
    }
}

#[test]
fn options_skip_amounts_and_repeated_pairs_and_set_the_step() {
    let options = CsvOptions {
        ignore_amounts: true,
        distinct_pairs: true,
        step_s: 60,
        ..CsvOptions::default()
    };
    let text = "from,to,step\na,b,3\na,b,1\nc,c,1\nb,a,2\n";
    let report = backtest_csv(text.as_bytes(), &rules(r#"{"min_amount":"9"}"#), &options).unwrap();
    assert_eq!(
        (
            report.counters.payments,
            report.counters.self_payments,
            report.repeated_pairs
        ),
        (4, 1, 1)
    );
    assert_eq!(report.alerts[0].transfers, ["line 3", "line 5"]);
    assert_eq!(report.alerts[0].timestamp_ns, 120 * SECOND_NS);
}

#[test]
fn exemptions_match_account_names() {
    let text = format!("{HEADER}7,b,1,1\nb,7,1,1\nshop,c,1,1\nc,shop,1,1\nd,e,1,1\ne,d,1,1\n");
    let options = CsvOptions {
        exempt_names: vec!["shop".to_owned()],
        ..CsvOptions::default()
    };
    let report = backtest_csv(
        text.as_bytes(),
        &rules(r#"{"exempt_accounts":["7","4"],"cycle":{"min_amount":"1"}}"#),
        &options,
    );
    assert_eq!(report.unwrap().flagged_accounts, ["d", "e"]);
}

#[test]
fn damaged_files_give_a_report_or_an_error_but_never_a_panic() {
    let numeric = format!("{HEADER}a,b,\"1,234.5\",1769817600.25\nb,a,1200,31.01.2026 1:00\n");
    let samples = [
        SAMPLE.into(),
        numeric.into(),
        gzip(SAMPLE),
        utf16(&format!("\u{feff}{SAMPLE}"), u16::to_le_bytes),
    ];
    let pieces = [
        ",",
        ";",
        "\"",
        "\n",
        "\r",
        ".",
        ":",
        "-",
        "0",
        "99999999999",
        "é",
        "\u{feff}",
        "\0",
        " ",
    ];
    let mut reports = 0;
    for seed in 0..3000 {
        let mut random = Random(seed);
        let mut bytes: Vec<u8> = samples[random.below(4) as usize].clone();
        for _ in 0..=random.below(3) {
            let at = random.below(bytes.len() as u64) as usize;
            match random.below(4) {
                0 => bytes[at] = random.below(256) as u8,
                1 => drop(bytes.remove(at)),
                _ => drop(bytes.splice(at..at, pieces[random.below(pieces.len() as u64) as usize].bytes())),
            }
        }
        let outcome = std::panic::catch_unwind(|| read(&bytes).map(|report| report.to_string()).is_ok());
        reports += u32::from(outcome.unwrap_or_else(|_| panic!("seed {seed}")));
    }
    assert!(reports > 50, "only {reports} files were readable");
}

#[test]
fn an_unclosed_quote_does_not_hide_later_rows_even_if_the_file_ends_with_a_quote() {
    let error = read("payer,payee,amount,time,note\na,b,1,1,\"rent\nb,c,1,2,\"\"\n").unwrap_err();
    assert!(matches!(error, AmlError::InvalidRow { line: 2, .. }), "{error}");
}
