//! The command line of the checks that `cargo xtask` runs against the built binary: crash test, full disk,
//! scale, fuzzers and others.

use anyhow::{Context, Result, bail};
use chaos::faults::Fault;
use chaos::{aging, alerts, crash, full_disk, fuzz, regions, scale, shards, steady, units, update};
use clap::{Parser, Subcommand};
use rand::TryRng;
use rand::rngs::SysRng;
use std::path::PathBuf;
use std::process::{Command, ExitCode};
use std::time::Duration;

/// Black-box tests of the product. Exit code 0: no problem found; 1: a problem was found, or the test could
/// not run.
#[derive(Parser)]
struct Cli {
    #[command(subcommand)]
    campaign: Check,
}

#[derive(Subcommand)]
enum Check {
    /// Compare a ledger with itself at ten times the history. `CARGO_BIN_EXE_shanraq` names the binary.
    Aging(aging::Options),
    /// Measure a whole cluster once, and print JSON. `CARGO_BIN_EXE_shanraq` names its binary.
    ClusterBench(chaos::cluster_bench::Options),
    /// Fuzz every parser of untrusted input.
    Fuzz(FuzzOptions),
    /// Repeatedly kill a real node under load.
    Crash(CrashOptions),
    /// Fill the disk of a running node.
    FullDisk(FullDiskOptions),
    /// Query a node with a large history and compare the results with a naive reference.
    Scale(ScaleOptions),
    /// Inject each fault into a cluster and check that its alert fires in time and then resolves.
    Alerts(AlertsOptions),
    /// Inject faults into two regions under load, or measure them.
    Regions(regions::Options),
    /// Run the clients of `cargo xtask reference`.
    Reference(regions::reference::Options),
    /// Turn on the controls of a Helm release, and approve its proposals.
    Controls(chaos::remote_controls::Options),
    /// Add shards and inject faults under cross-shard load, then restore all shards to one time.
    Shards(shards::Options),
    /// Overload a cluster, and check that no request is cut off and no failover happens.
    Overload(chaos::overload::Options),
    /// Upgrade a cluster under load from an earlier version.
    Update(UpdateOptions),
    /// Run only the part of `update` with TLS and every control on. `CARGO_BIN_EXE_shanraq` names the earlier binary.
    SecuredUpdate {
        /// The `shanraq` binary to upgrade to.
        #[arg(long)]
        new: PathBuf,
    },
    /// Write until standard input closes. For each input line, print client statistics since the previous
    /// one.
    Steady(steady::SteadyArgs),
    /// Installs the services of a cluster: PostgreSQL, Patroni, etcd, HAProxy, Prometheus and the rest.
    Install,
}

/// Options of the alert test.
#[derive(clap::Args)]
struct AlertsOptions {
    /// The `shanraq` binary.
    #[arg(long)]
    binary: PathBuf,
    /// Comma-separated fault names. Default: all faults.
    #[arg(long, value_delimiter = ',')]
    faults: Vec<Fault>,
    /// Directory for the cluster. The user `postgres` must be able to access it.
    #[arg(long, default_value = "/var/lib/shanraq/alerts")]
    dir: PathBuf,
    /// Seed for the load and the fault targets. Default: random.
    #[arg(long)]
    seed: Option<u64>,
    /// Reuse the cluster in that directory if it is healthy, and leave it running.
    #[arg(long)]
    keep: bool,
    /// Instead of injecting the faults, leave a new cluster idle for this many minutes, then fail one host
    /// and check every notification.
    #[arg(long, conflicts_with_all = ["faults", "keep"], value_parser = clap::value_parser!(u64).range(2..=1_440))]
    idle_minutes: Option<u64>,
    /// File to which the results table is written after each fault.
    #[arg(long, default_value = "target/alerts.md")]
    out: PathBuf,
}

/// Options of the upgrade test.
#[derive(clap::Args)]
struct UpdateOptions {
    /// The earlier `shanraq` binary.
    #[arg(long)]
    old: PathBuf,
    /// The `shanraq` binary to upgrade to.
    #[arg(long)]
    new: PathBuf,
    /// Directory for the first cluster. The user `postgres` must be able to access it.
    #[arg(long, default_value = "/var/lib/shanraq/update")]
    dir: PathBuf,
    /// Seed for the load. Default: random.
    #[arg(long)]
    seed: Option<u64>,
}

/// Options of the crash test.
#[derive(clap::Args)]
struct CrashOptions {
    /// The `shanraq` binary.
    #[arg(long)]
    binary: PathBuf,
    /// How many times to kill the node.
    #[arg(long, default_value_t = 100)]
    kills: u32,
    /// Seed for the load and the timing of the kills. Default: random.
    #[arg(long)]
    seed: Option<u64>,
    /// Parent directory for the node's files, which are kept if the test fails.
    #[arg(long)]
    folder: Option<PathBuf>,
}

/// Options of the full-disk test.
#[derive(clap::Args)]
struct FullDiskOptions {
    /// The `shanraq` binary.
    #[arg(long)]
    binary: PathBuf,
    /// Seed for the load. Default: random.
    #[arg(long)]
    seed: Option<u64>,
    /// The type of file system to mount and fill.
    #[arg(long, value_enum)]
    file_system: full_disk::FileSystem,
}

/// Options of the scale test.
#[derive(clap::Args)]
struct ScaleOptions {
    /// The `shanraq` binary.
    #[arg(long)]
    binary: PathBuf,
    /// Number of transfers to create.
    #[arg(long)]
    transfers: u64,
    /// Number of queries of each kind, before and after a restart.
    #[arg(long)]
    questions: u64,
    /// Seed for the load and the queries. Default: random.
    #[arg(long)]
    seed: Option<u64>,
}

/// Options of the fuzzer.
#[derive(clap::Args)]
struct FuzzOptions {
    /// Total run time for all targets.
    #[arg(long, default_value_t = 60)]
    seconds: u64,
    /// Seed for the mutations. Default: random.
    #[arg(long)]
    seed: Option<u64>,
    /// Fuzz only this target.
    #[arg(long)]
    target: Option<String>,
    /// Replay this input instead of generating inputs. Requires `--target`.
    #[arg(long, requires = "target")]
    input: Option<PathBuf>,
    /// Directory in which failing inputs are saved.
    #[arg(long, default_value = "target/fuzz")]
    folder: PathBuf,
}

fn main() -> ExitCode {
    let mut args = std::env::args();
    if args
        .next()
        .is_some_and(|name| name.ends_with("/systemctl") || name == "systemctl")
    {
        return run_as_systemd(&args.collect::<Vec<_>>());
    }
    let result = match Cli::parse().campaign {
        Check::Aging(options) => aging::run(&options),
        Check::ClusterBench(options) => chaos::cluster_bench::run(&options),
        Check::Fuzz(options) => run_fuzz(&options),
        Check::Crash(options) => run_crash(&options),
        Check::FullDisk(options) => run_full_disk(&options),
        Check::Scale(options) => run_scale(&options),
        Check::Alerts(options) => run_alerts(options),
        Check::Regions(options) => regions::run(&options),
        Check::Reference(options) => regions::reference::run(&options),
        Check::Controls(options) => chaos::remote_controls::run(&options),
        Check::Shards(options) => shards::run(&options),
        Check::Overload(options) => chaos::overload::run(&options),
        Check::Update(options) => run_update(&options),
        Check::SecuredUpdate { new } => {
            chaos::secured_update::run(&new);
            Ok(())
        }
        Check::Steady(args) => run_steady(&args),
        Check::Install => install_services(),
    };
    match result {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            eprintln!("error: {error:#}");
            ExitCode::FAILURE
        }
    }
}

/// Acts as systemd inside the chroots of the end-to-end hosts test.
fn run_as_systemd(args: &[String]) -> ExitCode {
    let result = match std::process::id() {
        1 => units::run_init().map(|()| true),
        _ => units::systemctl(args),
    };
    match result {
        Ok(true) => ExitCode::SUCCESS,
        Ok(false) => ExitCode::FAILURE,
        Err(error) => {
            eprintln!("{error:#}");
            ExitCode::FAILURE
        }
    }
}

fn run_alerts(options: AlertsOptions) -> Result<()> {
    if let Some(minutes) = options.idle_minutes {
        return alerts::run_idle(&options.binary, &options.dir, minutes);
    }
    let seed = options
        .seed
        .map_or_else(|| random_seed().map(|seed| seed % 1_000_000_000), Ok)?;
    println!("seed {seed}");
    let folder = options.out.parent().unwrap_or(&options.out);
    let progress = alerts::Progress::of(&[&options.binary, "/proc/self/exe".as_ref()], folder)?;
    let mut passed = progress.load();
    // A fault that is asked for by name runs again.
    passed.retain(|round| !options.faults.contains(&round.fault));
    let test_options = alerts::Options {
        passed,
        binary: options.binary,
        directory: options.dir,
        keep_cluster: options.keep,
        faults: match options.faults.is_empty() {
            true => Fault::ALL.to_vec(),
            false => options.faults,
        },
        seed,
    };
    let runtime = tokio::runtime::Runtime::new()?;
    let write_report = |report: &alerts::Report| {
        progress.save(&report.rounds)?;
        Ok(std::fs::write(&options.out, report.to_markdown())?)
    };
    let report = runtime.block_on(alerts::run(&test_options, write_report))?;
    println!("\n{}", report.to_markdown());
    if report.failure_count() == 0 && report.rounds.len() == Fault::ALL.len() {
        progress.clear();
    }
    match report.failure_count() {
        0 => Ok(()),
        failures => bail!("{failures} faults did not produce the expected alerts (seed {seed})"),
    }
}

fn install_services() -> Result<()> {
    // An empty topology has the default path of every program.
    let defaults = toml::from_str("name = \"defaults\"\nhosts = []")?;
    Ok(rollout::install_all(&defaults, &mut |step| println!("{step}"))?)
}

fn run_steady(args: &steady::SteadyArgs) -> Result<()> {
    let runtime = tokio::runtime::Runtime::new()?;
    let input = std::io::stdin().lock();
    runtime.block_on(steady::run(args, input, |stats| println!("{stats}")))
}

fn run_update(options: &UpdateOptions) -> Result<()> {
    let seed = options.seed.map_or_else(random_seed, Ok)?;
    println!("seed {seed}");
    let runtime = tokio::runtime::Runtime::new()?;
    let summary = runtime.block_on(update::run(&options.old, &options.new, &options.dir, seed))?;
    std::fs::remove_dir_all(&options.dir)?;
    println!("{summary}");
    // The harness finds its binary in the environment, which only a new process can safely be given.
    let status = Command::new("/proc/self/exe")
        .args(["secured-update", "--new"])
        .arg(&options.new)
        .env("CARGO_BIN_EXE_shanraq", &options.old)
        .status()?;
    anyhow::ensure!(status.success(), "the upgrade with TLS and controls failed");
    Ok(())
}

fn run_fuzz(options: &FuzzOptions) -> Result<()> {
    let mut targets = fuzz::targets();
    if let (Some(name), Some(input)) = (&options.target, &options.input) {
        fuzz::replay_input(&targets, name, input)?;
        println!("{name} handles {} without a panic", input.display());
        return Ok(());
    }
    if let Some(name) = &options.target {
        targets.retain(|target| target.name == name);
        anyhow::ensure!(!targets.is_empty(), "unknown target {name}");
    }
    let seed = options.seed.map_or_else(random_seed, Ok)?;
    println!("seed {seed}, {} targets, {} s", targets.len(), options.seconds);
    let report = fuzz::fuzz(
        &targets,
        seed,
        Duration::from_secs(options.seconds),
        &options.folder,
    )?;
    for stats in &report.stats {
        println!(
            "{:<24} {:>10} inputs {:>14} bytes",
            stats.target, stats.inputs, stats.bytes
        );
    }
    for failure in &report.failures {
        println!(
            "{} panics on {}:\n{}",
            failure.target,
            failure.file.display(),
            failure.panic
        );
    }
    if report.failures.is_empty() {
        return Ok(());
    }
    bail!(
        "{} of {} targets panicked (seed {seed})",
        report.failures.len(),
        report.stats.len()
    )
}

fn run_crash(options: &CrashOptions) -> Result<()> {
    let seed = options.seed.map_or_else(random_seed, Ok)?;
    let mut folder = tempfile::Builder::new();
    folder.prefix("shanraq-crash-");
    let mut folder = match &options.folder {
        Some(parent) => folder.tempdir_in(parent)?,
        None => folder.tempdir()?,
    };
    println!(
        "seed {seed}, {} kills, in {}",
        options.kills,
        folder.path().display()
    );
    // Keep the files for debugging unless the run succeeds.
    folder.disable_cleanup(true);
    let runtime = tokio::runtime::Builder::new_multi_thread().enable_all().build()?;
    let test_options = crash::Options {
        binary: options.binary.clone(),
        kills: options.kills,
        seed,
    };
    let report = runtime.block_on(crash::run(&test_options, folder.path(), |line| {
        println!("{line}")
    }))?;
    println!("{}", report.verify_output);
    println!(
        "{} calls, {} answered, {} rows, {} kills while starting, slowest start {:?}",
        report.calls, report.answered, report.rows, report.killed_while_starting, report.slowest_start
    );
    println!("no violations found");
    folder.disable_cleanup(false);
    Ok(())
}

fn run_full_disk(options: &FullDiskOptions) -> Result<()> {
    let seed = options.seed.map_or_else(random_seed, Ok)?;
    let folder = tempfile::Builder::new().prefix("shanraq-full-disk-").tempdir()?;
    println!("seed {seed}, {:?}", options.file_system);
    let runtime = tokio::runtime::Builder::new_multi_thread().enable_all().build()?;
    let test_options = full_disk::Options {
        binary: options.binary.clone(),
        seed,
        file_system: options.file_system,
    };
    let report = runtime.block_on(full_disk::run(&test_options, folder.path(), |line| {
        println!("{line}")
    }))?;
    println!("{}", report.verify_output);
    println!(
        "{} calls, {} answered, {} rejected for lack of disk space, {} rows",
        report.calls, report.answered, report.rejected, report.rows
    );
    println!("no violations found");
    Ok(())
}

fn run_scale(options: &ScaleOptions) -> Result<()> {
    let seed = options.seed.map_or_else(random_seed, Ok)?;
    let folder = tempfile::Builder::new().prefix("shanraq-scale-").tempdir()?;
    println!("seed {seed}, {} transfers", options.transfers);
    let runtime = tokio::runtime::Builder::new_multi_thread().enable_all().build()?;
    let test_options = scale::Options {
        binary: options.binary.clone(),
        transfers: options.transfers,
        queries: options.questions,
        seed,
    };
    let report = runtime.block_on(scale::run(&test_options, folder.path(), |line| {
        println!("{line}")
    }))?;
    println!(
        "{} rows loaded in {:.1?}; restarted in {:.1?}",
        report.rows, report.load_duration, report.restart_duration
    );
    for (phase, phase_stats) in [
        ("before the restart", &report.before_restart),
        ("after the restart", &report.after_restart),
    ] {
        println!(
            "{phase:<38} {:>6} {:>10} {:>10} {:>10}",
            "calls", "compared", "p50", "p99"
        );
        for stats in phase_stats {
            let (p50, p99) = (format!("{:.1?}", stats.p50), format!("{:.1?}", stats.p99));
            println!(
                "  {:<36} {:>6} {:>10} {p50:>10} {p99:>10}",
                stats.name, stats.calls, stats.compared
            );
        }
    }
    println!("all query results were correct");
    Ok(())
}

fn random_seed() -> Result<u64> {
    SysRng
        .try_next_u64()
        .context("the system's random number generator failed")
}
