//! The fault campaign's command line. Run it through `cargo xtask campaign`.

mod cluster_runner;

use anyhow::{Context, Result, bail};
use chaos::faults::Fault;
use clap::Parser;
use cluster_runner::{ClusterRunner, SharedState};
use rand::TryRng;
use rand::rngs::SysRng;
use std::fs::File;
use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::thread::ScopedJoinHandle;

/// Runs a cluster under load, injects one fault per round and checks the results. Exit code 0: every
/// guarantee held; 1: one was violated, or the campaign itself failed.
#[derive(Parser)]
struct Cli {
    /// The `shanraq` binary.
    #[arg(long)]
    binary: PathBuf,
    /// Comma-separated fault names; default: all faults, in turn.
    #[arg(long, value_delimiter = ',')]
    faults: Vec<Fault>,
    /// The number of rounds; default: one for each fault.
    #[arg(long, value_parser = clap::value_parser!(u32).range(1..))]
    rounds: Option<u32>,
    /// Verify the journal and replace the cluster after this many rounds, which bounds the disk space and
    /// time that a round needs.
    #[arg(long, default_value_t = 48, value_parser = clap::value_parser!(u32).range(1..))]
    rounds_per_cluster: u32,
    /// Hold each fault for this many minutes instead of a few seconds; clients then pause longer between
    /// requests. With `--faults busy-and-far --hold-minutes 60`, no failover may happen for an hour.
    #[arg(long, value_parser = clap::value_parser!(u64).range(1..=1_440))]
    hold_minutes: Option<u64>,
    /// Clients pause between requests for one to three times this long; default: 5 ms, or 50 ms with
    /// `--hold-minutes`.
    #[arg(long, value_parser = clap::value_parser!(u64).range(1..=60_000))]
    think_ms: Option<u64>,
    /// The seed of the first round; each later round adds 1. Default: random.
    #[arg(long)]
    seed: Option<u64>,
    /// The cluster's directory, which is deleted first. It must be accessible to the user postgres.
    #[arg(long, default_value = "/var/lib/shanraq/campaign")]
    dir: PathBuf,
    /// The number of clusters that take turns: while one recovers and is checked, the next gets a fault. The
    /// second uses the directory's name with `-2` appended.
    #[arg(long, default_value_t = 1, value_parser = clap::value_parser!(u32).range(1..=4))]
    clusters: u32,
    /// Disable the sentinel, so that the cluster recovers at Patroni's own pace.
    #[arg(long)]
    no_sentinel: bool,
    /// Reuse a healthy cluster that is running in the directory, and leave it running.
    #[arg(long)]
    keep: bool,
    /// Keep the record of every round, not only of failed ones.
    #[arg(long)]
    records: bool,
    /// The output directory for the report, the records and logs of failed rounds, and the logs of rounds
    /// with `--hold-minutes`.
    #[arg(long, default_value = "target/campaign")]
    out: PathBuf,
    /// Print the report as JSON.
    #[arg(long)]
    json: bool,
}

fn main() -> ExitCode {
    match run_campaign(&Cli::parse()) {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            eprintln!("error: {error:#}");
            ExitCode::FAILURE
        }
    }
}

/// Locks the directory for as long as the returned file is open. A second campaign would delete the first
/// one's cluster.
fn lock_directory(directory: &Path) -> Result<File> {
    let path = directory.with_extension("lock");
    if let Some(parent) = path.parent() {
        std::fs::create_dir_all(parent)?;
    }
    let lock = File::create(&path).with_context(|| format!("cannot write {}", path.display()))?;
    lock.try_lock()
        .with_context(|| format!("--dir: another campaign is running in {}", directory.display()))?;
    Ok(lock)
}

fn run_campaign(cli: &Cli) -> Result<()> {
    let _lock = lock_directory(&cli.dir)?;
    let seed = match cli.seed {
        Some(seed) => seed,
        // Keep the seed short enough to type.
        None => {
            SysRng
                .try_next_u64()
                .context("cannot get randomness from the system")?
                % 1_000_000_000
        }
    };
    let runtime = tokio::runtime::Builder::new_multi_thread().enable_all().build()?;
    std::fs::create_dir_all(&cli.out)?;
    let faults = if cli.faults.is_empty() {
        Fault::ALL
    } else {
        &cli.faults
    };
    let rounds = cli.rounds.unwrap_or(u32::try_from(faults.len())?);
    println!("seed {seed}, {rounds} rounds over {} faults", faults.len());
    let shared = SharedState::new(cli, faults, (1..=rounds).zip(seed..));
    let results: Vec<Result<()>> = std::thread::scope(|scope| {
        let start = |number| {
            scope.spawn({
                let (shared, runtime) = (&shared, &runtime);
                move || ClusterRunner::new(shared, number).run(runtime)
            })
        };
        let threads: Vec<_> = (1..=cli.clusters).map(start).collect();
        let join = |it: ScopedJoinHandle<'_, _>| it.join().expect("a cluster's thread does not panic");
        threads.into_iter().map(join).collect()
    });
    // Print the report of the completed rounds even if the campaign failed.
    let report = shared.into_report();
    if cli.json {
        println!("{}", report.to_json());
    } else {
        println!("\n{}", report.to_markdown());
    }
    results.into_iter().collect::<Result<()>>()?;
    let must_inject_all = !cli.faults.is_empty() || std::env::var("CI").is_ok_and(|value| value == "true");
    if let Some((fault, reason)) = report.unavailable.first().filter(|_| must_inject_all) {
        bail!("{fault} was skipped: {reason}");
    }
    match report.failure_count() {
        0 => Ok(()),
        failures => bail!(
            "{failures} rounds failed (seed {seed}); see {}",
            cli.out.display()
        ),
    }
}
