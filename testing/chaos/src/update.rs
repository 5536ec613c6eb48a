//! The rolling upgrade test: upgrades a whole cluster under load from an earlier binary to this one. It must
//! not depend on the internals of either version.
//!
//! The old binary creates the cluster. Old and new nodes and projections run side by side until all are
//! upgraded, and only then are the new rules activated.

use crate::history::{check, check_reads, describe_violations};
use crate::load::{Clients, IdSpace, Recorder, THINK_TIME, resolve_unknown};
use crate::state_reader::{StateReader, View};
use anyhow::{Context, Result, bail, ensure};
use client::{Client, ledger};
use ledger::{AccountId, Amount, Code, TimestampNs, Transfer, TransferFlags, TransferId};
use std::path::Path;
use std::sync::Arc;
use std::time::{Duration, SystemTime};
use tooling::cluster::{Cluster, StopOnDrop};
use tooling::process::capture;

const HEALTH_TIMEOUT: Duration = Duration::from_secs(120);
/// How long the load runs undisturbed between two steps.
const STEP_PAUSE: Duration = Duration::from_secs(2);
const HOSTS: [&str; 3] = ["h1", "h2", "h3"];

/// The cluster as each binary sees it.
struct Update {
    old: Cluster,
    new: Cluster,
}

impl Update {
    /// Restarts every service with the new release's command line, but with the old binary.
    fn install_new_command_lines(&self) -> Result<()> {
        let old = self.old.program.display();
        self.new
            .run(&format!(
                "upgrade --keep-rules --accept-changes --watch=3 --program={old}"
            ))
            .map(drop)
    }

    /// Replaces the cluster's binary. Processes pick it up at their next start.
    fn install_new_binary(&self) -> Result<()> {
        let target = self.old.directory.join("bin/shanraq");
        let staged = target.with_extension("new");
        std::fs::copy(&self.new.program, &staged)?;
        std::fs::rename(&staged, &target)?;
        Ok(())
    }

    fn migrate(&self, primary_address: &str) -> Result<()> {
        let url = format!("postgresql://shanraq_owner@{primary_address}:5432/shanraq");
        for schema in ["journal", "projection"] {
            let mut migrate = tooling::binary::isolated(&self.new.program);
            migrate.args(["node", schema, "migrate", "--url", &url, "--password-file"]);
            capture(migrate.arg(self.old.directory.join("secrets/owner")))?;
        }
        Ok(())
    }

    /// Kills a host's node and projection. The supervisor restarts them with the new binary.
    fn upgrade_host(&self, host: &str) -> Result<()> {
        for process in ["node", "projection"] {
            self.old.run(&format!("kill {host}/{process}"))?;
        }
        std::thread::sleep(STEP_PAUSE);
        self.new.wait_until_healthy(HEALTH_TIMEOUT).map(drop)
    }
}

/// Upgrades a cluster in `directory` from `old_binary` to `new_binary`, and returns a summary.
///
/// # Errors
/// If an acknowledged write is missing, a client gets an invalid response, or the new rules are activated too
/// early or not at all.
pub async fn run(old_binary: &Path, new_binary: &Path, directory: &Path, seed: u64) -> Result<String> {
    let cluster = Update {
        old: Cluster::new(old_binary, directory),
        new: Cluster::new(new_binary, directory),
    };
    tooling::cluster::use_test_key(directory)?;
    let (apis, _stop) = (
        tokio::task::block_in_place(|| cluster.old.up(""))?,
        StopOnDrop(&cluster.old),
    );
    let addresses: Vec<String> = apis.into_iter().map(|(_, address)| address).collect();
    ensure!(!addresses.is_empty(), "the cluster has no API address");
    let (id_space, recorder) = (IdSpace(1), Arc::new(Recorder::default()));
    let client = Client::connect_with(
        &format!("http://{}", addresses[0]),
        crate::test_cluster::client_options(),
    )
    .await?;
    client.submit_accounts(id_space.accounts()).await?;
    let mut clients = Clients::start(&recorder, &addresses, id_space, seed, THINK_TIME).await?;

    let old_status = tokio::task::block_in_place(|| {
        harness::client::Client::new(&addresses[0])
            .with_key(tooling::cluster::TEST_KEY)
            .get("/status")
    });
    let knows_new_rules = old_status["rules_known"] == ledger::RULES_VERSION;
    let early_activation = tokio::task::block_in_place(|| upgrade_hosts(&cluster))?;
    clients.ensure_running()?;
    ensure!(
        knows_new_rules || early_activation.is_err(),
        "the new rules were activated while an old node was still running"
    );
    tokio::task::block_in_place(|| cluster.new.run("activate"))?;
    let replies = client
        .submit_transfers(vec![new_scheduled_transfer(id_space)])
        .await?;
    ensure!(replies[0].result.name() == "created", "{replies:?}");
    tokio::time::sleep(STEP_PAUSE).await;

    recorder.stop();
    clients.join().await?;
    let unresolved = resolve_unknown(&recorder, &addresses[0]).await?;
    ensure!(unresolved == 0, "{unresolved} requests have no outcome");
    let history = recorder.history();
    let observed = StateReader::connect(&addresses[0], View::Linearizable)
        .await?
        .observe(id_space)
        .await?;
    let mut problems: Vec<String> = history.unexpected_errors.clone();
    let mut violations = check(&history.calls, &observed);
    violations.extend(check_reads(&history.calls, &history.reads, &observed));
    problems.extend(describe_violations(&violations, &history.calls));
    if !problems.is_empty() {
        bail!("{}", problems.join("\n"));
    }
    Ok(format!(
        "{} calls and {} reads are consistent with {} rows; a scheduled transfer was accepted after the upgrade",
        history.calls.len(),
        history.reads.len(),
        observed.rows.len()
    ))
}

/// Upgrades one host at a time, the writer's last. Returns the result of trying to activate the rules before
/// that last step.
fn upgrade_hosts(cluster: &Update) -> Result<Result<String>> {
    cluster.install_new_command_lines()?;
    let status = cluster.new.wait_until_healthy(HEALTH_TIMEOUT)?;
    let field = |name: &str| status[name].as_str().map(str::to_owned);
    let (writer, primary) = (field("writer"), field("primary"));
    let (writer, primary) = writer
        .zip(primary)
        .context("the cluster has no writer or no primary")?;
    let hosts = status["hosts"].as_array().context("no hosts")?;
    let primary = hosts.iter().find(|host| host["name"] == *primary);
    let primary = primary.and_then(|host| host["address"].as_str());
    cluster.install_new_binary()?;
    cluster.migrate(primary.context("the primary has no address")?)?;
    for host in HOSTS.into_iter().filter(|host| *host != writer) {
        cluster.upgrade_host(host)?;
    }
    let early_activation = cluster.new.run("activate");
    cluster.old.run("handover")?;
    cluster.upgrade_host(&writer)?;
    Ok(early_activation)
}

fn new_scheduled_transfer(id_space: IdSpace) -> Transfer {
    let accounts = id_space.accounts();
    let now = SystemTime::now().duration_since(SystemTime::UNIX_EPOCH);
    let tomorrow = now.unwrap_or_default() + Duration::from_secs(86_400);
    let ids: Vec<AccountId> = accounts.iter().take(2).map(|account| account.id).collect();
    Transfer {
        id: TransferId(u128::MAX - 1),
        debit_account_id: ids[0],
        credit_account_id: ids[1],
        amount: Amount(1),
        ledger: id_space.ledger(),
        code: Code(1),
        flags: TransferFlags::SCHEDULED,
        timestamp: TimestampNs(u64::try_from(tomorrow.as_nanos()).unwrap_or(u64::MAX)),
        ..Transfer::default()
    }
}
