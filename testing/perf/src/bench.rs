//! `cargo xtask bench`: checks Shanraq against its performance budgets, or compares it with a peer under the
//! same load.
//!
//! The two systems run one after the other. The peer is a tuned stored-procedure ledger on PostgreSQL
//! (`testing/perf/sql/ledger.sql`) with the same durability as Shanraq: each call returns only after its
//! fdatasync.

use crate::peer::{self, ACCOUNT_COUNT, Measurement, PeerLoad, measurement_from_report};
use crate::postgres::{self, DURABILITY_SETTINGS, tuned_settings};
use crate::{budget, cluster, page, replicated};
use anyhow::{Context, Result, ensure};
use clap::ValueEnum;
use serde_json::{Value, json};
use std::path::{Path, PathBuf};
use tooling::binary;
use tooling::machine::Machine;
use tooling::process::{capture, format_command};

/// A `shanraq tools bench` workload that creates the same transfers as the peer.
struct Workload {
    name: &'static str,
    /// The description shown in the results.
    description: &'static str,
    /// The multiple of the peer's transfer count that makes both runs take about equally long.
    multiplier: u64,
}

/// First a like-for-like comparison, then the client library batching many concurrent calls.
const SHANRAQ_WORKLOADS: &[Workload] = &[
    Workload {
        name: "unary",
        description: "one gRPC call per transfer, 64 connections",
        multiplier: 4,
    },
    Workload {
        name: "calls",
        description: "one client call per transfer, 1,024 callers",
        multiplier: 20,
    },
];

/// Benchmark options.
#[derive(clap::Args)]
#[command(group = clap::ArgGroup::new("against").required(true))]
pub struct Options {
    /// The system to measure Shanraq against.
    #[arg(long, value_enum, group = "against")]
    peer: Option<Peer>,
    /// Check every workload against its limits in benchmarks/budgets.toml. Exits with code 1 if a limit is
    /// violated.
    #[arg(long, group = "against")]
    budget: bool,
    /// Run Shanraq and the peer on three PostgreSQL servers. Each commit must be flushed by the primary and
    /// one standby.
    #[arg(long, group = "against")]
    replicated: bool,
    /// Measure the cluster of `shanraq cluster up --tls` through HAProxy, with the CPU time of each process. Requires root.
    #[arg(long, group = "against", conflicts_with_all = ["only", "transfers", "clients", "dir", "settings"])]
    cluster: bool,
    #[command(flatten)]
    pub cluster_options: cluster::ClusterOptions,
    /// Take every generated figure of docs/reference/benchmarks.md in one run, and write the page. Requires root.
    #[arg(long, group = "against", conflicts_with_all = ["only", "transfers", "clients", "seed", "settings", "json"])]
    page: bool,
    #[command(flatten)]
    page_options: page::PageOptions,
    /// Run only this workload or its budgets. May be repeated.
    #[arg(long, value_name = "WORKLOAD", conflicts_with = "peer")]
    only: Vec<String>,
    /// Number of transfers for the peer. Shanraq creates several times as many, so that the runs take about
    /// equally long.
    #[arg(long, default_value_t = 100_000, value_parser = clap::value_parser!(u64).range(1..), conflicts_with = "budget")]
    transfers: u64,
    /// Number of connections to the peer. Each has one call in flight at a time.
    #[arg(long, default_value_t = 64, value_parser = clap::value_parser!(u64).range(1..=1_000), conflicts_with = "budget")]
    clients: u64,
    /// Seed for the load.
    #[arg(long, default_value_t = 1)]
    seed: u64,
    /// Directory on a real disk for both systems' files. A temporary subdirectory is created and removed.
    #[arg(long, default_value = "/var/tmp")]
    dir: PathBuf,
    /// Add or override a PostgreSQL setting of the peer, as `NAME=VALUE`. May be repeated.
    #[arg(long = "set", value_name = "NAME=VALUE", value_parser = parse_setting, conflicts_with = "budget")]
    settings: Vec<(String, String)>,
    /// Measure only the peer.
    #[arg(long, requires = "peer")]
    peer_only: bool,
    /// Print one JSON object and nothing else.
    #[arg(long)]
    json: bool,
}

impl Options {
    /// Whether `--only` selects this workload.
    pub fn is_selected(&self, name: &str) -> bool {
        self.only.is_empty() || self.only.iter().any(|only| only == name)
    }

    /// The load for the peer.
    pub fn peer_load(&self) -> PeerLoad {
        PeerLoad {
            transfers: self.transfers,
            clients: self.clients,
            seed: self.seed,
        }
    }

    /// Additional PostgreSQL settings.
    pub fn settings(&self) -> &[(String, String)] {
        &self.settings
    }

    /// Whether to print the results as JSON.
    pub fn is_json(&self) -> bool {
        self.json
    }
}

/// The supported peers.
#[derive(Clone, Copy, ValueEnum)]
enum Peer {
    /// A stored-procedure ledger on PostgreSQL, with one transaction per call.
    Postgres,
}

fn parse_setting(text: &str) -> Result<(String, String), String> {
    let (name, value) = text.split_once('=').ok_or("expected NAME=VALUE")?;
    if DURABILITY_SETTINGS.contains(&name) {
        return Err(format!(
            "{name} cannot be changed, because both systems must acknowledge only durable writes"
        ));
    }
    Ok((name.to_owned(), value.to_owned()))
}

/// Runs the selected benchmark.
pub fn run(options: &Options) -> Result<()> {
    if options.cluster {
        return cluster::run(
            &options.cluster_options,
            &binary::candidate()?,
            options.seed,
            options.json,
        );
    }
    let folder = tempfile::Builder::new()
        .prefix("shanraq-bench-")
        .tempdir_in(&options.dir)?;
    let machine = Machine::detect(folder.path())?;
    let on_disk = machine.file_system != "tmpfs";
    ensure!(
        on_disk,
        "{} is a tmpfs, not a disk; choose another directory with --dir",
        options.dir.display()
    );
    match options.peer {
        Some(Peer::Postgres) => compare_with_postgres(options, folder.path(), &machine),
        None if options.page => page::run(&options.page_options, folder.path(), &machine),
        None if options.replicated => replicated::run(options, folder.path(), &machine),
        None => {
            if !options.json {
                println!("machine   {machine}");
            }
            budget::run(&options.only, folder.path(), options.seed, options.json)
        }
    }
}

/// Runs both sides and prints the comparison.
fn compare_with_postgres(options: &Options, folder: &Path, machine: &Machine) -> Result<()> {
    // Build first, so that compilation does not disturb the measurements.
    let binary = if options.peer_only {
        None
    } else {
        Some(binary::candidate()?)
    };
    let settings = tuned_settings(machine.memory_mib, &options.settings);
    if !options.json {
        print_header(options, machine, &settings);
    }
    let (version, peer) = run_postgres(options, folder, &settings)?;
    let mut runs = Vec::new();
    if let Some(binary) = &binary {
        for workload in SHANRAQ_WORKLOADS {
            runs.push(run_shanraq(options, binary, folder, workload)?);
        }
    }
    if options.json {
        let settings: serde_json::Map<String, Value> = settings
            .iter()
            .map(|(name, value)| (name.clone(), json!(value)))
            .collect();
        let workloads: Vec<Value> = runs
            .iter()
            .map(|run| {
                json!({
                    "workload": run.workload.name, "load": run.workload.description, "figures": run.measurement,
                    "ratio": run.measurement.per_second / peer.per_second, "report": run.report,
                })
            })
            .collect();
        let report = json!({
            "machine": machine,
            "command": command_line(),
            "load": {"transfers": options.transfers, "clients": options.clients, "accounts": ACCOUNT_COUNT, "seed": options.seed},
            "postgres": {"version": version, "settings": settings, "figures": peer},
            "shanraq": workloads,
        });
        println!("{}", serde_json::to_string_pretty(&report)?);
    } else {
        print_table(&version, options, &peer, &runs);
    }
    Ok(())
}

fn print_header(options: &Options, machine: &Machine, settings: &[(String, String)]) {
    println!("machine   {machine}");
    println!("command   {}", command_line());
    let Options {
        transfers,
        clients,
        seed,
        ..
    } = options;
    println!(
        "load      {transfers} transfers between {ACCOUNT_COUNT} accounts, {clients} connections to the peer, seed {seed}"
    );
    for (number, line) in settings.chunks(4).enumerate() {
        let line: Vec<String> = line
            .iter()
            .map(|(name, value)| format!("{name}={value}"))
            .collect();
        println!(
            "{:<9} {}",
            if number == 0 { "settings" } else { "" },
            line.join("  ")
        );
    }
}

fn print_table(version: &str, options: &Options, peer: &Measurement, runs: &[WorkloadResult]) {
    let print_row = |name: &str, measurement: &Measurement, ratio: f64| {
        println!(
            "{name:<60} {:>11.0} {:>8.2} {:>8.2} {:>8.2} {ratio:>7.1}",
            measurement.per_second, measurement.p50_ms, measurement.p99_ms, measurement.max_ms
        );
    };
    println!();
    println!(
        "{:<60} {:>11} {:>8} {:>8} {:>8} {:>7}",
        "", "transfers/s", "p50 ms", "p99 ms", "max ms", "ratio"
    );
    let version_number = version.split_whitespace().nth(2).unwrap_or(version);
    print_row(
        &format!(
            "stored procedures, PostgreSQL {version_number}, {} connections",
            options.clients
        ),
        peer,
        1.0,
    );
    for run in runs {
        print_row(
            &format!("shanraq, {}", run.workload.description),
            &run.measurement,
            run.measurement.per_second / peer.per_second,
        );
    }
}

fn run_postgres(
    options: &Options,
    folder: &Path,
    settings: &[(String, String)],
) -> Result<(String, Measurement)> {
    let servers = postgres::start(folder, settings, 0)?;
    let version = format!(
        "postgres (PostgreSQL) {}",
        servers.primary.sql("show server_version")
    );
    Ok((version, peer::measure(&servers, options.peer_load())?))
}

/// Makes the directory traversable for the user `postgres`.
pub fn make_traversable(folder: &Path) -> Result<()> {
    use std::os::unix::fs::PermissionsExt;
    Ok(std::fs::set_permissions(
        folder,
        std::fs::Permissions::from_mode(0o755),
    )?)
}

pub fn command_line() -> String {
    let arguments: Vec<String> = std::env::args().skip(1).collect();
    format!("cargo xtask {}", arguments.join(" "))
}

/// The results of one Shanraq workload.
struct WorkloadResult {
    workload: &'static Workload,
    measurement: Measurement,
    report: Value,
}

fn run_shanraq(
    options: &Options,
    binary: &Path,
    folder: &Path,
    workload: &'static Workload,
) -> Result<WorkloadResult> {
    let mut bench = binary::isolated(binary);
    bench
        .args([
            "tools",
            "bench",
            "--json",
            "--workload",
            workload.name,
            "--directory",
        ])
        .arg(folder);
    let transfers = options.transfers * workload.multiplier;
    bench
        .arg(format!("--transfers={transfers}"))
        .arg(format!("--seed={}", options.seed));
    let output = capture(&mut bench)?;
    let report: Value = serde_json::from_str(&output)
        .with_context(|| format!("`{}` printed no JSON", format_command(&bench)))?;
    let measurement = measurement_from_report(&report).with_context(|| {
        format!(
            "the report of `{}` is missing metrics:\n{output}",
            format_command(&bench)
        )
    })?;
    ensure!(
        report["errors"] == 0,
        "`{}` reports errors:\n{output}",
        format_command(&bench)
    );
    Ok(WorkloadResult {
        workload,
        measurement,
        report,
    })
}
