//! The fault campaign for shards.
//!
//! Clients move money between the accounts of all shards while a ledger gains its shards and suffers each fault. After
//! every fault, a checker compares what they were told with what the ledger holds. At the end, all shards are restored
//! to moments at which transfers were in progress, and each restored ledger is checked in the same way.

mod checker;
mod cluster;
mod load;
mod processes;

use crate::polling::{eventually, now};
use anyhow::{Context, Result, ensure};
use load::{History, Load};
use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};
use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::time::Duration;
use tooling::node::Node;
use tooling::process::capture;

const RESTORES: usize = 2;

/// What to run.
#[derive(clap::Args)]
pub struct Options {
    /// The `shanraq` binary.
    #[arg(long)]
    binary: PathBuf,
    /// Test two shards on PostgreSQL, Patroni and etcd in network namespaces, instead of three standalone processes.
    #[arg(long)]
    cluster: bool,
    /// Encrypt all connections of the cluster.
    #[arg(long, requires = "cluster")]
    tls: bool,
    /// Give both shards of the cluster one etcd and one PostgreSQL cluster.
    #[arg(long, requires = "cluster")]
    shared: bool,
    /// Inject only the faults whose names contain this text.
    #[arg(long, default_value = "")]
    faults: String,
    /// How often to inject each fault.
    #[arg(long, default_value_t = 1)]
    rounds: u32,
    /// Seed for the load. Default: from the clock.
    #[arg(long)]
    seed: Option<u64>,
    /// Directory for the cluster. The user `postgres` must be able to access it.
    #[arg(long, default_value = "/var/lib/shanraq/shards", requires = "cluster")]
    dir: PathBuf,
}

/// A ledger that starts with one shard.
trait Deployment {
    /// Where clients send their requests.
    fn addresses(&self) -> Vec<String>;
    /// The CAs that clients trust, if they must use TLS.
    fn ca_file(&self) -> Option<PathBuf> {
        None
    }
    /// The archive's directory, and the data key file.
    fn archive(&self) -> (PathBuf, PathBuf);
    /// Adds the other shards.
    async fn grow(&mut self) -> Result<()>;
    fn faults(&self) -> Vec<String>;
    /// Injects a fault while cross-shard transfers are in progress, and repairs it.
    async fn suffer(&mut self, fault: &str, load: &Load) -> Result<()>;
    /// Stops everything. The files of a failed campaign are kept.
    fn stop(self, has_passed: bool) -> Result<()>;
}

/// Runs the campaign, and prints a table of the results.
///
/// # Errors
/// A guarantee was violated, or the ledger did not recover.
pub fn run(options: &Options) -> Result<()> {
    match options.cluster {
        true => run_on(cluster::ShardedCluster::up(options)?, options),
        false => run_on(processes::Processes::start(&options.binary)?, options),
    }
}

fn run_on(mut deployment: impl Deployment, options: &Options) -> Result<()> {
    let seed = options.seed.unwrap_or_else(|| now().as_secs());
    println!("seed {seed}");
    let result = tokio::runtime::Runtime::new()?.block_on(campaign(&mut deployment, options, seed));
    let stopped = deployment.stop(result.is_ok());
    result.and(stopped)
}

async fn campaign(deployment: &mut impl Deployment, options: &Options, seed: u64) -> Result<()> {
    let (mut history, mut random) = (History::default(), StdRng::seed_from_u64(seed));
    let faults = deployment
        .faults()
        .into_iter()
        .filter(|it| it.contains(&options.faults));
    let faults: Vec<_> = faults
        .flat_map(|it| vec![Some(it); options.rounds as usize])
        .collect();
    ensure!(
        !faults.is_empty(),
        "--faults: the names are {:?}",
        deployment.faults()
    );
    println!(
        "| Fault | Chains | Across shards | Repeated requests | Slowest answer |\n| --- | --- | --- | --- | --- |"
    );
    let ca_file = deployment.ca_file();
    let mut growth_failures = BTreeSet::new();
    for fault in [None].into_iter().chain(faults) {
        let name = fault.as_deref().unwrap_or("shards are added");
        let (first, addresses) = (history.chains.len(), deployment.addresses());
        let round = async {
            let load = Load::start(&addresses, ca_file.as_deref(), history, random.random()).await?;
            load.wait_for_chains(|_| true).await?;
            match &fault {
                None => deployment.grow().await?,
                Some(fault) => deployment.suffer(fault, &load).await?,
            }
            load.wait_for_chains(load::Chain::crosses_shards).await?;
            let history = load.stop().await?;
            checker::check(&addresses, ca_file.as_deref(), &history, Duration::MAX).await?;
            anyhow::Ok(history)
        };
        history = round.await.context(name.to_owned())?;
        let (chains, repeated) = (&history.chains[first..], std::mem::take(&mut history.failures));
        let across = chains.iter().filter(|it| it.crosses_shards()).count();
        let slowest = chains
            .iter()
            .map(|it| it.answered - it.sent)
            .max()
            .unwrap_or_default();
        println!(
            "| {name} | {} | {across} | {} | {:.1} s |",
            chains.len(),
            repeated.len(),
            slowest.as_secs_f64()
        );
        if fault.is_none() {
            growth_failures.extend(repeated);
        }
    }
    let across: Vec<_> = history
        .chains
        .iter()
        .filter(|it| it.crosses_shards() && it.is_booked)
        .collect();
    let slowest = across.iter().max_by_key(|it| it.answered - it.sent);
    let others = (1..RESTORES).map(|_| &across[random.random_range(0..across.len())]);
    for chain in slowest.into_iter().chain(others) {
        let time = (chain.sent + chain.answered) / 2;
        let restored = check_restore(&options.binary, deployment.archive(), &history, time).await;
        println!(
            "restored to {time:?}: {}",
            restored.with_context(|| format!("the restore to {time:?}"))?
        );
    }
    ensure!(
        growth_failures.is_empty(),
        "requests failed while shards were added: {growth_failures:?}"
    );
    Ok(())
}

/// Restores all shards to one time, lets them finish their open chains, and checks them.
async fn check_restore(
    binary: &Path,
    (archive, keys): (PathBuf, PathBuf),
    history: &History,
    time: Duration,
) -> Result<String> {
    let folder = tempfile::tempdir()?;
    let at = jiff::Timestamp::UNIX_EPOCH + time;
    eventually("the archive", async || {
        let mut restore = tooling::binary::isolated(binary);
        restore.args([
            "backup",
            "restore",
            "--test",
            "--at",
            &at.to_string(),
            "--from",
            &format!("file://{}", archive.display()),
        ]);
        capture(
            restore
                .arg("--key-file")
                .arg(&keys)
                .arg("--to")
                .arg(folder.path().join("data")),
        )
    })
    .await?;
    let mut node = Node::new(binary, folder.path());
    node.verify()?;
    node.spawn()?;
    node.wait_until_ready()?;
    // The holds that ended after the target wait for a replay until it is given up.
    let address = node.address.to_string();
    eventually("the waiver", async || {
        capture(tooling::binary::isolated(binary).args([
            "transfer",
            "replay",
            "--waive",
            "--address",
            &address,
        ]))
    })
    .await?;
    let count = checker::check(std::slice::from_ref(&node.address), None, history, time).await?;
    node.terminate()?;
    node.verify()?;
    Ok(format!("{count} transfers, balanced and verified"))
}
