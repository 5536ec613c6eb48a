//! Runs the crash test: a loop of load, kill, restart and lookup, followed by a full consistency check.

use super::verify::{PAGE_SIZE, check_whole_ledger, is_acknowledged, look_up_acknowledged};
use crate::history::permanently_fails_id;
use crate::load::{IdSpace, Recorder, write_without_pause};
use anyhow::{Context, Result, ensure};
use client::Client;
use ledger::CreateAccountResult;
use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{Duration, Instant};
use tokio::task::JoinSet;
use tooling::node::Node;

/// The number of concurrent clients.
const CLIENTS: u16 = 8;
/// The node is killed after at most this many responses since it started.
const RESPONSES_MAX: u64 = 4_000;
/// How long to wait for those responses.
const LOAD_TIMEOUT: Duration = Duration::from_secs(60);
/// How many applied ids, and how many permanently failed ids, are resubmitted at the end.
const RESUBMITTED_IDS: usize = 2_000;

/// Options of the crash test.
pub struct Options {
    /// The `shanraq` binary.
    pub binary: PathBuf,
    /// How many times to kill the node.
    pub kills: u32,
    /// Seeds the load and the timing of the kills.
    pub seed: u64,
}

/// The results of the crash test.
pub struct Report {
    /// Calls made, including retries.
    pub calls: u64,
    /// Calls that received a response.
    pub answered: u64,
    /// History rows at the end.
    pub rows: u64,
    /// How often the node was killed while it was starting.
    pub killed_while_starting: u32,
    /// The longest startup time.
    pub slowest_start: Duration,
    /// The output of `shanraq node verify --json`.
    pub verify_output: String,
}

/// Runs the crash test in `folder`.
///
/// # Errors
/// If the node fails to restart, returns an invalid response, or its files fail verification.
pub async fn run(options: &Options, folder: &Path, progress: impl Fn(&str)) -> Result<Report> {
    let mut test = CrashTest::start(options, folder).await?;
    test.recorder.mark_up();
    let mut clients = test.start_clients(options.seed).await?;
    for kill in 1..=options.kills {
        test.wait_for_load(&mut clients).await?;
        test.kill_and_restart().await?;
        let looked_up = test
            .look_up_recent()
            .await
            .with_context(|| format!("after kill {kill}"))?;
        progress(&format!(
            "kill {kill} of {}: found all {looked_up} transfers acknowledged since the previous kill",
            options.kills
        ));
    }
    test.recorder.stop();
    while let Some(client_result) = clients.join_next().await {
        client_result??;
    }
    test.finish().await
}

struct CrashTest {
    node: Node,
    client: Client,
    recorder: Arc<Recorder>,
    random: StdRng,
    /// The number of calls that have already been looked up.
    looked_up_calls: usize,
    killed_while_starting: u32,
    slowest_start: Duration,
}

impl CrashTest {
    async fn start(options: &Options, folder: &Path) -> Result<Self> {
        let mut node = Node::new(&options.binary, folder);
        node.spawn()?;
        let slowest_start = tokio::task::block_in_place(|| node.wait_until_ready())?;
        let client = connect(&node).await?.with_timeout(Duration::from_secs(60));
        let replies = client.submit_accounts(IdSpace::default().accounts()).await?;
        let created = replies
            .iter()
            .all(|reply| reply.result == CreateAccountResult::Created);
        ensure!(created, "the accounts were not created: {replies:?}");
        Ok(Self {
            node,
            client,
            recorder: Arc::default(),
            random: StdRng::seed_from_u64(options.seed),
            looked_up_calls: 0,
            killed_while_starting: 0,
            slowest_start,
        })
    }

    /// Starts the clients. They share a connection in pairs, so that their calls are batched together.
    async fn start_clients(&self, seed: u64) -> Result<JoinSet<Result<()>>> {
        let mut clients = JoinSet::new();
        for pair in 0..CLIENTS / 2 {
            let client = connect(&self.node).await?;
            for number in [2 * pair, 2 * pair + 1] {
                let (recorder, client) = (Arc::clone(&self.recorder), client.clone());
                clients.spawn(write_without_pause(
                    recorder,
                    client,
                    IdSpace::default(),
                    seed,
                    number,
                ));
            }
        }
        Ok(clients)
    }

    /// Waits for a random number of responses, then for a short random delay.
    async fn wait_for_load(&mut self, clients: &mut JoinSet<Result<()>>) -> Result<()> {
        let target = self.recorder.answered_count() + self.random.random_range(1..=RESPONSES_MAX);
        let deadline = Instant::now() + LOAD_TIMEOUT;
        while self.recorder.answered_count() < target {
            if let Some(client_result) = clients.try_join_next() {
                client_result??;
            }
            ensure!(
                Instant::now() < deadline,
                "the node is not responding: {:?}",
                self.node.logged_errors()
            );
            tokio::time::sleep(Duration::from_millis(1)).await;
        }
        tokio::time::sleep(Duration::from_micros(self.random.random_range(0..3_000))).await;
        Ok(())
    }

    /// Kills the node, sometimes again during startup, and waits until it is serving.
    async fn kill_and_restart(&mut self) -> Result<()> {
        self.recorder.mark_down();
        self.node.kill()?;
        while self.random.random_range(0..4u32) == 0 {
            self.node.spawn()?;
            tokio::time::sleep(Duration::from_micros(self.random.random_range(0..60_000))).await;
            self.node.kill()?;
            self.killed_while_starting += 1;
        }
        self.node.spawn()?;
        let startup_duration = tokio::task::block_in_place(|| self.node.wait_until_ready())?;
        self.slowest_start = self.slowest_start.max(startup_duration);
        self.recorder.mark_up();
        Ok(())
    }

    /// Looks up every transfer acknowledged since the previous call.
    async fn look_up_recent(&mut self) -> Result<usize> {
        let calls = self.recorder.calls_from(self.looked_up_calls);
        self.looked_up_calls += calls.len();
        look_up_acknowledged(&self.client, &calls).await
    }

    /// Resubmits old ids, kills the node once more, then reads and checks the whole ledger.
    async fn finish(mut self) -> Result<Report> {
        self.resubmit_ids().await?;
        self.kill_and_restart().await?;
        let calls = self.recorder.calls_from(0);
        let rows = check_whole_ledger(&self.client, &calls).await?;
        self.node.terminate()?;
        let verify_output = self.node.verify()?;
        self.node.ensure_no_logged_errors()?;
        Ok(Report {
            calls: calls.len() as u64,
            answered: self.recorder.answered_count(),
            rows,
            killed_while_starting: self.killed_while_starting,
            slowest_start: self.slowest_start,
            verify_output,
        })
    }

    /// Checks that the node still recognizes applied and permanently failed ids.
    async fn resubmit_ids(&self) -> Result<()> {
        let calls = self.recorder.calls_from(0);
        let unlinked = || calls.iter().filter(|call| call.chain.is_none());
        let failed = unlinked()
            .filter(|call| call.outcome.result().is_some_and(permanently_fails_id))
            .take(RESUBMITTED_IDS);
        let applied = unlinked()
            .filter(|call| is_acknowledged(call))
            .take(RESUBMITTED_IDS);
        let transfers: Vec<_> = failed.chain(applied).map(|call| call.transfer).collect();
        for transfers in transfers.chunks(PAGE_SIZE) {
            if let (_, Some(error)) =
                crate::load::submit(&self.client, &self.recorder, CLIENTS, &transfers.to_vec().into()).await
            {
                return Err(error).context("resubmitting ids");
            }
        }
        Ok(())
    }
}

/// Connects with a timeout shorter than some restarts, so that clients see every kind of outcome.
async fn connect(node: &Node) -> Result<Client> {
    let options = client::Options {
        timeout: Duration::from_millis(500),
        ..client::Options::default()
    };
    Ok(Client::connect_with(&node.endpoint(), options).await?)
}
