//! Starts and connects a node's threads, and joins them in the right order at shutdown.
//!
//! A block travels sequencer → committer → indexer. The `sequencer` thread applies commands, `journal` makes
//! blocks durable and sends replies, and `history` indexes them. `flush` and `merge` (low priority) write
//! runs and snapshots and merge runs. `disk` preallocates segments and monitors free space. The first two
//! threads never do anything slower than one append.

use crate::background::{BackgroundQueues, BackgroundWorker, DiskMonitor};
use crate::clock::SystemClock;
use crate::committer::Committer;
use crate::error::stop_process;
use crate::follower::{Follower, run_follower};
use crate::inbox::Promotion;
use crate::indexer::{INDEXER_ALIVE, IndexerMessage, run_indexer};
use crate::journal_loss::LossMonitor;
use crate::priority::Priority;
use crate::rebuild::run_flushes;
use crate::recovery::{DataLayout, Recovered, discard_damaged_index};
use crate::sequencer::{FinalState, Sequencer};
use crate::sequencing::{SequencerLoop, run_sequencer};
use crate::shared::{INDEX_BACKLOG_MAX, MERGE_BACKLOG_MAX, SharedState};
use crate::snapshots::SnapshotPosition;
use crate::throttle::BacklogThrottle;
use crate::{NodeError, NodeOptions};
use crossbeam_channel::Sender;
use history::Reader;
use journal::{Journal, SegmentPreparer, Term};
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::thread::JoinHandle;
use storage::{DirectoryLock, KeyRing, Storage};

type FatalErrorHook = Arc<dyn Fn(&NodeError) + Send + Sync>;

/// Called just before the process exits when a promoted node has lost the writer role. It must return
/// quickly.
pub type LostTermCallback = Arc<dyn Fn() + Send + Sync>;

/// The role in which a node starts.
pub enum StartMode {
    /// Start as the only writer. The term begins with the sequencer's first block, as soon as the disk has
    /// space for it.
    Writer {
        /// Ready to append.
        journal: Box<dyn Journal>,
        /// Preallocates journal segments.
        preparer: SegmentPreparer,
        /// Higher than every earlier term.
        term: Term,
    },
    /// Start as a follower until promoted.
    Follower {
        /// Called if the node is promoted and later loses its term.
        on_lost_term: LostTermCallback,
    },
}

/// The threads of a running node, in the order in which shutdown joins them.
pub struct NodeThreads {
    /// This thread joins the committer, if there is one. `None` once it has been joined.
    sequencer: Option<JoinHandle<Option<FinalState>>>,
    final_state: Option<FinalState>,
    snapshot_worker: BackgroundWorker,
    indexer: JoinHandle<history::Writer>,
    flusher: JoinHandle<()>,
    merger: JoinHandle<()>,
    disk_monitor: JoinHandle<()>,
    disk_stop: Sender<()>,
    _lock: DirectoryLock,
}

impl NodeThreads {
    /// Waits until all accepted requests are answered. The inbox must already be stopping.
    pub fn join_sequencer(&mut self) {
        if let Some(sequencer) = self.sequencer.take() {
            self.final_state = sequencer.join().expect(THREADS_NEVER_PANIC);
        }
    }

    /// Joins all threads, flushes the index and takes a snapshot, so that the next start replays nothing.
    pub fn join(mut self) {
        self.join_sequencer();
        let mut writer = self.indexer.join().expect(THREADS_NEVER_PANIC);
        self.flusher.join().expect(THREADS_NEVER_PANIC);
        self.merger.join().expect(THREADS_NEVER_PANIC);
        drop(self.disk_stop);
        self.disk_monitor.join().expect(THREADS_NEVER_PANIC);
        writer.freeze();
        if let Err(error) = run_flushes(&mut writer) {
            tracing::warn!(%error, "cannot flush the index; the next start will replay more blocks");
        }
        let indexed = writer.durable_position();
        if let Some(state) = self.final_state.filter(|state| state.height == indexed.height) {
            let position = SnapshotPosition {
                height: indexed.height,
                hash: indexed.hash,
                next_row: indexed.next_row,
            };
            if let Err(error) = self
                .snapshot_worker
                .write_snapshot(position, &state.snapshot, indexed)
            {
                tracing::warn!(%error, "cannot write a snapshot; the next start will replay more blocks");
            }
        }
    }
}

const THREADS_NEVER_PANIC: &str = "a thread that fails stops the process";

/// A node's external resources other than its journal.
pub struct NodeResources {
    pub storage: Arc<dyn Storage>,
    /// The source of block timestamps.
    pub clock: Arc<SystemClock>,
    /// The lock on the data directory.
    pub lock: DirectoryLock,
}

/// Starts all threads from the recovered state.
pub fn start_threads(
    resources: NodeResources,
    options: &NodeOptions,
    recovered: Recovered,
    keys: &KeyRing,
    start_mode: StartMode,
    shared: Arc<SharedState>,
) -> Result<NodeThreads, NodeError> {
    let NodeResources { storage, clock, lock } = resources;
    let (to_indexer, indexer_messages) = crossbeam_channel::unbounded();
    let (flushes, flush_jobs) = crossbeam_channel::unbounded();
    let (merges, merge_jobs) = crossbeam_channel::unbounded();
    let (disk_stop, disk_stop_signal) = crossbeam_channel::bounded(0);
    let disk_monitor = DiskMonitor {
        storage: storage.clone(),
        directory: options.directory.clone(),
        preparer: match &start_mode {
            StartMode::Writer { preparer, .. } => Some(preparer.clone()),
            StartMode::Follower { .. } => None,
        },
        reserve_bytes: options.disk_reserve_bytes,
    };
    let loss_monitor = match &start_mode {
        StartMode::Writer { journal, .. } => journal
            .reader()
            .as_local()
            .map(|it| LossMonitor::new(it.clone(), &options.directory)),
        StartMode::Follower { .. } => None,
    };
    let watched_clock = clock.clone();
    let merge_worker = BackgroundWorker {
        storage: storage.clone(),
        snapshot_directory: DataLayout::new(options).snapshots,
        keys: keys.clone(),
    };
    let sequencer = Sequencer::new(
        recovered.state,
        recovered.history_reader.clone(),
        recovered.head.height,
        recovered.last_snapshot,
        options,
    );
    let (writer, history) = (recovered.history_writer, recovered.history_reader);
    let shared_clones = std::array::from_fn(|_| shared.clone());
    let [indexer_shared, disk_shared, flusher_shared, merger_shared] = shared_clones;
    let (flusher_to_indexer, merger_to_indexer) = (to_indexer.clone(), to_indexer.clone());
    let flush_worker = merge_worker.clone();
    let snapshot_worker = merge_worker.clone();
    let (hook_storage, hook_options) = (storage.clone(), options.clone());
    let on_lost_term = match &start_mode {
        StartMode::Follower { on_lost_term } => Some(on_lost_term.clone()),
        StartMode::Writer { .. } => None,
    };
    let on_fatal: FatalErrorHook = Arc::new(move |error| {
        discard_damaged_index(&*hook_storage, &hook_options, error);
        if let Some(on_lost_term) = on_lost_term.as_ref().filter(|_| error.is_lost_term()) {
            on_lost_term();
        }
    });
    let indexer = spawn("history", &on_fatal, move || {
        run_indexer(
            writer,
            &indexer_messages,
            &BackgroundQueues { flushes, merges },
            &indexer_shared,
        )
    })?;
    let flusher = spawn("flush", &on_fatal, move || {
        let shared = &*flusher_shared;
        let new_throttle =
            || BacklogThrottle::new(&shared.index_backlog, INDEX_BACKLOG_MAX, &shared.stopping);
        // Writes stall when flushes fall behind, so flushes must not starve while the indexer runs.
        flush_worker.run(Priority::Indexing, &flush_jobs, &flusher_to_indexer, new_throttle)
    })?;
    let merger = spawn("merge", &on_fatal, move || {
        let shared = &*merger_shared;
        let new_throttle =
            || BacklogThrottle::new(&shared.merge_backlog, MERGE_BACKLOG_MAX, &shared.stopping);
        merge_worker.run(
            Priority::Background,
            &merge_jobs,
            &merger_to_indexer,
            new_throttle,
        )
    })?;
    let disk_thread = spawn("disk", &on_fatal, move || {
        disk_monitor.run(&disk_shared, &watched_clock, loss_monitor, &disk_stop_signal)
    })?;
    let sequencer_on_fatal = on_fatal.clone();
    let sequencer = spawn("sequencer", &on_fatal, move || {
        let final_state = run_sequencer_thread(
            sequencer,
            history,
            start_mode,
            &shared,
            &clock,
            &to_indexer,
            &sequencer_on_fatal,
        )?;
        to_indexer.send(IndexerMessage::Stop).expect(INDEXER_ALIVE);
        Ok(final_state)
    })?;
    Ok(NodeThreads {
        sequencer: Some(sequencer),
        final_state: None,
        snapshot_worker,
        indexer,
        flusher,
        merger,
        disk_monitor: disk_thread,
        disk_stop,
        _lock: lock,
    })
}

/// The body of the sequencer thread: runs as a follower, as the writer, or as one and then the other.
fn run_sequencer_thread(
    sequencer: Sequencer<Reader>,
    history: Reader,
    start_mode: StartMode,
    shared: &Arc<SharedState>,
    clock: &SystemClock,
    indexer: &Sender<IndexerMessage>,
    on_fatal: &FatalErrorHook,
) -> Result<Option<FinalState>, NodeError> {
    let is_remote = matches!(start_mode, StartMode::Follower { .. });
    let (sequencer, journal, term) = match start_mode {
        StartMode::Writer { journal, term, .. } => {
            let mut sequencer = sequencer;
            sequencer.use_latest_rules_if_empty();
            (
                SequencerLoop::begin_term(sequencer, history, clock)?,
                journal,
                term,
            )
        }
        StartMode::Follower { .. } => {
            let mut follower = Follower::new(sequencer, history);
            match run_follower(&mut follower, shared, indexer)? {
                Some(Promotion { journal, term }) => (follower.into_sequencer(), journal, term),
                None => return Ok(follower.final_state()),
            }
        }
    };
    shared.epoch.store(term.epoch, Ordering::Relaxed);
    shared.journal_is_remote.store(is_remote, Ordering::Relaxed);
    let (batch_sender, batch_receiver) = crossbeam_channel::bounded(1);
    let committer = Arc::new(Committer::new(journal, term, is_remote, indexer.clone()));
    let (thread_committer, committer_shared) = (committer.clone(), shared.clone());
    let committer_thread = spawn("journal", on_fatal, move || {
        thread_committer.run(&batch_receiver, &committer_shared)
    })?;
    shared.inbox.set_follower(false);
    let final_state = run_sequencer(sequencer, shared, clock, &committer, &batch_sender)?;
    drop(batch_sender);
    committer_thread.join().expect(THREADS_NEVER_PANIC);
    Ok(final_state)
}

/// Spawns a named thread. If it fails, calls `on_fatal` and terminates the process.
fn spawn<T: Send + 'static>(
    name: &str,
    on_fatal: &FatalErrorHook,
    body: impl FnOnce() -> Result<T, NodeError> + Send + 'static,
) -> Result<JoinHandle<T>, NodeError> {
    let on_fatal = on_fatal.clone();
    let run = move || {
        body().unwrap_or_else(|error| {
            on_fatal(&error);
            stop_process(&error)
        })
    };
    std::thread::Builder::new()
        .name(name.to_owned())
        .spawn(run)
        .map_err(NodeError::Thread)
}
