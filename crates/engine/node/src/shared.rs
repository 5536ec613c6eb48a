//! State shared between a node's threads and its API handle: counters, limits and progress markers.

use crate::NodeOptions;
use crate::inbox::{Inbox, StorageArea};
use crate::indexer::IndexerPause;
use crate::lent_ledger::LentLedger;
use crate::limits::{BackpressureLimits, LiveLimits};
use crate::metrics::Metrics;
use crate::node::sharding::GateState;
use crate::outbox::Outbox;
use crate::reads::StateRead;
use crate::recent::RecentBlocks;
use crate::recovery::Recovered;
use access_state::Access;
use arc_swap::{ArcSwap, ArcSwapOption};
use journal::Block;
use ledger::Height;
use records::Records;
use shards::{Placement, ShardId};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU32, AtomicU64, AtomicUsize, Ordering};
use std::time::{Duration, Instant};
use tokio::sync::watch;

/// The state shared between a node's threads and its API handle.
pub struct SharedState {
    /// The sequencer's mailbox.
    pub inbox: Inbox<StateRead>,
    /// Last durable block.
    pub durable_height: watch::Sender<Height>,
    /// That block's head, once this node has written one.
    pub written_head: std::sync::Mutex<Option<journal::Head>>,
    /// The last block that may be shown outside the bank.
    pub publishable_height: watch::Sender<Height>,
    /// Set in a cluster with regions.
    pub release_gate: std::sync::OnceLock<crate::ReleaseGate>,
    /// Last indexed block.
    pub indexed_height: watch::Sender<Height>,
    pub indexer_pause: IndexerPause,
    pub metrics: Metrics,
    /// Rows and accounts handed to the indexer and not yet published.
    pub index_lag_rows: AtomicU64,
    /// Limits on the queue and on `index_lag_rows`.
    pub limits: Arc<LiveLimits>,
    /// Full in-memory parts of the index, including the one being flushed.
    pub index_backlog: AtomicUsize,
    /// Index runs that are waiting to be merged, excluding those of the merge in flight.
    pub merge_backlog: AtomicUsize,
    /// The disk is full, so the index cannot flush and will soon reach its memory limit.
    pub index_waits_for_disk_space: AtomicBool,
    /// The node is shutting down and waits for background work in flight.
    pub stopping: AtomicBool,
    /// The writer's term, as far as this node knows.
    pub epoch: AtomicU64,
    /// The active rules version.
    pub rules_version: AtomicU32,
    /// The access-control state as of the last final block.
    pub access: ArcSwap<Access>,
    /// The documents and refunds as of the last final block.
    pub records: ArcSwap<Records>,
    /// The controls as of the last final block.
    pub controls: ArcSwap<controls_state::Controls>,
    /// The final blocks that the transparency log has not taken yet. Filled only while the audit trail is on.
    pub block_summaries: std::sync::Mutex<std::collections::VecDeque<crate::BlockSummary>>,
    /// Whether authentication is required even before the first administrator exists.
    pub requires_authentication: AtomicBool,
    /// This writer's most recent blocks in encrypted form, for its followers.
    pub encrypted_blocks: Arc<RecentBlocks<Arc<[u8]>>>,
    /// The most recent blocks that this node received from the writer, for its change feed.
    pub received_blocks: Arc<RecentBlocks<Arc<Block>>>,
    pub lent_ledger: LentLedger,
    /// When the last append was acknowledged, on this node or, judging by received blocks, on the writer.
    pub last_append_at: AtomicInstant,
    /// When the last append began.
    pub append_started_at: AtomicInstant,
    /// The journal is on other machines and may be unreachable for a long time.
    pub journal_is_remote: AtomicBool,
    /// The shard whose journal the node holds.
    pub shard: ShardId,
    /// The placement as of the last final block. `None` without shards, and until an added shard has joined.
    pub placement: ArcSwapOption<Placement>,
    /// The number of chains that this shard coordinates and has not answered yet.
    pub open_attempts: AtomicUsize,
    /// This writer's final messages to other shards.
    pub outbox: Outbox,
    pub(crate) gate: GateState,
    pub(crate) problems: crate::problems::Problems,
    /// See [`NodeOptions::pauses_schedule`].
    pub(crate) is_schedule_paused: AtomicBool,
}

/// The time of the latest occurrence of an event, shared between threads.
pub struct AtomicInstant {
    origin: Instant,
    /// Nanoseconds after the origin; 0: never.
    offset_ns: AtomicU64,
}

impl AtomicInstant {
    fn new() -> Self {
        Self {
            origin: Instant::now(),
            offset_ns: AtomicU64::new(0),
        }
    }

    pub fn record_now(&self) {
        self.record_ago(Duration::ZERO);
    }

    /// Records an occurrence `ago` in the past, unless a later one is already recorded.
    pub fn record_ago(&self, ago: Duration) {
        let offset = self.origin.elapsed().saturating_sub(ago);
        let offset_ns = u64::try_from(offset.as_nanos()).unwrap_or(u64::MAX);
        self.offset_ns.fetch_max(offset_ns.max(1), Ordering::Relaxed);
    }

    /// The latest recorded time; `None` before the first.
    pub fn get(&self) -> Option<Instant> {
        let offset_ns = self.offset_ns.load(Ordering::Relaxed);
        (offset_ns > 0).then(|| self.origin + Duration::from_nanos(offset_ns))
    }
}

/// Longer than a commit over a poor network link, and longer than most failovers of the primary.
const UNRESPONSIVE_AFTER: Duration = Duration::from_secs(5);
/// A busy disk can take seconds for a sync, and no other node can take over from this one.
const DISK_UNRESPONSIVE_AFTER: Duration = Duration::from_secs(20);
/// The most unflushed index parts before writes must wait: one being flushed and one queued.
pub const INDEX_BACKLOG_MAX: usize = 2;
/// The merge backlog at which merging is no longer throttled, because lookups must search every run.
pub const MERGE_BACKLOG_MAX: usize = 8;

/// If the transparency log falls further behind, it reads the journal instead.
const BLOCK_SUMMARIES_MAX: usize = 1 << 18;

impl SharedState {
    /// Queues a final block for the transparency log. Call it before the block's height is published.
    pub fn queue_block_summary(&self, summary: impl FnOnce() -> crate::BlockSummary) {
        if self.controls.load().is_audit_enabled() {
            let mut summaries = self
                .block_summaries
                .lock()
                .expect("the queue's mutex is not poisoned");
            if summaries.len() >= BLOCK_SUMMARIES_MAX {
                summaries.pop_front();
            }
            summaries.push_back(summary());
        }
    }

    /// Initializes the shared state from the recovery result.
    pub fn new(options: &NodeOptions, recovered: &Recovered) -> Self {
        let height = recovered.head.height;
        let metrics = Metrics::default();
        metrics
            .replayed_blocks
            .store(recovered.replayed_blocks, Ordering::Relaxed);
        metrics.height.store(height.0, Ordering::Relaxed);
        metrics.indexed_height.store(height.0, Ordering::Relaxed);
        metrics
            .history_rows
            .store(recovered.state.ledger().rows().0, Ordering::Relaxed);
        let accounts = u64::from(recovered.state.ledger().accounts_len());
        metrics.accounts_total.store(accounts, Ordering::Relaxed);
        let limits = Arc::new(LiveLimits::new(&BackpressureLimits::from_options(options)));
        Self {
            inbox: Inbox::new(limits.clone()),
            durable_height: watch::Sender::new(height),
            written_head: Default::default(),
            publishable_height: watch::Sender::new(Height(u64::MAX)),
            release_gate: Default::default(),
            indexed_height: watch::Sender::new(height),
            indexer_pause: IndexerPause::default(),
            metrics,
            rules_version: AtomicU32::new(recovered.state.rules_version()),
            access: ArcSwap::from_pointee(recovered.state.access().clone()),
            records: ArcSwap::from_pointee(recovered.state.records().clone()),
            controls: ArcSwap::from_pointee(recovered.state.controls().clone()),
            block_summaries: Default::default(),
            requires_authentication: AtomicBool::new(false),
            index_lag_rows: AtomicU64::new(0),
            limits,
            index_backlog: AtomicUsize::new(0),
            merge_backlog: AtomicUsize::new(0),
            index_waits_for_disk_space: AtomicBool::new(false),
            stopping: AtomicBool::new(false),
            epoch: AtomicU64::new(recovered.head.epoch),
            encrypted_blocks: Arc::new(RecentBlocks::new(options.block_cache_bytes)),
            received_blocks: Arc::new(RecentBlocks::new(options.block_cache_bytes)),
            lent_ledger: LentLedger::default(),
            last_append_at: AtomicInstant::new(),
            append_started_at: AtomicInstant::new(),
            journal_is_remote: AtomicBool::new(false),
            shard: ShardId(options.shard),
            placement: ArcSwapOption::from_pointee(recovered.state.placement().cloned()),
            open_attempts: AtomicUsize::new(recovered.state.shards().map_or(0, |it| it.open_attempts())),
            outbox: Outbox::default(),
            gate: GateState::new(options.catches_up),
            problems: Default::default(),
            is_schedule_paused: options.pauses_schedule.into(),
        }
    }

    /// How long the current append has been in flight; `None` if there is none.
    pub fn append_in_flight_for(&self) -> Option<Duration> {
        let started_at = self.append_started_at.get()?;
        let is_done = self
            .last_append_at
            .get()
            .is_some_and(|finished_at| finished_at >= started_at);
        (!is_done).then(|| started_at.elapsed())
    }

    /// Whether the journal's disk, its database or its required replicas have been unresponsive for so long that new writes
    /// are rejected. They would only time out with an unknown outcome.
    pub fn journal_is_unresponsive(&self) -> bool {
        let limit = match self.journal_is_remote.load(Ordering::Relaxed) {
            true => UNRESPONSIVE_AFTER,
            false => DISK_UNRESPONSIVE_AFTER,
        };
        self.append_in_flight_for().is_some_and(|time| time >= limit)
            && !self.inbox.is_full(StorageArea::Journal)
    }

    /// The local problem (disk or index) that would prevent this node from writing, if any.
    pub fn write_blocker(&self) -> Option<&'static str> {
        if self.inbox.is_full(StorageArea::OwnDisk) || self.index_waits_for_disk_space.load(Ordering::Relaxed)
        {
            Some("the node's local disk is full")
        } else if self.index_is_behind() {
            Some("the node's index is behind")
        } else {
            None
        }
    }

    /// Whether heavy callers wait for the index. This is normal at full load, unlike [`Self::index_is_behind`].
    pub fn paces_writes(&self) -> bool {
        let lag_rows = self.index_lag_rows.load(Ordering::Relaxed);
        self.paces_writes_at(lag_rows, self.index_backlog.load(Ordering::Relaxed))
    }

    /// [`Self::paces_writes`] for these values of `index_lag_rows` and `index_backlog`.
    pub fn paces_writes_at(&self, lag_rows: u64, backlog: usize) -> bool {
        self.limits.paces_writes(lag_rows) || backlog > INDEX_BACKLOG_MAX
    }

    /// Whether writes wait for the index.
    pub fn index_is_behind(&self) -> bool {
        self.limits
            .blocks_writes(self.index_lag_rows.load(Ordering::Relaxed))
            || self.index_backlog.load(Ordering::Relaxed) > INDEX_BACKLOG_MAX
    }
}
