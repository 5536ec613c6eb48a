//! The indexer: adds durable blocks to the history index and hands the resulting jobs to the background
//! threads.

use crate::NodeError;
use crate::background::{BackgroundJob, BackgroundQueues};
use crate::priority::Priority;
use crate::shared::SharedState;
use crate::snapshots::SnapshotPosition;
use crossbeam_channel::{Receiver, Sender};
use history::{HistoryError, JobResult, Writer};
use journal::Head;
use ledger::{Height, Outcome, RowNumber};
use state::Snapshot;
use std::io;
use std::sync::OnceLock;
use std::sync::atomic::{AtomicU64, Ordering};
use std::thread::Thread;
use std::time::{Duration, Instant};

/// How long the indexer waits before it retries a write to a full disk.
const DISK_FULL_RETRY_INTERVAL: Duration = Duration::from_secs(1);
/// The `expect` message for sends to the indexer.
pub const INDEXER_ALIVE: &str = "the indexer outlives the committer";

/// After indexing a few rows, the indexer lets blocks accumulate for this long. Waking it for every small block would
/// cost more than indexing the block.
const PAUSE: Duration = Duration::from_millis(2);
/// The indexer does not pause while this many rows and accounts wait.
const PAUSE_ROWS_MAX: u64 = 1_024;

/// Lets the indexer pause, unless a query or many rows wait for it.
#[derive(Default)]
pub struct IndexerPause {
    indexer: OnceLock<Thread>,
    wanted_height: AtomicU64,
}

impl IndexerPause {
    /// Keeps the indexer running until it has indexed this block.
    pub fn hurry_to(&self, height: Height) {
        if self.wanted_height.fetch_max(height.0, Ordering::SeqCst) < height.0
            && let Some(indexer) = self.indexer.get()
        {
            indexer.unpark();
        }
    }

    fn pause(&self, indexed_height: Height, duration: Duration) {
        self.indexer.get_or_init(std::thread::current);
        if self.wanted_height.load(Ordering::SeqCst) <= indexed_height.0 {
            std::thread::park_timeout(duration);
        }
    }
}

/// A durable block that is waiting to be indexed.
pub struct DurableBlock {
    height: Height,
    hash: [u8; 32],
    outcomes: Vec<Outcome>,
    /// The number of rows and accounts to index.
    record_count: u64,
    /// Boxed because few blocks have a snapshot.
    snapshot: Option<Box<(SnapshotPosition, Snapshot)>>,
}

impl DurableBlock {
    /// Describes the block at `head` and its outcomes. `next_row` is the first history row after the block.
    pub fn new(head: &Head, outcomes: Vec<Outcome>, next_row: RowNumber, snapshot: Option<Snapshot>) -> Self {
        let position = SnapshotPosition {
            height: head.height,
            hash: head.hash.0,
            next_row,
        };
        Self {
            height: head.height,
            hash: head.hash.0,
            record_count: outcomes.iter().map(record_count).sum(),
            outcomes,
            snapshot: snapshot.map(|snapshot| Box::new((position, snapshot))),
        }
    }

    /// Absorbs small blocks that are already queued, so that the index publishes one view for all of them. Returns a
    /// message that was received but not absorbed.
    fn absorb_queued(&mut self, messages: &Receiver<IndexerMessage>) -> Option<IndexerMessage> {
        while self.snapshot.is_none() && self.record_count < PAUSE_ROWS_MAX {
            match messages.try_recv().ok()? {
                IndexerMessage::Block(mut next) => {
                    self.outcomes.append(&mut next.outcomes);
                    self.record_count += next.record_count;
                    (self.height, self.hash, self.snapshot) = (next.height, next.hash, next.snapshot);
                }
                other => return Some(other),
            }
        }
        None
    }
}

/// The number of rows and accounts that one command adds to the index.
fn record_count(outcome: &Outcome) -> u64 {
    (outcome.rows.len() + outcome.new_accounts.len()) as u64
}

/// A message to the indexer.
pub enum IndexerMessage {
    Block(DurableBlock),
    /// A job is done.
    JobDone(JobResult),
    /// A job failed because the disk is full.
    DiskFull(u64),
    /// The retry delay has elapsed.
    Retry,
    /// No more blocks will be sent.
    Stop,
}

/// Sends a durable block to the indexer.
pub fn send_to_indexer(block: DurableBlock, indexer: &Sender<IndexerMessage>, shared: &SharedState) {
    let (height, records) = (block.height, block.record_count);
    let lag_rows = shared.index_lag_rows.fetch_add(records, Ordering::Relaxed) + records;
    indexer.send(IndexerMessage::Block(block)).expect(INDEXER_ALIVE);
    if lag_rows >= PAUSE_ROWS_MAX || shared.paces_writes() {
        shared.indexer_pause.hurry_to(height);
    }
}

/// The index writer and its in-flight jobs, driven by the indexer thread or by the simulator.
pub struct IndexerLoop {
    writer: Writer,
    /// The number of jobs in flight.
    running_jobs: usize,
    /// The disk was full, so no job starts before [`IndexerMessage::Retry`].
    waiting_for_disk_space: bool,
    stopping: bool,
}

impl IndexerLoop {
    /// Wraps the recovered index writer.
    pub fn new(writer: Writer) -> Self {
        Self {
            writer,
            running_jobs: 0,
            waiting_for_disk_space: false,
            stopping: false,
        }
    }

    /// Handles one message and dispatches any jobs that are ready.
    pub fn handle_message(
        &mut self,
        message: IndexerMessage,
        jobs: &BackgroundQueues,
        shared: &SharedState,
    ) -> Result<(), NodeError> {
        let (mut recycled, mut indexed_records) = (Vec::new(), 0);
        match message {
            IndexerMessage::Block(block) => {
                indexed_records = block.record_count;
                recycled = index_block(&mut self.writer, block, jobs, shared)?;
            }
            IndexerMessage::JobDone(job_result) => {
                self.running_jobs -= 1;
                match self.writer.install(job_result) {
                    Err(HistoryError::Io { source, .. }) if source.kind() == io::ErrorKind::StorageFull => {
                        // The index is unchanged, and the job will be dispatched again.
                        self.pause_for_disk_space(shared);
                    }
                    result => {
                        result?;
                        shared.index_waits_for_disk_space.store(false, Ordering::Relaxed);
                    }
                }
            }
            IndexerMessage::DiskFull(job_id) => {
                self.running_jobs -= 1;
                self.writer.job_failed(job_id);
                self.pause_for_disk_space(shared);
            }
            IndexerMessage::Retry => self.waiting_for_disk_space = false,
            IndexerMessage::Stop => self.stopping = true,
        }
        while !self.stopping && !self.waiting_for_disk_space {
            let Some(job) = self.writer.next_job() else { break };
            self.running_jobs += 1;
            jobs.enqueue(BackgroundJob::Index(job));
        }
        let (backlog, merge_backlog) = (self.writer.flush_backlog(), self.writer.merge_backlog());
        // The sequencer may have begun to wait at any moment before these updates, so their old values decide.
        let old_backlog = shared.index_backlog.swap(backlog, Ordering::Relaxed);
        let old_lag_rows = shared
            .index_lag_rows
            .fetch_sub(indexed_records, Ordering::Relaxed);
        let was_behind = shared.paces_writes_at(old_lag_rows, old_backlog);
        shared.merge_backlog.store(merge_backlog, Ordering::Relaxed);
        if !recycled.is_empty() || was_behind {
            // Wake the sequencer only if it may be waiting for the index.
            shared.inbox.recycle_outcomes(&mut recycled, was_behind);
        }
        Ok(())
    }

    fn pause_for_disk_space(&mut self, shared: &SharedState) {
        self.waiting_for_disk_space = true;
        shared.index_waits_for_disk_space.store(true, Ordering::Relaxed);
    }

    /// Whether jobs are paused until [`IndexerMessage::Retry`] because the disk is full.
    pub fn is_waiting_for_disk_space(&self) -> bool {
        self.waiting_for_disk_space
    }

    /// Whether the indexer was told to stop and no job is running.
    pub fn is_finished(&self) -> bool {
        self.stopping && self.running_jobs == 0
    }

    /// Returns the index writer, so that the caller can flush it.
    pub fn into_writer(self) -> Writer {
        self.writer
    }
}

/// Indexes durable blocks and dispatches background jobs until it is stopped and no job is running.
pub fn run_indexer(
    writer: Writer,
    messages: &Receiver<IndexerMessage>,
    jobs: &BackgroundQueues,
    shared: &SharedState,
) -> Result<Writer, NodeError> {
    Priority::Indexing.apply();
    let mut indexer = IndexerLoop::new(writer);
    let mut retry_at: Option<Instant> = None;
    let mut received = None;
    loop {
        let mut message = received.take().unwrap_or_else(|| match retry_at {
            None => messages
                .recv()
                .expect("the background thread outlives the indexer"),
            Some(at) => messages.recv_deadline(at).unwrap_or(IndexerMessage::Retry),
        });
        if let IndexerMessage::Block(block) = &mut message {
            received = block.absorb_queued(messages);
        }
        indexer.handle_message(message, jobs, shared)?;
        retry_at = match retry_at {
            _ if !indexer.is_waiting_for_disk_space() => None,
            None => Some(Instant::now() + DISK_FULL_RETRY_INTERVAL),
            scheduled_retry => scheduled_retry,
        };
        if indexer.is_finished() {
            return Ok(indexer.into_writer());
        }
        if received.is_none() && messages.is_empty() {
            shared
                .indexer_pause
                .pause(indexer.writer.published_position().height, PAUSE);
        }
    }
}

/// Indexes a block and returns its outcomes for reuse by later commands.
fn index_block(
    writer: &mut Writer,
    block: DurableBlock,
    jobs: &BackgroundQueues,
    shared: &SharedState,
) -> Result<Vec<Outcome>, NodeError> {
    for outcome in &block.outcomes {
        writer.append(outcome)?;
        shared.metrics.count_outcome(outcome);
    }
    writer.commit(block.height, block.hash)?;
    shared
        .metrics
        .indexed_height
        .store(block.height.0, Ordering::Relaxed);
    shared
        .metrics
        .history_rows
        .store(writer.published_position().next_row.0, Ordering::Relaxed);
    shared.indexed_height.send_replace(block.height);
    if let Some(snapshot) = block.snapshot {
        let (position, snapshot) = *snapshot;
        let taken_at = block.outcomes.last().map_or(0, |outcome| outcome.timestamp.0);
        shared.metrics.snapshot_ns.store(taken_at, Ordering::Relaxed);
        if writer.flush_backlog() == 0 {
            // Recovery can use a snapshot only if history is durable up to its height.
            writer.freeze();
        }
        jobs.enqueue(BackgroundJob::Snapshot(
            position,
            Box::new(snapshot),
            writer.durable_position(),
        ));
    }
    Ok(block.outcomes)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A lost wake-up makes this test hang.
    #[test]
    fn a_wanted_block_prevents_or_ends_the_pause() {
        const FOREVER: Duration = Duration::from_secs(1 << 20);
        const BLOCKS: u64 = 10_000;
        let (pause, indexed) = (IndexerPause::default(), AtomicU64::new(0));
        std::thread::scope(|scope| {
            scope.spawn(|| {
                while indexed.load(Ordering::SeqCst) < BLOCKS {
                    pause.pause(Height(indexed.load(Ordering::SeqCst)), FOREVER);
                    indexed.store(pause.wanted_height.load(Ordering::SeqCst), Ordering::SeqCst);
                }
            });
            for height in 1..=BLOCKS {
                pause.hurry_to(Height(height));
                while indexed.load(Ordering::SeqCst) < height {
                    std::thread::yield_now();
                }
            }
        });
        assert_eq!(indexed.into_inner(), BLOCKS);
    }
}
