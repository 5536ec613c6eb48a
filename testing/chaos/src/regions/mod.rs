//! The fault campaign for two regions, a witness and an edge on one machine.
//!
//! Each round starts clients in every region, injects a fault, checks what works against the runbook's table,
//! recovers by the runbook's commands, and compares what the clients were told with what the ledger holds.

mod api;
mod checker;
mod cluster;
mod fault;
mod growth;
mod load;
mod measure;
pub mod reference;
mod round;
mod runbook;
mod saturation;

use anyhow::{Context, Result, ensure};
use cluster::RegionCluster;
use fault::Fault;
use std::path::PathBuf;

/// What to run.
#[derive(clap::Args)]
pub struct Options {
    /// The `shanraq` binary.
    #[arg(long)]
    binary: PathBuf,
    /// Comma-separated fault names. Default: all.
    #[arg(long, value_enum, value_delimiter = ',')]
    faults: Vec<Fault>,
    /// Whether the surviving region also loses its PostgreSQL leader and that host's node during each fault.
    #[arg(long, value_enum, default_value = "both")]
    local_failover: LocalFailover,
    /// Measure latency, throughput and lag instead of injecting faults.
    #[arg(long, conflicts_with = "faults")]
    measure: bool,
    /// Saturate a capped link with bulk writes instead of injecting the other faults. Implies `--tls`.
    #[arg(long, conflicts_with_all = ["faults", "measure", "keep"])]
    saturate_link: bool,
    /// Start with one region, and add the others under load, instead of injecting faults.
    #[arg(long, conflicts_with_all = ["faults", "measure", "saturate_link", "shards", "keep"])]
    add_region: bool,
    /// The number of shards. With two, every transfer of a round crosses between them.
    #[arg(long, default_value_t = 1, value_parser = clap::value_parser!(u8).range(1..=2))]
    shards: u8,
    /// Encrypt all connections, and turn on etcd's authentication.
    #[arg(long, conflicts_with = "measure")]
    tls: bool,
    /// Also fail if a target for time, loss or speed is missed. This needs a quiet machine.
    #[arg(long)]
    targets: bool,
    /// The number of edge regions.
    #[arg(long, default_value_t = 1)]
    edges: u8,
    /// Directory for the cluster. The user `postgres` must be able to access it.
    #[arg(long, default_value = "/var/lib/shanraq/regions")]
    dir: PathBuf,
    /// Reuse a cluster that is running in that directory, and leave it running.
    #[arg(long)]
    keep: bool,
}

#[derive(Clone, Copy, PartialEq, Eq, clap::ValueEnum)]
enum LocalFailover {
    No,
    Yes,
    Both,
}

/// Runs the campaign, and prints a table of the results.
///
/// # Errors
/// A guarantee was violated, or the cluster did not recover. Its logs then stay in its directory.
pub fn run(options: &Options) -> Result<()> {
    let mut cluster = RegionCluster::up(options)?;
    let runtime = tokio::runtime::Runtime::new()?;
    let result = match options.measure {
        true => runtime.block_on(measure::run(&cluster)),
        false if options.saturate_link => runtime.block_on(saturation::run(&cluster)).map(|()| Vec::new()),
        false if options.add_region => runtime.block_on(growth::run(&mut cluster, options.edges)),
        false => runtime.block_on(run_rounds(&cluster, options)),
    };
    if !options.keep {
        cluster.hosts.finish(result.is_ok())?;
    }
    let missed = result.with_context(|| format!("the logs are in {}", options.dir.display()))?;
    ensure!(
        !options.targets || missed.is_empty(),
        "missed targets: {}",
        missed.join("; ")
    );
    Ok(())
}

/// Returns the targets that were missed.
async fn run_rounds(cluster: &RegionCluster, options: &Options) -> Result<Vec<String>> {
    let faults = match options.faults.is_empty() {
        true => <Fault as clap::ValueEnum>::value_variants(),
        false => &options.faults,
    };
    println!("{}", round::TABLE_HEAD);
    let mut missed = Vec::new();
    for (has_local_failover, skipped_by) in [(false, LocalFailover::Yes), (true, LocalFailover::No)] {
        let applies = |fault: &&Fault| !has_local_failover || fault.allows_local_failover();
        for &fault in faults
            .iter()
            .filter(applies)
            .filter(|_| options.local_failover != skipped_by)
        {
            let name = format!(
                "{fault}{}",
                if has_local_failover {
                    " with a local failover"
                } else {
                    ""
                }
            );
            let report = round::run(cluster, fault, has_local_failover)
                .await
                .context(name.clone())?;
            println!("| {name} | {report} |");
            missed.extend(
                report
                    .missed_targets(fault)
                    .map(|target| format!("{name}: {target}")),
            );
        }
    }
    Ok(missed)
}
