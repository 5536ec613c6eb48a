//! Follower mode: applies another writer's final blocks to the state and handles promotion to writer.
//!
//! The follower runs on the sequencer's thread and state, so a promotion moves no data. It must not decide
//! whether a block is final; the supplier of the block has already done that.

use crate::NodeError;
use crate::inbox::{InboxBatch, Promotion};
use crate::indexer::{DurableBlock, IndexerMessage, send_to_indexer};
use crate::priority::Priority;
use crate::reads::StateRead;
use crate::recent::memory_bytes;
use crate::sequencer::{AppliedBlock, FinalState, Sequencer};
use crate::sequencing::SequencerLoop;
use crate::shared::SharedState;
use crossbeam_channel::Sender;
use history::Reader;
use journal::{Block, Head};
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

pub struct Follower {
    sequencer: Sequencer<Reader>,
    history: Reader,
    arrivals: InboxBatch<StateRead>,
}

/// The result of one iteration of the follower loop.
pub enum FollowerStep {
    /// More work may be ready.
    Busy,
    /// There is no work until a message arrives.
    Idle,
    /// A promotion was requested, and all earlier blocks have been applied.
    Promoted(Promotion),
    /// The node is shutting down.
    Stopped,
}

impl Follower {
    /// Continues from the sequencer's state.
    pub fn new(sequencer: Sequencer<Reader>, history: Reader) -> Self {
        Self {
            sequencer,
            history,
            arrivals: InboxBatch::default(),
        }
    }

    /// Serves queued reads and applies the next block, waiting at most `timeout` for input.
    pub fn step(
        &mut self,
        shared: &SharedState,
        indexer: &Sender<IndexerMessage>,
        timeout: Option<Duration>,
    ) -> Result<FollowerStep, NodeError> {
        let mut collect = || shared.inbox.collect(&mut self.arrivals, timeout);
        match timeout {
            Some(Duration::ZERO) => collect(),
            _ => self.sequencer.lend_ledger_during(&shared.lent_ledger, collect),
        }
        self.sequencer.recycle(&mut self.arrivals.recycled_outcomes);
        while let Some(read) = self.arrivals.reads.pop_front() {
            self.sequencer.serve_read(read);
        }
        shared.inbox.set_reads_waiting(self.sequencer.reads_waiting());
        if self.arrivals.stopping {
            return Ok(FollowerStep::Stopped);
        }
        if self.arrivals.blocks.is_empty() {
            // A promotion need not wait for the index: the writer applies its own backpressure.
            return Ok(shared
                .inbox
                .take_promotion()
                .map_or(FollowerStep::Idle, FollowerStep::Promoted));
        }
        if shared.index_is_behind() {
            // The indexer wakes this loop when it catches up.
            return Ok(FollowerStep::Idle);
        }
        let block = self.arrivals.blocks.pop_front().expect("the queue is not empty");
        self.apply(block, shared, indexer)?;
        Ok(FollowerStep::Busy)
    }

    fn apply(
        &mut self,
        block: Block,
        shared: &SharedState,
        indexer: &Sender<IndexerMessage>,
    ) -> Result<(), NodeError> {
        let AppliedBlock {
            outcomes,
            snapshot,
            next_row: rows,
        } = self.sequencer.apply_replicated_block(&block)?;
        self.sequencer.forget_archived(self.history.archived_below());
        shared.metrics.height.store(block.height.0, Ordering::Relaxed);
        shared.epoch.store(block.epoch, Ordering::Relaxed);
        self.sequencer.publish_state(shared);
        if shared.access.load().revision() != self.sequencer.access().revision() {
            shared.access.store(Arc::new(self.sequencer.access().clone()));
        }
        if shared.records.load().changed_at() != self.sequencer.records().changed_at() {
            shared.records.store(Arc::new(self.sequencer.records().clone()));
        }
        if shared.controls.load().revision() != self.sequencer.controls().revision() {
            shared.controls.store(Arc::new(self.sequencer.controls().clone()));
        }
        if shared.placement.load().as_deref() != self.sequencer.placement() {
            shared
                .placement
                .store(self.sequencer.placement().cloned().map(Arc::new));
        }
        shared.queue_block_summary(|| (&block).into());
        let (head, bytes) = (Head::from_block(&block), memory_bytes(&block));
        // Cache the block before publishing its height: for a while, the change feed may find it nowhere
        // else.
        shared.received_blocks.insert(head.height, Arc::new(block), bytes);
        shared.durable_height.send_replace(head.height);
        let durable_block = DurableBlock::new(&head, outcomes, rows, snapshot);
        send_to_indexer(durable_block, indexer, shared);
        Ok(())
    }

    pub(crate) fn final_state(&mut self) -> Option<FinalState> {
        self.sequencer.final_state()
    }

    /// Converts the follower into a writer with the same state.
    pub fn into_sequencer(self) -> SequencerLoop {
        SequencerLoop::resume(self.sequencer, self.history, self.arrivals)
    }
}

/// Runs the follower until it is promoted. Returns `None` if the node shuts down first.
pub fn run_follower(
    follower: &mut Follower,
    shared: &SharedState,
    indexer: &Sender<IndexerMessage>,
) -> Result<Option<Promotion>, NodeError> {
    Priority::Critical.apply();
    let mut timeout = None;
    loop {
        timeout = match follower.step(shared, indexer, timeout)? {
            FollowerStep::Busy => Some(Duration::ZERO),
            FollowerStep::Idle => None,
            FollowerStep::Promoted(promotion) => return Ok(Some(promotion)),
            FollowerStep::Stopped => return Ok(None),
        };
    }
}
