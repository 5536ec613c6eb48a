//! The public handle of a node: startup, shutdown, request submission and status.

mod account_numbers;
#[cfg(test)]
mod bounds_tests;
mod customer_text;
mod deferred_transfers;
mod feed;
mod holds;
mod inventory;
mod journal_search;
mod ledger_reads;
mod past_totals;
mod preview;
mod queries;
mod query_batches;
mod references;
mod regions;
mod replication;
mod scans;
mod schedule;
pub(crate) mod sharding;
#[cfg(test)]
mod supply_tests;
mod unbooked_index;
mod unbooked_text;

pub use customer_text::StoredText;
pub use feed::ChangeFeed;
pub use inventory::{TextCensus, TextInventory};
pub use ledger_reads::AccountFilter;

pub use unbooked_text::{UnbookedState, UnbookedText};

use crate::Clock as _;
use crate::clock::SystemClock;
use crate::health::NodePaths;
use crate::inbox::StorageArea;
use crate::metadata::MetadataCipher;
use crate::reads::{LedgerView, StateRead};
use crate::recent::EncryptedFeed;
use crate::recovery::{DataLayout, OpenJournal, ReadMode, RecoverySource, recover};
use crate::reply::PendingReply;
use crate::shared::SharedState;
use crate::shares::Share;
use crate::threads::{LostTermCallback, NodeResources, NodeThreads, StartMode, start_threads};
use crate::{
    BackpressureLimits, NodeError, NodeOptions, NodeStatus, Preconditions, ReadError, Reply, Request,
    RequestBody, SubmitError, trial_balance,
};
use access_state::{Access, Change, ChangeResult};
use boxed_async::boxed;
use history::Reader;
use journal::{BlockReader, Term, WriterId};
use ledger::{ActorId, EncryptedMetadata, Height};
use records::Records;
use replication::ReceiveState;
use std::path::Path;
use std::sync::atomic::Ordering;
use std::sync::{Arc, Mutex, MutexGuard, RwLock};
use std::time::{Duration, Instant};
use storage::{DirectoryLock, FileSystem, KeyRing, Storage};
use tokio::sync::oneshot;

/// The delay between attempts to create the first administrator.
const BOOTSTRAP_RETRY_INTERVAL: Duration = Duration::from_millis(50);
/// The retry delay suggested to clients while the journal is unresponsive.
const UNRESPONSIVE_JOURNAL_RETRY_DELAY: Duration = Duration::from_millis(200);

/// A running node; cheap to clone. Shut it down with [`Node::stop`]. Dropping the last handle instead has the
/// same effect as a crash: the next start must recover.
#[derive(Clone)]
pub struct Node {
    inner: Arc<Inner>,
}

struct Inner {
    shared: Arc<SharedState>,
    history: Reader,
    /// Reads the journal that the node follows or writes.
    journal: Arc<JournalReaderSlot>,
    /// The keys that encrypt blocks.
    keys: KeyRing,
    metadata_cipher: MetadataCipher,
    /// The source of block timestamps.
    clock: Arc<SystemClock>,
    receive_state: Mutex<ReceiveState>,
    search_cache: Arc<Mutex<journal_search::SearchCache>>,
    unbooked_index: Arc<tokio::sync::Mutex<unbooked_index::UnbookedIndex>>,
    paths: NodePaths,
    /// Held for the whole of a promotion.
    promotion_lock: Mutex<()>,
    threads: Mutex<Option<NodeThreads>>,
    sharding: sharding::Sharding,
}

/// A shared slot for the journal reader, which a promotion replaces.
struct JournalReaderSlot(RwLock<Arc<dyn BlockReader>>);

impl JournalReaderSlot {
    fn new(reader: Arc<dyn BlockReader>) -> Self {
        Self(RwLock::new(reader))
    }

    fn get(&self) -> Arc<dyn BlockReader> {
        self.0.read().expect("the reader lock is not poisoned").clone()
    }

    fn set(&self, reader: Arc<dyn BlockReader>) {
        *self.0.write().expect("the reader lock is not poisoned") = reader;
    }
}

impl Node {
    /// Opens a data directory with a local journal, recovers and starts as the writer. `progress` receives
    /// the current and the target height during replay.
    ///
    /// # Errors
    /// [`NodeError`]. Nothing was changed, except that a torn tail may have been truncated.
    pub fn open(options: &NodeOptions, progress: impl FnMut(Height, Height)) -> Result<Self, NodeError> {
        Self::open_checked(options, |_| Ok(()), progress)
    }

    /// Like [`Node::open`], unless `check` refuses the journal.
    ///
    /// # Errors
    /// Those of [`Node::open`] and of `check`.
    pub fn open_checked<E: From<NodeError>>(
        options: &NodeOptions,
        check: impl FnOnce(&RecoverySource) -> Result<(), E>,
        progress: impl FnMut(Height, Height),
    ) -> Result<Self, E> {
        let lock = lock_directory(&options.directory)?;
        let storage: Arc<dyn Storage> = Arc::new(FileSystem);
        let local_journal = OpenJournal::local(&storage, options)?;
        let (source, writer) = (local_journal.source(), WriterId(random_u128()));
        check(&source)?;
        let start_mode = StartMode::Writer {
            term: Term {
                epoch: source.head.epoch + 1,
                writer,
            },
            journal: local_journal.journal,
            preparer: local_journal.preparer,
        };
        Ok(Self::start(
            options, storage, lock, &source, start_mode, progress,
        )?)
    }

    /// Recovers from a remote journal and starts as a follower. The node receives further blocks through
    /// [`Node::deliver_block`], serves reads as of the latest one, and rejects writes until [`Node::promote`].
    /// Everything in the data directory can be rebuilt. Blocking; do not call it on an async worker thread.
    ///
    /// # Errors
    /// [`NodeError`].
    pub fn follow(
        options: &NodeOptions,
        source: &RecoverySource,
        on_lost_term: LostTermCallback,
        progress: impl FnMut(Height, Height),
    ) -> Result<Self, NodeError> {
        Self::follow_with_storage(Arc::new(FileSystem), options, source, on_lost_term, progress)
    }

    /// Like [`Node::follow`], with a custom storage backend for the data directory.
    ///
    /// # Errors
    /// [`NodeError`].
    pub fn follow_with_storage(
        storage: Arc<dyn Storage>,
        options: &NodeOptions,
        source: &RecoverySource,
        on_lost_term: LostTermCallback,
        progress: impl FnMut(Height, Height),
    ) -> Result<Self, NodeError> {
        let lock = lock_directory(&options.directory)?;
        let start_mode = StartMode::Follower { on_lost_term };
        Self::start(options, storage, lock, source, start_mode, progress)
    }

    fn start(
        options: &NodeOptions,
        storage: Arc<dyn Storage>,
        lock: DirectoryLock,
        source: &RecoverySource,
        start_mode: StartMode,
        progress: impl FnMut(Height, Height),
    ) -> Result<Self, NodeError> {
        crate::scratch_file::install(options);
        let history_options = history::Options {
            flush_rows: options.index_flush_rows,
            flush_metadata_bytes: history::Options::default()
                .flush_metadata_bytes
                .min(budget::cache_bytes(10) as u64),
            ..history::Options::default()
        };
        let (seed, read_mode) = (random_u64(), ReadMode::Prefetch);
        let recovered = recover(
            storage.clone(),
            options,
            source,
            history_options,
            seed,
            read_mode,
            progress,
        )?;
        let shared = Arc::new(SharedState::new(options, &recovered));
        match &start_mode {
            StartMode::Writer { term, .. } => shared.epoch.store(term.epoch, Ordering::Relaxed),
            StartMode::Follower { .. } => shared.inbox.set_follower(true),
        }
        let clock = options.clock.clone().unwrap_or_default();
        if let Some(gap_max) = options.clock_gap_max {
            let doubt = crate::clock_doubt::DoubtFile::read(&options.directory);
            clock.compare_with_journal(source.head.timestamp, doubt.limit(gap_max), doubt.step());
        }
        let inner = Inner {
            shared: shared.clone(),
            clock: clock.clone(),
            history: recovered.history_reader.clone(),
            journal: Arc::new(JournalReaderSlot::new(source.journal_reader.clone())),
            keys: source.keys.clone(),
            metadata_cipher: MetadataCipher::new(source.keys.clone(), options.key_store.clone()),
            receive_state: Mutex::new(ReceiveState::starting_at(recovered.head)),
            search_cache: Arc::default(),
            unbooked_index: Arc::default(),
            paths: NodePaths {
                directory: options.directory.clone(),
                key_file: DataLayout::new(options).key_file,
            },
            promotion_lock: Mutex::new(()),
            sharding: sharding::Sharding::default(),
            threads: Mutex::new(Some(start_threads(
                NodeResources { storage, clock, lock },
                options,
                recovered,
                &source.keys,
                start_mode,
                shared,
            )?)),
        };
        Ok(Self {
            inner: Arc::new(inner),
        })
    }

    pub(crate) fn paths(&self) -> &NodePaths {
        &self.inner.paths
    }

    pub(crate) fn shared(&self) -> &SharedState {
        &self.inner.shared
    }

    /// The clock that timestamps this node's blocks while it is the writer.
    #[must_use]
    pub fn clock(&self) -> &Arc<SystemClock> {
        &self.inner.clock
    }

    /// The journal that the node follows or writes.
    #[must_use]
    pub fn journal_reader(&self) -> Arc<dyn BlockReader> {
        self.inner.journal.get()
    }

    /// Checks that every ledger balances at one height. Blocks for a time proportional to the number of
    /// accounts, but delays the sequencer no longer than a snapshot does.
    ///
    /// # Errors
    /// [`ReadError::Unavailable`] if the node is shutting down.
    pub fn check_balances(&self) -> Result<trial_balance::BalanceCheck, ReadError> {
        let (sender, receiver) = oneshot::channel();
        let enqueued = self.inner.shared.inbox.enqueue_read(StateRead::Snapshot(sender));
        enqueued.map_err(|_| ReadError::Unavailable)?;
        let view: LedgerView = receiver.blocking_recv().map_err(|_| ReadError::Unavailable)?;
        Ok(view.check_balances())
    }

    /// Returns a time up to which all of this node's events are final. Waits for the blocks in flight.
    ///
    /// # Errors
    /// [`ReadError::Unavailable`] if the node is shutting down.
    pub fn wait_for_final_time(&self) -> Result<ledger::TimestampNs, ReadError> {
        let now = self.clock().now();
        // This read completes only with the open block, and the sequencer reads its clock after it processes
        // reads.
        let (sender, receiver) = oneshot::channel();
        let enqueued = self
            .inner
            .shared
            .inbox
            .enqueue_read(StateRead::Scheduled(Vec::new(), sender));
        enqueued.map_err(|_| ReadError::Unavailable)?;
        receiver.blocking_recv().map_err(|_| ReadError::Unavailable)?;
        Ok(now)
    }

    /// Shuts down gracefully: rejects new requests, answers accepted ones, flushes the index and joins the
    /// threads. Blocking; do not call it on an async worker thread.
    pub fn stop(&self) {
        self.drain_requests();
        // The lock makes concurrent callers wait until the shutdown is complete.
        let mut threads = self.lock_threads();
        if let Some(threads) = threads.take() {
            threads.join();
        }
    }

    /// The first phase of [`Node::stop`]: rejects new requests and answers accepted ones. Nothing is appended
    /// afterwards, so another node may become the writer while this one finishes its local disk work.
    /// Blocking.
    pub fn drain_requests(&self) {
        if let Some(threads) = self.lock_threads().as_mut() {
            self.inner.shared.stopping.store(true, Ordering::Relaxed);
            self.inner.shared.inbox.stop();
            threads.join_sequencer();
        }
    }

    fn lock_threads(&self) -> MutexGuard<'_, Option<NodeThreads>> {
        self.inner.threads.lock().expect("the node mutex is not poisoned")
    }

    /// Enqueues a request, on whichever shards it concerns. This shard's own commands are applied in call order, and
    /// the reply arrives once it is final.
    ///
    /// # Errors
    /// Immediate rejections: [`SubmitError::Overloaded`], `Unavailable`, `StorageFull`, `Invalid`.
    pub fn submit(&self, request: Request) -> Result<PendingReply, SubmitError> {
        self.submit_for(Share::default(), request, None)
    }

    /// Like [`Node::submit`], but charged to `share`. Under overload, callers share the node fairly and only
    /// each caller's own order is preserved. If a precondition fails, the reply is
    /// [`SubmitError::IdempotencyKeyConflict`], [`SubmitError::LockLost`] or [`SubmitError::PreconditionFailed`], and
    /// nothing is done.
    ///
    /// # Errors
    /// As [`Node::submit`].
    pub fn submit_for(
        &self,
        share: Share,
        mut request: Request,
        preconditions: Option<Preconditions>,
    ) -> Result<PendingReply, SubmitError> {
        if let Some(transfers) = request.body.transfers_mut() {
            self.encode_for_every_node(transfers)?;
        }
        match self.all_shards() {
            Some(shards) => shards.submit(share, request, preconditions),
            None => self.submit_here(share, request, preconditions),
        }
    }

    fn submit_here(
        &self,
        share: Share,
        request: Request,
        preconditions: Option<Preconditions>,
    ) -> Result<PendingReply, SubmitError> {
        if self.inner.shared.journal_is_unresponsive()
            || self.was_rolled_back()
            || self.problems().write_stopper().is_some()
            || self.inner.shared.gate.is_refused()
        {
            return Err(SubmitError::Unavailable {
                retry_after: UNRESPONSIVE_JOURNAL_RETRY_DELAY,
            });
        }
        self.inner
            .shared
            .inbox
            .submit_for(share, request, preconditions.map(Box::new))
    }

    /// Submits a request and waits for its reply until the request's deadline.
    ///
    /// # Errors
    /// [`SubmitError`].
    #[boxed]
    pub async fn submit_and_wait(&self, request: Request) -> Result<Reply, SubmitError> {
        let deadline = request.deadline;
        let receiver = self.submit(request)?;
        let reply = match deadline {
            None => receiver.await,
            Some(deadline) => match tokio::time::timeout_at(deadline.into(), receiver).await {
                Ok(reply) => reply,
                Err(_) => return Err(SubmitError::Unknown),
            },
        };
        reply.unwrap_or(Err(SubmitError::Unknown))
    }

    /// Encrypts metadata (JSON text of at most 4 KiB) deterministically under the metadata key.
    #[must_use]
    pub fn encrypt_metadata(&self, json: &[u8]) -> EncryptedMetadata {
        self.inner.metadata_cipher.encrypt(json)
    }

    /// Encrypts a request's metadata under one data key, even during a key rotation.
    #[must_use]
    pub fn encrypt_all_metadata(&self, plaintexts: &[Vec<u8>]) -> Vec<EncryptedMetadata> {
        self.inner.metadata_cipher.encrypt_all(plaintexts)
    }

    /// Encrypts a request's metadata under each data key, to match a request from before a key rotation.
    #[must_use]
    pub fn encrypt_all_metadata_with_each_key(&self, plaintexts: &[Vec<u8>]) -> Vec<Vec<EncryptedMetadata>> {
        self.inner.metadata_cipher.encrypt_all_with_each_key(plaintexts)
    }

    /// Streams this writer's final blocks in encrypted form from a height on, as long as they are cached.
    #[must_use]
    pub fn encrypted_feed(&self, from: Height) -> EncryptedFeed {
        let shared = &self.inner.shared;
        EncryptedFeed::new(
            shared.encrypted_blocks.clone(),
            self.journal_reader(),
            shared.durable_height.subscribe(),
            from,
        )
    }

    /// Waits until this node has applied every block up to `height`. Cancel safe.
    pub async fn wait_for_height(&self, height: Height) {
        let mut durable = self.inner.shared.durable_height.subscribe();
        // The sender lives as long as the node.
        let _ = durable.wait_for(|durable| *durable >= height).await;
    }

    /// Waits until a block that was not yet in flight at the time of the call is final. On a writer, this
    /// proves that no other node had taken over before the call, because a block becomes final only if its
    /// predecessor is from the same term. Cancel safe.
    #[boxed]
    pub async fn wait_for_new_append(&self) {
        let durable_height = *self.inner.shared.durable_height.borrow();
        // The next block may already be in flight; the one after it starts only once that one is final.
        self.wait_for_height(Height(durable_height.0 + 2)).await;
    }

    /// The node's current status.
    #[must_use]
    pub fn status(&self) -> NodeStatus {
        let shared = &self.inner.shared;
        let stopper = shared
            .problems
            .write_stopper()
            .map(|it| format!("{} ({})", it.title, it.code));
        let reason = if shared.inbox.is_stopping() {
            "the node is shutting down"
        } else if let Some(reason) = &stopper {
            reason
        } else if shared.inbox.is_follower() {
            "the node follows another writer"
        } else if shared.gate.is_refused() {
            "this process is a copy of its shard, or was replaced (NOD-0031)"
        } else if self.awaits_first_shard() {
            "the shard has not been added to the ledger yet"
        } else if shared.inbox.is_storage_full() {
            "storage is full"
        } else if shared.journal_is_unresponsive() {
            "the journal is unresponsive, or too few replicas are acknowledging writes"
        } else {
            ""
        };
        NodeStatus {
            writable: reason.is_empty(),
            unwritable_reason: reason.to_owned(),
            is_follower: shared.inbox.is_follower(),
            height: *shared.durable_height.borrow(),
            indexed_height: *shared.indexed_height.borrow(),
            epoch: shared.epoch.load(Ordering::Relaxed),
            rules_version: self.rules_version(),
        }
    }

    /// The active rules version.
    #[must_use]
    pub fn rules_version(&self) -> u32 {
        self.inner.shared.rules_version.load(Ordering::Relaxed)
    }

    /// The access-control state as of this node's last final block.
    #[must_use]
    pub fn access(&self) -> Arc<Access> {
        let access = self.inner.shared.access.load_full();
        match !access.requires_authentication()
            && (self.inner.shared.requires_authentication.load(Ordering::Relaxed)
                || self.awaits_first_shard())
        {
            true => Arc::new(access.with_authentication_required()),
            false => access,
        }
    }

    /// The documents and refunds as of this node's last final block.
    #[must_use]
    pub fn records(&self) -> Arc<Records> {
        self.inner.shared.records.load_full()
    }

    /// Approval, cases and the audit trail's settings as of this node's last final block.
    #[must_use]
    pub fn controls(&self) -> Arc<controls_state::Controls> {
        self.inner.shared.controls.load_full()
    }

    /// Whether the audit trail is on. Cheaper than [`Node::controls`].
    #[must_use]
    pub fn is_audit_enabled(&self) -> bool {
        self.inner.shared.controls.load().is_audit_enabled()
    }

    /// Whether a read waits until its audit record is durable. Cheaper than [`Node::controls`].
    #[must_use]
    pub fn has_durable_reads(&self) -> bool {
        self.inner.shared.controls.load().audit_settings().durable_reads
    }

    /// Whether a credential or a network may be suspended. Cheaper than [`Node::controls`].
    #[must_use]
    pub fn has_suspensions(&self) -> bool {
        self.inner.shared.controls.load().has_suspensions()
    }

    /// Whether two-person approval is on. Cheaper than [`Node::controls`].
    #[must_use]
    pub fn is_approval_enabled(&self) -> bool {
        self.inner.shared.controls.load().approval().is_some()
    }

    /// Whether any compliance control was ever configured. Cheaper than [`Node::controls`].
    #[must_use]
    pub fn uses_compliance(&self) -> bool {
        !self.inner.shared.controls.load().compliance().is_unused()
    }

    /// Whether sanctions screening is on. Cheaper than [`Node::controls`].
    #[must_use]
    pub fn is_screening_on(&self) -> bool {
        self.inner.shared.controls.load().compliance().screening().is_on()
    }

    /// The node's data directory.
    #[must_use]
    pub fn directory(&self) -> &Path {
        &self.inner.paths.directory
    }

    /// Requires authentication even before the first administrator exists, which rejects every caller until
    /// then.
    pub fn require_authentication(&self) {
        self.inner
            .shared
            .requires_authentication
            .store(true, Ordering::Relaxed);
    }

    /// Ensures that an administrator exists. Resubmits `changes` until either this node, as the writer, or
    /// another node has created one. Blocking.
    ///
    /// # Errors
    /// The reason why the ledger rejected the changes.
    pub fn bootstrap_administrator(&self, changes: &[Change]) -> Result<(), String> {
        while !self.inner.shared.access.load().requires_authentication() && !self.is_stopping() {
            let request = Request {
                actor: ActorId(0),
                body: RequestBody::ChangeAccess(changes.to_vec()),
                deadline: None,
            };
            let reply = self.submit(request).map(PendingReply::blocking_recv);
            match reply {
                Ok(Ok(Ok(Reply::Access(ChangeResult::Done)))) => return Ok(()),
                Ok(Ok(Ok(Reply::Access(rejection)))) => return Err(rejection.to_string()),
                // This node is not the writer, at least not yet.
                _ => std::thread::sleep(BOOTSTRAP_RETRY_INTERVAL),
            }
        }
        Ok(())
    }

    /// The keys that encrypt blocks, for callers that derive other keys from them.
    #[must_use]
    pub fn keys(&self) -> &KeyRing {
        &self.inner.keys
    }

    /// Changes the admission limits, effective from the next request.
    pub fn set_limits(&self, limits: &BackpressureLimits) {
        let shared = &self.inner.shared;
        shared.limits.set(limits);
        // Writes that wait for the index may now be able to proceed.
        shared.inbox.wake();
    }

    /// How long the current append has been in flight; `None` if there is none.
    #[must_use]
    pub fn append_in_flight_for(&self) -> Option<Duration> {
        self.inner.shared.append_in_flight_for()
    }

    /// Whether the journal has no space for the block that this node is trying to append.
    #[must_use]
    pub fn journal_is_full(&self) -> bool {
        self.inner.shared.inbox.is_full(StorageArea::Journal)
    }

    /// The time of the last acknowledged append that this node knows of: when its own last block became
    /// durable, or when the writer created a block that arrived here within a second. `None` until the first
    /// one after startup.
    #[must_use]
    pub fn last_append_at(&self) -> Option<Instant> {
        self.inner.shared.last_append_at.get()
    }

    /// Whether new writes are rejected because a block has waited too long for the journal.
    #[must_use]
    pub fn is_journal_unresponsive(&self) -> bool {
        self.inner.shared.journal_is_unresponsive()
    }

    /// Checks that the write queue has room, so that a caller need not prepare a request that would be rejected.
    ///
    /// # Errors
    /// [`SubmitError::Overloaded`].
    pub fn require_room(&self, share: Share, events: usize) -> Result<(), SubmitError> {
        self.inner.shared.inbox.require_room(share, events)
    }

    /// Whether the node is shutting down and rejects new requests.
    #[must_use]
    pub fn is_stopping(&self) -> bool {
        self.inner.shared.inbox.is_stopping()
    }

    /// The numbers of transfers that this process has accepted and refused.
    #[must_use]
    pub fn transfer_counts(&self) -> (u64, u64) {
        self.inner.shared.metrics.transfer_counts()
    }

    /// Writes all metrics.
    pub fn write_metrics(&self, exposition: &mut metrics::Exposition) {
        crate::metrics::write_metrics(&self.inner.shared, exposition);
        self.write_shard_metrics(exposition);
    }
}

/// Locks a data directory. Fails if a restore or migration into it is incomplete.
pub(crate) fn lock_directory(directory: &Path) -> Result<DirectoryLock, NodeError> {
    checked_lock(directory, DirectoryLock::acquire(directory))
}

pub(crate) fn checked_lock<T>(directory: &Path, lock: std::io::Result<T>) -> Result<T, NodeError> {
    DataLayout::new(&NodeOptions::new(directory)).require_complete()?;
    lock.map_err(|source| match source.kind() {
        std::io::ErrorKind::WouldBlock => NodeError::Locked {
            path: directory.to_owned(),
        },
        _ => NodeError::File {
            path: directory.to_owned(),
            source,
        },
    })
}

fn random_u128() -> u128 {
    let mut bytes = [0; 16];
    aws_lc_rs::rand::fill(&mut bytes).expect("the system's random generator works");
    u128::from_le_bytes(bytes)
}

pub(crate) fn random_u64() -> u64 {
    random_u128() as u64
}
