//! Corrections within one file, under another spelling of the UETR, and after a cancellation.

use crate::support;

use payments::{
    FuturePaymentPolicy, ImportOptions, ImportReport, import_collecting, open_payments_from_bytes,
};
use support::{MemoryLedger, OVERDRAFT_ACCOUNT, no_progress, own_iban, statuses};

const UETR: &str = "cb6305c9-1f7f-49de-aed0-16487c27b42d";

fn new_books() -> MemoryLedger {
    let mut books = MemoryLedger::default();
    books.state.follow_rules(ledger::RULES_VERSION);
    books.advance_to("2026-11-22T06:00Z");
    books
}

/// Imports rows of batch id, UETR and day in November.
fn import(books: &mut MemoryLedger, rows: &[(&str, &str, u8)], confirm: Option<String>) -> ImportReport {
    let mut csv = "batch_id,uetr,execution_date,payment_id,debtor_account,creditor_account,amount,currency\n"
        .to_owned();
    for (batch, uetr, day) in rows {
        csv += &format!(
            "{batch},{uetr},2026-11-{day},1,{OVERDRAFT_ACCOUNT},{},5,EUR\n",
            own_iban(1)
        );
    }
    let mapping = support::mapping();
    let options = ImportOptions {
        future_payments: FuturePaymentPolicy::Schedule,
        confirmations: confirm.iter().map(|text| text.parse().unwrap()).collect(),
        ..support::import_options(books)
    };
    let mut file = open_payments_from_bytes(csv.into(), &mapping).unwrap();
    import_collecting(&mapping, &options, file.as_mut(), books, &mut no_progress()).unwrap()
}

#[test]
fn a_correction_in_the_same_file_is_paid_only_once_confirmed() {
    for rows in [[("A", UETR, 20), ("B", UETR, 21)], [("A", "", 20), ("A", "", 21)]] {
        let mut books = new_books();
        let report = import(&mut books, &rows, None);
        assert_eq!(statuses(&report), ["ACSC", "AM05"]);
        assert_eq!(
            statuses(&import(&mut books, &[rows[1], rows[0]], None)),
            ["AM05", "again"]
        );
        let confirm = format!("2@{:x}", report.confirmation_code);
        assert_eq!(
            statuses(&import(&mut books, &rows, Some(confirm))),
            ["again", "ACSC"]
        );
        assert_eq!(statuses(&import(&mut books, &rows, None)), ["again", "again"]);
    }
}

#[test]
fn a_uetr_is_recognized_in_every_spelling() {
    let spellings = [
        UETR.to_owned(),
        UETR.replace('-', ""),
        format!("{{{UETR}}}").to_uppercase(),
        format!("urn:uuid:{UETR}"),
    ];
    for first in &spellings {
        let mut books = new_books();
        import(&mut books, &[("A", first.as_str(), 10)], None);
        books.advance_to("2026-11-30T06:00Z");
        for second in &spellings {
            assert_eq!(
                statuses(&import(&mut books, &[("B", second.as_str(), 30)], None)),
                ["AM05"]
            );
        }
    }
}

#[test]
fn a_cancelled_payment_is_recognized_with_another_date() {
    let next_uetr = UETR.replace('c', "d");
    for (first, second, expected) in [
        (("", UETR, 30), ("", UETR, 21), "NARR"),
        (("A", UETR, 30), ("B", next_uetr.as_str(), 21), "ACSC"),
        (("A", "", 30), ("B", "", 21), "ACSC"),
    ] {
        let mut books = new_books();
        import(&mut books, &[first], None);
        let id = books.scheduled_transfers()[0].transfer.id;
        books
            .apply(ledger::CommandBody::CancelScheduled(vec![id]))
            .unwrap();
        assert_eq!(statuses(&import(&mut books, &[second], None)), [expected]);
    }
}

#[test]
fn invalid_uetrs_and_opened_accounts_are_reported() {
    let mut books = new_books();
    for opened in [2, 0] {
        let report = import(&mut books, &[("A", "hello", 20)], None);
        assert_eq!(report.accounts_opened, opened);
        assert!(report.notes.iter().any(|note| note.contains("uetr")));
    }
}
