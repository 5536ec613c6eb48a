//! The memory of imports, and how they stop when their request is refused.

use crate::support::{NOW_NS, camt, camt_entry, import, mt940, read, transfer};
use allocator as _;
use budget::heap::thread_bytes;
use budget::{Allowance, Budget, Class, Refusal, Shares};
use reconciliation::{
    Book, ImportDraft, Options, ReadLimits, ReconcileError, StatementError, read_statements,
    read_statements_from,
};
use std::io::Cursor;
use std::sync::Arc;

/// A request that can take this much and borrow nothing.
fn request(mebibytes: u64) -> Allowance {
    let shares = Shares {
        requests: mebibytes << 20,
        ..Shares::new(16 << 20, 1)
    };
    let budget = Box::leak(Box::new(Budget::new(shares)));
    Allowance::new(budget, Class::Other, budget::Phase::Reading)
}

fn reference(number: i64) -> String {
    format!("E2E-20260310-{number:010}")
}

fn statement(day: i8, count: i64) -> String {
    let references: Vec<String> = (1..=count).map(reference).collect();
    let entries: Vec<(i64, &str)> = (1..).zip(references.iter().map(String::as_str)).collect();
    mt940(day, 0, &entries)
}

#[test]
fn an_entry_and_its_transfer_take_less_than_850_bytes() {
    let text = statement(10, 5_000);
    let plan = || {
        let mut draft = ImportDraft::new(Arc::default(), read(&text), &Options::default(), NOW_NS)?;
        for number in 1..=5_000 {
            draft.add_transfers(&[transfer(number as u128, 10, number, &[&reference(number)])])?;
        }
        draft.finish(1)
    };
    let planned = request(4).in_blocking_scope(plan).unwrap();
    assert_eq!(planned.report.matched_by_reference, 5_000);
}

#[test]
fn entries_are_counted_before_they_are_stored() {
    let details = format!("<NtryDtls>{}</NtryDtls>", "<TxDtls/>".repeat(9_999));
    for text in [
        statement(10, 10_000),
        ":20:A\n".repeat(10_001),
        camt("0", &camt_entry("1", "").repeat(10_000)),
        camt("0", &camt_entry("1", &details)),
    ] {
        // The second limit admits the file, which then exceeds the budget.
        for (items, code) in [(10_000, "RCN-0003"), (10_001, "RCN-0018")] {
            let limits = ReadLimits {
                items,
                ..ReadLimits::STREAMED
            };
            let outcome =
                request(1).in_blocking_scope(|| read_statements_from(Cursor::new(&text), limits, None));
            assert_eq!(outcome.err().map(|it| it.code()), Some(code));
        }
    }
}

#[test]
fn every_step_but_applying_stops_when_the_client_has_left() {
    let (mut book, options, text) = (Book::default(), Options::default(), statement(10, 3));
    let (file, ledger) = (read(&text), [transfer(1, 10, 1, &[])]);
    let draft = || ImportDraft::new(Arc::default(), file.clone(), &options, NOW_NS);
    let mut started = draft().unwrap();
    let record = book
        .plan_import(&file, &ledger, &options, NOW_NS, 1)
        .unwrap()
        .record
        .unwrap();
    let request = request(16);
    request.abandon();
    request.in_blocking_scope(|| {
        assert_eq!(
            read_statements(text.as_bytes()),
            Err(StatementError::Stopped(Refusal::Cancelled))
        );
        assert!(book.apply(&record));
        let errors = [
            draft().err(),
            started.add_transfers(&ledger).err(),
            started.finish(1).err(),
            Book::default().preview(&record).err(),
            record.to_parts(100).err(),
            book.transfers_to_rematch(&file).err(),
            book.match_of(1).err(),
            book.plan_unmatch(1, "", NOW_NS, 1).err(),
        ];
        for (step, error) in errors.into_iter().enumerate() {
            assert_eq!(
                error,
                Some(ReconcileError::Stopped(Refusal::Cancelled)),
                "step {step}"
            );
        }
    });
    assert_eq!(book.breaks(NOW_NS).len(), 2);
    assert_eq!([1, 2].map(|id| book.match_of(id)), [Ok(Some(1)), Ok(None)]);
}

#[test]
fn a_book_predicts_the_memory_that_repeated_imports_keep() {
    let (mut book, start) = (Book::default(), thread_bytes());
    let notification = || crate::parties::notification(&camt_entry("1", "").repeat(300));
    for day in 1..=4 {
        let text = if day < 4 {
            statement(day, 300)
        } else {
            notification()
        };
        let plan = book.plan_import(&read(&text), &[], &Options::default(), NOW_NS, 1);
        let predicted = book.resident_bytes() + book.growth_bytes(&plan.unwrap().record.unwrap());
        import(&mut book, &text, &[]);
        drop(text);
        assert_eq!(book.resident_bytes(), predicted);
        let measured = (thread_bytes() - start) as usize;
        assert!(
            predicted.abs_diff(measured) < measured / 10,
            "{predicted} {measured}"
        );
    }
}

#[test]
fn a_reference_of_any_length_is_stored() {
    for text in [126, 127, 128, 200]
        .into_iter()
        .flat_map(|n| ["x".repeat(n), "ж".repeat(n)])
    {
        let mut book = Book::default();
        import(&mut book, &mt940(10, 0, &[(1, &text)]), &[]);
        assert_eq!(book.breaks(NOW_NS)[0].reference, Some(text));
    }
}

#[test]
fn an_endless_text_is_refused_before_the_rest_of_the_file_is_read() {
    for start in ["<Document><!--", ":20:A\n:86:"] {
        let mut file = Cursor::new(start.to_owned() + &"a".repeat(80 << 20));
        let error = read_statements_from(&mut file, ReadLimits::STREAMED, None).unwrap_err();
        assert_eq!(error.code(), "RCN-0003");
        assert!(file.position() < 65 << 20);
    }
}
