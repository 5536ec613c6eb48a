//! Command lines for the long-running fault-injection and fuzz tests in `testing/chaos`.

use anyhow::{Context, Result, ensure};
use std::path::PathBuf;
use std::process::Command;
use tooling::binary;
use tooling::earlier_release;
use tooling::kernel::KernelTuning;
use tooling::process::{install_packages, run, target_folder};

/// Options of the crash test.
#[derive(clap::Args)]
pub struct CrashOptions {
    /// How many times to kill the node.
    #[arg(long, default_value_t = 100, value_parser = clap::value_parser!(u32).range(1..))]
    pub kills: u32,
    /// Seed for the load and the timing of the kills. Default: random, and printed.
    #[arg(long)]
    pub seed: Option<u64>,
    /// Test the release build instead of the debug build.
    #[arg(long)]
    pub release: bool,
}

/// Options of the fuzzer.
#[derive(clap::Args)]
pub struct FuzzOptions {
    /// Total run time for all targets.
    #[arg(long, default_value_t = 60, value_parser = clap::value_parser!(u64).range(1..))]
    pub seconds: u64,
    /// Seed for the mutations. Default: random, and printed.
    #[arg(long)]
    pub seed: Option<u64>,
}

/// Options of the full-disk test.
#[derive(clap::Args)]
pub struct FullDiskOptions {
    /// Seed for the load. Default: random, and printed.
    #[arg(long)]
    pub seed: Option<u64>,
}

/// Options of the scale test.
#[derive(clap::Args)]
pub struct ScaleOptions {
    /// Number of transfers to create.
    #[arg(long, default_value_t = 1_000_000, value_parser = clap::value_parser!(u64).range(1..=5_000_000))]
    pub transfers: u64,
    /// Number of queries of each kind.
    #[arg(long, default_value_t = 300, value_parser = clap::value_parser!(u64).range(1..))]
    pub questions: u64,
    /// Seed for the load and the queries. Default: random, and printed.
    #[arg(long)]
    pub seed: Option<u64>,
    /// Test the release build instead of the debug build.
    #[arg(long)]
    pub release: bool,
}

/// Options of the fault-injection suite.
#[derive(clap::Args)]
pub struct CampaignOptions {
    /// Comma-separated fault names. Default: all faults in turn. An unknown name prints the list.
    #[arg(long)]
    pub faults: Option<String>,
    /// Seed of the first round; each later round adds 1. Use it with `--rounds 1` to repeat a round. Default:
    /// random, and printed.
    #[arg(long)]
    pub seed: Option<u64>,
    /// Number of rounds, with one fault each. Default: one round per fault.
    #[arg(long, value_parser = clap::value_parser!(u32).range(1..))]
    pub rounds: Option<u32>,
    /// Hold each fault for this many minutes instead of a few seconds, with a longer client think time. With
    /// `--faults busy-and-far --hold-minutes 60`, no leader may change for an hour.
    #[arg(long, value_parser = clap::value_parser!(u64).range(1..=1_440))]
    pub hold_minutes: Option<u64>,
    /// Minimum time between a client's requests; the maximum is three times this. Default: 5 ms, or 50 ms
    /// with `--hold-minutes`.
    #[arg(long, value_parser = clap::value_parser!(u64).range(1..=60_000))]
    pub think_ms: Option<u64>,
    /// Test the release build instead of the debug build.
    #[arg(long)]
    pub release: bool,
    /// Number of clusters that take turns: while one is being checked, the next one gets a fault.
    #[arg(long, default_value_t = 1, value_parser = clap::value_parser!(u32).range(1..=4))]
    pub clusters: u32,
    /// Disable the sentinel, so that failover relies on Patroni alone.
    #[arg(long)]
    pub no_sentinel: bool,
    /// Reuse the cluster from an earlier run if it is healthy, and leave it running.
    #[arg(long)]
    pub keep: bool,
    /// Keep the history and logs of every round in `target/campaign`, not only those of failed rounds.
    #[arg(long)]
    pub records: bool,
    /// Print the report as JSON.
    #[arg(long)]
    pub json: bool,
}

/// Options of the alert test.
#[derive(clap::Args)]
pub struct AlertsOptions {
    /// Comma-separated fault names. Default: all faults. An unknown name prints the list.
    #[arg(long)]
    pub faults: Option<String>,
    /// Seed for the load and the fault targets. Default: random, and printed.
    #[arg(long)]
    pub seed: Option<u64>,
    /// Test the release build instead of the debug build.
    #[arg(long)]
    pub release: bool,
    /// Reuse the cluster from an earlier run if it is healthy, and leave it running.
    #[arg(long)]
    pub keep: bool,
    /// Instead of injecting the faults, leave a new cluster idle for this many minutes, then fail one host
    /// and check every notification.
    #[arg(long)]
    pub idle_minutes: Option<u64>,
}

/// Options of the upgrade test.
#[derive(clap::Args)]
pub struct UpdateOptions {
    /// The commit to upgrade from. Default: the last release.
    #[arg(long, default_value = earlier_release::LAST_RELEASE)]
    pub from: String,
    /// Upgrade from this `shanraq` instead of a commit's.
    #[arg(long, value_name = "FILE", value_parser = binary::parse_path, conflicts_with = "from")]
    pub old: Option<PathBuf>,
    /// Seed for the load. Default: random, and printed.
    #[arg(long)]
    pub seed: Option<u64>,
}

/// The binary to test. `--binary` overrides both kinds.
pub fn shanraq(is_optimized: bool) -> Result<PathBuf> {
    match is_optimized {
        true => binary::candidate(),
        false => binary::under_test(),
    }
}

/// Builds the earlier and the current version, and upgrades a cluster under load.
pub fn update(options: &UpdateOptions) -> Result<()> {
    let old = options
        .old
        .clone()
        .map_or_else(|| earlier_release::binary(&options.from), Ok)?;
    let new = binary::candidate()?;
    let mut command = Command::new(binary::build_debug("checks")?);
    command.arg("update").arg("--old").arg(old).arg("--new").arg(new);
    if let Some(seed) = options.seed {
        command.arg("--seed").arg(seed.to_string());
    }
    run(&mut command)
}

/// The file systems to test, in order.
const FILE_SYSTEMS: &[&str] = &["tmpfs", "ext4"];

/// Runs the full-disk test in a private mount namespace, so that no mount outlives it.
pub fn full_disk(options: &FullDiskOptions) -> Result<()> {
    let binary = binary::under_test()?;
    let checks = binary::build_debug("checks")?;
    for file_system in FILE_SYSTEMS {
        let mut command = Command::new("unshare");
        command.args(["--mount", "--propagation", "private"]);
        command.arg(&checks).arg("full-disk");
        command
            .args(["--file-system", file_system, "--binary"])
            .arg(&binary);
        if let Some(seed) = options.seed {
            command.arg("--seed").arg(seed.to_string());
        }
        run(&mut command)
            .context("the full-disk test failed; it mounts file systems, so it must run as root")?;
    }
    Ok(())
}

/// Runs the scale test, which compares a node's query results with a naive model.
pub fn scale(options: &ScaleOptions) -> Result<()> {
    let binary = shanraq(options.release)?;
    let mut command = Command::new(binary::build_debug("checks")?);
    command.arg("scale").arg("--binary").arg(binary);
    command.arg("--transfers").arg(options.transfers.to_string());
    command.arg("--questions").arg(options.questions.to_string());
    if let Some(seed) = options.seed {
        command.arg("--seed").arg(seed.to_string());
    }
    run(&mut command)
}

/// Runs the crash test.
pub fn crash(options: &CrashOptions) -> Result<()> {
    let binary = shanraq(options.release)?;
    let mut command = Command::new(binary::build_debug("checks")?);
    command
        .arg("crash")
        .arg("--binary")
        .arg(binary)
        .arg("--kills")
        .arg(options.kills.to_string());
    if let Some(seed) = options.seed {
        command.arg("--seed").arg(seed.to_string());
    }
    run(&mut command)
}

/// Runs the fault-injection suite. The hosts share this machine's disk, so the kernel gets the settings
/// rendered for a host.
pub fn campaign(options: &CampaignOptions) -> Result<()> {
    let binary = shanraq(options.release)?;
    let mut command = Command::new(binary::build_debug("campaign")?);
    command.arg("--binary").arg(binary);
    command.arg("--out").arg(target_folder().join("campaign"));
    command.arg("--clusters").arg(options.clusters.to_string());
    if let Some(faults) = &options.faults {
        command.args(["--faults", faults]);
    }
    if let Some(seed) = options.seed {
        command.arg("--seed").arg(seed.to_string());
    }
    if let Some(rounds) = options.rounds {
        command.arg("--rounds").arg(rounds.to_string());
    }
    if let Some(minutes) = options.hold_minutes {
        command.arg("--hold-minutes").arg(minutes.to_string());
    }
    if let Some(think_ms) = options.think_ms {
        command.arg("--think-ms").arg(think_ms.to_string());
    }
    for (flag, is_set) in [
        ("--keep", options.keep),
        ("--records", options.records),
        ("--json", options.json),
        ("--no-sentinel", options.no_sentinel),
    ] {
        if is_set {
            command.arg(flag);
        }
    }
    let kernel_tuning = KernelTuning::apply()?;
    if !options.json {
        println!("kernel    {}", kernel_tuning.describe());
    }
    run(&mut command)
}

/// Runs the merge gate's part of the campaign: three failovers of one cluster, under a load that a debug build can carry.
pub fn failover() -> Result<()> {
    let mut command = Command::new(binary::build_debug("campaign")?);
    command.arg("--binary").arg(binary::under_test()?);
    command.arg("--out").arg(target_folder().join("campaign"));
    run(command.args([
        "--faults=writer-kill,primary-kill,host-silent",
        "--seed=3",
        "--think-ms=50",
    ]))
}

/// Options of the campaigns for regions and shards.
#[derive(clap::Args)]
pub struct LayoutOptions {
    /// Test the release build instead of the debug build.
    #[arg(long)]
    pub release: bool,
    /// Further options, such as `--faults`; `-- --help` lists them.
    #[arg(trailing_var_arg = true, allow_hyphen_values = true, value_parser = parse_further_option)]
    pub arguments: Vec<String>,
}

/// Everything after the first unknown option is passed on, so a late `--binary` would be noticed only after a build.
fn parse_further_option(text: &str) -> Result<String> {
    ensure!(
        !text.starts_with("--binary"),
        "give --binary before the suite's own options"
    );
    Ok(text.to_owned())
}

/// Injects faults into two regions under load, or measures them.
pub fn regions(options: &LayoutOptions) -> Result<()> {
    install_packages(&[crate::setup::DNS_CLIENT])?;
    run_on_layout("regions", options)
}

/// Adds shards and injects faults under cross-shard load, then restores all shards to one time.
pub fn shards(options: &LayoutOptions) -> Result<()> {
    run_on_layout("shards", options)
}

/// Overloads a cluster. The clients are built like the nodes, or they could not outpace them.
pub fn overload(options: &LayoutOptions) -> Result<()> {
    let mut command = Command::new(match options.release || binary::supplied().is_some() {
        true => binary::build_release("checks")?,
        false => binary::build_debug("checks")?,
    });
    run(command
        .args(["overload", "--binary"])
        .arg(shanraq(options.release)?)
        .args(&options.arguments))
}

fn run_on_layout(check: &str, options: &LayoutOptions) -> Result<()> {
    let binary = shanraq(options.release)?;
    let mut command = Command::new(binary::build_debug("checks")?);
    run(command
        .arg(check)
        .arg("--binary")
        .arg(binary)
        .args(&options.arguments))
}

/// Injects each fault into a cluster and checks that its alert fires in time and then resolves.
pub fn alerts(options: &AlertsOptions) -> Result<()> {
    let binary = shanraq(options.release)?;
    let mut command = Command::new(binary::build_debug("checks")?);
    command.arg("alerts").arg("--binary").arg(binary);
    command.arg("--out").arg(target_folder().join("alerts.md"));
    if let Some(minutes) = options.idle_minutes {
        command.arg("--idle-minutes").arg(minutes.to_string());
    }
    if let Some(faults) = &options.faults {
        command.args(["--faults", faults]);
    }
    if let Some(seed) = options.seed {
        command.arg("--seed").arg(seed.to_string());
    }
    if options.keep {
        command.arg("--keep");
    }
    let _kernel_tuning = KernelTuning::apply()?;
    run(&mut command)
}

/// The fuzzer's address space limit. A target that exceeds it crashes, leaving its input on disk.
const FUZZ_BYTES_MAX: u64 = 8 << 30;

/// Runs the fuzzers.
pub fn fuzz(options: &FuzzOptions) -> Result<()> {
    let folder = target_folder().join("fuzz");
    // Build before applying the limit, which is not meant for the compiler.
    let checks = binary::build_debug("checks")?;
    let mut command = Command::new("prlimit");
    command
        .arg(format!("--as={FUZZ_BYTES_MAX}"))
        .arg(checks)
        .arg("fuzz");
    command
        .arg("--seconds")
        .arg(options.seconds.to_string())
        .arg("--folder")
        .arg(&folder);
    if let Some(seed) = options.seed {
        command.arg("--seed").arg(seed.to_string());
    }
    run(&mut command).with_context(|| format!("the failing inputs are in {}", folder.display()))
}
