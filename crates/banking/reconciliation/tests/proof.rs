//! The proof of the balances, contradictions, groups, corrections and notifications.

use crate::support::{NOW_NS, camt, camt_detail, camt_entry, import, kinds, mt940, read, transfer};
use jiff::tz::TimeZone;
use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};
use reconciliation::BreakKind::{MissingInLedger, MissingInStatement};
use reconciliation::{Book, Counterparty, LedgerEntry, Options, Part, Proof, Record, Side, Statement};

pub fn prove(book: &Book, ledger: &[LedgerEntry]) -> Proof {
    let balance_before = |time: jiff::Timestamp| -> i128 {
        let day = TimeZone::UTC.to_datetime(time).date();
        let debit = |it: &LedgerEntry| {
            if it.side == Side::Debit {
                it.amount as i128
            } else {
                -(it.amount as i128)
            }
        };
        ledger.iter().filter(|it| it.date < day).map(debit).sum()
    };
    let balances: Vec<i128> = book
        .proof_times(&TimeZone::UTC)
        .into_iter()
        .map(balance_before)
        .collect();
    book.prove(&balances)
}

/// Each statement's open items, amount in transit, accepted difference and unexplained difference.
fn columns(book: &Book, ledger: &[LedgerEntry]) -> Vec<[i128; 4]> {
    let balances = prove(book, ledger).balances.into_iter();
    balances
        .map(|it| {
            [
                it.open_items,
                it.in_transit,
                it.accepted_difference,
                it.unexplained_difference,
            ]
        })
        .collect()
}

pub fn add(book: &mut Book, statements: &[Statement], ledger: &[LedgerEntry]) {
    let plan = book
        .plan_import(statements, ledger, &Options::default(), NOW_NS, 1)
        .unwrap();
    if let Some(record) = plan.record {
        let preview = prove(&book.preview(&record).unwrap(), ledger);
        assert!(book.apply(&serde_json::from_slice(&serde_json::to_vec(&record).unwrap()).unwrap()));
        assert_eq!(prove(book, ledger), preview);
    }
}

#[derive(Clone)]
struct Payment {
    id: u128,
    day: i8,
    cents: i64,
    reference: String,
    account: String,
}

fn statements_of(payments: &[Payment]) -> Vec<Statement> {
    let (mut statements, mut balance) = (Vec::new(), 0);
    for day in 1..=4 {
        let booked: Vec<&Payment> = payments.iter().filter(|it| it.day == day).collect();
        let entries: Vec<_> = booked
            .iter()
            .map(|it| (it.cents, it.reference.as_str()))
            .collect();
        let mut statement = read(&mt940(day, balance, &entries)).remove(0);
        for (entry, payment) in statement.entries.iter_mut().zip(booked) {
            entry.details[0].counterparty_account = Some(payment.account.clone());
            balance += payment.cents;
        }
        statements.push(statement);
    }
    statements
}

fn ledger_of(payments: &[Payment]) -> Vec<LedgerEntry> {
    let to_entry = |it: &Payment| LedgerEntry {
        counterparty: Counterparty::new(None, Some(&it.account)),
        ..transfer(it.id, it.day, it.cents, &[&it.reference])
    };
    payments.iter().map(to_entry).collect()
}

#[test]
fn a_dropped_doubled_altered_or_redirected_entry_on_either_side_shows() {
    for seed in 0..200 {
        let mut rng = StdRng::seed_from_u64(seed);
        let payment = |id: u128| Payment {
            id,
            day: rng.random_range(1..=4),
            cents: [100, -100, 200, -4_000][rng.random_range(0..4)],
            reference: if rng.random_bool(0.5) {
                format!("R-{id}")
            } else {
                String::new()
            },
            account: format!("7000{id}"),
        };
        let truth: Vec<Payment> = (10..22).map(payment).collect();
        let mut clean = Book::default();
        add(&mut clean, &statements_of(&truth), &ledger_of(&truth));
        assert_eq!(kinds(&clean), [], "seed {seed}");
        assert_eq!(columns(&clean, &ledger_of(&truth)), [[0; 4]; 4], "seed {seed}");

        let (mut faulty, index) = (truth.clone(), rng.random_range(0..truth.len()));
        match seed % 4 {
            0 => drop(faulty.remove(index)),
            1 => faulty.push(Payment {
                id: 99,
                ..truth[index].clone()
            }),
            2 => faulty[index].cents *= [-1i64, 2][rng.random_range(0..2usize)],
            _ => faulty[index].account = "999999".to_owned(),
        }
        for (bank, ours) in [(&truth, &faulty), (&faulty, &truth)] {
            let (mut book, ledger) = (Book::default(), ledger_of(ours));
            for file in statements_of(bank).chunks(rng.random_range(1..=4)) {
                add(&mut book, file, &ledger);
            }
            assert!(!kinds(&book).is_empty(), "seed {seed}: no break");
            assert_eq!(prove(&book, &ledger).unexplained_difference(), 0, "seed {seed}");
        }
        // The ledger changes after the import. Only a redirection leaves its balance as it was.
        let difference = prove(&clean, &ledger_of(&faulty)).unexplained_difference();
        assert_eq!(difference == 0, seed % 4 == 3, "seed {seed}");
    }
}

#[test]
fn decisions_stay_in_the_proof_and_can_be_undone() {
    let mut book = Book::default();
    let ledger = [
        transfer(1, 10, 1, &[]),
        transfer(2, 10, 2, &[]),
        transfer(3, 10, -7, &[]),
    ];
    import(&mut book, &mt940(10, 0, &[(500, "")]), &ledger);
    assert_eq!(
        book.plan_group(&[1, 2, 3], "", 1, 1).unwrap_err().code(),
        "RCN-0012"
    );
    assert_eq!(
        book.plan_group(&[1, 2, 2], "x", 1, 1).unwrap_err().code(),
        "RCN-0011"
    );
    book.apply(&book.plan_group(&[3, 1, 2], "x", 1, 1).unwrap());
    book.apply(&book.plan_resolve(4, "x", 1, 1).unwrap());
    assert_eq!(columns(&book, &ledger), [[0, 0, -504, 0]]);
    book.apply(&book.plan_unmatch(1, "", 1, 1).unwrap());
    assert_eq!(columns(&book, &ledger), [[-497, 0, -7, 0]]);
    assert_eq!(book.plan_unmatch(1, "", 1, 1).unwrap_err().code(), "RCN-0013");
}

#[test]
fn an_explained_opening_difference_shrinks_when_an_old_payment_clears() {
    let (mut book, ledger) = (Book::default(), [transfer(1, 8, -300, &["A"])]);
    import(&mut book, &mt940(10, 0, &[]), &ledger);
    let proof = prove(&book, &ledger);
    assert_eq!(proof.unexplained_difference(), -300);
    assert_eq!(
        book.plan_opening(&proof, 300, "x", 1, 1).unwrap_err().code(),
        "RCN-0014"
    );
    book.apply(&book.plan_opening(&proof, -300, "A cheque", 1, 1).unwrap());
    assert_eq!(columns(&book, &ledger), [[0, 0, -300, 0]]);
    import(&mut book, &mt940(11, 0, &[(-300, "A")]), &ledger);
    assert_eq!(columns(&book, &ledger), [[0, -300, 0, 0], [0; 4]]);
}

#[test]
fn a_match_stored_without_amounts_is_proven_and_stays_undone() {
    let (mut book, ledger) = (Book::default(), [transfer(1, 11, 500, &["A"])]);
    let text = mt940(10, 0, &[(500, "A")]);
    let plan = book
        .plan_import(&read(&text), &ledger, &Options::default(), 1, 1)
        .unwrap();
    let stored = serde_json::to_string(&plan.record).unwrap();
    let mut record: Record =
        serde_json::from_str(&stored.replace("amounts", "x").replace("bounds", "y")).unwrap();
    assert_eq!(record.transfers_without_amounts(), [1]);
    record.add_amounts(&ledger);
    book.apply(&record);
    assert_eq!(columns(&book, &ledger), [[0, -500, 0, 0]]);
    book.apply(&book.plan_unmatch(1, "", 1, 1).unwrap());
    import(&mut book, &text, &ledger);
    assert_eq!(kinds(&book), [MissingInLedger, MissingInStatement]);
}

#[test]
fn names_and_cheque_numbers_contradict_a_match() {
    for (name, cheque, breaks) in [
        (Some("MUELLER SUPPL."), None, 0),
        (Some("Supplies, Muller"), None, 0),
        (Some("Birch Supplies GmbH"), None, 2),
        (None, Some("001001"), 0),
        (None, Some("CHQ77"), 2),
        (Some("Müller Supplies"), Some("1002"), 2),
    ] {
        let (mut book, mut file) = (Book::default(), read(&mt940(10, 0, &[(-500, "")])));
        let detail = &mut file[0].entries[0].details[0];
        detail.counterparty_name = name.map(str::to_owned);
        detail.cheque_number = cheque.map(str::to_owned);
        let counterparty = Counterparty::new(Some("Müller Supplies GmbH"), None);
        add(
            &mut book,
            &file,
            &[LedgerEntry {
                counterparty,
                ..transfer(1, 10, -500, &["1001"])
            }],
        );
        assert_eq!(kinds(&book).len(), breaks, "{name:?} {cheque:?}");
    }
}

#[test]
fn only_initials_and_truncated_fields_may_shorten_a_word() {
    for (one, other, breaks) in [
        ("Martin Weber", "Martina Weber", 2),
        ("Weber, Martin", "Weber, Martina", 2),
        ("Anna Berg", "Anna Bergmann", 2),
        ("Fund 1", "Fund 12", 2),
        ("W. Weber", "Martin Weber", 2),
        ("Weber M", "Martin Weber", 0),
        ("J.Th. Weber", "Jan Thomas Weber", 0),
        ("Anna Berg mann", "Anna Bergmann", 0),
        (
            "NORDDEUTSCHE MASCHINENFABRI",
            "Norddeutsche Maschinenfabrik GmbH",
            0,
        ),
    ] {
        for (theirs, ours) in [(one, other), (other, one)] {
            let (mut book, mut file) = (Book::default(), read(&mt940(10, 0, &[(-500, "")])));
            file[0].entries[0].details[0].counterparty_name = Some(theirs.to_owned());
            let mut payment = transfer(1, 10, -500, &[]);
            payment.counterparty = Counterparty::new(Some(ours), None);
            add(&mut book, &file, &[payment]);
            assert_eq!(kinds(&book).len(), breaks, "{theirs}, {ours}");
        }
    }
}

#[test]
fn groups_and_references_in_plain_text_match() {
    let leg = |id, cents| LedgerEntry {
        transaction: Some(1),
        ..transfer(id, 10, cents, &[])
    };
    let plain = mt940(10, 0, &[(5, "INV-1"), (5, "INV-2")])
        .replace("/EREF/", "Invoice ")
        .replace("/NAME/", ", ");
    for (text, ledger) in [
        (
            mt940(10, 0, &[(99, "A")]),
            vec![transfer(1, 10, 100, &["A"]), transfer(2, 10, -1, &["A"])],
        ),
        (
            mt940(10, 0, &[(-100, "A"), (-1, "A")]),
            vec![transfer(1, 10, -101, &["A"])],
        ),
        (mt940(10, 0, &[(100, "")]), vec![leg(1, 99), leg(2, 1)]),
        (
            plain,
            vec![transfer(1, 10, 5, &["INV-2"]), transfer(2, 10, 5, &["INV-1"])],
        ),
    ] {
        let mut book = Book::default();
        assert_eq!(import(&mut book, &text, &ledger).open_breaks, 0, "{text}");
        assert_eq!(columns(&book, &ledger), [[0; 4]], "{text}");
    }
}

#[test]
fn a_corrected_statement_supersedes_the_earlier_one() {
    let ledger = [transfer(1, 10, 500, &["A"]), transfer(2, 10, 70, &["B"])];
    let wrong = mt940(10, 0, &[(500, "A"), (7, "B")]) + &mt940(11, 570, &[]);
    let right = mt940(10, 0, &[(500, "A"), (70, "B")]);
    for right in [right.replace("DAILY", "REISSUED"), right] {
        let mut book = Book::default();
        for text in [&wrong, &right, &wrong] {
            add(&mut book, &read(text), &ledger);
        }
        assert_eq!(kinds(&book), []);
        assert_eq!(columns(&book, &ledger), [[0; 4]; 2]);
        assert_eq!(book.summary(NOW_NS).automatic_matches, 2);
    }
}

#[test]
fn a_notification_adds_details_and_never_counts_twice() {
    let ledger = [transfer(1, 10, -200, &["A"]), transfer(2, 10, -300, &["B"])];
    let details = format!(
        "<NtryDtls>{}{}</NtryDtls>",
        camt_detail("-2", "A"),
        camt_detail("-3", "B")
    );
    let [lump, detailed] = ["", details.as_str()].map(|it| read(&camt("-5", &camt_entry("-5", it))));
    let notice = vec![Statement {
        is_notification: true,
        opening: None,
        closing: None,
        ..detailed[0].clone()
    }];
    for files in [
        [&notice, &lump],
        [&lump, &notice],
        [&notice, &detailed],
        [&detailed, &notice],
    ] {
        let mut book = Book::default();
        for file in files.repeat(2) {
            add(&mut book, file, &ledger);
        }
        assert_eq!(kinds(&book), []);
        assert_eq!(columns(&book, &ledger), [[0; 4]]);
    }
}

#[test]
fn the_currency_selects_among_the_statements_of_one_account() {
    let text = mt940(10, 0, &[(500, "A")]);
    let options = Options {
        currency: Some("EUR".to_owned()),
        ..Options::default()
    };
    let file = read(&(text.replace("EUR", "USD") + &text));
    let report = Book::default()
        .plan_import(&file, &[], &options, 1, 1)
        .unwrap()
        .report;
    assert_eq!((report.statements_imported, report.statements_skipped), (1, 1));
}

#[test]
fn a_corrected_account_number_prevails_in_any_order_and_in_one_file() {
    let version = |account: &str, created: Option<i64>| {
        let mut statement = read(&mt940(10, 0, &[(-500, "A")])).remove(0);
        statement.entries[0].details[0].counterparty_account = Some(account.to_owned());
        statement.created = created.map(|second| jiff::Timestamp::from_second(second).unwrap());
        statement
    };
    let ledger = [LedgerEntry {
        counterparty: Counterparty::new(None, Some("111")),
        ..transfer(1, 10, -500, &["A"])
    }];
    let (original, corrected) = (|| version("111", None), || version("222", None));
    for files in [
        vec![vec![original()], vec![corrected()]],
        vec![vec![original(), corrected()]],
        vec![vec![corrected()], vec![original(), corrected()]],
        vec![vec![version("222", Some(2)), version("111", Some(1))]],
    ] {
        let mut book = Book::default();
        for file in files.iter().chain(&files) {
            add(&mut book, file, &ledger);
        }
        assert_eq!(kinds(&book).len(), 2, "{files:?}");
        assert_eq!(columns(&book, &ledger), [[0; 4]]);
    }
}

#[test]
fn several_notified_entries_explain_one_lump_sum() {
    let ledger = [transfer(1, 10, -200, &["A"]), transfer(2, 10, -300, &["B"])];
    let entries = [("-2", "A"), ("-3", "B")].map(|(amount, id)| {
        camt_entry(
            amount,
            &format!("<NtryDtls>{}</NtryDtls>", camt_detail(amount, id)),
        )
    });
    let notice = read(&crate::parties::notification(&entries.concat()));
    let lump = read(&camt("-5", &camt_entry("-5", "")));
    for files in [[&notice, &lump], [&lump, &notice]] {
        let mut book = Book::default();
        for file in files.repeat(2) {
            add(&mut book, file, &ledger);
        }
        assert_eq!(kinds(&book), []);
        assert_eq!(columns(&book, &ledger), [[0; 4]]);
    }
}

#[test]
fn a_split_import_has_no_effect_until_its_last_part() {
    let ledger = [transfer(1, 10, 500, &["A"]), transfer(2, 10, 70, &["B"])];
    let file = read(&mt940(10, 0, &[(500, "A"), (70, "B")]));
    let plan = |book: &Book| {
        let import = book.plan_import(&file, &ledger, &Options::default(), NOW_NS, 1);
        import.unwrap().record.unwrap().to_parts(100).unwrap()
    };
    let load = |stored: &[Vec<u8>]| {
        let mut book = Book::default();
        for (index, bytes) in stored.iter().enumerate() {
            let Some(count) = Part::decode(bytes).leading_count else {
                book.skip_part();
                continue;
            };
            let parts = stored[index - count as usize..=index].iter();
            let json: Vec<u8> = parts.flat_map(|it| Part::decode(it).json).copied().collect();
            assert!(book.apply(&Record::from_parts(&json, count).unwrap()));
        }
        book
    };
    let parts = plan(&Book::default());
    assert!(parts.len() > 2);
    for length in 0..parts.len() {
        let mut stored = parts[..length].to_vec();
        let interrupted = load(&stored);
        assert_eq!(interrupted.summary(NOW_NS), Book::default().summary(NOW_NS));
        stored.extend(plan(&interrupted));
        let book = load(&stored);
        assert_eq!(book.summary(NOW_NS).automatic_matches, 2);
        assert_eq!(columns(&book, &ledger), [[0; 4]]);
    }
}
