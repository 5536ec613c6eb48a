//! Compares the reports of random histories with those of hledger, on two shards with every control on.

use super::closing::{Account, CHART, EUR, USD, capture, close, lines, open, report, set_chart};
use super::model::{Bank, items, text};
use jiff::ToSpan;
use jiff::civil::{Date, date};
use rand::rngs::StdRng;
use rand::seq::{IndexedRandom, SliceRandom};
use rand::{RngExt, SeedableRng};
use serde_json::{Value, json};
use std::collections::BTreeMap;
use std::process::Command;

const CODES: [u16; 9] = [1000, 1000, 2010, 2010, 2010, 3500, 4100, 4100, 5100];
const FIRST_DAY: Date = date(2019, 1, 1);

/// Positions in `CODES`, each with its debit.
type Postings = Vec<(usize, i64)>;

struct Books {
    bank: Bank,
    random: StdRng,
    first_month: i8,
    /// What was sent, in hledger's format.
    journal: String,
    comparisons: usize,
}

fn type_of(code: u16) -> &'static str {
    CHART.iter().find(|it| it.0 == code).unwrap().1
}

impl Books {
    fn record(&mut self, day: Date, accounts: &[Account], postings: &Postings, is_closing: bool) {
        self.journal += &format!("{day} {}\n", if is_closing { "closing" } else { "entry" });
        for &(position, debit) in postings {
            self.journal += &format!("  {}:{position}  {debit}\n", accounts[position].ledger);
        }
    }

    fn book(&mut self, day: Date, accounts: &[Account], postings: &Postings, is_closing: bool) -> u128 {
        let rows = postings.iter().map(|&(position, debit)| {
            let (Account { id, ledger }, side) =
                (accounts[position], if debit > 0 { "debit" } else { "credit" });
            json!({ "account_id": id.to_string(), "ledger": ledger, "side": side, "amount": debit.abs() })
        });
        let id = self.bank.id_beside(accounts[postings[0].0].id);
        let mut body = json!({ "id": id.to_string(), "code": 1, "postings": Value::from_iter(rows), "accounting_date": day.to_string(), "closing_entry": is_closing });
        body["user_data_64"] = self.random.random_range(0..2_u32).into();
        let is_held = !is_closing && self.random.random_ratio(1, 3);
        if is_held {
            body["pending"] = true.into();
            // Only the capture's date counts.
            body["accounting_date"] = (day + 2.months()).to_string().into();
        }
        assert_eq!(self.bank.post("/v1/transactions", &body)["result"], "committed");
        if is_held {
            capture(&mut self.bank, id, &day.to_string());
        }
        self.record(day, accounts, postings, is_closing);
        id
    }

    /// Many entries share a day, and they arrive in any order.
    fn day_from(&mut self, first: Date) -> Date {
        let month = first + self.random.random_range(0..14).months();
        *[month, month.last_of_month()].choose(&mut self.random).unwrap()
    }

    fn random_entry(&mut self, open_from: Date, accounts: &[Account]) {
        let mut positions = Vec::from_iter(0..CODES.len());
        positions.shuffle(&mut self.random);
        let count = self.random.random_range(1..4);
        let mut postings = Postings::from_iter(
            positions[..count]
                .iter()
                .map(|it| (*it, self.random.random_range(1..90))),
        );
        postings.push((positions[count], -postings.iter().map(|it| it.1).sum::<i64>()));
        let day = self.day_from(open_from);
        let id = self.book(day, accounts, &postings, false);
        if self.random.random_ratio(1, 4) {
            let day = self.day_from(open_from).max(day);
            let body =
                json!({ "id": self.bank.id_beside(id).to_string(), "accounting_date": day.to_string() });
            let reply = self.bank.admin.request_when_available(
                "POST",
                &format!("/v1/transactions/{id}/reversal"),
                &body,
            );
            assert_eq!(reply.0, 201, "{}", reply.1);
            postings.iter_mut().for_each(|it| it.1 = -it.1);
            self.record(day, accounts, &postings, false);
        }
    }

    fn year_start(&self, day: Date) -> Date {
        date(
            day.year() - i16::from(day.month() < self.first_month),
            self.first_month,
            1,
        )
    }

    fn hledger(&self, arguments: &str) -> Vec<Vec<String>> {
        let path = self.bank.write("books.journal", &self.journal);
        let output = Command::new("hledger")
            .args(arguments.split_whitespace())
            .args(["-f", &path, "-O", "csv"])
            .output()
            .unwrap();
        assert!(output.status.success(), "{output:?}");
        let table = String::from_utf8(output.stdout).unwrap().replace('"', "");
        table
            .lines()
            .skip(1)
            .map(|row| row.split(',').map(str::to_owned).collect())
            .collect()
    }

    fn balances(&self, ledger: u32, query: &str) -> [i64; CODES.len()] {
        let mut balances = [0; CODES.len()];
        for row in self.hledger(&format!("balance --flat --no-total ^{ledger}: {query}")) {
            balances[row[0].split_once(':').unwrap().1.parse::<usize>().unwrap()] = row[1].parse().unwrap();
        }
        balances
    }

    fn assert_lines(&mut self, query: &str, debits: BTreeMap<String, i64>) {
        let expected = debits.into_iter().filter(|it| it.1 != 0).map(|(line, debit)| {
            let is_debit_side = ["asset", "expense", "all"].iter().any(|it| line.starts_with(it));
            format!("{line} {}", if is_debit_side { debit } else { -debit })
        });
        let mut shown = lines(&report(&self.bank, query));
        shown.retain(|it| !it.ends_with(" 0"));
        shown.sort();
        assert_eq!(shown, Vec::from_iter(expected), "{query}\n{}", self.journal);
        self.comparisons += 1;
    }

    fn compare_statements(&mut self, ledger: u32, from: Date, to: Date) {
        let (year, end) = (self.year_start(to), to + 1.day());
        let earlier_years = self.balances(ledger, &format!("-e {year}"));
        let this_year = self.balances(ledger, &format!("-b {year} -e {end} not:desc:closing"));
        let earned = self.balances(ledger, &format!("-b {from} -e {end} not:desc:closing"));
        let moved = self.balances(ledger, &format!("-b {from} -e {end}"));
        let [mut sheet, mut income, mut trial] = [const { BTreeMap::<String, i64>::new() }; 3];
        for (position, code) in CODES.into_iter().enumerate() {
            let (kind, balance) = (type_of(code), earlier_years[position] + this_year[position]);
            *trial.entry(format!("all {code}")).or_default() += moved[position];
            let mut add = |line: &str, debit| *sheet.entry(line.to_owned()).or_default() += debit;
            match kind {
                "income" | "expense" => {
                    add("equity retained_earnings", earlier_years[position]);
                    add("equity year_result", this_year[position]);
                    *income.entry(format!("{kind} {code}")).or_default() += earned[position];
                }
                "asset" if balance < 0 => add("liability opposite", balance),
                "liability" if balance > 0 => add("asset opposite", balance),
                _ => add(&format!("{kind} {code}"), balance),
            }
        }
        let scope = format!("ledger={ledger}&presentation=fiscal&to={to}");
        self.assert_lines(&format!("balance-sheet?{scope}"), sheet);
        self.assert_lines(&format!("income-statement?{scope}&from={from}"), income);
        self.assert_lines(&format!("trial-balance?{scope}&from={from}"), trial);
    }

    /// Compares the running balance at the end of each day, across short pages.
    fn compare_register(&mut self, account: Account, position: usize, from: Date, to: Date) {
        let Account { id, ledger } = account;
        let start = if CODES[position] < 4000 {
            FIRST_DAY
        } else {
            self.year_start(from)
        };
        let rows = self.hledger(&format!(
            "register ^{ledger}:{position}$ -b {start} -e {}",
            to + 1.day()
        ));
        let expected = BTreeMap::from_iter(rows.iter().map(|it| (it[1].clone(), it[6].clone())))
            .split_off(&from.to_string());
        let query =
            format!("general-ledger?ledger={ledger}&presentation=fiscal&from={from}&to={to}&account_id={id}");
        let entries = all_entries(&self.bank, &query, 3);
        assert!(entries.is_sorted_by_key(|it| text(&it["accounting_date"]).to_owned()));
        assert_eq!(entries, all_entries(&self.bank, &query, 1_000));
        let shown = entries.iter().map(|it| {
            (
                text(&it["accounting_date"]).to_owned(),
                text(&it["balance"]).to_owned(),
            )
        });
        assert_eq!(BTreeMap::from_iter(shown), expected, "{query}");
        self.comparisons += 1;
    }
}

pub fn all_entries(bank: &Bank, query: &str, limit: usize) -> Vec<Value> {
    let (mut entries, mut cursor) = (Vec::new(), String::new());
    loop {
        let page = report(bank, &format!("{query}&limit={limit}{cursor}"));
        entries.extend_from_slice(items(&page["entries"]));
        match page["next_page"].as_str() {
            Some(next) => cursor = format!("&page={next}"),
            None => return entries,
        }
    }
}

fn compare(seed: u64) {
    println!("seed {seed}");
    let (mut bank, mut random) = (Bank::start(2), StdRng::seed_from_u64(seed));
    let first_month = random.random_range(1..=12);
    set_chart(&bank, &CHART);
    bank.change(
        "PUT",
        "/v1/accounting-settings",
        &json!({ "first_month": first_month, "bank_name": "Tulpar Bank" }),
    );
    let ledgers =
        [(EUR, "EUR"), (USD, "USD")].map(|(ledger, currency)| open(&mut bank, ledger, currency, CODES));
    let mut books = Books {
        bank,
        random,
        first_month,
        journal: String::new(),
        comparisons: 0,
    };
    for round in 0..3 {
        let open_from = FIRST_DAY + (9 * round).months();
        let zone = ["Asia/Almaty", "America/New_York", "Europe/Berlin"][(seed as usize + round as usize) % 3];
        books
            .bank
            .change("PUT", "/v1/time-zone", &json!({ "time_zone": zone }));
        for accounts in &ledgers {
            (0..12).for_each(|_| books.random_entry(open_from, accounts));
            let year_end = books.year_start(open_from) + 1.year() - 1.day();
            books.book(year_end, accounts, &vec![(6, 70), (8, -30), (5, -40)], true);
        }
        let last_closed = open_from + 9.months() - 1.day();
        close(&books.bank, &last_closed.strftime("%Y-%m").to_string());
        let mut days = [books.day_from(FIRST_DAY), books.day_from(open_from)];
        days.sort();
        for (accounts, [from, to]) in ledgers.iter().zip([[open_from, last_closed], days]) {
            books.compare_statements(accounts[0].ledger, from, to);
            for position in [books.random.random_range(0..6), books.random.random_range(6..9)] {
                books.compare_register(accounts[position], position, from, to);
            }
        }
    }
    println!("{} reports are equal", books.comparisons);
}

#[test]
#[ignore = "needs hledger"]
fn the_reports_of_random_histories_equal_those_of_hledger() {
    let is_long_run = std::env::var_os("SHANRAQ_LONG").is_some();
    (0..if is_long_run { 20 } else { 1 }).for_each(compare);
}
