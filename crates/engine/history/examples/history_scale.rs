//! Benchmarks the index at scale: loads rows, runs queries with known results, and prints metrics as JSON.
//!
//! `cargo run --release -p history --example history_scale -- [rows] [random|ordered] [accounts] [directory]`

use history::{AccountSide, Filter, Options, Order, Reader, Writer};
use ledger::{
    Account, AccountId, AccountNumber, Amount, Archive, Balances, Code, Height, LedgerId, Outcome, Row,
    RowKind, RowNumber, TimestampNs, Transfer, TransferId,
};
use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};
use std::collections::BTreeMap;
use std::hint::black_box;
use std::path::{Path, PathBuf};
use std::sync::{Arc, mpsc};
use std::time::Instant;
use storage::{DataKey, KeyId, KeyRing};

const BATCH_ROWS: u64 = 8_190;
const SAMPLED_ACCOUNTS: u32 = 64;

/// This thread's CPU time in nanoseconds.
fn cpu_ns() -> u64 {
    let text = std::fs::read_to_string("/proc/thread-self/schedstat").expect("procfs is available");
    text.split(' ')
        .next()
        .and_then(|field| field.parse().ok())
        .expect("its first field is a number")
}

fn resident_bytes() -> u64 {
    let text = std::fs::read_to_string("/proc/self/status").expect("procfs is available");
    let line = text
        .lines()
        .find(|line| line.starts_with("VmRSS"))
        .expect("the status file has a VmRSS line");
    line.split_whitespace()
        .nth(1)
        .and_then(|field| field.parse::<u64>().ok())
        .expect("VmRSS is a number")
        * 1024
}

fn disk_bytes(directory: &Path) -> u64 {
    let entries = std::fs::read_dir(directory).expect("the directory is there");
    entries
        .map(|entry| {
            entry
                .and_then(|entry| entry.metadata())
                .map_or(0, |metadata| metadata.len())
        })
        .sum()
}

/// Generates rows, and records the expected results for a sample of them.
struct RowGenerator {
    random: StdRng,
    ordered_ids: bool,
    balances: Vec<Balances>,
    next_row: u64,
    sampled_ids: Vec<(TransferId, u64)>,
    sampled_entries: BTreeMap<u32, Vec<(u64, Balances)>>,
}

impl RowGenerator {
    fn generate_id(&mut self, number: u64) -> TransferId {
        let low: u64 = self.random.random();
        let high = if self.ordered_ids {
            number
        } else {
            self.random.random()
        };
        TransferId(u128::from(high) << 64 | u128::from(low) | 1)
    }

    fn fill(&mut self, outcome: &mut Outcome, rows: u64) {
        outcome.clear();
        outcome.first_row = RowNumber(self.next_row);
        for _ in 0..rows {
            let id = self.generate_id(self.next_row);
            if self.next_row.is_multiple_of(997) {
                self.sampled_ids.push((id, self.next_row));
            }
            let count = self.balances.len() as u32;
            let debit = self.random.random_range(0..count);
            let credit = (debit + self.random.random_range(1..count)) % count;
            let amount = Amount(self.random.random_range(1..100_000));
            self.balances[debit as usize].debits_posted.0 += amount.0;
            self.balances[credit as usize].credits_posted.0 += amount.0;
            for number in [debit, credit]
                .into_iter()
                .filter(|number| *number < SAMPLED_ACCOUNTS)
            {
                self.sampled_entries
                    .entry(number)
                    .or_default()
                    .push((self.next_row, self.balances[number as usize]));
            }
            outcome.rows.push(Row {
                kind: RowKind::Applied,
                day_attribute: None,
                transfer: Transfer {
                    id,
                    debit_account_id: account_id(debit),
                    credit_account_id: account_id(credit),
                    amount,
                    ledger: LedgerId(1),
                    code: Code(10 + (self.next_row / 100 % 4) as u16),
                    timestamp: row_timestamp(self.next_row),
                    ..Transfer::default()
                },
                debit: AccountNumber(debit),
                credit: AccountNumber(credit),
                debit_balances: self.balances[debit as usize],
                credit_balances: self.balances[credit as usize],
            });
            self.next_row += 1;
        }
    }
}

fn account_id(number: u32) -> AccountId {
    AccountId(u128::from(number) + 1_000)
}

fn row_timestamp(number: u64) -> TimestampNs {
    TimestampNs(1_700_000_000_000_000_000 + number * 5_000)
}

fn accounts_outcome(count: u32) -> Outcome {
    let account = |number| Account {
        id: account_id(number),
        ledger: LedgerId(1),
        code: Code(7),
        timestamp: TimestampNs(1 + u64::from(number)),
        ..Account::default()
    };
    Outcome {
        new_accounts: (0..count).map(account).collect(),
        ..Outcome::default()
    }
}

struct LoadStats {
    writer_ns: u64,
    jobs_ns: u64,
    wall_s: f64,
    peak_bytes: u64,
}

/// Appends the rows while another thread runs the jobs.
fn load_rows(writer: &mut Writer, generator: &mut RowGenerator, rows: u64) -> LoadStats {
    let (to_worker, jobs) = mpsc::channel::<history::Job>();
    let (to_writer, results) = mpsc::channel();
    let worker = std::thread::spawn(move || {
        for job in jobs {
            to_writer
                .send(job.run(&history::Unthrottled).expect("the disk works"))
                .expect("the writer waits");
        }
        cpu_ns()
    });
    let start = Instant::now();
    let (mut writer_ns, mut peak_bytes, mut height, mut outcome) = (0, 0, 0, Outcome::default());
    let mut in_flight = 0;
    while generator.next_row < rows || in_flight > 0 {
        let batch = BATCH_ROWS.min(rows - generator.next_row);
        generator.fill(&mut outcome, batch);
        let cpu_before = cpu_ns();
        if batch > 0 {
            height += 1;
            writer.append(&outcome).expect("the rows are in sequence");
            writer
                .commit(Height(height), [0; 32])
                .expect("the blocks are in sequence");
        }
        while let Some(job) = writer.next_job() {
            in_flight += 1;
            to_worker.send(job).expect("the worker runs");
        }
        let must_wait = writer.flush_backlog() > 1 || batch == 0;
        writer_ns += cpu_ns() - cpu_before;
        let received = if must_wait && in_flight > 0 {
            results.recv().ok()
        } else {
            results.try_recv().ok()
        };
        if let Some(job_result) = received {
            in_flight -= 1;
            peak_bytes = peak_bytes.max(resident_bytes());
            let cpu_before = cpu_ns();
            writer.install(job_result).expect("the disk works");
            while let Some(job) = writer.next_job() {
                in_flight += 1;
                to_worker.send(job).expect("the worker runs");
            }
            writer_ns += cpu_ns() - cpu_before;
        }
    }
    let wall_s = start.elapsed().as_secs_f64();
    drop(to_worker);
    LoadStats {
        writer_ns,
        jobs_ns: worker.join().expect("the worker ends"),
        wall_s,
        peak_bytes,
    }
}

/// Mean CPU nanoseconds of a call.
fn mean_cpu_ns(count: u64, mut call: impl FnMut(u64)) -> f64 {
    let cpu_before = cpu_ns();
    for i in 0..count {
        call(i);
    }
    (cpu_ns() - cpu_before) as f64 / count as f64
}

fn measure_queries(reader: &Reader, generator: &mut RowGenerator, rows: u64) -> [(&'static str, f64); 6] {
    let absent_ids: Vec<_> = (0..500_000).map(|i| generator.generate_id(rows + i)).collect();
    let all_rows = RowNumber(u64::MAX);
    let miss_ns = mean_cpu_ns(500_000, |i| {
        assert!(
            black_box(reader.find(absent_ids[i as usize], all_rows))
                .expect("the read succeeds")
                .is_none()
        );
    });
    let ids = generator.sampled_ids.clone();
    let hit_ns = mean_cpu_ns(5_000, |i| {
        let (id, number) = ids[(i as usize * 7_919) % ids.len()];
        let found = reader.lookup_transfers(&[id]).expect("the read succeeds");
        assert_eq!(found[0].as_ref().expect("the transfer exists").number.0, number);
    });
    let balance_ns = mean_cpu_ns(5_000, |i| {
        let account = i as u32 % SAMPLED_ACCOUNTS;
        let row = i.wrapping_mul(0x9e37_79b9_7f4a_7c15) % rows;
        let found = reader
            .balance_at(AccountNumber(account), row_timestamp(row))
            .expect("the read succeeds");
        let entries = &generator.sampled_entries[&account];
        let expected = entries
            .partition_point(|(number, _)| *number <= row)
            .checked_sub(1)
            .map(|at| entries[at]);
        assert_eq!(found.map(|(number, _, balances)| (number.0, balances)), expected);
    });
    let measure_page = |order, code| {
        mean_cpu_ns(500, |i| {
            let account = i as u32 % SAMPLED_ACCOUNTS;
            let side = AccountSide {
                account: AccountNumber(account),
                include_debits: true,
                include_credits: true,
            };
            let filter = Filter {
                account: Some(side),
                code: Code(code),
                limit: 100,
                order,
                ..Filter::default()
            };
            let found = reader.query_transfers(&filter).expect("the read succeeds");
            let mut expected: Vec<u64> = generator.sampled_entries[&account]
                .iter()
                .map(|(number, _)| *number)
                .collect();
            expected.retain(|number| code == 0 || number / 100 % 4 == 1);
            if order == Order::NewestFirst {
                expected.reverse();
            }
            expected.truncate(100);
            assert_eq!(
                found.items.iter().map(|item| item.number.0).collect::<Vec<_>>(),
                expected
            );
        })
    };
    [
        ("find_miss_ns", miss_ns),
        ("find_hit_us", hit_ns / 1e3),
        ("balance_at_us", balance_ns / 1e3),
        ("account_100_newest_us", measure_page(Order::NewestFirst, 0) / 1e3),
        ("account_100_oldest_us", measure_page(Order::OldestFirst, 0) / 1e3),
        (
            "account_and_code_100_newest_us",
            measure_page(Order::NewestFirst, 11) / 1e3,
        ),
    ]
}

fn main() {
    let arguments: Vec<String> = std::env::args().skip(1).collect();
    let rows: u64 = arguments
        .first()
        .map_or(1_000_000, |text| text.parse().expect("rows is a number"));
    let ordered = arguments.get(1).is_some_and(|text| text == "ordered");
    let account_count: u32 = arguments
        .get(2)
        .map_or(10_000, |text| text.parse().expect("accounts is a number"));
    let temporary = tempfile::tempdir().expect("a temporary directory can be created");
    let directory = arguments
        .get(3)
        .map_or_else(|| temporary.path().join("history"), PathBuf::from);
    let keys = KeyRing::new(DataKey::new(KeyId(1), [1; 32]));
    let open = || {
        Writer::open(
            Arc::new(storage::FileSystem),
            &directory,
            &keys,
            Options::default(),
        )
        .expect("the index opens")
    };
    let (mut writer, reader) = open();
    writer
        .append(&accounts_outcome(account_count))
        .expect("the accounts are in sequence");
    let mut generator = RowGenerator {
        random: StdRng::seed_from_u64(1),
        ordered_ids: ordered,
        balances: vec![Balances::default(); account_count as usize],
        next_row: 0,
        sampled_ids: Vec::new(),
        sampled_entries: BTreeMap::new(),
    };
    let resident_before = resident_bytes();
    let load = load_rows(&mut writer, &mut generator, rows);
    let resident_after = resident_bytes();
    let timings = measure_queries(&reader, &mut generator, rows);
    let disk = disk_bytes(&directory);
    drop((writer, reader));
    let start = Instant::now();
    let (writer, _reader) = open();
    let open_ms = start.elapsed().as_secs_f64() * 1e3;
    assert!(writer.durable_position().next_row.0 <= rows);
    println!("{{");
    println!(
        "  \"rows\": {rows}, \"ids\": \"{}\", \"accounts\": {account_count},",
        if ordered { "ordered" } else { "random" }
    );
    println!(
        "  \"writer_cpu_ns_per_row\": {:.0},",
        load.writer_ns as f64 / rows as f64
    );
    println!(
        "  \"jobs_cpu_ns_per_row\": {:.0},",
        load.jobs_ns as f64 / rows as f64
    );
    println!("  \"wall_s\": {:.2},", load.wall_s);
    for (name, value) in timings {
        println!("  \"{name}\": {value:.1},");
    }
    println!("  \"resident_before_bytes\": {resident_before},");
    println!("  \"resident_peak_bytes\": {},", load.peak_bytes);
    println!("  \"resident_after_bytes\": {resident_after},");
    println!("  \"disk_bytes_per_row\": {:.1},", disk as f64 / rows as f64);
    println!("  \"open_ms\": {open_ms:.0}");
    println!("}}");
}
