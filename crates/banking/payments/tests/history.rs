//! What an import reads of its debtors' history: holds of any age, the text of captures, and nothing for a repeat.

use crate::support::{self, MemoryLedger, OVERDRAFT_ACCOUNT, foreign_iban, no_progress, statuses};
use ledger::{CreateTransferResult, TimestampNs, Transfer, TransferFlags, TransferId};
use payments::{LedgerPort, NewTransfer, import_collecting, open_payments_from_bytes};
use serde_json::{Value, json};

/// Imports one undated payment to each creditor. The payment ids are the positions.
fn import(books: &mut MemoryLedger, creditors: &[u64]) -> Vec<String> {
    let mut csv = "payment_id,debtor_account,creditor_account,amount,currency\n".to_owned();
    for (index, creditor) in creditors.iter().enumerate() {
        csv += &format!("P{index},{OVERDRAFT_ACCOUNT},{},5,EUR\n", foreign_iban(*creditor));
    }
    let mapping = support::mapping();
    let options = support::import_options(books);
    let mut file = open_payments_from_bytes(csv.into(), &mapping).unwrap();
    statuses(&import_collecting(&mapping, &options, file.as_mut(), books, &mut no_progress()).unwrap())
}

/// Books a transfer with the accounts and the amount of the first payment.
fn book(books: &mut MemoryLedger, id: u128, pending_id: u128, flags: TransferFlags, metadata: &Value) {
    let transfer = Transfer {
        id: TransferId(id),
        pending_id: TransferId(pending_id),
        flags,
        timestamp: TimestampNs(0),
        ..books.rows[0].0.transfer
    };
    let metadata = Some(metadata.to_string());
    let replies = books
        .create_transfers(&[NewTransfer { transfer, metadata }])
        .unwrap();
    assert_eq!(replies[0].result, CreateTransferResult::Created);
}

fn creditor(number: u64) -> Value {
    json!({ "creditor_account": foreign_iban(number) })
}

/// Creditor 9 was paid on 2026-01-01, and hold 1 is for creditor 1.
fn books_with_hold() -> MemoryLedger {
    let mut books = MemoryLedger::default();
    assert_eq!(import(&mut books, &[9]), ["ACSC"]);
    book(&mut books, 1, 0, TransferFlags::PENDING, &creditor(1));
    books
}

#[test]
fn an_open_hold_of_any_age_matches_one_row() {
    let mut books = books_with_hold();
    books.advance_to("2027-01-01T06:00Z");
    book(&mut books, 2, 0, TransferFlags::PENDING, &creditor(2));
    books.advance_to("2027-11-01T06:00Z");
    book(
        &mut books,
        3,
        2,
        TransferFlags::VOID_PENDING_TRANSFER,
        &creditor(2),
    );
    books.advance_to("2027-12-01T06:00Z");
    assert_eq!(
        import(&mut books, &[9, 1, 1, 2]),
        ["AM05", "AM05", "ACSC", "ACSC"]
    );
}

#[test]
fn a_capture_inherits_only_what_it_does_not_state() {
    for time in ["2026-01-02T06:00Z", "2026-06-01T06:00Z"] {
        for (text, expected) in [
            (creditor(2), ["ACSC", "AM05"]),
            (json!({ "note": "shipped" }), ["AM05", "ACSC"]),
        ] {
            let mut books = books_with_hold();
            books.advance_to(time);
            book(&mut books, 2, 1, TransferFlags::POST_PENDING_TRANSFER, &text);
            assert_eq!(import(&mut books, &[9, 1, 2])[1..], expected);
        }
    }
}

#[test]
fn a_repeated_file_only_checks_refunds_and_read_access() {
    let mut books = books_with_hold();
    books.history_requests = 0;
    assert_eq!(import(&mut books, &[9]), ["again"]);
    assert_eq!(books.history_requests, 2);
}
