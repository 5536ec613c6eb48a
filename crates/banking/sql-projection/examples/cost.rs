//! Measures the projection's CPU cost at a steady rate: `cargo run --release -p sql-projection --example cost
//! [RATE] [SECONDS] [ACCOUNTS]`. A local journal grows by RATE transfers per second in blocks of 200, and a
//! projector follows it into a private PostgreSQL. The program prints the CPU time of the projector thread
//! and of all server processes.

use harness::postgres::{Options, SUPERUSER, Servers};
use journal::{Draft, Journal, LocalJournal, LocalOptions, Term, WriterId};
use ledger::{
    Account, AccountId, ActorId, Amount, Code, Command, CommandBody, Events, Ledger, LedgerId, NoArchive,
    Outcome, TimestampNs, Transfer, TransferId,
};
use projection::{
    BlockSource, ConnectOptions, Metrics, ProjectorOptions, ReaderSource, Secret, migrate, run,
};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};
use storage::{DataKey, FileSystem, KeyId, KeyRing};

const TRANSFERS_PER_BLOCK: u64 = 200;

fn main() {
    let argument = |at: usize, default: u64| {
        let word = std::env::args().nth(at);
        word.map_or(default, |word| {
            word.parse().expect("the argument is a whole number")
        })
    };
    let (rate, seconds, accounts) = (argument(1, 20_000), argument(2, 30), argument(3, 10_000));
    let servers = Servers::start(&Options {
        standbys: 0,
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
    let _ = migrate(&target, None).expect("the migration succeeds");
    let directory = tempfile::tempdir().expect("a temporary directory is created");
    let mut writer = LoadGenerator::new(directory.path(), accounts);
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
                ProjectorOptions::default(),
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
        writer.write_transfers_at_rate(rate, seconds);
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
}

impl LoadGenerator {
    fn new(directory: &std::path::Path, accounts: u64) -> Self {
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
        let now = TimestampNs(now.expect("the clock is after 1970").as_nanos() as u64);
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
            let events = (0..TRANSFERS_PER_BLOCK).map(|_| self.next_transfer()).collect();
            self.append_block(CommandBody::CreateTransfers(Events {
                events,
                metadata: Vec::new(),
            }));
        }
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
    let text = std::fs::read_to_string(path).unwrap_or_default();
    let fields: Vec<&str> = text.rsplit(')').next().unwrap_or("").split_whitespace().collect();
    let ticks = |at: usize| fields.get(at).and_then(|it| it.parse::<u64>().ok()).unwrap_or(0);
    (ticks(11) + ticks(12)) * 10
}

/// The CPU time of the server's running processes. Few exit during a measurement.
fn server_cpu_time_ms(servers: &Servers) -> u64 {
    let pids = servers
        .primary
        .sql("select pid from pg_stat_activity where pid <> pg_backend_pid()");
    pids.lines()
        .map(|pid| cpu_time_ms(&format!("/proc/{pid}/stat")))
        .sum()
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
