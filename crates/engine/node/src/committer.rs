//! Makes blocks durable and then releases their replies. With a local journal that has space, the sequencer's
//! thread commits small blocks itself, because a thread switch would cost
//! more than it saves.

use crate::NodeError;
use crate::inbox::{CommittedBlock, StorageArea};
use crate::indexer::{DurableBlock, IndexerMessage, send_to_indexer};
use crate::priority::Priority;
use crate::reply::BlockTimes;
use crate::sequencer::Batch;
use crate::shared::SharedState;
use crossbeam_channel::{Receiver, Sender};
use journal::{AppendError, Draft, Head, Journal, Term};
use std::sync::atomic::Ordering;
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::{Duration, Instant};

/// The sequencer commits blocks with up to this many events itself. Applying the next events concurrently
/// would save less time than the thread switch costs.
const INLINE_EVENTS_MAX: usize = 256;
/// The same limit in bytes. A step of the cross-shard protocol counts as one event, but can hold thousands of legs.
const INLINE_BYTES_MAX: usize = 64 << 10;
/// How long to wait before retrying an append to a full journal.
const JOURNAL_FULL_RETRY_INTERVAL: Duration = Duration::from_millis(100);

/// Makes blocks durable and sends their replies. The sequencer and committer threads share it, but at most
/// one block is in flight, so they never contend.
///
/// The next block is sent as soon as the previous one is durable. A minimum gap of 2 ms lowers the P99 when
/// three PostgreSQL servers share two cores, but not enough to meet the target, and on dedicated hosts it
/// would delay every request.
pub struct Committer {
    journal: Mutex<Box<dyn Journal>>,
    term: Term,
    indexer: Sender<IndexerMessage>,
    inline_events_max: usize,
    slow_block_log: Mutex<SlowBlockLog>,
}

impl Committer {
    /// Creates the committer for one term. `is_remote` marks a remote journal, whose commits are slow enough
    /// that applying the next block concurrently is always worth a thread switch.
    pub fn new(
        journal: Box<dyn Journal>,
        term: Term,
        is_remote: bool,
        indexer: Sender<IndexerMessage>,
    ) -> Self {
        Self {
            inline_events_max: if is_remote { 0 } else { INLINE_EVENTS_MAX },
            journal: Mutex::new(journal),
            slow_block_log: Mutex::default(),
            term,
            indexer,
        }
    }

    /// Commits a small block on the calling thread, which saves a thread switch. If the block is large or the
    /// disk is full, returns the batch for the committer's thread, so that the caller can continue.
    pub fn try_commit_inline(
        &self,
        mut batch: Batch,
        shared: &SharedState,
    ) -> Result<Option<Batch>, NodeError> {
        let is_large = batch.draft.event_count() as usize > self.inline_events_max
            || batch.draft.body_bytes() > INLINE_BYTES_MAX;
        if is_large || shared.inbox.is_storage_full() {
            return Ok(Some(batch));
        }
        let started = Instant::now();
        shared.append_started_at.record_now();
        let mut journal = self.lock_journal();
        let head = match journal.append(self.term, &mut batch.draft) {
            Err(AppendError::Full(_)) => {
                drop(journal);
                shared.inbox.set_full(StorageArea::Journal, true);
                return Ok(Some(batch));
            }
            head => head?,
        };
        self.finish_commit(journal, head, batch, started, shared);
        Ok(None)
    }

    /// Commits blocks, one after the other, until the sequencer stops.
    pub fn run(&self, batches: &Receiver<Batch>, shared: &SharedState) -> Result<(), NodeError> {
        Priority::Critical.apply();
        for mut batch in batches {
            let started = Instant::now();
            shared.append_started_at.record_now();
            let mut journal = self.lock_journal();
            let head = append_retrying_when_full(&mut **journal, self.term, &mut batch.draft, shared)?;
            self.finish_commit(journal, head, batch, started, shared);
        }
        Ok(())
    }

    fn finish_commit(
        &self,
        journal: MutexGuard<'_, Box<dyn Journal>>,
        head: Head,
        mut batch: Batch,
        started: Instant,
        shared: &SharedState,
    ) {
        let durable_at = Instant::now();
        shared.metrics.append_duration.record(durable_at - started);
        shared.last_append_at.record_now();
        let times = BlockTimes {
            height: head.height,
            append_started_at: started,
            durable_at,
            replication_wait: journal.replication_wait().min(durable_at - started),
        };
        batch.times = Some(times);
        if shared.limits.is_slow_block(durable_at - started) {
            let mut slow_block_log = self
                .slow_block_log
                .lock()
                .expect("the slow block log is not poisoned");
            slow_block_log.log(&times, &batch);
        }
        if let Some(encrypted) = journal.last_encrypted_block() {
            shared
                .encrypted_blocks
                .insert(head.height, encrypted.into(), encrypted.len());
        }
        drop(journal);
        publish_durable_block(head, batch, &self.indexer, shared);
    }

    fn lock_journal(&self) -> MutexGuard<'_, Box<dyn Journal>> {
        self.journal.lock().expect("the journal lock is not poisoned")
    }
}

/// The minimum interval between log lines about slow blocks.
const SLOW_LOG_INTERVAL: Duration = Duration::from_secs(1);

/// Rate-limits the log lines about slow blocks.
#[derive(Default)]
struct SlowBlockLog {
    last_logged_at: Option<Instant>,
    suppressed: u64,
}

impl SlowBlockLog {
    fn log(&mut self, times: &BlockTimes, batch: &Batch) {
        if self
            .last_logged_at
            .is_some_and(|last| times.durable_at - last < SLOW_LOG_INTERVAL)
        {
            self.suppressed += 1;
            return;
        }
        self.last_logged_at = Some(times.durable_at);
        let ms = |time: Duration| time.as_micros() as f64 / 1e3;
        let duration = times.durable_at - times.append_started_at;
        tracing::warn!(
            height = times.height.0,
            took_ms = ms(duration),
            commit_ms = ms(duration - times.replication_wait),
            copies_ms = (!times.replication_wait.is_zero()).then(|| ms(times.replication_wait)),
            requests = batch.replies.len(),
            left_out = (self.suppressed > 0).then_some(self.suppressed),
            "a block was slow to become durable"
        );
        self.suppressed = 0;
    }
}

/// Sends the replies of a durable block and passes the block to the indexer.
pub fn publish_durable_block(
    head: Head,
    mut batch: Batch,
    indexer: &Sender<IndexerMessage>,
    shared: &SharedState,
) {
    assert_eq!(
        head.height, batch.height,
        "the journal must append at the height that the sequencer expects"
    );
    shared.metrics.height.store(head.height.0, Ordering::Relaxed);
    if let Some(controls) = batch.controls.take() {
        shared.controls.store(Arc::new(controls));
    }
    shared.queue_block_summary(|| crate::BlockSummary {
        height: head.height,
        hash: head.hash,
        timestamp: batch.first_timestamp,
        has_audit_records: batch.has_audit_records,
    });
    *shared
        .written_head
        .lock()
        .expect("the head mutex is not poisoned") = Some(head);
    // A reader that sees the height must also see its users, keys and placement.
    if let Some(access) = batch.access.take() {
        shared.access.store(Arc::new(access));
    }
    if let Some(placement) = batch.placement.take() {
        shared.placement.store(Some(Arc::new(placement)));
    }
    shared.durable_height.send_replace(head.height);
    if let Some(records) = batch.records.take() {
        shared.records.store(Arc::new(records));
    }
    let mut draft = std::mem::take(&mut batch.draft);
    draft.clear();
    if !batch.outgoing.is_empty() {
        shared.outbox.add(std::mem::take(&mut batch.outgoing));
    }
    for (_, reply) in &batch.replies {
        shared.metrics.count_reply(reply);
    }
    batch.send_replies();
    let placement = shared.placement.load();
    let is_own = |row: &ledger::Row| {
        placement
            .as_ref()
            .is_none_or(|it| it.is_home_of(shared.shard, row))
    };
    shared.metrics.bookings.record_outcomes(&batch.outcomes, is_own);
    let durable_block = DurableBlock::new(&head, batch.outcomes, batch.next_row, batch.snapshot);
    send_to_indexer(durable_block, indexer, shared);
    // This comes last, so that the next block cannot reply or reach the index before this one, on either
    // thread.
    shared.inbox.notify_committed(CommittedBlock {
        height: head.height,
        draft,
    });
}

/// Appends a block. While the journal is full, new writes are rejected and this block is retried, which also
/// detects when space is available again.
fn append_retrying_when_full(
    journal: &mut dyn Journal,
    term: Term,
    draft: &mut Draft,
    shared: &SharedState,
) -> Result<Head, NodeError> {
    loop {
        match journal.append(term, draft) {
            Err(AppendError::Full { .. }) => {
                shared.inbox.set_full(StorageArea::Journal, true);
                std::thread::sleep(JOURNAL_FULL_RETRY_INTERVAL);
            }
            result => {
                let head = result?;
                shared.inbox.set_full(StorageArea::Journal, false);
                return Ok(head);
            }
        }
    }
}
