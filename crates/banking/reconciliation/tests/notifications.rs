//! Notifications that contradict the ledger, a statement or each other.

use crate::parties::notification;
use crate::proof::{add, prove};
use crate::support::{NOW_NS, camt, camt_entry, kinds, read, transfer};
use reconciliation::{Book, Counterparty, Options};

fn debit(reference: &str, payee: &str) -> String {
    let details = format!(
        "<NtryDtls><TxDtls><Refs><EndToEndId>{reference}</EndToEndId></Refs>\
         <RltdPties><Cdtr><Nm>{payee}</Nm></Cdtr></RltdPties></TxDtls></NtryDtls>"
    );
    camt_entry("-10", &details)
}

/// Imports the files twice against payment E1 to Al Roe. Like a node, it passes a known transfer only on request.
fn book_of(files: &[&String]) -> Book {
    let (mut book, mut ledger) = (Book::default(), [transfer(1, 10, -1_000, &["E1"])]);
    ledger[0].counterparty = Counterparty::new(Some("Al Roe"), None);
    for text in files.repeat(2) {
        let file = read(text);
        let is_needed = !book.knows_transfer(1) || book.transfers_to_rematch(&file).unwrap().contains(&1);
        add(&mut book, &file, &ledger[..usize::from(is_needed)]);
    }
    assert_eq!(prove(&book, &ledger).unexplained_difference(), 0);
    book
}

#[test]
fn a_notification_contradicts_a_match_in_either_order() {
    let bare = || camt_entry("-10", "");
    for (stated, notified, breaks) in [
        (bare(), debit("E1", "Zed Thief"), 2),
        (bare(), debit("NOTPROVIDED", "Zed Thief"), 2),
        (bare(), debit("E2", "Al Roe"), 2),
        (bare(), debit("E1", "Al Roe"), 0),
        (bare(), bare(), 0),
        (debit("E1", ""), debit("E1", "Zed Thief"), 2),
        (debit("E1", ""), debit("E2", "Zed Thief"), 0),
        (debit("NOTPROVIDED", "Al Roe"), debit("E1", "Zed Thief"), 2),
    ] {
        let (statement, notice) = (camt("-10", &stated), notification(&notified));
        for files in [[&statement, &notice], [&notice, &statement]] {
            assert_eq!(kinds(&book_of(&files)).len(), breaks, "{files:?}");
        }
    }
}

#[test]
fn a_corrected_notification_replaces_the_original_whenever_the_statement_arrives() {
    let statement = camt("-10", &camt_entry("-10", ""));
    let right = || debit("E1", "Al Roe");
    for (original, id, corrected, breaks) in [
        (right(), "S1", debit("E1", "Zed Thief"), 2),
        (right(), "S1", debit("E2", "Al Roe"), 2),
        (right(), "S2", debit("E1", "Zed Thief"), 2),
        (debit("E1", "Zed Thief"), "S1", right(), 0),
        (debit("E1", "Zed Thief"), "S2", right(), 0),
        (debit("E2", "Bo Poe"), "S1", right(), 0),
        (right(), "S2", debit("E2", "Bo Poe"), 0),
        (right(), "S1", right() + &debit("E2", "Bo Poe"), 0),
    ] {
        let (original, corrected) = (
            notification(&original),
            notification(&corrected).replace("S1", id),
        );
        for position in 0..3 {
            let mut files = vec![&original, &corrected];
            files.insert(position, &statement);
            assert_eq!(kinds(&book_of(&files)).len(), breaks, "{files:?}");
        }
    }
}

#[test]
fn a_correction_keeps_what_the_statement_says_and_joins_a_lump_sum_again() {
    let corrected = notification(&debit("E1", "Al Roe"));
    for (sum, stated, original, breaks) in [
        ("-10", debit("E1", "Zed Thief"), debit("E1", "Bo Poe"), 2),
        (
            "-20",
            camt_entry("-20", ""),
            debit("E1", "Al Roe") + &debit("E2", "Bo Poe"),
            2,
        ),
    ] {
        let book = book_of(&[&notification(&original), &camt(sum, &stated), &corrected]);
        assert_eq!(kinds(&book).len(), breaks, "{stated}");
    }
    let [wrong, right] = ["E3", "E1"].map(|it| notification(&(debit(it, "Al Roe") + &debit("E2", "Bo Poe"))));
    let book = book_of(&[&wrong, &camt("-20", &camt_entry("-20", "")), &right]);
    assert_eq!(
        Vec::from_iter(book.breaks(NOW_NS).into_iter().map(|it| it.reference)),
        [Some("E2".to_owned())]
    );
}

#[test]
fn a_notification_that_is_older_than_its_correction_is_refused() {
    let version = |payee, second| {
        let mut file = read(&notification(&debit("E1", payee)));
        file[0].created = jiff::Timestamp::from_second(second).ok();
        file
    };
    let mut book = Book::default();
    add(&mut book, &version("Al Roe", 2), &[]);
    let plan = book.plan_import(&version("Zed Thief", 1), &[], &Options::default(), NOW_NS, 1);
    assert_eq!(plan.err().map(|it| it.code()), Some("RCN-0017"));
}

#[test]
fn a_notification_without_parties_keeps_the_statements_payee() {
    let statement = camt("-10", &debit("NOTPROVIDED", "Zed Thief"));
    let notice = notification(&debit("E1", ""));
    for files in [[&statement, &notice], [&notice, &statement]] {
        let breaks = book_of(&files).breaks(NOW_NS);
        let listed = breaks.iter().find(|it| it.description == "Zed Thief").unwrap();
        assert_eq!(listed.reference.as_deref(), Some("E1"));
    }
}
