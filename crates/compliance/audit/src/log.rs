//! Keeps the tree up to date with the final blocks, and signs its checkpoints.
//!
//! Only final blocks enter the tree, so a new writer's checkpoints extend those of the previous one.

use crate::store::Store;
use crate::witness::{self, WitnessError};
use crate::{AuditError, Trail, lock, random_bytes};
use controls_state::{Action, CaseKind, LogIdentity};
use data_encoding::{BASE64, HEXLOWER};
use journal::Block;
use ledger::Height;
use node::{BlockSummary, ReadError, SystemClock};
use std::collections::{BTreeMap, HashMap, VecDeque};
use std::io;
use std::sync::Arc;
use std::time::{Duration, Instant};
use transparency::tree::Tree as _;
use transparency::{SignedCheckpoint, Signer, VerifierKey};

const CHECKPOINT_INTERVAL: Duration = Duration::from_secs(10);
/// How long one call reads the journal to catch up.
const CATCH_UP_TIME: Duration = Duration::from_secs(2);
/// How long a checkpoint waits for its blocks to reach the partner region.
const PUBLISHABLE_TIMEOUT: Duration = Duration::from_secs(3);
const PUBLISHABLE_POLL_INTERVAL: Duration = Duration::from_millis(10);
/// Bounds the summaries that wait while the log catches up.
const QUEUED_SUMMARIES_MAX: usize = 1 << 18;

#[derive(Default)]
pub(crate) struct Tree {
    store: Option<Store>,
    queued: VecDeque<BlockSummary>,
    is_failing: bool,
}

#[derive(Default)]
pub(crate) struct Publisher {
    published_at: Option<Instant>,
    /// The size that each witness last cosigned, by its URL.
    witness_sizes: HashMap<String, u64>,
}

/// The result of this node's last attempt to publish a checkpoint.
#[derive(Clone, Debug, Default)]
pub struct LogStatus {
    /// The checkpoint, with the cosignatures that it got.
    pub checkpoint: Option<SignedCheckpoint>,
    /// When the checkpoint was last found to cover all final blocks, in nanoseconds since the epoch.
    pub current_at_ns: u64,
    /// Why a witness did not cosign it, by the witness's URL.
    pub witness_problems: BTreeMap<String, String>,
}

impl Trail {
    /// The result of the last attempt to publish a checkpoint. Does not block.
    #[must_use]
    pub fn log_status(&self) -> LogStatus {
        match self.is_enabled() {
            true => lock(&self.status).clone(),
            false => LogStatus::default(),
        }
    }

    pub(crate) fn block(&self, height: u64) -> Result<Arc<Block>, AuditError> {
        Ok(self
            .node
            .final_block(Height(height))?
            .ok_or(ReadError::Unavailable)?)
    }

    /// Reads the tree. If it is damaged, it is discarded and built again.
    pub(crate) fn with_store<T>(&self, read: impl FnOnce(&Store) -> io::Result<T>) -> Result<T, AuditError> {
        let mut tree = lock(&self.tree);
        let store = tree.store.as_mut().ok_or(AuditError::NotReady)?;
        let result = read(store);
        if let Err(error) = &result {
            tracing::warn!(code = "AUD-0024", %error, "the transparency log's files are damaged; rebuilding them");
            let _ = store.truncate(0);
            tree.store = None;
        }
        result.or(Err(AuditError::NotReady))
    }

    /// Adds all final blocks to the tree, and returns its size.
    pub(crate) fn extend_log(&self) -> Result<u64, AuditError> {
        let target = self.node.status().height.0;
        let mut tree = lock(&self.tree);
        tree.queued.extend(self.node.take_block_summaries());
        let excess = tree.queued.len().saturating_sub(QUEUED_SUMMARIES_MAX);
        tree.queued.drain(..excess);
        let extended = self.extend_tree(&mut tree, target);
        if let (Err(error), false) = (&extended, tree.is_failing) {
            tracing::error!(code = "AUD-0024", %error, "cannot extend the transparency log");
        }
        tree.is_failing = extended.is_err();
        extended
            .ok()
            .filter(|size| *size >= target)
            .ok_or(AuditError::NotReady)
    }

    fn extend_tree(&self, tree: &mut Tree, target: u64) -> io::Result<u64> {
        let started = Instant::now();
        let mut store = match tree.store.take() {
            Some(store) => store,
            None => self.open_store(target)?,
        };
        while store.size() < target && started.elapsed() < CATCH_UP_TIME {
            let next = store.size() + 1;
            tree.queued.retain(|summary| summary.height.0 >= next);
            let consecutive = (next..)
                .zip(&tree.queued)
                .take_while(|(height, it)| it.height.0 == *height);
            let mut summaries: Vec<BlockSummary> = consecutive.map(|(_, summary)| *summary).collect();
            if summaries.is_empty() {
                let gap_end = tree.queued.front().map_or(target, |summary| summary.height.0 - 1);
                summaries = self.read_summaries(next, gap_end, started)?;
            }
            if let Err(error) = store.append(&summaries) {
                // The append may have read a damaged row.
                store.truncate(0)?;
                return Err(error);
            }
        }
        Ok(tree.store.insert(store).size())
    }

    /// Opens the files, and discards the rows of another history.
    fn open_store(&self, height: u64) -> io::Result<Store> {
        let mut store = Store::open(&self.node.directory().join("transparency-log"), height)?;
        // A block's hash covers all earlier blocks, so one matching row ends a common prefix.
        let (mut size, mut step) = (store.size(), 1);
        while size > 0 {
            let hash = self.block(size).map_err(io::Error::other)?.hash;
            match store.blocks(size - 1..size) {
                Ok(last) if last[0].hash == hash => break,
                Ok(_) => size = size.saturating_sub(step),
                Err(_) => size = 0,
            }
            step *= 2;
        }
        if size < store.size() {
            store.truncate(size)?;
        }
        Ok(store)
    }

    /// Reads at least the block at `first`, and at most those up to `last`.
    fn read_summaries(&self, first: u64, last: u64, started: Instant) -> io::Result<Vec<BlockSummary>> {
        let (journal, mut summaries) = (self.node.journal_reader(), Vec::new());
        for block in journal.scan(Height(first)).take((last + 1 - first) as usize) {
            summaries.push(BlockSummary::from(&block.map_err(io::Error::other)?));
            if started.elapsed() >= CATCH_UP_TIME {
                break;
            }
        }
        if summaries.is_empty() {
            // A follower's journal shows the newest final blocks only after a delay.
            summaries.push(BlockSummary::from(&*self.block(first).map_err(io::Error::other)?));
        }
        Ok(summaries)
    }

    /// The log's public key. The writer creates the key on first use.
    ///
    /// # Errors
    /// [`AuditError`].
    pub fn verifier_key(&self) -> Result<VerifierKey, AuditError> {
        Ok(self.signer()?.verifier_key().clone())
    }

    pub(crate) fn signer(&self) -> Result<Signer, AuditError> {
        if !self.is_enabled() {
            return Err(AuditError::Disabled);
        }
        if self.node.controls().log_identity().is_none() {
            let (origin, seed) = (
                format!("shanraq/{}", HEXLOWER.encode(&random_bytes::<12>())),
                random_bytes(),
            );
            let identity = LogIdentity {
                verifier_key: Signer::new(&origin, &seed).verifier_key().to_string(),
                encrypted_seed: BASE64.encode(&self.node.encrypt_metadata(&seed)),
            };
            self.submit(Action::StartLog(identity))
                .or(Err(AuditError::NotReady))?;
        }
        let controls = self.node.controls();
        let decrypt = |identity: &LogIdentity| {
            let encrypted = BASE64.decode(identity.encrypted_seed.as_bytes()).ok()?;
            let seed = self
                .node
                .decrypt_metadata(Some(encrypted.into()))
                .ok()??
                .try_into()
                .ok()?;
            Some(Signer::new(
                identity.verifier_key.parse::<VerifierKey>().ok()?.name(),
                &seed,
            ))
        };
        controls
            .log_identity()
            .and_then(decrypt)
            .ok_or(AuditError::NotReady)
    }

    pub(crate) fn publish_if_due(&self) {
        let is_due = lock(&self.publisher)
            .published_at
            .is_none_or(|at| at.elapsed() >= CHECKPOINT_INTERVAL);
        // The log reports its own failures, and the next call tries again.
        if is_due && self.checkpoint_covering(self.node.status().height.0).is_ok() {
            // An idle ledger keeps its checkpoint.
            lock(&self.status).current_at_ns = SystemClock::wall_clock_now().0;
        }
    }

    /// A checkpoint that covers all blocks that are final now.
    ///
    /// # Errors
    /// [`AuditError`].
    pub fn current_checkpoint(&self) -> Result<SignedCheckpoint, AuditError> {
        self.checkpoint_covering(self.node.status().height.0)
    }

    /// Returns the last checkpoint if it covers `height` and every witness cosigned it. Otherwise signs a new one
    /// and asks the witnesses. A witness that fails is left out.
    pub(crate) fn checkpoint_covering(&self, height: u64) -> Result<SignedCheckpoint, AuditError> {
        let signer = self.signer()?;
        let controls = self.node.controls();
        let witnesses = &controls.audit_settings().witnesses;
        let reusable = || {
            let status = lock(&self.status);
            let is_cosigned =
                |signed: &SignedCheckpoint| witnesses.iter().all(|it| witness::has_cosigned(it, signed));
            let is_current = |signed: &SignedCheckpoint| {
                signed.checkpoint.size >= height && signed.checkpoint.origin == signer.verifier_key().name()
            };
            status
                .checkpoint
                .clone()
                .filter(|it| is_current(it) && is_cosigned(it) && status.witness_problems.is_empty())
        };
        if let Some(signed) = reusable() {
            return Ok(signed);
        }
        let requested_at = Instant::now();
        let mut publisher = lock(&self.publisher);
        // Requests that queue behind a slow witness share its result.
        let shared = lock(&self.status)
            .checkpoint
            .clone()
            .filter(|it| it.checkpoint.size >= height);
        if let Some(signed) = shared.filter(|_| publisher.published_at > Some(requested_at)) {
            return Ok(signed);
        }
        let size = self.extend_log()?;
        // A signed checkpoint over blocks that a region failover then loses would prove a fork.
        let give_up_at = Instant::now() + PUBLISHABLE_TIMEOUT;
        while self.node.publishable_height().0 < size {
            if Instant::now() > give_up_at {
                return Err(AuditError::NotReady);
            }
            std::thread::sleep(PUBLISHABLE_POLL_INTERVAL);
        }
        let mut signed = signer.sign(size, self.with_store(|store| store.root(0..size))?);
        let problems = self.collect_cosignatures(&mut signed, witnesses, &mut publisher.witness_sizes);
        *lock(&self.status) = LogStatus {
            checkpoint: Some(signed.clone()),
            current_at_ns: SystemClock::wall_clock_now().0,
            witness_problems: problems,
        };
        publisher.published_at = Some(Instant::now());
        Ok(signed)
    }

    /// Asks all witnesses at once, and returns their problems.
    fn collect_cosignatures(
        &self,
        signed: &mut SignedCheckpoint,
        witnesses: &[controls_state::Witness],
        sizes: &mut HashMap<String, u64>,
    ) -> BTreeMap<String, String> {
        // A witness that had cosigned a rehearsal's log would take the real one for a fork.
        if self.node.directory().join(node::TEST_RESTORE_MARKER).exists() {
            let not_asked =
                |it: &controls_state::Witness| (it.url.clone(), "a test restore asks no witness".to_owned());
            return witnesses.iter().map(not_asked).collect();
        }
        let (unsigned, size) = (signed.clone(), signed.checkpoint.size);
        let prove = |old_size| {
            self.with_store(|store| store.consistency_proof(old_size, size))
                .ok()
        };
        let outbound = &self.witness_outbound;
        let responses: Vec<_> = std::thread::scope(|scope| {
            let ask = |index: usize| {
                let (witness, unsigned) = (&witnesses[index], &unsigned);
                let old_size = sizes.get(&witness.url).map_or(0, |known| size.min(*known));
                scope.spawn(move || witness::add_checkpoint(witness, outbound, old_size, unsigned, prove))
            };
            let threads: Vec<_> = (0..witnesses.len()).map(ask).collect();
            threads
                .into_iter()
                .map(|thread| thread.join().expect("the request does not panic"))
                .collect()
        });
        let (known_problems, mut problems) = (lock(&self.status).witness_problems.clone(), BTreeMap::new());
        for (witness, response) in witnesses.iter().zip(responses) {
            let Err(error) =
                response.and_then(|response| witness::add_cosignature(witness, signed, &response))
            else {
                sizes.insert(witness.url.clone(), size);
                continue;
            };
            if !known_problems.contains_key(&witness.url) {
                tracing::warn!(code = "AUD-0021", url = witness.url, %error, "a witness did not cosign the checkpoint");
            }
            if let WitnessError::Fork(_) = error {
                self.report_fork(witness, &error);
            }
            problems.insert(witness.url.clone(), error.to_string());
        }
        problems
    }

    /// A deposed writer may also find a witness ahead of it, but cannot commit the case.
    fn report_fork(&self, witness: &controls_state::Witness, error: &WitnessError) {
        let _ = self.submit(Action::OpenCase {
            kind: CaseKind::Fork,
            subject: witness.url.clone(),
            user: None,
            detail: format!("The witness at {} refused a checkpoint: {error}.", witness.url),
            observed_at: SystemClock::wall_clock_now().0,
        });
    }
}
