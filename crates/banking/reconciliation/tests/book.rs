//! Matching, breaks and repeated imports.

use crate::support::{
    IBAN, NOW_NS, camt, camt_detail, camt_entry, import, kinds, march, mt940, read, transfer,
};
use reconciliation::BreakKind::{
    Ambiguous, AmountMismatch, BalanceGap, DoesNotAddUp, MissingBalance, MissingInLedger, MissingInStatement,
};
use reconciliation::{
    Book, BreakKind, FILE_BYTES_MAX, ITEMS_MAX, LedgerEntry, Options, ReadLimits, Record, read_statements,
    read_statements_from, references_from_metadata,
};
use serde_json::json;
use std::io::Cursor;

const UETR: &str = "6f1c2a3e-9b4d-4c5e-8f70-123456789abc";

fn breaks_after(text: &str, ledger: &[LedgerEntry]) -> Vec<BreakKind> {
    let mut book = Book::default();
    import(&mut book, text, ledger);
    kinds(&book)
}

#[test]
fn one_payment_matches_by_its_reference_or_by_a_unique_amount() {
    let unmatched = vec![MissingInLedger, MissingInStatement];
    for (reference, ledger, expected) in [
        ("inv 1", vec![transfer(1, 25, 500, &["INV1"])], vec![]),
        ("A", vec![transfer(1, 10, 499, &["A"])], vec![AmountMismatch; 2]),
        ("A", vec![transfer(1, 10, -500, &["A"])], unmatched.clone()),
        ("A", vec![transfer(1, 10, 500, &["B"])], unmatched),
        ("A", vec![transfer(1, 10, 500, &[])], vec![]),
        (
            "A",
            vec![transfer(1, 10, 500, &[]), transfer(2, 10, 500, &["A"])],
            vec![MissingInStatement],
        ),
        (
            "A",
            vec![transfer(1, 10, 500, &["A"]), transfer(2, 17, 500, &["A"])],
            vec![],
        ),
        (
            "A",
            vec![transfer(1, 10, 500, &["A"]), transfer(2, 10, 500, &["A"])],
            vec![Ambiguous; 3],
        ),
        (
            "NOTPROVIDED",
            vec![transfer(1, 25, 500, &["NOTPROVIDED"])],
            vec![MissingInLedger],
        ),
        ("", vec![transfer(1, 7, 500, &["A"])], vec![]),
        ("", vec![transfer(1, 13, 500, &[])], vec![]),
        ("", vec![transfer(1, 14, 500, &[])], vec![MissingInLedger]),
        (
            "",
            vec![transfer(1, 10, 500, &[]), transfer(2, 10, 500, &[])],
            vec![Ambiguous; 3],
        ),
    ] {
        assert_eq!(
            breaks_after(&mt940(10, 0, &[(500, reference)]), &ledger),
            expected,
            "{reference} {ledger:?}"
        );
    }
}

#[test]
fn a_uetr_decides_among_equal_end_to_end_ids() {
    let details = format!(
        "<NtryDtls><TxDtls><Refs><EndToEndId>A</EndToEndId><UETR>{UETR}</UETR></Refs></TxDtls></NtryDtls>"
    );
    let mut book = Book::default();
    let ledger = [transfer(1, 10, 500, &["A"]), transfer(2, 10, 500, &["A", UETR])];
    import(&mut book, &camt("5", &camt_entry("5", &details)), &ledger);
    let open: Vec<_> = book
        .breaks(NOW_NS)
        .into_iter()
        .map(|open| open.transfer_id)
        .collect();
    assert_eq!(open, [Some("1".to_owned())]);
}

#[test]
fn a_batch_entry_matches_by_its_details_or_its_id() {
    let ledger = [
        transfer(1, 10, -200, &["A", "batch:P1"]),
        transfer(2, 10, -300, &["B", "batch:P1"]),
    ];
    let with_amounts = camt_detail("-2", "A") + &camt_detail("-3", "B");
    let id_only = "<Btch><PmtInfId>P1</PmtInfId></Btch>".to_owned();
    for (amount, details, expected) in [
        ("-5", with_amounts.clone(), vec![]),
        ("-5.25", with_amounts, vec![MissingInLedger]),
        ("-5", camt_detail("", "A") + &camt_detail("", "B"), vec![]),
        ("-5", id_only.clone(), vec![]),
        (
            "-6",
            id_only,
            vec![MissingInLedger, MissingInStatement, MissingInStatement],
        ),
    ] {
        let text = camt(
            amount,
            &camt_entry(amount, &format!("<NtryDtls>{details}</NtryDtls>")),
        );
        assert_eq!(breaks_after(&text, &ledger), expected, "{amount} {details}");
    }
}

#[test]
fn identical_entries_are_separate_and_a_transfer_matches_only_once() {
    let mut book = Book::default();
    let ledger = [transfer(1, 10, 500, &["A"]), transfer(1, 10, 500, &["A"])];
    assert_eq!(
        import(&mut book, &mt940(10, 0, &[(500, "A")]), &ledger).matched_by_reference,
        1
    );
    import(&mut book, &mt940(11, 500, &[(500, "A"), (500, "A")]), &ledger);
    assert_eq!(kinds(&book), [MissingInLedger; 2]);
}

#[test]
fn late_bookings_on_either_side_clear_their_breaks() {
    let mut book = Book::default();
    let first = mt940(10, 0, &[(500, "A")]);
    let mut ledger = vec![transfer(1, 10, -70, &["B"])];
    import(&mut book, &first, &ledger);
    assert_eq!(kinds(&book), [MissingInLedger, MissingInStatement]);
    ledger.push(transfer(2, 18, 500, &["A"]));
    assert_eq!(import(&mut book, &first, &ledger).breaks_cleared, 1);
    assert_eq!(book.breaks(NOW_NS)[0].id, 2);
    import(&mut book, &mt940(11, 500, &[(-70, "B")]), &[]);
    assert_eq!(kinds(&book), []);
}

#[test]
fn a_statement_is_recognized_however_it_was_saved() {
    let mut book = Book::default();
    let text = mt940(10, 0, &[(500, "A")]);
    import(&mut book, &text, &[]);
    let latin1: Vec<u8> = text.chars().map(|c| c as u8).collect();
    let limits = ReadLimits {
        bytes: FILE_BYTES_MAX,
        items: ITEMS_MAX,
    };
    let in_code_page = read_statements_from(Cursor::new(latin1), limits, "windows-1252".parse().ok());
    let in_utf8 = [
        text.replace('\n', "\r\n").into_bytes(),
        text.replace(['ö', 'ß'], "?").into_bytes(),
        text.replace("DAILY", "DOWNLOAD2").into_bytes(),
        text.replace(IBAN, &format!("COBADEFF/{IBAN} EUR")).into_bytes(),
        text.repeat(2).into_bytes(),
    ]
    .map(|bytes| read_statements(&bytes).unwrap());
    for statements in in_utf8.into_iter().chain([in_code_page.unwrap().statements]) {
        assert_eq!(
            book.plan_import(&statements, &[], &Options::default(), 1, 1)
                .unwrap()
                .record,
            None
        );
    }
    let report = import(&mut book, &(text + &mt940(11, 500, &[])), &[]);
    assert_eq!(
        (
            report.statements_imported,
            report.statements_already_imported,
            report.open_breaks
        ),
        (1, 1, 1)
    );
}

#[test]
fn conflicting_statements_and_options_are_refused() {
    let mut book = Book::default();
    import(&mut book, &mt940(10, 0, &[(500, "A")]), &[]);
    let next = mt940(11, 500, &[(1, "B")]);
    let both = next.clone() + &next.replace(IBAN, "4711");
    let default = Options::default;
    let account = |name: &str| Options {
        bank_account: Some(name.to_owned()),
        ..default()
    };
    for (text, options, code) in [
        (mt940(10, 500, &[(501, "A")]), default(), "RCN-0004"),
        (next.clone() + &mt940(11, 501, &[(2, "B")]), default(), "RCN-0004"),
        (next.replace("EUR", "USD"), default(), "RCN-0005"),
        (next.replace(IBAN, "4711"), default(), "RCN-0006"),
        (both.clone(), default(), "RCN-0007"),
        (both.clone(), account("4712"), "RCN-0007"),
        (next.replace("C0,01", "C0,011"), default(), "RCN-0008"),
        (
            next.clone(),
            Options {
                exponent: 3,
                ..default()
            },
            "RCN-0009",
        ),
        (
            next.clone(),
            Options {
                mirrored: false,
                ..default()
            },
            "RCN-0009",
        ),
    ] {
        let error = book.plan_import(&read(&text), &[], &options, 1, 1).unwrap_err();
        assert!(
            error.code() == code && error.to_string().starts_with(code),
            "{code}: {error}"
        );
    }
    let report = book
        .plan_import(&read(&both), &[], &account(IBAN), 1, 1)
        .unwrap()
        .report;
    assert_eq!((report.statements_imported, report.statements_skipped), (1, 1));
}

#[test]
fn options_set_the_direction_and_the_scale() {
    let options = Options {
        mirrored: false,
        exponent: 4,
        ..Options::default()
    };
    let statements = read(&mt940(10, 0, &[(500, "")]));
    let import = Book::default().plan_import(&statements, &[transfer(1, 10, -50_000, &[])], &options, 1, 1);
    assert_eq!(import.unwrap().report.matched_by_amount, 1);
}

#[test]
fn wrong_and_missing_balances_are_breaks() {
    let text = mt940(10, 0, &[]);
    assert_eq!(
        breaks_after(&text.replace(":62F:C260310EUR0", ":62F:C260310EUR9"), &[]),
        [DoesNotAddUp]
    );
    assert_eq!(
        breaks_after(&text.replace(":60F:C260310EUR0,00\n", ""), &[]),
        [MissingBalance]
    );
}

#[test]
fn a_gap_is_cleared_by_the_missing_statement_or_stays_resolved() {
    let mut book = Book::default();
    import(&mut book, &(mt940(12, 500, &[]) + &mt940(10, 0, &[])), &[]);
    assert_eq!(
        (kinds(&book), book.breaks(NOW_NS)[0].amount),
        (vec![BalanceGap], 500)
    );
    let mut resolved = book.clone();
    import(
        &mut book,
        &mt940(11, 0, &[(500, "A")]),
        &[transfer(1, 11, 500, &["A"])],
    );
    assert_eq!(kinds(&book), []);
    resolved.apply(
        &resolved
            .plan_resolve(1, "The bank cannot reissue it.", NOW_NS, 1)
            .unwrap(),
    );
    import(&mut resolved, &mt940(13, 500, &[]), &[]);
    assert_eq!(kinds(&resolved), []);
}

#[test]
fn transfers_between_two_statements_are_fetched_and_become_breaks() {
    let mut book = Book::default();
    let ledger = [
        transfer(1, 5, 1, &[]),
        transfer(2, 8, 2, &[]),
        transfer(3, 17, 3, &[]),
    ];
    import(&mut book, &mt940(6, 0, &[]), &ledger);
    assert_eq!(kinds(&book), []);
    let next = mt940(16, 0, &[]);
    assert_eq!(
        book.ledger_range(&read(&next), &Options::default()),
        (march(3), jiff::civil::date(2026, 4, 16))
    );
    import(&mut book, &next, &ledger);
    let open: Vec<_> = book
        .breaks(NOW_NS)
        .iter()
        .map(|open| (open.amount, open.age_days))
        .collect();
    assert_eq!(open, [(2, 12)]);
}

#[test]
fn an_old_value_date_does_not_extend_the_period() {
    let text = mt940(10, 0, &[(500, "A")]).replace(":61:260310", ":61:260302");
    assert_eq!(
        breaks_after(&text, &[transfer(1, 2, 500, &[]), transfer(2, 5, 7, &[])]),
        []
    );
}

#[test]
fn decisions_by_hand_are_checked_and_outlast_imports() {
    let mut book = Book::default();
    let ledger = [transfer(1, 10, 499, &["A"]), transfer(2, 10, -7, &[])];
    import(&mut book, &mt940(10, 0, &[(500, "A")]), &ledger);
    for (theirs, ours, note, code) in [
        (1, 9, "x", "RCN-0010"),
        (2, 1, "x", "RCN-0011"),
        (1, 3, "x", "RCN-0011"),
        (1, 2, " ", "RCN-0012"),
    ] {
        assert_eq!(
            book.plan_match(theirs, ours, note, 1, 1).unwrap_err().code(),
            code
        );
    }
    assert_eq!(
        book.plan_resolve(3, &"x".repeat(1_001), 1, 1).unwrap_err().code(),
        "RCN-0012"
    );
    let stale = book.plan_resolve(2, "Planned at the same time.", 1, 1).unwrap();
    assert!(book.apply(&book.plan_match(1, 2, "A fee of one cent.", 1, 1).unwrap()));
    assert!(!book.apply(&stale));
    assert!(book.apply(&book.plan_resolve(3, "Booked in error.", 1, 1).unwrap()));
    import(&mut book, &mt940(11, 500, &[(-7, "")]), &ledger);
    let summary = book.summary(NOW_NS);
    assert_eq!(kinds(&book), [MissingInLedger]);
    assert_eq!(
        (
            summary.manual_matches,
            summary.resolved_breaks,
            summary.open_credits
        ),
        (1, 1, 7)
    );
}

#[test]
fn a_stored_record_of_version_1_replays() {
    let stored = r#"{"version":"1","sequence":0,"time_ns":"5","actor":"7","change":{"import":{
        "terms":{"bank_account":"1","currency":"EUR","exponent":2,"mirrored":true},
        "statements":[{"id":"S","identity":"a","content":"b","sequence":1,"page":null,
            "first_day":"2026-03-10","last_day":"2026-03-10","opening":"0","closing":"-5"}],
        "matches":[[{"entry":[0,0]},"ref",["340282366920938463463374607431768211454"]]],
        "opened":[{"id":1,"kind":"missing_in_ledger","item":{"source":{"entry":[0,1]},"side":"credit",
            "amount":"5","date":"2026-03-10","references":["A"],"description":"Fee"}}]}}}"#;
    let mut book = Book::default();
    assert!(book.apply(&serde_json::from_str(stored).unwrap()));
    let expected = json!([{
        "id": "1", "kind": "missing_in_ledger", "origin": "statement", "amount": "5", "side": "credit",
        "date": "2026-03-10", "age_days": 10, "reference": "A", "description": "Fee", "statement_id": "S",
        "opened": "5",
    }]);
    assert_eq!(serde_json::to_value(book.breaks(NOW_NS)).unwrap(), expected);
    assert!(serde_json::from_str::<Record>(&stored.replace(r#""version":"1""#, r#""version":"3""#)).is_err());
}

#[test]
fn references_are_taken_from_payment_metadata() {
    for (metadata, expected) in [
        (
            json!({"end_to_end_id": "A", "uetr": UETR, "instruction_id": "1"}),
            vec!["A", UETR],
        ),
        (
            json!({"end_to_end_id": "NOTPROVIDED", "instruction_id": "I", "payment_information_id": "P"}),
            vec!["I", "batch:P"],
        ),
        (json!({"end_to_end_id": 5}), vec![]),
        (json!("text"), vec![]),
    ] {
        assert_eq!(
            references_from_metadata(metadata.to_string().as_bytes()),
            expected
        );
    }
}

#[test]
fn thousands_of_equal_amounts_are_all_ambiguous() {
    let ledger: Vec<_> = (1..=10_000).map(|id| transfer(id, 10, 500, &[])).collect();
    assert!(breaks_after(&mt940(10, 0, &[(500, ""); 10_000]), &ledger) == [Ambiguous; 20_000]);
}
