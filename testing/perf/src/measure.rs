//! `cargo xtask measure`: runs the long cluster measurements in sequence.
//! Also implements the standby catch-up benchmark.
//!
//! Each part is an ordinary command whose output is saved in its own file. A failing part does not stop the
//! others.

use anyhow::{Context, Result, ensure};
use serde_json::Value;
use std::fs::{self, File};
use std::path::Path;
use std::process::Stdio;
use std::time::{Duration, Instant};
use tooling::binary;
use tooling::cluster::Cluster;
use tooling::process::{format_command, run, target_folder};

/// The name and `cargo xtask` arguments of each part.
const PARTS: &[(&str, &[&str])] = &[
    // The in-memory engine alone. If it is slow, the machine is slow and the other results mean little.
    ("machine", &["tools", "bench", "--budget", "--only=engine"]),
    ("cluster", &["tools", "bench", "--cluster", "--operations"]),
    ("replicated", &["tools", "bench", "--replicated"]),
    (
        "sentinel-off",
        &[
            "campaign",
            "--release",
            "--no-sentinel",
            "--faults=host-refusing,host-silent",
            "--rounds=4",
        ],
    ),
    ("catch-up", &["catch-up"]),
    (
        "campaign",
        &["campaign", "--release", "--think-ms=40", "--rounds=432"],
    ),
    (
        "hour",
        &[
            "campaign",
            "--release",
            "--faults=busy-and-far",
            "--hold-minutes=60",
        ],
    ),
];
/// The number of transfers that the standby misses.
const MISSED_TRANSFERS: &str = "5000000";
/// The user `postgres` must be able to access this directory.
const CATCH_UP_DIRECTORY: &str = "/var/lib/shanraq/catch-up";
const CATCH_UP_TIMEOUT: Duration = Duration::from_secs(600);

/// Selects the parts to measure.
#[derive(clap::Args)]
pub struct Options {
    /// Run only this part: machine, cluster, replicated, sentinel-off, catch-up, campaign or hour. May be repeated.
    /// All parts together take about three hours.
    #[arg(long, value_name = "PART", value_parser = clap::builder::PossibleValuesParser::new(PARTS.iter().map(|part| part.0)))]
    only: Vec<String>,
}

/// Runs the selected parts in order, and reports the failed ones at the end.
pub fn measure(options: &Options) -> Result<()> {
    let folder = target_folder().join("measure");
    fs::create_dir_all(&folder)?;
    let is_selected =
        |part: &&(&str, &[&str])| options.only.is_empty() || options.only.iter().any(|it| it == part.0);
    let report = target_folder().join("campaign/report.json");
    let mut failed = Vec::new();
    for (name, arguments) in PARTS.iter().filter(is_selected) {
        let saved_report = folder.join(format!("{name}.json"));
        for stale in [&report, &saved_report]
            .into_iter()
            .filter(|stale| stale.exists())
        {
            // Remove stale reports, so that they are not mistaken for this run's.
            fs::remove_file(stale)?;
        }
        let path = folder.join(format!("{name}.log"));
        let log = File::create(&path).with_context(|| format!("cannot write {}", path.display()))?;
        let mut command = binary::xtask();
        command.args(*arguments).stdin(Stdio::null());
        command.stdout(log.try_clone()?).stderr(log);
        println!("{} > {}", format_command(&command), path.display());
        let started = Instant::now();
        let status = command.status()?;
        println!("    {status} after {} s", started.elapsed().as_secs());
        if !status.success() {
            failed.push(*name);
        }
        if report.exists() {
            fs::rename(&report, &saved_report)?;
        }
    }
    ensure!(failed.is_empty(), "{} failed", failed.join(", "));
    Ok(())
}

/// Measures how long a host's node and PostgreSQL take to catch up after missing `MISSED_TRANSFERS`
/// transfers.
pub fn catch_up() -> Result<()> {
    let shanraq = binary::candidate()?;
    let cluster = Cluster::new(&shanraq, Path::new(CATCH_UP_DIRECTORY));
    ensure!(
        !Path::new(CATCH_UP_DIRECTORY).exists(),
        "{CATCH_UP_DIRECTORY} already exists; remove it first"
    );
    cluster.up("")?;
    let result = measure_catch_up(&cluster);
    cluster.down()?;
    fs::remove_dir_all(CATCH_UP_DIRECTORY)?;
    println!("caught up after {:.1} s", result?.as_secs_f64());
    Ok(())
}

fn measure_catch_up(cluster: &Cluster) -> Result<Duration> {
    let status = cluster.wait_until_healthy(CATCH_UP_TIMEOUT)?;
    let hosts = status["hosts"].as_array().context("the status has no hosts")?;
    let is_leader = |name: &Value| *name == status["writer"] || *name == status["primary"];
    let standby = hosts.iter().find(|host| !is_leader(&host["name"]));
    let standby = standby
        .and_then(|host| host["name"].as_str())
        .context("the cluster has no standby host")?;
    let writer = hosts.iter().find(|host| host["name"] == status["writer"]);
    let writer = writer
        .and_then(|host| host["address"].as_str())
        .context("the cluster has no writer")?;
    let processes = ["node", "postgres"].map(|process| format!("{standby}/{process}"));
    for process in &processes {
        cluster.run(&format!("stop {process}"))?;
    }
    let address = format!("{writer}:7400");
    let bench_args = [
        "tools",
        "bench",
        "--workload=batch",
        "--transfers",
        MISSED_TRANSFERS,
        "--address",
        &address,
    ];
    run(cluster.as_administrator().args(bench_args))?;
    let started = Instant::now();
    for process in &processes {
        cluster.run(&format!("start {process}"))?;
    }
    cluster.wait_until_healthy(CATCH_UP_TIMEOUT)?;
    Ok(started.elapsed())
}
