//! Benchmarks appends to the PostgreSQL journal. It starts local servers, appends blocks of several sizes one
//! at a time, and prints the latencies together with the machine and settings.
//!
//! `cargo run --release -p journal-postgres --example append -- [--servers 1|3] [--blocks N]
//! [--chunks N,N,…] [--dir DIR]`

use harness::postgres::{Options, SUPERUSER, Servers};
use journal::{Draft, Journal, ShardId, WriterId};
use journal_postgres::{
    CHUNK_BYTES, ConnectOptions, Durability, Password, PostgresJournal, PostgresOptions, migrate,
};
use ledger::{
    AccountId, ActorId, Amount, Balances, Code, Command, CommandBody, CreateTransferResult, Events, LedgerId,
    Outcome, TimestampNs, Transfer, TransferId, TransferReply,
};
use std::fs;
use std::path::PathBuf;
use std::time::{Duration, Instant};
use storage::{DataKey, KeyId, KeyRing};

/// The encoded size of a typical transfer.
const TRANSFER_BYTES: usize = 56;

/// The number of WAL segments preallocated before measuring, as in a newly set up cluster.
const PREALLOCATED_SEGMENTS: u32 = 24;

struct Arguments {
    servers: usize,
    blocks: usize,
    chunks: Vec<usize>,
    directory: Option<PathBuf>,
}

fn main() {
    let arguments = parse_arguments();
    let settings = [
        "shared_buffers = 1GB",
        "wal_buffers = 64MB",
        "min_wal_size = 4GB",
        "max_wal_size = 16GB",
        "checkpoint_timeout = 15min",
        "checkpoint_completion_target = 0.9",
        "wal_recycle = on",
        "wal_init_zero = on",
    ];
    let servers = Servers::start(&Options {
        standbys: arguments.servers - 1,
        wal_segment_mib: 16,
        is_lean: false,
        settings: settings.map(str::to_owned).into(),
        directory: arguments.directory.clone(),
    });
    servers.recycle_wal(PREALLOCATED_SEGMENTS);
    let mut journal = open_journal(&servers);
    print_conditions(&arguments, &servers, &settings);
    let term = journal
        .begin_term(WriterId(1), TimestampNs(1))
        .expect("the term begins");
    println!("chunks  bytes/block  blocks/s    MB/s   P50 ms   P99 ms   max ms");
    for &chunks in &arguments.chunks {
        // The first tenth is warm-up: it prepares statements and extends files.
        let warmup_blocks = arguments.blocks / 10;
        let mut latencies = Vec::with_capacity(arguments.blocks);
        let transfers = (chunks * CHUNK_BYTES - 400) / TRANSFER_BYTES;
        let mut bytes = 0;
        for i in 0..warmup_blocks + arguments.blocks {
            let mut draft = make_draft(journal.head().height.0 + 1, transfers);
            bytes = draft.body_bytes();
            let started = Instant::now();
            journal.append(term, &mut draft).expect("the append succeeds");
            if i >= warmup_blocks {
                latencies.push(started.elapsed());
            }
        }
        print_results(chunks, bytes, latencies);
    }
}

fn print_results(chunks: usize, bytes: usize, mut latencies: Vec<Duration>) {
    let total: Duration = latencies.iter().sum();
    latencies.sort();
    let quantile_ms =
        |quantile: f64| latencies[((latencies.len() - 1) as f64 * quantile) as usize].as_secs_f64() * 1e3;
    let rate = latencies.len() as f64 / total.as_secs_f64();
    println!(
        "{chunks:>6}  {bytes:>11}  {rate:>8.0}  {:>6.1}  {:>7.3}  {:>7.3}  {:>7.3}",
        rate * bytes as f64 / 1e6,
        quantile_ms(0.5),
        quantile_ms(0.99),
        quantile_ms(1.0)
    );
}

fn print_conditions(arguments: &Arguments, servers: &Servers, settings: &[&str]) {
    let cpu_info = fs::read_to_string("/proc/cpuinfo").unwrap_or_default();
    let model = cpu_info.lines().find(|line| line.starts_with("model name"));
    let cores = cpu_info
        .lines()
        .filter(|line| line.starts_with("processor"))
        .count();
    println!(
        "machine: {cores} cores,{}",
        model.and_then(|line| line.split(':').nth(1)).unwrap_or(" ?")
    );
    println!(
        "command: append --servers {} --blocks {} --chunks {:?} (each block final before the next is sent)",
        arguments.servers, arguments.blocks, arguments.chunks
    );
    println!("server: {}", servers.primary.sql("select version()"));
    println!(
        "settings: 16 MiB WAL segments, {PREALLOCATED_SEGMENTS} of them recycled before, {}",
        settings.join(", ")
    );
    let names = servers.primary.sql("show synchronous_standby_names");
    println!("synchronous_standby_names = '{names}', synchronous_commit = on");
    let load = fs::read_to_string("/proc/loadavg").unwrap_or_default();
    println!("load before: {}", load.trim());
}

fn open_journal(servers: &Servers) -> PostgresJournal {
    let _ = servers.primary.sql("create database shanraq");
    let password = Password::from_file(&servers.password_file()).expect("the password file exists");
    let connect = ConnectOptions {
        password: Some(password),
        ..ConnectOptions::new("127.0.0.1", servers.primary.port, SUPERUSER)
    };
    migrate(&connect, None).expect("the migration succeeds");
    let names = servers.standbys.iter().map(|standby| standby.name.as_str());
    let durability = match servers.standbys.len() {
        0 => Durability::Local,
        _ => Durability::any_of(names),
    };
    let shard = ShardId(0);
    let keys = KeyRing::new(DataKey::new(KeyId(1), [42; 32]));
    let options = PostgresOptions {
        compresses: false,
        archives: None,
        connect,
        durability,
        shard,
    };
    PostgresJournal::open(options, keys).expect("the journal opens")
}

fn make_draft(height: u64, transfers: usize) -> Draft {
    let transfer = |i: u128| Transfer {
        id: TransferId((u128::from(height) << 64) + i),
        debit_account_id: AccountId(u128::MAX / 3 + i),
        credit_account_id: AccountId(u128::MAX / 5 + i),
        amount: Amount(10_000 + i),
        ledger: LedgerId(1),
        code: Code(700),
        ..Transfer::default()
    };
    let reply = TransferReply {
        result: CreateTransferResult::Created,
        timestamp: TimestampNs(0),
        debit: Balances::default(),
        credit: Balances::default(),
        reason: None,
    };
    let outcome = Outcome {
        transfers: vec![reply; transfers],
        ..Outcome::default()
    };
    let body = CommandBody::CreateTransfers(Events {
        events: (0..transfers as u128).map(transfer).collect(),
        metadata: Vec::new(),
    });
    let actor = ActorId(1);
    let mut draft = Draft::new();
    draft.push(
        TimestampNs(1_000_000 + height * 1_000_000),
        &Command { actor, body }.into(),
        &outcome,
    );
    draft
}

fn parse_arguments() -> Arguments {
    let mut arguments = Arguments {
        servers: 3,
        blocks: 4_000,
        chunks: vec![1, 4, 16],
        directory: None,
    };
    let mut words = std::env::args().skip(1);
    while let Some(option) = words.next() {
        let value = words.next().unwrap_or_else(|| panic!("{option} needs a value"));
        let number = || -> usize {
            value
                .parse()
                .unwrap_or_else(|_| panic!("{option} needs a number, not {value}"))
        };
        match option.as_str() {
            "--servers" => arguments.servers = number().max(1),
            "--blocks" => arguments.blocks = number().max(10),
            "--chunks" => {
                let sizes = value
                    .split(',')
                    .map(|it| it.parse().expect("--chunks needs numbers"));
                arguments.chunks = sizes.collect();
                assert!(
                    arguments.chunks.iter().all(|chunks| (1..=50).contains(chunks)),
                    "--chunks: 1 to 50"
                );
            }
            "--dir" => arguments.directory = Some(PathBuf::from(&value)),
            _ => panic!("unknown option {option}"),
        }
    }
    arguments
}
