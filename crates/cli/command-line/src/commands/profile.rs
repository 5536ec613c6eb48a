//! `shanraq monitor profile`: shows where a node on this machine spends its CPU time.

use crate::output::print_line;
use anyhow::{Context, Result};
use clap::Args;
use std::path::PathBuf;
use std::time::Duration;

/// Show where a running node spends its CPU time, by thread and by function.
///
/// Run it on the node's machine. Functions are sampled with `perf`, which usually requires root. The profile holds no
/// customer data.
#[derive(Debug, Args)]
pub struct ProfileArgs {
    /// The node's process id.
    #[arg(long)]
    pid: u32,
    /// How long to observe the node.
    #[arg(long, default_value_t = 10, value_parser = clap::value_parser!(u64).range(1..=600))]
    seconds: u64,
    /// How many functions to list.
    #[arg(long, default_value_t = 25)]
    top: usize,
    /// Show only the threads, which needs neither `perf` nor root.
    #[arg(long, conflicts_with_all = ["top", "out"])]
    threads_only: bool,
    /// Keep the samples in this new file, for `perf report --input`.
    #[arg(long)]
    out: Option<PathBuf>,
    /// Print JSON.
    #[arg(long)]
    json: bool,
}

pub fn run(args: &ProfileArgs) -> Result<()> {
    let directory = tempfile::tempdir().context("cannot make a temporary directory")?;
    let recording = args
        .out
        .clone()
        .unwrap_or_else(|| directory.path().join("perf.data"));
    anyhow::ensure!(
        !recording.exists(),
        "--out: {} already exists",
        recording.display()
    );
    let recording = (!args.threads_only).then_some(recording.as_path());
    eprintln!("shanraq: observing process {} for {} s", args.pid, args.seconds);
    let mut profile = monitor::profile::profile(args.pid, Duration::from_secs(args.seconds), recording)?;
    profile.functions.truncate(args.top);
    if args.json {
        println!("{}", serde_json::to_string(&profile)?);
        return Ok(());
    }
    println!(
        "{:<16} {:>5} {:>9} {:>19}",
        "thread", "count", "running", "waiting for a core"
    );
    for it in &profile.threads {
        let (running, waiting) = (it.running_percent, it.waiting_percent);
        print_line(&format!(
            "{:<16} {:>5} {running:>7.1} % {waiting:>17.1} %",
            it.name, it.count
        ));
    }
    if !profile.functions.is_empty() {
        println!("\n{:>7}  {:<16} function", "samples", "thread");
    }
    for it in &profile.functions {
        print_line(&format!(
            "{:>5.1} %  {:<16} {}",
            it.percent, it.thread, it.function
        ));
    }
    Ok(())
}
