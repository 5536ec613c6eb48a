//! Measures the projection's CPU cost at a steady rate: `cargo run --release -p sql-projection --example cost
//! [RATE] [SECONDS] [ACCOUNTS] [PARTITION_S]`. A local journal grows by RATE transfers per second in blocks of 200, and a
//! projector follows it into a private PostgreSQL. The program prints the CPU time of the projector thread
//! and of all server processes, and the lag after every ten seconds. With PARTITION_S, the server counts as a separate one.
//!
//! With `catch-up [TRANSFERS] [ACCOUNTS] [retention]`, it writes the journal first, at 100,000 transfers per second of ledger
//! time. It then projects that journal row by row and by whole partitions of 40 seconds, and prints the cost of each.

use harness::postgres::{Options, SUPERUSER, Servers};
use journal::{Draft, Journal, LocalJournal, LocalOptions, Term, WriterId};
use ledger::{
    Account, AccountId, ActorId, Amount, Code, Command, CommandBody, Events, Ledger, LedgerId, NoArchive,
    Outcome, TimestampNs, Transfer, TransferId,
};
use sql_projection::{
    BlockSource, ConnectOptions, Metrics, Projector, ProjectorOptions, ReaderSource, Secret, migrate, run,
};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};
use storage::{DataKey, FileSystem, KeyId, KeyRing};

const TRANSFERS_PER_BLOCK: u64 = 200;

fn argument(at: usize, default: u64) -> u64 {
    let word = std::env::args().nth(at);
    word.map_or(default, |word| {
        word.parse().expect("the argument is a whole number")
    })
}

fn main() {
    match std::env::args().nth(1).as_deref() {
        Some("catch-up") => catch_up(
            argument(2, 8_000_000),
            argument(3, 1_000_000),
            std::env::args().nth(4).is_some(),
        ),
        _ => follow(
            argument(1, 20_000),
            argument(2, 30),
            argument(3, 10_000),
            Some(argument(4, 0)).filter(|it| *it > 0),
        ),
    }
}

fn start_server(partition_s: Option<u64>) -> (Servers, ConnectOptions) {
    let servers = Servers::start(&Options {
        standbys: 0,
        is_lean: false,
        wal_segment_mib: 16,
        settings: [
            "shared_buffers = 512MB",
            "max_wal_size = 8GB",
            "min_wal_size = 2GB",
            "wal_compression = lz4",
        ]
        .map(str::to_owned)
        .into(),
        directory: None,
    });
    let password = Secret::from_file(&servers.password_file()).expect("the password file exists");
    let target = ConnectOptions {
        database: "postgres".to_owned(),
        password: Some(password),
        ..ConnectOptions::new("127.0.0.1", servers.primary.port, SUPERUSER)
    };
    let _ =
        migrate(&target, partition_s.and_then(std::num::NonZeroU64::new)).expect("the migration succeeds");
    (servers, target)
}

fn catch_up(transfers: u64, accounts: u64, has_retention: bool) {
    const PARTITION_S: u64 = 40;
    const NS_PER_TRANSFER: u64 = 10_000;
    let directory = tempfile::tempdir().expect("a temporary directory is created");
    for is_separate in [false, true] {
        let (servers, target) = start_server(Some(PARTITION_S));
        let path = directory.path().join(is_separate.to_string());
        // A past time at which a partition begins.
        let start_ns = 1_600_000_000_000_000_000;
        let mut writer = LoadGenerator::new(&path, accounts, Some(start_ns));
        let source = Box::new(ReaderSource(writer.journal.reader()));
        let mut projector = Projector::open(source, &target, &options(is_separate), Arc::default())
            .expect("the projector opens");
        let rows_max = ProjectorOptions::default().step_rows_max;
        while projector.step(rows_max).expect("the step succeeds").blocks > 0 {}
        while writer.next_id <= transfers {
            writer.fixed_time = Some(start_ns + writer.next_id * NS_PER_TRANSFER);
            writer.append_transfers(4_000);
        }
        let counters = || {
            let _ = servers.primary.sql("checkpoint");
            let wal: u64 = servers
                .primary
                .sql("select pg_current_wal_lsn() - '0/0'")
                .parse()
                .expect("a position is a number");
            [
                server_cpu_time_ms(&servers) * 1_000,
                cpu_time_ms("/proc/self/stat") * 1_000,
                wal,
            ]
        };
        let (before, started) = (counters(), Instant::now());
        let has_expired_sql = "select min(timestamp_ns) < ledger.retention_cutoff(0) from ledger.transfers";
        loop {
            let rows_before = projector.position().transfers;
            let step = projector.step(rows_max).expect("the step succeeds");
            if has_retention {
                let rows = (step.position.transfers - rows_before) as usize + 10_000;
                projector.prune(Duration::ZERO, rows).expect("pruning succeeds");
            }
            if step.blocks == 0 {
                if !has_retention || servers.primary.sql(has_expired_sql) != "t" {
                    break;
                }
                std::thread::sleep(Duration::from_millis(if is_separate { 500 } else { 0 }));
            }
        }
        let (rate, after) = (transfers as f64 / started.elapsed().as_secs_f64(), counters());
        let [server_us, projector_us, wal_bytes] =
            [0, 1, 2].map(|it| (after[it] - before[it]) as f64 / transfers as f64);
        println!(
            "{}: {rate:.0} transfers/s; each took {server_us:.1} µs in the server and {projector_us:.1} µs in the projection, and {wal_bytes:.0} bytes of WAL",
            if is_separate {
                "whole partitions"
            } else {
                "row by row"
            }
        );
    }
}

fn options(has_separate_tables: bool) -> ProjectorOptions {
    ProjectorOptions {
        has_separate_tables,
        ..ProjectorOptions::default()
    }
}

fn follow(rate: u64, seconds: u64, accounts: u64, partition_s: Option<u64>) {
    let (servers, target) = start_server(partition_s);
    let directory = tempfile::tempdir().expect("a temporary directory is created");
    let mut writer = LoadGenerator::new(directory.path(), accounts, None);
    let journal_reader = writer.journal.reader();
    let should_stop = AtomicBool::new(false);
    std::thread::scope(|scope| {
        let projection = scope.spawn(|| {
            let source = || Ok(Box::new(ReaderSource(journal_reader.clone())) as Box<dyn BlockSource>);
            let wait = |time| {
                std::thread::sleep(time);
                !should_stop.load(Ordering::SeqCst)
            };
            let metrics = Arc::new(Metrics::default());
            run(
                source,
                &target,
                &options(partition_s.is_some()),
                &metrics,
                wait,
                |_| {},
            )
            .expect("the projector runs");
        });
        writer.write_transfers_at_rate(rate, 2);
        let (server_cpu_ms, projector_cpu_ms, started) = (
            server_cpu_time_ms(&servers),
            projector_cpu_time_ms(),
            Instant::now(),
        );
        let lag_sql = "select round(extract(epoch from now() - last_event_at)) from ledger.height";
        for start in (0..seconds).step_by(10) {
            writer.write_transfers_at_rate(rate, (seconds - start).min(10));
            println!(
                "after {:.0?}, the lag is {} s",
                started.elapsed(),
                servers.primary.sql(lag_sql)
            );
        }
        let (server_cpu_ms, projector_cpu_ms) = (
            server_cpu_time_ms(&servers) - server_cpu_ms,
            projector_cpu_time_ms() - projector_cpu_ms,
        );
        let elapsed_ms = started.elapsed().as_millis() as f64;
        let percent = |ms: u64| ms as f64 * 100.0 / elapsed_ms;
        let rows = servers.primary.sql("select transfers from ledger.position");
        println!(
            "{rate}/s, {accounts} accounts, {seconds} s: server {:.1} % of a core, ",
            percent(server_cpu_ms)
        );
        println!(
            "projection {:.1} %; {} of {} rows in the tables",
            percent(projector_cpu_ms),
            rows,
            writer.next_id - 1
        );
        should_stop.store(true, Ordering::SeqCst);
        projection.join().expect("the projector stops");
    });
}

struct LoadGenerator {
    journal: LocalJournal,
    ledger: Ledger,
    outcome: Outcome,
    draft: Draft,
    accounts: u64,
    next_id: u64,
    /// The ledger's time in nanoseconds, if it does not follow the clock.
    fixed_time: Option<u64>,
}

impl LoadGenerator {
    fn new(directory: &std::path::Path, accounts: u64, fixed_time: Option<u64>) -> Self {
        let keys = KeyRing::new(DataKey::new(KeyId(1), [42; 32]));
        let storage = Arc::new(FileSystem);
        let (journal, _) =
            LocalJournal::open(storage, directory, keys, LocalOptions::default()).expect("the journal opens");
        let mut writer = Self {
            journal,
            ledger: Ledger::new(),
            outcome: Outcome::default(),
            draft: Draft::new(),
            accounts,
            next_id: 1,
            fixed_time,
        };
        for first_id in (1..=accounts).step_by(1_000) {
            let account = |id: u64| Account {
                id: AccountId(id.into()),
                ledger: LedgerId(1),
                code: Code(1),
                ..Account::default()
            };
            let events = (first_id..=accounts.min(first_id + 999)).map(account).collect();
            writer.append_block(CommandBody::CreateAccounts(Events {
                events,
                metadata: Vec::new(),
            }));
        }
        writer
    }

    fn append_block(&mut self, body: CommandBody) {
        let command = Command {
            actor: ActorId(1),
            body,
        };
        let now = std::time::SystemTime::now().duration_since(std::time::UNIX_EPOCH);
        let now = TimestampNs(
            self.fixed_time
                .unwrap_or(now.expect("the clock is after 1970").as_nanos() as u64),
        );
        self.ledger
            .apply(&NoArchive, now, &command, &mut self.outcome)
            .expect("the archive is never consulted");
        self.ledger.forget_archived(self.ledger.rows());
        self.draft
            .push(self.outcome.timestamp, &command.into(), &self.outcome);
        let term = Term {
            epoch: 1,
            writer: WriterId(1),
        };
        let _ = self
            .journal
            .append(term, &mut self.draft)
            .expect("the append succeeds");
    }

    fn write_transfers_at_rate(&mut self, rate: u64, seconds: u64) {
        let started = Instant::now();
        let blocks = rate * seconds / TRANSFERS_PER_BLOCK;
        for number in 0..blocks {
            let due = Duration::from_secs_f64(number as f64 * TRANSFERS_PER_BLOCK as f64 / rate as f64);
            std::thread::sleep(due.saturating_sub(started.elapsed()));
            self.append_transfers(TRANSFERS_PER_BLOCK);
        }
    }

    fn append_transfers(&mut self, count: u64) {
        let events = (0..count).map(|_| self.next_transfer()).collect();
        self.append_block(CommandBody::CreateTransfers(Events {
            events,
            metadata: Vec::new(),
        }));
    }

    fn next_transfer(&mut self) -> Transfer {
        let id = self.next_id;
        self.next_id += 1;
        // Spread the transfers over all accounts, and scatter the ids like random ones.
        let scattered_id = u128::from(id).wrapping_mul(0x9e37_79b9_7f4a_7c15_f39c_c060_5ced_c835);
        let account = |salt: u64| u128::from((id.wrapping_mul(2_654_435_761) + salt) % self.accounts + 1);
        Transfer {
            id: TransferId(scattered_id),
            debit_account_id: AccountId(account(0)),
            credit_account_id: AccountId(account(self.accounts / 2)),
            amount: Amount(u128::from(id % 100_000 + 1)),
            ledger: LedgerId(1),
            code: Code(1),
            ..Transfer::default()
        }
    }
}

/// User and system time of a `stat` file, in ms; the kernel counts in hundredths of a second.
fn cpu_time_ms(path: &str) -> u64 {
    (stat_field(path, 11) + stat_field(path, 12)) * 10
}

/// A number after the command's name, counted from 0.
fn stat_field(path: &str, at: usize) -> u64 {
    let text = std::fs::read_to_string(path).unwrap_or_default();
    let field = text
        .rsplit(')')
        .next()
        .and_then(|it| it.split_whitespace().nth(at));
    field.and_then(|it| it.parse().ok()).unwrap_or(0)
}

/// The CPU time of the server's processes, including those that have exited, such as parallel workers.
fn server_cpu_time_ms(servers: &Servers) -> u64 {
    let pids = servers
        .primary
        .sql("select pid from pg_stat_activity where pid <> pg_backend_pid()");
    let running = Vec::from_iter(pids.lines().map(|pid| format!("/proc/{pid}/stat")));
    let parent = running.iter().map(|it| stat_field(it, 1)).max().unwrap_or(0);
    let exited_ticks: u64 = [13, 14]
        .map(|at| stat_field(&format!("/proc/{parent}/stat"), at))
        .iter()
        .sum();
    running.iter().map(|it| cpu_time_ms(it)).sum::<u64>() + exited_ticks * 10
}

/// The CPU time of this process's threads, except the main one, which writes the journal.
fn projector_cpu_time_ms() -> u64 {
    let main_thread_id = std::process::id();
    let tasks = std::fs::read_dir("/proc/self/task").expect("procfs lists the threads");
    tasks
        .filter_map(|task| task.ok()?.file_name().into_string().ok())
        .filter(|task| *task != main_thread_id.to_string())
        .map(|task| cpu_time_ms(&format!("/proc/self/task/{task}/stat")))
        .sum()
}
