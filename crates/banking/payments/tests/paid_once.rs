//! Property test: however a payment run is edited and resent, a mapping that rejects duplicates pays each
//! payment once, and a dry run predicts the import. `SHANRAQ_SEEDS` sets the number of seeds.

use crate::support;

use jiff::ToSpan;
use jiff::civil::{Date, date};
use payments::{
    Confirmation, DryRun, FuturePaymentPolicy, ImportFailure, ImportOptions, ImportReport, LedgerPort,
    Mapping, Outcome, PaymentReport, SuspicionKind, import_collecting, open_payments_from_bytes,
};
use rand::rngs::StdRng;
use rand::seq::SliceRandom;
use rand::{RngExt, SeedableRng};
use std::collections::BTreeMap;
use support::{MemoryLedger, foreign_iban, no_progress, own_iban, pain001, test_payment};

/// Payment runs are this many days apart, and each is resent within a third of that, so only the files of one
/// run can match each other.
const DAYS_BETWEEN_RUNS: i32 = 20;

#[derive(Clone, Debug)]
struct Row {
    /// An empty id is written as `NOTPROVIDED`.
    id: String,
    creditor: String,
    amount: u128,
    remittance: String,
}

/// Debtor, creditor and amount in cents.
type Content = (String, String, u128);
type PaymentCounts = BTreeMap<Content, usize>;

#[derive(Clone, Debug)]
struct GeneratedFile {
    debtor: String,
    date: Option<Date>,
    /// The id and creation day of a pain.001 message. A CSV file has none.
    message: Option<(u32, Date)>,
    rows: Vec<Row>,
    /// The currency of a message, and the UETR of its payments.
    currency: &'static str,
    uetr: Option<u128>,
}

impl GeneratedFile {
    fn random(random: &mut StdRng, debtor: u64, today: Date) -> Self {
        let prefix = ["", "000", "P-"][random.random_range(0..3)];
        let rows = (1..=random.random_range(1..8)).map(|number| Row {
            id: format!("{prefix}{number}"),
            creditor: [own_iban, foreign_iban][random.random_range(0..2)](random.random_range(10..12)),
            amount: random.random_range(1..4),
            remittance: format!("Invoice {}", random.random_range(0..3)),
        });
        let rows = rows.collect();
        let date = random
            .random_bool(0.6)
            .then(|| today + random.random_range(-1..4).days());
        let mut file = Self {
            debtor: own_iban(debtor),
            date,
            message: None,
            currency: "EUR",
            uetr: None,
            rows,
        };
        if random.random() {
            file.toggle_format(random, today);
        }
        file
    }

    fn toggle_format(&mut self, random: &mut StdRng, today: Date) {
        self.message = self.message.is_none().then(|| (random.random(), today));
    }

    /// Applies one edit that users commonly make to a file. None of the edits adds a payment.
    fn mutate(&mut self, random: &mut StdRng, today: Date) {
        let row_index = random.random_range(0..self.rows.len());
        match random.random_range(0..9) {
            0 => self.rows.shuffle(random),
            1 => (1..)
                .zip(&mut self.rows)
                .for_each(|(number, row)| row.id = number.to_string()),
            2 => self
                .rows
                .iter_mut()
                .for_each(|row| row.id = row.id.trim_start_matches('0').to_owned()),
            3 => self
                .rows
                .iter_mut()
                .for_each(|row| row.id = format!("X{}", random.random::<u32>())),
            4 => self.message = self.message.map(|_| (random.random(), today)),
            5 => self.toggle_format(random, today),
            6 if self.rows.len() > 1 => drop(self.rows.remove(row_index)),
            7 if self.message.is_some() => self.rows.iter_mut().for_each(|row| row.id.clear()),
            _ => self.rows[row_index].remittance.push('!'),
        }
    }

    /// Corrects at least one of a message's date, currency and debtor.
    fn move_payments(&mut self, random: &mut StdRng, today: Date) {
        let changes: u8 = random.random_range(1..8);
        if changes & 1 != 0 {
            self.date = Some(today + random.random_range(-400..-10).days());
        }
        if changes & 2 != 0 {
            self.currency = "JPY";
        }
        if changes & 4 != 0 {
            self.debtor = own_iban(3);
        }
    }

    fn content(&self, row: &Row) -> Content {
        (self.debtor.clone(), row.creditor.clone(), row.amount * 100)
    }

    fn render(&self) -> String {
        let date = self.date.map(|date| date.to_string());
        let Some((id, created)) = self.message else {
            let rows = (1..).zip(&self.rows).map(
                |(
                    number,
                    Row {
                        id,
                        creditor,
                        amount,
                        remittance: text,
                    },
                )| {
                    let id = if id.is_empty() { &format!("{number}") } else { id };
                    format!(
                        "{id},{},{creditor},{amount},EUR,{},{text}\n",
                        self.debtor,
                        date.as_deref().unwrap_or("")
                    )
                },
            );
            let total: u128 = self.rows.iter().map(|row| row.amount).sum();
            let rows: String = rows.collect();
            return format!(
                "payment_id,debtor_account,creditor_account,amount,currency,execution_date,remittance\n{rows}Total,,,{total}\n"
            );
        };
        let payments = self.rows.iter().map(|row| support::TestPayment {
            extra_xml: format!("<RmtInf><Ustrd>{}</Ustrd></RmtInf>", row.remittance),
            ..test_payment(
                if row.id.is_empty() { "NOTPROVIDED" } else { &row.id },
                &row.amount.to_string(),
                self.currency,
                &row.creditor,
            )
        });
        let uetr = self
            .uetr
            .map_or(String::new(), |uetr| format!("<UETR>{uetr:032x}</UETR>"));
        pain001(&format!("M{id}"), &self.debtor, &payments.collect::<Vec<_>>())
            .replace(
                "<Dt>2026-11-22",
                &format!("<Dt>{}", date.as_deref().unwrap_or("1999-01-01")),
            )
            .replace("</PmtId>", &format!("{uetr}</PmtId>"))
            .replace("2026-11-22T", &format!("{created}T"))
    }
}

struct Simulation {
    random: StdRng,
    mapping: Mapping,
    ledger: MemoryLedger,
    today: Date,
    /// What earlier runs have paid.
    paid_by_earlier_runs: PaymentCounts,
}

fn import(
    mapping: &Mapping,
    options: &ImportOptions,
    file: &GeneratedFile,
    ledger: &mut dyn LedgerPort,
) -> Result<ImportReport, ImportFailure> {
    import_collecting(
        mapping,
        options,
        open_payments_from_bytes(file.render().into(), mapping)?.as_mut(),
        ledger,
        &mut no_progress(),
    )
}

fn payments(report: &ImportReport) -> impl Iterator<Item = &PaymentReport> {
    report.batches.iter().flat_map(|batch| &batch.payments)
}

impl Simulation {
    /// Counts the booked and scheduled payments in the ledger's own records.
    fn paid_counts(&self) -> PaymentCounts {
        let mut counts = PaymentCounts::new();
        for stored in self
            .ledger
            .applied_transfers(|transfer| transfer.code.0 == 1)
            .chain(self.ledger.scheduled_transfers())
        {
            let fields: serde_json::Value = serde_json::from_str(&stored.metadata.unwrap()).unwrap();
            let [debtor, creditor] =
                ["debtor_account", "creditor_account"].map(|name| fields[name].as_str().unwrap().to_owned());
            *counts
                .entry((debtor, creditor, stored.transfer.amount.0))
                .or_default() += 1;
        }
        counts
    }

    fn advance_to(&mut self, day: Date) {
        self.today = day;
        self.ledger.advance_to(&format!("{day}T08:00Z"));
    }

    /// Dry-runs and then imports the file, and checks that the dry run, the report and the ledger agree.
    /// Returns `None` if the import was interrupted.
    fn import_and_check(
        &mut self,
        file: &GeneratedFile,
        confirmations: Vec<Confirmation>,
        may_fail: bool,
    ) -> Option<ImportReport> {
        let future_payments = [
            FuturePaymentPolicy::Schedule,
            FuturePaymentPolicy::Book,
            FuturePaymentPolicy::Wait,
        ][self.random.random_range(0..3)];
        let options = ImportOptions {
            future_payments,
            confirmations,
            ..support::import_options(&self.ledger)
        };
        let (mut expected, requests) = (self.paid_counts(), self.ledger.write_requests);
        let dry_run_report = import(
            &self.mapping,
            &options,
            file,
            &mut DryRun::new(&mut self.ledger, options.now),
        )
        .unwrap();
        assert_eq!(
            self.ledger.write_requests, requests,
            "the dry run wrote to the ledger"
        );
        let is_interrupted = may_fail && self.random.random_bool(0.2);
        self.ledger.interrupt_after = is_interrupted.then(|| self.random.random_range(0..=file.rows.len()));
        let result = import(&self.mapping, &options, file, &mut self.ledger);
        self.ledger.interrupt_after = None;
        assert!(result.is_ok() || is_interrupted, "{result:?}");
        let report = result.ok()?;
        assert_eq!(dry_run_report, report, "the dry run differs from the import");
        assert_eq!(payments(&report).count(), file.rows.len());
        let (mut in_file, mut held_back) = (PaymentCounts::new(), PaymentCounts::new());
        for (row, payment) in file.rows.iter().zip(payments(&report)) {
            *in_file.entry(file.content(row)).or_default() += 1;
            match (
                &payment.outcome,
                payment.suspicion.as_ref().map(|suspicion| suspicion.kind),
            ) {
                (Outcome::Settled | Outcome::Scheduled(_), _) => {
                    *expected.entry(file.content(row)).or_default() += 1
                }
                (Outcome::NotDue(_), _) | (_, Some(SuspicionKind::Changed)) => {
                    *held_back.entry(file.content(row)).or_default() += 1
                }
                (Outcome::Refused(issues), None) => panic!("{issues:?}"),
                _ => {}
            }
        }
        assert_eq!(self.paid_counts(), expected, "the report differs from the ledger");
        for (content, count) in in_file {
            let [paid, earlier, held_back] = [&expected, &self.paid_by_earlier_runs, &held_back]
                .map(|counts| counts.get(&content).copied().unwrap_or(0));
            assert!(
                paid - earlier + held_back >= count,
                "{content:?} is reported as paid, but is not"
            );
        }
        Some(report)
    }

    /// Imports one payment run several times, mutating the file in between.
    fn resend_payment_run(&mut self, debtor: u64) {
        let mut file = GeneratedFile::random(&mut self.random, debtor, self.today);
        let (paid_before, mut allowed) = (self.paid_counts(), PaymentCounts::new());
        self.paid_by_earlier_runs.clone_from(&paid_before);
        file.rows
            .iter()
            .for_each(|row| *allowed.entry(file.content(row)).or_default() += 1);
        // An undated CSV row with the id and text of an earlier run would count as a resend of that run.
        let run_date = self.today;
        file.rows
            .iter_mut()
            .for_each(|row| row.remittance += &format!(" of {run_date}"));
        for _ in 0..6 {
            println!("{}: {}", self.today, file.render());
            if let Some(report) = self.import_and_check(&file, Vec::new(), true) {
                self.maybe_confirm_duplicate(&file, &report, &mut allowed);
                self.check_correction_is_rejected(&file, &report);
                self.check_moved_payment_is_rejected(&file, &report);
            }
            for (content, count) in self.paid_counts() {
                let [paid_before, allowed] =
                    [&paid_before, &allowed].map(|counts| counts.get(&content).copied().unwrap_or(0));
                assert!(
                    count <= paid_before + allowed,
                    "{content:?} was paid {} times",
                    count - paid_before
                );
            }
            let days = self.random.random_range(0..2).days();
            self.advance_to(self.today + days);
            for _ in 0..self.random.random_range(0..3) {
                file.mutate(&mut self.random, self.today);
            }
        }
    }

    /// Sometimes confirms a suspected duplicate, twice.
    fn maybe_confirm_duplicate(
        &mut self,
        file: &GeneratedFile,
        report: &ImportReport,
        allowed: &mut PaymentCounts,
    ) {
        let is_duplicate = |payment: &&PaymentReport| {
            payment
                .suspicion
                .as_ref()
                .is_some_and(|suspicion| suspicion.kind == SuspicionKind::Duplicate)
        };
        let Some(payment) = payments(report)
            .find(is_duplicate)
            .filter(|_| self.random.random_bool(0.2))
        else {
            return;
        };
        *allowed
            .get_mut(&file.content(&file.rows[payment.number as usize - 1]))
            .unwrap() += 1;
        for _ in 0..2 {
            let confirmation = Confirmation {
                code: report.confirmation_code,
                rows: Some(std::iter::once(payment.number..=payment.number).collect()),
            };
            let confirmed = self.import_and_check(file, vec![confirmation], false).unwrap();
            let outcome = &payments(&confirmed)
                .nth(payment.number as usize - 1)
                .unwrap()
                .outcome;
            assert!(!matches!(outcome, Outcome::Refused(_)), "{outcome:?}");
        }
    }

    /// Resends a row that a message has just paid or scheduled, with another date, currency or debtor.
    fn check_moved_payment_is_rejected(&mut self, file: &GeneratedFile, report: &ImportReport) {
        let accepted = payments(report)
            .position(|payment| matches!(payment.outcome, Outcome::Settled | Outcome::Scheduled(_)));
        let Some(index) = accepted.filter(|_| file.message.is_some()) else {
            return;
        };
        let mut moved = GeneratedFile {
            rows: vec![file.rows[index].clone()],
            ..file.clone()
        };
        moved.move_payments(&mut self.random, self.today);
        let options = support::import_options(&self.ledger);
        let report = import(&self.mapping, &options, &moved, &mut self.ledger).unwrap();
        assert_eq!(support::statuses(&report), ["AM05"]);
    }

    /// Corrects the amount of a row that has just been paid under a reference which nothing else uses. It
    /// must not be paid again.
    fn check_correction_is_rejected(&mut self, file: &GeneratedFile, report: &ImportReport) {
        let has_unique_id = |row: &Row| row.id.starts_with(['P', 'X']);
        let paid_index = payments(report)
            .zip(&file.rows)
            .position(|(payment, row)| payment.outcome == Outcome::Settled && has_unique_id(row));
        let Some(index) = paid_index else { return };
        let mut corrected = GeneratedFile {
            rows: vec![file.rows[index].clone()],
            ..file.clone()
        };
        corrected.rows[0].amount += 100;
        corrected.toggle_format(&mut self.random, self.today);
        let options = support::import_options(&self.ledger);
        let report = import(&self.mapping, &options, &corrected, &mut self.ledger).unwrap();
        assert_eq!(support::statuses(&report), ["AM05"]);
    }
}

#[test]
fn no_payment_is_made_twice_and_the_dry_run_matches_the_import() {
    let mapping = Mapping::parse(support::MAPPING, "mapping.toml").unwrap();
    for seed in 0..std::env::var("SHANRAQ_SEEDS").map_or(150, |seeds| seeds.parse().unwrap()) {
        println!("seed {seed}");
        let start = date(2026, 2, 2);
        let mut simulation = Simulation {
            random: StdRng::seed_from_u64(seed),
            mapping: mapping.clone(),
            ledger: MemoryLedger::default(),
            today: start,
            paid_by_earlier_runs: PaymentCounts::new(),
        };
        simulation.ledger.state.follow_rules(ledger::RULES_VERSION);
        support::fund(
            &mut simulation.ledger,
            &[(&own_iban(1), "EUR", "10000"), (&own_iban(2), "EUR", "10000")],
        );
        for run in 0..4 {
            simulation.advance_to(start + (run * DAYS_BETWEEN_RUNS).days());
            let debtor = simulation.random.random_range(1..=2);
            simulation.resend_payment_run(debtor);
        }
    }
}

#[test]
fn a_corrected_cancelled_or_reversed_payment_is_paid_only_once_confirmed() {
    let mapping = support::mapping();
    for seed in 0..100 {
        println!("seed {seed}");
        let (mut random, today) = (StdRng::seed_from_u64(seed), date(2026, 2, 2));
        let mut books = MemoryLedger::default();
        books.state.follow_rules(ledger::RULES_VERSION);
        for debtor in [own_iban(1), own_iban(3)] {
            support::fund(&mut books, &[(&debtor, "EUR", "100"), (&debtor, "JPY", "100")]);
        }
        books.advance_to(&format!("{today}T08:00Z"));
        let mut file = GeneratedFile::random(&mut random, 1, today);
        file.rows.truncate(1);
        file.message = Some((1, today));
        file.uetr = random.random_bool(0.5).then(|| random.random());
        let send = |books: &mut MemoryLedger, file: &GeneratedFile, confirmations: Vec<Confirmation>| {
            let options = ImportOptions {
                future_payments: FuturePaymentPolicy::Schedule,
                confirmations,
                ..support::import_options(books)
            };
            import(&mapping, &options, file, books).unwrap()
        };
        send(&mut books, &file, Vec::new());
        if random.random_bool(0.5) {
            books.advance_to("2027-02-02T08:00Z");
        }
        let expected = if random.random_bool(0.5) {
            file.move_payments(&mut random, today);
            if file.uetr.is_some() {
                file.message = Some((2, today));
            }
            "AM05"
        } else if let Some(scheduled) = books.scheduled_transfers().pop() {
            books
                .apply(ledger::CommandBody::CancelScheduled(vec![scheduled.transfer.id]))
                .unwrap();
            if random.random_bool(0.5) {
                file.message = Some((2, today));
            } else {
                books.book_transfer(ledger::Transfer {
                    id: payments::cancellation_marker(&scheduled).unwrap(),
                    debit_account_id: ledger::AccountId(1),
                    credit_account_id: ledger::AccountId(2),
                    ledger: scheduled.transfer.ledger,
                    code: scheduled.transfer.code,
                    ..ledger::Transfer::default()
                });
                file.date = Some(today + random.random_range(10..400).days());
            }
            "NARR"
        } else {
            let paid = books.rows.last().unwrap().0.transfer;
            books.refund(paid, paid.amount.0);
            "NARR"
        };
        let count = |books: &MemoryLedger| books.rows.len() + books.scheduled_transfers().len();
        let before = count(&books);
        let report = send(&mut books, &file, Vec::new());
        assert_eq!(support::statuses(&report), [expected]);
        assert_eq!(count(&books), before);
        let confirmation: Confirmation = format!("1@{:x}", report.confirmation_code).parse().unwrap();
        for _ in 0..2 {
            send(&mut books, &file, vec![confirmation.clone()]);
            assert_eq!(count(&books), before + 1);
        }
    }
}
