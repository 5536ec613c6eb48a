//! The sequencer's mailbox, with queue limits and admission control.
//!
//! Everything that the sequencer waits for arrives here, so it sleeps in one place. Writes and reads have
//! separate limits, so that neither starves the other. Requests beyond a limit are rejected.

use crate::limits::LiveLimits;
use crate::reply::{PendingReply, ReplySender};
use crate::shares::{Load, LoadCounters, Share};
use crate::{Preconditions, Request, RequestBody, SubmitError};
use journal::{Block, Draft, Journal, Term};
use ledger::{Height, Outcome};
use std::collections::VecDeque;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::sync::{Arc, Condvar, Mutex};
use std::time::{Duration, Instant};

/// The most reads that may wait for the sequencer or for a block to become durable. Further reads are
/// rejected.
pub const READS_MAX: usize = 65_536;
/// The most replicated blocks that may be queued before their supplier has to wait.
const QUEUED_BLOCKS_MAX: usize = 64;
/// The retry delay suggested by a node that does not accept writes.
const UNAVAILABLE_RETRY_DELAY: Duration = Duration::from_millis(200);

/// A storage location in which writes need free space.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum StorageArea {
    /// The node's local disk, which is polled continuously.
    OwnDisk,
    /// The journal, which may be remote. Only a successful append shows that it has space again.
    Journal,
}

/// A write that waits for the sequencer.
pub struct QueuedWrite {
    /// The fair-queuing share that the write is charged to.
    pub share: Share,
    /// The number of events in the request.
    pub events: usize,
    pub request: Request,
    /// Boxed because few requests have preconditions.
    pub preconditions: Option<Box<Preconditions>>,
    /// The channel for the reply.
    pub reply: ReplySender,
}

/// The committer's notification that a block is durable.
pub struct CommittedBlock {
    /// The block's height.
    pub height: Height,
    /// The block's draft, returned for reuse.
    pub draft: Draft,
}

/// Turns a follower into the writer. The term has begun, and every block up to the journal's head has been
/// supplied.
pub struct Promotion {
    /// Ready to append.
    pub journal: Box<dyn Journal>,
    /// The term that has begun.
    pub term: Term,
}

/// The messages received since the last poll.
pub struct InboxBatch<Read> {
    /// Writes, in submission order.
    pub writes: VecDeque<QueuedWrite>,
    pub reads: VecDeque<Read>,
    /// Durable blocks, in order.
    pub committed: VecDeque<CommittedBlock>,
    /// Final blocks of another writer, in order.
    pub blocks: VecDeque<Block>,
    /// Outcomes that the indexer has finished with, returned for reuse.
    pub recycled_outcomes: Vec<Outcome>,
    /// Whether the node should stop once all accepted requests are answered.
    pub stopping: bool,
}

impl<Read> Default for InboxBatch<Read> {
    fn default() -> Self {
        Self {
            writes: VecDeque::new(),
            reads: VecDeque::new(),
            committed: VecDeque::new(),
            blocks: VecDeque::new(),
            recycled_outcomes: Vec::new(),
            stopping: false,
        }
    }
}

struct InboxState<Read> {
    arrivals: InboxBatch<Read>,
    /// Takes effect after all queued blocks.
    promotion: Option<Promotion>,
    /// Whether the sequencer is waiting on the condition variable.
    sequencer_is_waiting: bool,
    /// Whether a message has arrived that the sequencer must see before it sleeps.
    has_new_messages: bool,
}

/// The mailbox.
pub struct Inbox<Read> {
    state: Mutex<InboxState<Read>>,
    wakeup: Condvar,
    /// Wakes block suppliers and promoters when the block queue has space or the node has become the writer.
    progress: Condvar,
    /// Indexed by [`StorageArea`]. Each area fills up independently and is monitored by a different thread.
    area_is_full: [AtomicBool; 2],
    is_follower: AtomicBool,
    /// Reads that the sequencer has collected but that still wait for a block to become durable.
    reads_waiting: AtomicUsize,
    limits: Arc<LiveLimits>,
    /// The writes submitted but not yet processed by the sequencer, including deferred ones.
    loads: LoadCounters,
}

impl<Read> Inbox<Read> {
    /// Creates an empty inbox with the given limits.
    pub fn new(limits: Arc<LiveLimits>) -> Self {
        Self {
            state: Mutex::new(InboxState {
                arrivals: InboxBatch::default(),
                promotion: None,
                sequencer_is_waiting: false,
                has_new_messages: false,
            }),
            wakeup: Condvar::new(),
            progress: Condvar::new(),
            area_is_full: Default::default(),
            is_follower: AtomicBool::new(false),
            reads_waiting: AtomicUsize::new(0),
            limits,
            loads: LoadCounters::default(),
        }
    }

    /// Enqueues a write. A rejected write has no effect.
    pub fn submit(&self, request: Request) -> Result<PendingReply, SubmitError> {
        self.submit_for(Share::default(), request, None)
    }

    /// Like [`Inbox::submit`], but charges the write to `share` and attaches any preconditions.
    pub fn submit_for(
        &self,
        share: Share,
        request: Request,
        preconditions: Option<Box<Preconditions>>,
    ) -> Result<PendingReply, SubmitError> {
        let events = checked_event_count(&request.body)?;
        if self.is_follower() {
            return Err(SubmitError::Unavailable {
                retry_after: UNAVAILABLE_RETRY_DELAY,
            });
        }
        if self.is_storage_full() {
            return Err(SubmitError::StorageFull {
                retry_after: Duration::from_secs(1),
            });
        }
        let (reply, pending_reply) = ReplySender::new(Instant::now());
        let mut state = self.lock();
        if state.arrivals.stopping {
            return Err(SubmitError::Unavailable {
                retry_after: Duration::from_secs(1),
            });
        }
        self.require_room(share, events)?;
        self.loads.add(share, events);
        state.arrivals.writes.push_back(QueuedWrite {
            share,
            events,
            request,
            preconditions,
            reply,
        });
        self.notify(state);
        Ok(pending_reply)
    }

    /// Fails if the queue is too full or too slow for another write of this share.
    pub fn require_room(&self, share: Share, events: usize) -> Result<(), SubmitError> {
        let queued = self.loads.total();
        let exceeds_share = self.limits.is_full_for(queued, events)
            && !self
                .limits
                .is_within_fair_share(queued, self.loads.share_load(share), events);
        if exceeds_share || self.loads.is_backlogged(share) {
            return Err(SubmitError::Overloaded {
                retry_after: self.limits.overload_retry_delay(),
            });
        }
        Ok(())
    }

    /// Enqueues a read. Returns it if the queue is full or the node is shutting down.
    pub fn enqueue_read(&self, read: Read) -> Result<(), Read> {
        let mut state = self.lock();
        let pending_reads = state.arrivals.reads.len() + self.reads_waiting.load(Ordering::Relaxed);
        if state.arrivals.stopping || pending_reads >= READS_MAX {
            // Wake the sequencer so that it can drop reads whose callers have gone away.
            self.notify(state);
            return Err(read);
        }
        state.arrivals.reads.push_back(read);
        self.notify(state);
        Ok(())
    }

    /// Records how many collected reads are still unanswered.
    pub fn set_reads_waiting(&self, reads: usize) {
        self.reads_waiting.store(reads, Ordering::Relaxed);
    }

    /// Enqueues the next final block from the writer, regardless of the queue length; call
    /// [`Inbox::wait_for_capacity`] first. The block is dropped if the node is shutting down.
    pub fn enqueue_block(&self, block: Block) {
        let mut state = self.lock();
        if !state.arrivals.stopping {
            state.arrivals.blocks.push_back(block);
            self.notify(state);
        }
    }

    /// Waits at most `timeout` for space in the block queue and returns whether there is any. Always true
    /// during shutdown.
    pub fn wait_for_capacity(&self, timeout: Duration) -> bool {
        let is_full = |state: &InboxState<Read>| {
            state.arrivals.blocks.len() >= QUEUED_BLOCKS_MAX && !state.arrivals.stopping
        };
        let wait_result = self
            .progress
            .wait_timeout_while(self.lock(), timeout, |state| is_full(state));
        let (state, _) = wait_result.expect("the inbox mutex is not poisoned");
        !is_full(&state)
    }

    /// Requests a promotion, which takes effect after the queued blocks. Follow with
    /// [`Inbox::wait_for_promotion`].
    pub fn request_promotion(&self, promotion: Promotion) {
        let mut state = self.lock();
        state.promotion = Some(promotion);
        self.notify(state);
    }

    /// Waits at most `timeout` until the node accepts writes or shuts down. Returns false on timeout.
    pub fn wait_for_promotion(&self, timeout: Duration) -> bool {
        let is_pending = |state: &InboxState<Read>| self.is_follower() && !state.arrivals.stopping;
        let wait_result = self
            .progress
            .wait_timeout_while(self.lock(), timeout, |state| is_pending(state));
        let (state, _) = wait_result.expect("the inbox mutex is not poisoned");
        !is_pending(&state)
    }

    /// Hands the requested promotion to the follower loop once no blocks are queued before it.
    pub fn take_promotion(&self) -> Option<Promotion> {
        let mut state = self.lock();
        match state.arrivals.blocks.is_empty() {
            true => state.promotion.take(),
            false => None,
        }
    }

    /// Cancels the requested promotion and returns it. Returns `None` if it is already in progress.
    pub fn withdraw_promotion(&self) -> Option<Promotion> {
        self.lock().promotion.take()
    }

    /// Whether the node is a follower and therefore rejects writes.
    pub fn is_follower(&self) -> bool {
        self.is_follower.load(Ordering::Relaxed)
    }

    /// Sets whether the node is a follower.
    pub fn set_follower(&self, is_follower: bool) {
        let state = self.lock();
        self.is_follower.store(is_follower, Ordering::Relaxed);
        drop(state);
        self.progress.notify_all();
    }

    /// Notifies the sequencer that a block is durable.
    pub fn notify_committed(&self, committed: CommittedBlock) {
        let mut state = self.lock();
        state.arrivals.committed.push_back(committed);
        self.notify(state);
    }

    /// Returns indexed outcomes for reuse. Set `wake` if the sequencer may be waiting for the index to catch
    /// up.
    pub fn recycle_outcomes(&self, recycled: &mut Vec<Outcome>, wake: bool) {
        let mut state = self.lock();
        state.arrivals.recycled_outcomes.append(recycled);
        if wake {
            self.notify(state);
        }
    }

    /// Wakes the sequencer so that it rechecks its deferred writes.
    pub fn wake(&self) {
        self.notify(self.lock());
    }

    /// Frees a write's queue slot when the sequencer starts to process it.
    pub fn mark_dequeued(&self, write: &QueuedWrite, now: Instant) {
        let delay = now.saturating_duration_since(write.reply.times.queued_at);
        self.loads.record_delay(write.share, delay);
        self.loads.remove(write.share, write.events);
    }

    /// How many requests wait for the sequencer, and how many events they have.
    pub fn queued_counts(&self) -> (usize, usize) {
        let Load { requests, events } = self.loads.total();
        (requests, events)
    }

    /// Whether writes are rejected because the local disk or the journal is full.
    pub fn is_storage_full(&self) -> bool {
        self.is_full(StorageArea::OwnDisk) || self.is_full(StorageArea::Journal)
    }

    /// Whether the given storage area is full.
    pub fn is_full(&self, area: StorageArea) -> bool {
        self.area_is_full[area as usize].load(Ordering::Relaxed)
    }

    /// Marks a storage area as full or as having space again.
    pub fn set_full(&self, area: StorageArea, full: bool) {
        if self.area_is_full[area as usize].swap(full, Ordering::Relaxed) == full {
            return;
        }
        if full {
            let code = "NOD-0013";
            tracing::warn!(code, room = ?area, "storage is full; rejecting writes, reads continue");
            // Wake the sequencer so that it rejects the writes already queued.
            self.notify(self.lock());
        } else {
            tracing::info!(room = ?area, "storage has free space again");
        }
    }

    /// Rejects new writes and reads. Those already accepted are still answered.
    pub fn stop(&self) {
        let mut state = self.lock();
        state.arrivals.stopping = true;
        self.progress.notify_all();
        self.notify(state);
    }

    /// Whether the node is shutting down and rejects new requests.
    pub fn is_stopping(&self) -> bool {
        self.lock().arrivals.stopping
    }

    /// Appends all received messages to `arrivals`. If there are none, waits at most `timeout`; `None` waits
    /// forever.
    pub fn collect(&self, arrivals: &mut InboxBatch<Read>, timeout: Option<Duration>) {
        let mut state = self.lock();
        if !state.has_new_messages && timeout != Some(Duration::ZERO) {
            state.sequencer_is_waiting = true;
            state = match timeout {
                None => self
                    .wakeup
                    .wait_while(state, |w| !w.has_new_messages)
                    .expect("the inbox mutex is not poisoned"),
                Some(timeout) => {
                    let wait_result = self
                        .wakeup
                        .wait_timeout_while(state, timeout, |w| !w.has_new_messages);
                    wait_result.expect("the inbox mutex is not poisoned").0
                }
            };
            state.sequencer_is_waiting = false;
        }
        state.has_new_messages = false;
        let incoming = &mut state.arrivals;
        append(&mut arrivals.writes, &mut incoming.writes);
        self.reads_waiting
            .fetch_add(incoming.reads.len(), Ordering::Relaxed);
        append(&mut arrivals.reads, &mut incoming.reads);
        append(&mut arrivals.committed, &mut incoming.committed);
        if arrivals.blocks.is_empty() && !incoming.blocks.is_empty() {
            std::mem::swap(&mut arrivals.blocks, &mut incoming.blocks);
            self.progress.notify_all();
        }
        arrivals.recycled_outcomes.append(&mut incoming.recycled_outcomes);
        arrivals.stopping = incoming.stopping;
    }

    fn notify(&self, mut state: std::sync::MutexGuard<'_, InboxState<Read>>) {
        let is_first_message = !std::mem::replace(&mut state.has_new_messages, true);
        let sequencer_is_waiting = state.sequencer_is_waiting;
        drop(state);
        if is_first_message && sequencer_is_waiting {
            self.wakeup.notify_one();
        }
    }

    fn lock(&self) -> std::sync::MutexGuard<'_, InboxState<Read>> {
        self.state.lock().expect("the inbox mutex is not poisoned")
    }
}

/// Appends `from` to `to`. Swaps the queues if `to` is empty, to avoid a copy.
fn append<T>(to: &mut VecDeque<T>, from: &mut VecDeque<T>) {
    if to.is_empty() {
        std::mem::swap(to, from);
    } else {
        to.append(from);
    }
}

/// Returns the number of events in a request, or an error if it is out of range.
fn checked_event_count(body: &RequestBody) -> Result<usize, SubmitError> {
    match body.events() {
        0 => Err(SubmitError::Invalid("a request must hold at least one event")),
        n if n > records::DOCUMENTS_PER_COMMAND_MAX && matches!(body, RequestBody::PutDocuments(_)) => {
            Err(SubmitError::Invalid("a request may hold at most 1000 documents"))
        }
        n if n > ledger::EVENTS_PER_REQUEST_MAX => {
            Err(SubmitError::Invalid("a request may hold at most 8190 events"))
        }
        n => Ok(n),
    }
}
