//! `cargo xtask bench --replicated`: measures Shanraq on three PostgreSQL servers, and then the peer on an
//! identical setup.
//!
//! Each workload gets its own journal. The load and all servers share this machine.

use crate::bench::{Options, command_line, make_traversable};
use crate::peer::{self, Measurement, measurement_from_report};
use crate::postgres::{self, tuned_settings};
use anyhow::{Context, Result, ensure};
use serde_json::{Value, json};
use std::path::{Path, PathBuf};
use tooling::kernel::KernelTuning;
use tooling::machine::Machine;
use tooling::postgres::Servers;
use tooling::process::{capture, format_command};

/// The standbys' application names.
const STANDBYS: &[&str] = &["pg2", "pg3"];
/// The number of WAL segments created before measuring.
const RECYCLED_SEGMENTS: u32 = 32;
/// The workloads in run order. The peer is compared with the first.
const WORKLOADS: &[&str] = &["batch", "single", "open-100k"];

/// Runs the benchmark and prints the results.
pub fn run(options: &Options, folder: &Path, machine: &Machine) -> Result<()> {
    let binary = tooling::binary::candidate()?;
    make_traversable(folder)?;
    let kernel_tuning = KernelTuning::apply()?;
    // Three servers share the memory.
    let settings = tuned_settings(machine.memory_mib / 3, options.settings());
    if !options.is_json() {
        println!("machine   {machine}\ncommand   {}", command_line());
        println!("durable   flushed by the primary and one of two standbys before the response");
        println!("kernel    {}", kernel_tuning.describe());
    }
    let mut runs = Vec::new();
    for workload in WORKLOADS.iter().filter(|name| options.is_selected(name)) {
        let report = measure(options, &binary, &folder.join(workload), workload, &settings)?;
        let measurement = measurement_from_report(&report)
            .with_context(|| format!("the report of {workload} is missing metrics: {report}"))?;
        if !options.is_json() {
            print_line(workload, &measurement);
        }
        runs.push((*workload, measurement, report));
    }
    let peer = match options.is_selected("peer") {
        true => Some(measure_peer(options, &folder.join("peer"), &settings)?),
        false => None,
    };
    let batch = runs.iter().find(|(name, ..)| *name == "batch");
    let ratio = batch
        .zip(peer.as_ref())
        .map(|((_, batch_run, _), peer)| batch_run.per_second / peer.per_second);
    if options.is_json() {
        let workloads: Vec<Value> = runs.into_iter().map(|(.., report)| report).collect();
        let report = json!({
            "machine": machine, "command": command_line(), "settings": settings, "shanraq": workloads,
            "peer": peer, "batch_to_peer": ratio, "kernel": kernel_tuning.describe(),
        });
        println!("{}", serde_json::to_string_pretty(&report)?);
    } else {
        if let Some(peer) = &peer {
            print_line("stored procedures", peer);
        }
        if let Some(ratio) = ratio {
            println!("batch has {ratio:.0} times the throughput of the stored procedures");
        }
    }
    Ok(())
}

/// An empty journal on three tuned servers, which stop when it is dropped.
pub struct Journal {
    pub node_config: PathBuf,
    _servers: Servers,
    _kernel_tuning: KernelTuning,
}

impl Journal {
    /// `binary` creates the schema.
    pub fn start(binary: &Path, folder: &Path) -> Result<Self> {
        make_traversable(folder)?;
        let kernel_tuning = KernelTuning::apply()?;
        let settings = tuned_settings(Machine::detect(folder)?.memory_mib / 3, &[]);
        let servers = postgres::start(&folder.join("servers"), &settings, STANDBYS.len())?;
        let node_config = configure_journal(binary, folder, &servers)?;
        servers.recycle_wal(RECYCLED_SEGMENTS);
        Ok(Self {
            node_config,
            _servers: servers,
            _kernel_tuning: kernel_tuning,
        })
    }
}

fn print_line(name: &str, measurement: &Measurement) {
    println!(
        "{name:<18} {:>9.0} transfers/s   P50 {:>7.2} ms   P99 {:>7.2} ms   max {:>8.2} ms",
        measurement.per_second, measurement.p50_ms, measurement.p99_ms, measurement.max_ms
    );
}

fn measure(
    options: &Options,
    binary: &Path,
    folder: &Path,
    workload: &str,
    settings: &[(String, String)],
) -> Result<Value> {
    let servers = postgres::start(folder, settings, STANDBYS.len())?;
    let config = configure_journal(binary, folder, &servers)?;
    servers.recycle_wal(RECYCLED_SEGMENTS);
    let mut bench = tooling::binary::isolated(binary);
    bench.args(["tools", "bench", "--json", "--workload", workload, "--directory"]);
    bench.arg(folder).arg("--config").arg(&config);
    bench.arg(format!("--seed={}", options.peer_load().seed));
    let output = capture(&mut bench)?;
    let report: Value = serde_json::from_str(&output)
        .with_context(|| format!("`{}` printed no JSON", format_command(&bench)))?;
    ensure!(
        report["errors"] == 0,
        "`{}` reports errors:\n{output}",
        format_command(&bench)
    );
    Ok(report)
}

fn measure_peer(options: &Options, folder: &Path, settings: &[(String, String)]) -> Result<Measurement> {
    let servers = postgres::start(folder, settings, STANDBYS.len())?;
    servers.recycle_wal(RECYCLED_SEGMENTS);
    peer::measure(&servers, options.peer_load())
}

/// Creates the journal's schema, and returns the path of a node configuration that uses it.
fn configure_journal(binary: &Path, folder: &Path, servers: &Servers) -> Result<PathBuf> {
    let port = servers.primary.port;
    peer::sql(servers, "create database shanraq")?;
    let mut migrate = tooling::binary::isolated(binary);
    migrate.args(["node", "journal", "migrate", "--url"]);
    migrate.arg(format!("postgresql://postgres@127.0.0.1:{port}/shanraq"));
    capture(&mut migrate)?;
    peer::sql(servers, "create role bench_writer login in role shanraq_writer")?;
    let names: Vec<String> = STANDBYS.iter().map(|name| format!("{name:?}")).collect();
    let text = format!(
        "[node]\nkey_file = {:?}\n\n[journal.postgres]\nhosts = [\"127.0.0.1:{port}\"]\nuser = \"bench_writer\"\ndurability = \"standbys\"\nstandbys = [{}]\n",
        folder.join("keys"),
        names.join(", ")
    );
    let path = folder.join("node.toml");
    std::fs::write(&path, text)?;
    Ok(path)
}
