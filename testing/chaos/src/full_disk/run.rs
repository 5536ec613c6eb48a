//! Runs the full-disk test in two phases: the disk fills up to the node's reserve, and then completely. In
//! each phase reads must continue, and writes must resume automatically once space is freed. Finally the
//! ledger is checked against the clients' history.

use super::filler::Filler;
use super::http;
use super::mount::{FileSystem, Mount};
use crate::crash::{check_whole_ledger, look_up_acknowledged};
use crate::history::CallOutcome;
use crate::load::{IdSpace, Recorder, write_without_pause};
use anyhow::{Context, Result, ensure};
use client::Client;
use ledger::LedgerId;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{Duration, Instant};
use tokio::task::JoinSet;
use tooling::node::Node;
use wire::convert::transfer_to_wire;
use wire::v1;
use wire::v1::ledger_client::LedgerClient;

/// Room for four journal segments, the index, snapshots, and a filler large enough that deleting it lets
/// writes resume. A fast machine reaches its third segment before the disk is full.
const MOUNT_BYTES: u64 = 512 << 20;
/// The space that writes need to resume: one more journal segment, and room for the index.
const ROOM_TO_RESUME_BYTES: u64 = 96 << 20;
/// In the first phase, writes stop while this much space is still free.
const RESERVE_BYTES: u64 = 24 << 20;
/// In the second phase the reserve is tiny, so that the node hits ENOSPC.
const SMALL_RESERVE_BYTES: u64 = 4_096;
/// The space that the filler leaves above the reserve, for the load to use up.
const ABOVE_RESERVE_BYTES: u64 = 1 << 20;
/// The number of concurrent clients.
const CLIENTS: u16 = 8;
/// How long to wait for each expected state.
const WAIT_TIMEOUT: Duration = Duration::from_secs(90);
/// The number of responses that proves that writes are working.
const PROGRESS_RESPONSES: u64 = 2_000;
/// Storage is full, the data directory is not writable, and the node is behind.
const FULL_DISK_PROBLEMS: [&str; 3] = ["NOD-0013", "NOD-0043", "NOD-0046"];
/// An id that no client uses.
const PROBE_ID: u128 = 7;

/// Options of the full-disk test.
pub struct Options {
    /// The `shanraq` binary.
    pub binary: PathBuf,
    /// Seeds the load.
    pub seed: u64,
    /// The file system to fill.
    pub file_system: FileSystem,
}

/// The results of the full-disk test.
pub struct Report {
    /// Transfers submitted, including retries.
    pub calls: u64,
    /// Those that were acknowledged, rejected by a ledger rule, or recognized as duplicates.
    pub answered: u64,
    /// Those that were rejected for lack of disk space or of a writer.
    pub rejected: u64,
    /// History rows at the end.
    pub rows: u64,
    /// The output of `shanraq node verify --json`.
    pub verify_output: String,
}

/// Runs the test. `folder` holds the mount point, the log and the configuration.
///
/// # Errors
/// If mounting fails or the node misbehaves.
pub async fn run(options: &Options, folder: &Path, progress: impl Fn(&str)) -> Result<Report> {
    let mount = tokio::task::block_in_place(|| Mount::new(options.file_system, folder, MOUNT_BYTES))?;
    let mut test = FullDiskTest::start(options, folder, mount).await?;
    test.fill_to_reserve(&progress)
        .await
        .context("with the disk filled to the reserve")?;
    test.fill_completely(&progress)
        .await
        .context("with the disk completely full")?;
    test.finish().await
}

/// The running test. Field order matters: the node must be dropped before its disk.
struct FullDiskTest {
    node: Node,
    clients: JoinSet<Result<()>>,
    client: Client,
    recorder: Arc<Recorder>,
    filler: Filler,
    mount: Mount,
}

impl FullDiskTest {
    async fn start(options: &Options, folder: &Path, mount: Mount) -> Result<Self> {
        let mut node = Node::new(&options.binary, folder);
        node.data_directory = mount.mount_point().join("data");
        node.configure(&configuration(RESERVE_BYTES))?;
        node.spawn()?;
        tokio::task::block_in_place(|| node.wait_until_ready())?;
        let client = connect(&node).await?.with_timeout(Duration::from_secs(60));
        client.submit_accounts(IdSpace::default().accounts()).await?;
        let mut test = Self {
            clients: JoinSet::new(),
            client,
            recorder: Arc::default(),
            filler: Filler::new(mount.mount_point()),
            node,
            mount,
        };
        test.recorder.mark_up();
        for number in 0..CLIENTS {
            let (recorder, client) = (Arc::clone(&test.recorder), connect(&test.node).await?);
            test.clients.spawn(write_without_pause(
                recorder,
                client,
                IdSpace::default(),
                options.seed,
                number,
            ));
        }
        Ok(test)
    }

    /// Phase one: the only free space left is the node's reserve.
    async fn fill_to_reserve(&mut self, progress: &impl Fn(&str)) -> Result<()> {
        self.wait_for_responses().await?;
        self.wait_for_next_segment().await?;
        self.fill_disk(RESERVE_BYTES + ABOVE_RESERVE_BYTES)?;
        self.wait_until_writes_rejected().await?;
        // Fill further, so that space freed by index merges does not let writes resume.
        self.fill_disk(RESERVE_BYTES / 2)?;
        self.check_rejection().await?;
        let found = self.check_reads().await?;
        progress(&format!(
            "writes are rejected at the reserve; found all {found} acknowledged transfers"
        ));
        self.free_space().await?;
        progress("writes resumed automatically");
        Ok(())
    }

    /// Phase two: the disk is completely full, and the node is killed and restarted in that state.
    async fn fill_completely(&mut self, progress: &impl Fn(&str)) -> Result<()> {
        self.recorder.mark_down();
        self.node.terminate()?;
        self.node.configure(&configuration(SMALL_RESERVE_BYTES))?;
        self.restart()?;
        self.wait_for_responses().await?;
        self.wait_for_next_segment().await?;
        self.fill_disk(0)?;
        self.wait_until_writes_rejected().await?;
        self.fill_disk(0)?;
        self.check_rejection().await?;
        let found = self.check_reads().await?;
        progress(&format!(
            "writes are rejected on the full disk; found all {found} acknowledged transfers"
        ));
        self.recorder.mark_down();
        self.node.kill()?;
        self.restart()?;
        self.wait_until_writes_rejected().await?;
        let found = self.check_reads().await?;
        progress(&format!(
            "killed and restarted on the full disk; found all {found} acknowledged transfers"
        ));
        self.free_space().await?;
        progress("writes resumed automatically");
        Ok(())
    }

    fn restart(&mut self) -> Result<()> {
        self.node.spawn()?;
        tokio::task::block_in_place(|| self.node.wait_until_ready())?;
        self.recorder.mark_up();
        Ok(())
    }

    fn fill_disk(&self, free_bytes: u64) -> Result<()> {
        tokio::task::block_in_place(|| self.filler.fill_until_free(free_bytes))
    }

    async fn free_space(&mut self) -> Result<()> {
        let freed = self.filler.release()?;
        ensure!(
            freed >= ROOM_TO_RESUME_BYTES,
            "the ledger left only {freed} bytes for the filler; the disk is too small for this test"
        );
        self.wait_for("writes resume", async |test| {
            Ok(http::send(&test.node.address, "GET", "/readyz", "").await?.status == 200)
        })
        .await?;
        self.wait_for_responses().await
    }

    /// Checks that REST and gRPC reject a write with a clear error and a retry delay, and that the process
    /// stays healthy.
    async fn check_rejection(&self) -> Result<()> {
        let address = self.node.address.clone();
        let body = format!(
            r#"{{"transfers":[{{"id":"{PROBE_ID}","debit_account_id":"1","credit_account_id":"2","amount":"1","ledger":1,"code":1}}]}}"#
        );
        let response = http::send(&address, "POST", "/v1/transfers", &body).await?;
        let is_expected = response.status == 503
            && response.body.contains("API-0011")
            && response.header("retry-after").is_some();
        ensure!(
            is_expected,
            "unexpected REST response to a write on a full disk: {response:?}"
        );
        let health = http::send(&address, "GET", "/healthz", "").await?;
        ensure!(
            health.status == 200,
            "the health check fails on a full disk: {health:?}"
        );
        let transfer = fixtures::transfer(PROBE_ID, 1);
        let request = v1::CreateTransfersRequest {
            transfers: vec![transfer_to_wire(&transfer)],
        };
        let mut grpc = LedgerClient::connect(self.node.endpoint()).await?;
        let Err(status) = grpc.create_transfers(request).await else {
            anyhow::bail!("a gRPC write succeeded on a full disk");
        };
        let trailer = |name| status.metadata().get(name).and_then(|value| value.to_str().ok());
        let is_expected = status.code() == tonic::Code::Unavailable
            && trailer(wire::ERROR_CODE) == Some("API-0011")
            && trailer(wire::RETRY_AFTER_MS).is_some();
        ensure!(
            is_expected,
            "unexpected gRPC status for a write on a full disk: {status:?}"
        );
        Ok(())
    }

    /// Checks that every acknowledged transfer is present and that the ledger is readable.
    async fn check_reads(&self) -> Result<usize> {
        let error = match self.read_and_verify().await {
            Err(error) => error,
            found => return found,
        };
        // The CI log must show whether a block is waiting for space, or the index for a block.
        let status = http::send(&self.node.address, "GET", "/status", "").await;
        let metrics = http::send(&self.node.address, "GET", "/metrics", "").await;
        let metrics = metrics.map(|metrics| metrics.body).unwrap_or_default();
        Err(error.context(format!("node status: {status:?}\n{metrics}")))
    }

    async fn read_and_verify(&self) -> Result<usize> {
        let found = look_up_acknowledged(&self.client, &self.recorder.calls_from(0)).await;
        let found = found.context("looking up transfers")?;
        let trial_balance = self.client.trial_balance(LedgerId(1)).await;
        let trial_balance = trial_balance.context("reading the trial balance")?;
        ensure!(
            trial_balance.totals.debits_posted == trial_balance.totals.credits_posted,
            "the trial balance does not balance: {trial_balance:?}"
        );
        Ok(found)
    }

    async fn wait_for_responses(&mut self) -> Result<()> {
        let target = self.recorder.answered_count() + PROGRESS_RESPONSES;
        self.wait_for("writes succeed", async |test| {
            Ok(test.recorder.answered_count() >= target)
        })
        .await
    }

    /// Ensures that the full disk affects the running node, rather than a segment preallocation in progress.
    async fn wait_for_next_segment(&mut self) -> Result<()> {
        let path = self.mount.mount_point().join("data/journal/next.prepared");
        let mut previous_length = 0;
        self.wait_for("the next segment is preallocated", async |_| {
            let length = std::fs::metadata(&path).map_or(0, |metadata| metadata.len());
            let is_complete = length > 0 && length == previous_length;
            previous_length = length;
            if !is_complete {
                tokio::time::sleep(Duration::from_millis(200)).await;
            }
            Ok(is_complete)
        })
        .await
    }

    async fn wait_until_writes_rejected(&mut self) -> Result<()> {
        let earlier_calls = self.recorder.calls_from(0).len();
        self.wait_for("writes are rejected", async |test| {
            let ready = http::send(&test.node.address, "GET", "/readyz", "").await?;
            let mut calls = test.recorder.calls_from(earlier_calls).into_iter();
            Ok(ready.status == 503 && calls.any(|call| call.outcome == CallOutcome::NotDone))
        })
        .await
    }

    /// Polls until the condition holds. Fails early if a client fails.
    async fn wait_for(
        &mut self,
        what: &str,
        mut condition: impl AsyncFnMut(&Self) -> Result<bool>,
    ) -> Result<()> {
        let deadline = Instant::now() + WAIT_TIMEOUT;
        while !condition(self).await? {
            if let Some(client_result) = self.clients.try_join_next() {
                client_result??;
            }
            ensure!(
                Instant::now() < deadline,
                "timed out waiting until {what}; the node logged {:?}",
                self.node.logged_errors()
            );
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
        Ok(())
    }

    async fn finish(mut self) -> Result<Report> {
        self.recorder.stop();
        while let Some(client_result) = self.clients.join_next().await {
            client_result??;
        }
        let calls = self.recorder.calls_from(0);
        let rows = check_whole_ledger(&self.client, &calls).await?;
        self.node.terminate()?;
        let verify_output = self.node.verify_copy()?;
        self.node.ensure_no_logged_errors_except(&FULL_DISK_PROBLEMS)?;
        let rejected = calls
            .iter()
            .filter(|call| call.outcome == CallOutcome::NotDone)
            .count();
        Ok(Report {
            calls: calls.len() as u64,
            answered: self.recorder.answered_count(),
            rejected: rejected as u64,
            rows,
            verify_output,
        })
    }
}

/// The node's configuration. It makes the index flush often, so that the index also hits the full disk.
fn configuration(reserve_bytes: u64) -> String {
    format!("[node]\nindex_flush_rows = 2048\nsnapshot_rows = 8192\ndisk_reserve_bytes = {reserve_bytes}\n")
}

/// Connects with a short timeout, so that the load keeps retrying instead of waiting.
async fn connect(node: &Node) -> Result<Client> {
    let options = client::Options {
        timeout: Duration::from_millis(500),
        ..client::Options::default()
    };
    Ok(Client::connect_with(&node.endpoint(), options).await?)
}
