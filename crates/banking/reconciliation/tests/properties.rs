//! Properties of the book over random histories in which amounts and references collide often.

use crate::support::{NOW_NS, mt940, read, transfer};
use rand::rngs::StdRng;
use rand::seq::SliceRandom;
use rand::{RngExt, SeedableRng};
use reconciliation::{Book, LedgerEntry, Options, Origin, Record, Side, Statement};
use std::collections::BTreeSet;

struct History {
    statements: Vec<Statement>,
    ledger: Vec<LedgerEntry>,
    /// The sum of the statements' entries minus the sum of the ledger's, in cents.
    difference: i128,
}

/// Consecutive daily statements in a random order, and a ledger that differs from them in some entries.
fn generate(rng: &mut StdRng) -> History {
    let (mut text, mut ledger, mut balance, mut booked) = (String::new(), Vec::new(), 0, 0);
    for day in 1..=12 {
        let mut entries = Vec::new();
        for _ in 0..rng.random_range(0..5) {
            let cents = [100, -100, 250, 999, -4_000][rng.random_range(0..5)];
            let reference = ["", "", "A", "B", "C", "D", "E"][rng.random_range(0..7)];
            if rng.random_bool(0.9) {
                entries.push((cents, reference));
            }
            if rng.random_bool(0.9) {
                let cents = cents + i64::from(rng.random_bool(0.1));
                let day = (day + rng.random_range(-2..=2i8)).clamp(1, 12);
                ledger.push(transfer(ledger.len() as u128 + 1, day, cents, &[reference]));
                booked += cents;
            }
        }
        text += &mt940(day, balance, &entries);
        balance += entries.iter().map(|entry| entry.0).sum::<i64>();
    }
    let mut statements = read(&text);
    statements.shuffle(rng);
    History {
        statements,
        ledger,
        difference: (balance - booked).into(),
    }
}

/// Plans an import with only the ledger entries that the book asks for.
fn plan(book: &Book, statements: &[Statement], ledger: &[LedgerEntry]) -> Option<Record> {
    let options = Options::default();
    let (first, last) = book.ledger_range(statements, &options);
    let fetched: Vec<_> = ledger
        .iter()
        .filter(|entry| (first..=last).contains(&entry.date))
        .cloned()
        .collect();
    book.plan_import(statements, &fetched, &options, NOW_NS, 1)
        .unwrap()
        .record
}

#[test]
fn open_breaks_explain_the_whole_difference_in_any_order_of_import() {
    for seed in 0..300 {
        let mut rng = StdRng::seed_from_u64(seed);
        let History {
            statements,
            mut ledger,
            difference,
        } = generate(&mut rng);
        let (mut book, mut replayed) = (Book::default(), Book::default());
        for file in statements.chunks(rng.random_range(1..4)) {
            let record = plan(&book, file, &ledger).unwrap();
            ledger.shuffle(&mut rng);
            assert_eq!(
                plan(&book, file, &ledger).as_ref(),
                Some(&record),
                "seed {seed}: order matters"
            );
            assert!(book.apply(&record));
            assert_eq!(
                plan(&book, file, &ledger),
                None,
                "seed {seed}: a repetition changes the book"
            );
            replayed.apply(&serde_json::from_slice(&serde_json::to_vec(&record).unwrap()).unwrap());
        }
        assert_eq!(book, replayed, "seed {seed}");

        let (mut explained, mut open_transfers) = (0, BTreeSet::new());
        for open in book.breaks(NOW_NS) {
            assert_ne!(open.origin, Origin::Balance, "seed {seed}: a gap remains");
            let is_positive = (open.side == Side::Debit) == (open.origin == Origin::Statement);
            explained += if is_positive { 1 } else { -1 } * open.amount as i128;
            assert!(
                open.transfer_id.is_none_or(|id| open_transfers.insert(id)),
                "seed {seed}"
            );
        }
        assert_eq!(explained, difference, "seed {seed}");
        let balances = crate::proof::prove(&book, &ledger).balances;
        assert!(
            balances.iter().all(|it| it.unexplained_difference == 0),
            "seed {seed}"
        );
        let matched = book
            .match_ids()
            .flat_map(|id| book.match_view(id).unwrap().entries);
        assert_eq!(
            matched.filter(|it| it.transfer_id.is_some()).count() + open_transfers.len(),
            ledger.len(),
            "seed {seed}"
        );
    }
}
