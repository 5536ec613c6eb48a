//! The sequencer's event loop. Each iteration, called a step, applies incoming requests and hands off a block
//! if none is in flight. The loop must not do anything slower than one append.

use crate::clock::Clock;
use crate::committer::Committer;
use crate::inbox::{CommittedBlock, InboxBatch};
use crate::priority::Priority;
use crate::reads::StateRead;
use crate::sequencer::{Batch, FinalState, Sequencer};
use crate::shared::SharedState;
use crate::shares::FairQueue;
use crate::{NodeError, SubmitError};
use crossbeam_channel::Sender;
use history::Reader;
use journal::Draft;
use ledger::TimestampNs;
use std::sync::atomic::Ordering::Relaxed;
use std::time::{Duration, Instant};

/// The most events applied before the inbox is polled again, so that reads and commits do not wait behind a
/// flood of writes.
const EVENTS_PER_STEP: usize = 2_048;
/// The retry delay suggested to a client whose write was rejected because the node cannot write.
const RETRY_DELAY: Duration = Duration::from_secs(1);

/// The sequencer and its queued input, driven by the sequencer thread or by the simulator.
pub struct SequencerLoop {
    sequencer: Sequencer<Reader>,
    history: Reader,
    arrivals: InboxBatch<StateRead>,
    /// The queued writes, in processing order.
    queue: FairQueue,
    reusable_draft: Option<Draft>,
}

/// The result of one iteration of the sequencer loop.
pub struct SequencerStep {
    /// The block to commit now. Always `None` while another block is in flight.
    pub batch: Option<Batch>,
    /// The node is shutting down and every accepted write is durable.
    pub finished: bool,
}

impl SequencerLoop {
    /// Continues in a term that has already begun, keeping the messages received so far.
    pub fn resume(sequencer: Sequencer<Reader>, history: Reader, arrivals: InboxBatch<StateRead>) -> Self {
        Self {
            sequencer,
            history,
            arrivals,
            queue: FairQueue::default(),
            reusable_draft: None,
        }
    }

    /// Begins the writer's term with the first block.
    pub fn begin_term(
        mut sequencer: Sequencer<Reader>,
        history: Reader,
        clock: &dyn Clock,
    ) -> Result<Self, NodeError> {
        sequencer.begin_epoch(clock.now())?;
        Ok(Self::resume(sequencer, history, InboxBatch::default()))
    }

    /// Waits at most `timeout` for input and processes as much of it as possible.
    pub fn step(
        &mut self,
        shared: &SharedState,
        clock: &dyn Clock,
        timeout: Option<Duration>,
    ) -> Result<SequencerStep, NodeError> {
        let Self {
            sequencer,
            arrivals,
            queue,
            ..
        } = self;
        shared.inbox.collect(arrivals, timeout);
        arrivals.writes.drain(..).for_each(|write| queue.push(write));
        for CommittedBlock { height, draft } in arrivals.committed.drain(..) {
            sequencer.mark_durable(height);
            self.reusable_draft = Some(draft);
        }
        sequencer.recycle(&mut arrivals.recycled_outcomes);
        while let Some(read) = arrivals.reads.pop_front() {
            sequencer.serve_read(read);
        }
        sequencer.drop_abandoned_reads();
        sequencer.is_gate_closed = shared.gate.is_closed();
        sequencer.observe_outages(shared);
        let now = clock.now();
        let can_write = write_refusal(shared).is_none()
            && !shared.index_is_behind()
            && !shared.is_schedule_paused.load(Relaxed);
        // Expire holds first: a write must not fail because of an expired hold, nor starve expiry by filling
        // every block.
        if can_write && !sequencer.is_full() {
            sequencer.expire_holds(now)?;
            sequencer.apply_scheduled(now)?;
            sequencer.resume_waiting_writes(now, clock.instant())?;
        }
        process_writes(sequencer, queue, shared, now, clock)?;
        let mut batch = None;
        if !sequencer.is_committing() {
            sequencer.forget_archived(self.history.archived_below());
            batch = sequencer.seal(now, self.reusable_draft.take())?;
        }
        shared.inbox.set_reads_waiting(sequencer.reads_waiting());
        sequencer.publish_state(shared);
        let finished = arrivals.stopping
            && queue.is_empty()
            && !sequencer.is_committing()
            && !sequencer.open_block_has_entries();
        Ok(SequencerStep { batch, finished })
    }

    /// How long the next step may wait for input; `None` means forever.
    fn poll_timeout(&self, shared: &SharedState, clock: &dyn Clock) -> Option<Duration> {
        let sequencer = &self.sequencer;
        let waits_for_index = shared.index_is_behind() && sequencer.has_due_work(clock.now())
            || shared.paces_writes() && !self.queue.has_within_allowance();
        let blocked =
            sequencer.is_committing() && is_block_complete(sequencer, &self.queue) || waits_for_index;
        let has_writes = !self.queue.is_empty() || !self.arrivals.writes.is_empty();
        if has_writes && !blocked || sequencer.open_block_has_entries() && !sequencer.is_committing() {
            Some(Duration::ZERO)
        } else {
            time_until_due(sequencer, clock)
        }
    }
}

/// Runs the sequencer until the inbox is stopped and every accepted write is committed.
pub fn run_sequencer(
    mut sequencer: SequencerLoop,
    shared: &SharedState,
    clock: &dyn Clock,
    committer: &Committer,
    batches: &Sender<Batch>,
) -> Result<Option<FinalState>, NodeError> {
    Priority::Critical.apply();
    loop {
        let timeout = sequencer.poll_timeout(shared, clock);
        let SequencerStep { batch, finished } = sequencer.step(shared, clock, timeout)?;
        let deferred_batch = match batch {
            Some(batch) => committer.try_commit_inline(batch, shared)?,
            None => None,
        };
        if let Some(batch) = deferred_batch {
            batches.send(batch).expect("the committer outlives the sequencer");
        }
        if finished {
            return Ok(sequencer.sequencer.final_state());
        }
    }
}

/// Whether the next write has to wait until the open block is sealed.
fn is_block_complete(sequencer: &Sequencer<Reader>, queue: &FairQueue) -> bool {
    sequencer.is_full() || queue.keeps_block_small(sequencer.open_block_events())
}

fn process_writes(
    sequencer: &mut Sequencer<Reader>,
    queue: &mut FairQueue,
    shared: &SharedState,
    now: TimestampNs,
    clock: &dyn Clock,
) -> Result<(), NodeError> {
    if queue.is_empty() {
        return Ok(());
    }
    if let Some(error) = write_refusal(shared) {
        reject_queued_writes(queue, shared, clock.instant(), &error);
        return Ok(());
    }
    let mut events = 0;
    let mut instant = clock.instant();
    while events < EVENTS_PER_STEP && !is_block_complete(sequencer, queue) {
        let write = match shared.paces_writes() {
            false => queue.pop(),
            // An expired hold is released only once the index catches up. Until then it could wrongly fail a
            // write.
            true if shared.index_is_behind() && sequencer.has_due_work(now) => None,
            true => queue.pop_within_allowance(),
        };
        let Some(write) = write else {
            break;
        };
        events += write.events;
        shared.inbox.mark_dequeued(&write, instant);
        if sequencer.lacks_memory_for(&write.request.body)? {
            write.reply.send(Err(SubmitError::MemoryFull));
            continue;
        }
        sequencer.apply_write(now, instant, write)?;
        instant = clock.instant();
        sequencer.mark_applied(instant);
    }
    Ok(())
}

fn write_refusal(shared: &SharedState) -> Option<SubmitError> {
    let retry_after = RETRY_DELAY;
    match shared.problems.write_stopper() {
        Some(_) => Some(SubmitError::Unavailable { retry_after }),
        None => shared
            .inbox
            .is_storage_full()
            .then_some(SubmitError::StorageFull { retry_after }),
    }
}

/// Rejects writes that were queued before writing had to stop. They would otherwise wait until their
/// deadlines.
fn reject_queued_writes(queue: &mut FairQueue, shared: &SharedState, now: Instant, error: &SubmitError) {
    while let Some(write) = queue.pop() {
        shared.inbox.mark_dequeued(&write, now);
        // The client may have gone away, which is harmless.
        write.reply.send(Err(error.clone()));
    }
}

/// The time until the next expiry or scheduled transfer; `None` if there is none.
fn time_until_due(sequencer: &Sequencer<Reader>, clock: &dyn Clock) -> Option<Duration> {
    let due = sequencer.next_due_at()?;
    // Wait at least 1 ms: a full block, a full disk or the index may delay due work, and the loop must not
    // spin.
    Some(Duration::from_nanos(due.0.saturating_sub(clock.now().0)).max(Duration::from_millis(1)))
}

#[cfg(test)]
#[path = "sequencing_tests.rs"]
mod tests;
