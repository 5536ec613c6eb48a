//! `shanraq tools bench`: reproducible benchmarks. This module defines the workloads and the report.
//!
//! Unless noted otherwise, a workload drives a real server process over loopback. Every report includes the
//! machine, the command line and the seed.
//!
//! # File map
//!
//! - Closed loops: `workloads.rs`. Offered loads: `open_loop.rs`. Their traffic: `traffic.rs`.
//! - Real payments: `real_payments.rs`. Long histories: `large_history.rs`. Shards: `shards/`.

#[macro_use]
extern crate logs;

mod control_overhead;
mod cpu_quota;
mod engine;
mod financial_reports;
mod flood;
mod floor;
mod histogram;
mod instructions;
mod kernel_counters;
mod large_history;
mod monitoring_overhead;
mod open_loop;
mod parties;
mod payments;
mod reads;
mod real_payments;
mod reconnect;
mod rounds;
mod shards;
mod single_requests;
mod stalls;
mod stream;
mod target;
mod tls_overhead;
mod traffic;
mod workloads;

use anyhow::{Result, ensure};
use clap::{Args, ValueEnum};
use control_overhead::{LimitMode, PrivacyMode};
use histogram::Percentiles;
use monitoring_overhead::MonitoringMode;
use serde::Serialize;
use std::path::PathBuf;
use traffic::{AccountDistribution, IdOrder, TrafficGenerator};

/// Run a benchmark on this machine.
#[derive(Clone, Debug, Args)]
pub struct BenchArgs {
    /// Workload to run.
    #[arg(long, value_enum)]
    pub workload: Workload,
    /// Address (host:port or URL) of a running server. By default, a server is started in a temporary directory.
    #[arg(long)]
    pub address: Option<String>,
    /// File with an API key for the server at `--address`.
    #[arg(long, requires = "address")]
    pub key_file: Option<PathBuf>,
    /// Connect to `--address` with TLS, and trust the CAs in this PEM file.
    #[arg(long, requires = "address")]
    pub ca_file: Option<PathBuf>,
    /// Configuration file for the benchmark's server, e.g. for a PostgreSQL journal (use a fresh database for
    /// each run).
    #[arg(long, conflicts_with = "address")]
    pub config: Option<PathBuf>,
    /// Run the server from this binary, such as that of another version. Default: this one.
    #[arg(long, conflicts_with = "address")]
    pub server: Option<PathBuf>,
    /// Parent of the temporary directory. Must be on the disk you want to measure.
    #[arg(long)]
    pub directory: Option<PathBuf>,
    /// Whether the benchmark's own server uses TLS, a key and ten policies.
    #[arg(long, value_enum, default_value_t = TlsMode::Off, conflicts_with = "address")]
    pub tls: TlsMode,
    /// Whether the benchmark's server is monitored. By default, it runs like a manually started server.
    #[arg(long, value_enum, conflicts_with_all = ["address", "config", "tls"])]
    pub monitoring: Option<MonitoringMode>,
    /// Whether the accounts have limits. By default, they have none.
    #[arg(long, value_enum, conflicts_with = "address")]
    pub limits: Option<LimitMode>,
    /// Give every account `debits_must_not_exceed_credits` and an overdraft limit, which it draws on but never reaches.
    #[arg(long, conflicts_with_all = ["address", "accounts"])]
    pub overdrafts: bool,
    /// Gives each transfer of `batch` about 100 bytes of metadata, and chooses how that is encrypted.
    #[arg(long, value_enum, conflicts_with = "limits")]
    pub privacy: Option<PrivacyMode>,
    /// Send `batch` or `batch-random` as payments with names and outside account numbers, with sanctions screening,
    /// transaction monitoring and privacy on.
    #[arg(long, conflicts_with_all = ["address", "privacy"])]
    pub named_payments: bool,
    /// Turn on TLS, a key, ten policies, limits, the audit trail and an archive on the same disk. For `batch` and
    /// `batch-random`, this includes `--named-payments`.
    #[arg(long, conflicts_with_all = ["address", "config", "tls", "monitoring", "limits"])]
    pub all_controls: bool,
    /// Count the server's system calls with `perf`, which slows them down. Usually requires root.
    #[arg(long, conflicts_with = "address")]
    pub system_calls: bool,
    /// Count the server's instructions with Valgrind's Callgrind, which slows it down about fifty times. With a file, the
    /// profile is kept in it.
    #[arg(long, value_name = "FILE", num_args = 0..=1, conflicts_with_all = ["address", "system_calls", "floor"])]
    pub instructions: Option<Option<PathBuf>>,
    /// Alternate `open-100k` with a server that only appends and responds, three runs each, and compare their latency.
    #[arg(long, conflicts_with_all = ["address", "config", "tls", "monitoring", "limits", "privacy", "all_controls"])]
    pub floor: bool,
    /// Run the server of `--floor`, with this many microseconds of CPU time per transfer.
    #[arg(long, hide = true)]
    serve_floor: Option<f64>,
    /// Separates this run's ids from those of earlier runs on the same ledger.
    #[arg(skip)]
    id_offset: u64,
    /// For the report: when the server responds to a write.
    #[arg(skip)]
    pub durability: String,
    /// Random seed. The same seed generates the same traffic. With `--address`, the ids are new in each run, except in
    /// `payments`.
    #[arg(long, default_value_t = 1)]
    pub seed: u64,
    /// Number of transfers in fixed-size workloads. The default depends on the workload.
    #[arg(long, value_parser = clap::value_parser!(u64).range(1..))]
    pub transfers: Option<u64>,
    /// Seconds of offered load, in open-loop workloads.
    #[arg(long, default_value_t = 60, value_parser = clap::value_parser!(u64).range(1..))]
    pub seconds: u64,
    /// Transfers offered per second, in `open-100k`, `two-phase` and `balance`.
    #[arg(long, default_value_t = 100_000, value_parser = clap::value_parser!(u64).range(100..=100_000_000))]
    pub rate: u64,
    /// Requests offered per second, in `rest`, `unary` and `real-payments`. Default: as many as the server handles.
    #[arg(long, value_parser = clap::value_parser!(u64).range(1..))]
    pub request_rate: Option<u64>,
    /// Number of accounts in `payments` (default: 10,000) and `real-payments` (default: 1,000,000).
    #[arg(long, value_parser = clap::value_parser!(u64).range(200..=1_000_000_000))]
    pub accounts: Option<u64>,
    /// Transfers per request in `payments`. Default: 8,190. Smaller requests are sent one at a time. In `real-payments`,
    /// the default is 100.
    #[arg(long, value_parser = clap::value_parser!(u64).range(1..=8_190))]
    pub request_transfers: Option<u64>,
    /// Percentage of `payments` that carry names and an outside account number. Default: 0.
    #[arg(long, value_parser = clap::value_parser!(u64).range(0..=100))]
    pub named_percent: Option<u64>,
    #[command(flatten)]
    real_payments: real_payments::RealPaymentArgs,
    /// Print one JSON object on stdout and nothing else.
    #[arg(long)]
    pub json: bool,
}

impl BenchArgs {
    fn traffic(&self, stream: u64, distribution: AccountDistribution, id_order: IdOrder) -> TrafficGenerator {
        TrafficGenerator::new(self.seed, stream, distribution, id_order).with_id_offset(self.id_offset)
    }

    fn has_real_payments(&self) -> bool {
        matches!(self.workload, Workload::RealPayments | Workload::ShardPayments)
    }

    fn has_privacy(&self) -> bool {
        self.privacy
            .map_or(self.named_payments || self.has_real_payments(), |mode| {
                mode == PrivacyMode::On
            })
    }
}

/// Whether the benchmark uses TLS and authentication.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub enum TlsMode {
    /// Without TLS or authentication.
    Off,
    /// With TLS, a key and ten policies.
    On,
    /// Alternate between off and on, three runs each, and report the overhead.
    Turns,
}

/// The benchmark workloads, described in docs/reference/benchmarks.md.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub enum Workload {
    /// Batches of 8,190 over 10,000 accounts, until all are durable and indexed.
    Batch,
    /// Like batch, with random ids.
    BatchRandom,
    /// Like batch, with every transfer touching the same account.
    Hot,
    /// 100,000 transfers per second, offered in requests of 32 from 64 streams.
    #[value(name = "open-100k")]
    Open100k,
    /// Like open-100k, with pending transfers that are then posted or voided.
    TwoPhase,
    /// Linearizable balance reads during open-100k.
    Balance,
    /// One transfer per call, 1,024 concurrent calls through the client library.
    Calls,
    /// One client, one transfer per call.
    Single,
    /// One transfer per call while another key floods the same ledger, compared with flooding a separate
    /// ledger.
    Flood,
    /// gRPC unary calls of one transfer from 64 connections.
    Unary,
    /// REST requests of one transfer from 64 HTTP/1.1 connections.
    Rest,
    /// Throughput at the first and the 20-millionth transfer, random ids.
    Growth,
    /// Memory used by accounts and history.
    Memory,
    /// Time until a killed server with 10 million transfers serves requests again.
    Restart,
    /// An account's 100 newest transfers and point-in-time balances, at 10 million transfers.
    History,
    /// Trial balance and a year's entries of an account at 10 million transfers.
    Report,
    /// Every read operation of the REST API at 10 million transfers.
    Reads,
    /// The first page of each financial report at 10 million transfers and 100,000 accounts.
    FinancialReports,
    /// The ledger state machine only, on one core, without a server.
    Engine,
    /// One shard against four, each with the same CPU quota, and the latency across shards. Requires root.
    Shards,
    /// Like shards, with real payments, a quarter of them to random customers. `--transfers` counts those of each shard in each pass.
    ShardPayments,
    /// Customers' payments with random ids. With `--address`, each run with a new seed adds to the same ledger.
    Payments,
    /// Payments with names, numbers and references, with every control on. With `--address`, it changes that ledger's
    /// limits, privacy, sanctions lists, screened fields and monitoring rules.
    RealPayments,
}

/// Results common to all workloads. Workload-specific results are in `extra`.
#[derive(Debug, Serialize)]
pub struct BenchReport {
    /// The workload's name.
    pub workload: String,
    /// Transfers completed during the measurement.
    pub transfers: u64,
    /// Throughput during the measurement.
    pub transfers_per_second: f64,
    /// Request latency as seen by the client.
    #[serde(flatten)]
    pub latency: Percentiles,
    /// Server CPU seconds per million transfers.
    pub cpu_seconds_per_million: f64,
    /// Client CPU seconds per million transfers.
    pub client_cpu_seconds_per_million: f64,
    /// The server's resident memory at the end of the run.
    pub resident_bytes: u64,
    /// Disk space per transfer, including preallocated segments.
    pub disk_bytes_per_transfer: f64,
    /// The durability guarantee at the time of each response.
    pub durability: String,
    /// The number of unexpected responses.
    pub errors: u64,
    /// One of the unexpected responses.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub error_example: Option<String>,
    /// The seed that reproduces this traffic.
    pub seed: u64,
    /// The machine that ran the benchmark.
    pub machine: Machine,
    /// The command line that reproduces this run.
    pub command: String,
    /// Workload-specific results.
    #[serde(flatten)]
    pub extra: serde_json::Map<String, serde_json::Value>,
}

/// The machine that was measured.
#[derive(Debug, Serialize)]
pub struct Machine {
    /// CPU model name.
    pub processor: String,
    /// Cores that this process may use.
    pub cores: usize,
    /// Total memory.
    pub memory_bytes: u64,
    /// Kernel release.
    pub kernel: String,
}

impl Machine {
    fn detect() -> Self {
        let read = |path| std::fs::read_to_string(path).unwrap_or_default();
        let field = |text: &str, name: &str| {
            let line = text
                .lines()
                .find(|line| line.starts_with(name))
                .unwrap_or_default();
            line.split_once(':')
                .map_or_else(String::new, |(_, value)| value.trim().to_owned())
        };
        let memory_total = field(&read("/proc/meminfo"), "MemTotal");
        let kilobytes = memory_total.split(' ').next().and_then(|n| n.parse::<u64>().ok());
        Self {
            processor: field(&read("/proc/cpuinfo"), "model name"),
            cores: std::thread::available_parallelism().map_or(1, usize::from),
            memory_bytes: kilobytes.unwrap_or(0) * 1_024,
            kernel: read("/proc/sys/kernel/osrelease").trim().to_owned(),
        }
    }
}

/// Runs a workload and prints its report. Returns false if there were errors.
pub fn run(args: &BenchArgs) -> Result<bool> {
    let runtime = tokio::runtime::Builder::new_multi_thread()
        .worker_threads(1)
        .thread_name("load")
        .on_thread_start(|| node::Priority::Critical.apply())
        .enable_all()
        .build()?;
    if let Some(cpu_us_per_transfer) = args.serve_floor {
        runtime.block_on(floor::serve(args, cpu_us_per_transfer))?;
        return Ok(true);
    }
    let mut args = args.clone();
    if args.address.is_some() {
        args.id_offset = u64::try_from(std::time::UNIX_EPOCH.elapsed()?.as_nanos())?;
    }
    ensure!(
        args.request_rate.is_none()
            || matches!(
                args.workload,
                Workload::Rest | Workload::Unary | Workload::RealPayments
            ),
        "--request-rate needs --workload rest, unary or real-payments"
    );
    let supports_names = matches!(args.workload, Workload::Batch | Workload::BatchRandom);
    ensure!(
        supports_names || !args.named_payments,
        "--named-payments needs --workload batch or batch-random"
    );
    ensure!(
        supports_names || !args.overdrafts,
        "--overdrafts needs --workload batch or batch-random"
    );
    let is_real = args.has_real_payments();
    let own_flags = args.real_payments.flags();
    ensure!(
        is_real || own_flags.is_empty(),
        "{} needs --workload real-payments",
        own_flags.trim()
    );
    ensure!(
        !is_real || args.tls != TlsMode::Turns && args.limits != Some(LimitMode::Turns) && args.has_privacy(),
        "real-payments has every control on; omit --tls, --limits and --privacy"
    );
    args.all_controls |= is_real;
    for (flag, value) in payments::options(&args) {
        ensure!(
            value.is_none() || args.workload == Workload::Payments || is_real && flag != "--named-percent",
            "{flag} needs --workload payments"
        );
    }
    if args.all_controls {
        args.named_payments = supports_names;
        (args.tls, args.limits) = (TlsMode::On, Some(LimitMode::On));
    }
    let args = &args;
    let report = match (args.tls, args.monitoring) {
        (TlsMode::Turns, _) => runtime.block_on(tls_overhead::compare(args))?,
        (_, Some(MonitoringMode::Turns)) => runtime.block_on(monitoring_overhead::compare(args))?,
        _ if args.limits == Some(LimitMode::Turns) || args.privacy == Some(PrivacyMode::Turns) => {
            runtime.block_on(control_overhead::compare(args))?
        }
        _ if args.floor => runtime.block_on(floor::compare(args))?,
        _ => runtime.block_on(workloads::run(args))?,
    };
    if args.json {
        println!("{}", serde_json::to_string(&report)?);
    } else {
        print_table(&report)?;
    }
    Ok(report.errors == 0)
}

fn print_table(report: &BenchReport) -> Result<()> {
    let serde_json::Value::Object(fields) = serde_json::to_value(report)? else {
        unreachable!("a report is an object")
    };
    for (name, value) in fields {
        match value {
            serde_json::Value::Object(inner) => {
                for (inner_name, value) in inner {
                    println!("{:<34} {value}", format!("{name}.{inner_name}"));
                }
            }
            serde_json::Value::Number(number) if number.is_f64() => {
                println!("{name:<34} {:.2}", number.as_f64().unwrap_or_default());
            }
            value => println!("{name:<34} {value}"),
        }
    }
    Ok(())
}
