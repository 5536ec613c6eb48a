//! Delivers replicated blocks to a follower in order, and promotes a follower to writer.
//!
//! Invariant: no thread waits for the disk or the index while it holds the lock on the head, so reading the
//! head never stalls.

use super::{Node, random_u128};
use crate::clock::Clock;
use crate::inbox::{Promotion, StorageArea};
use crate::{NodeError, shared::SharedState};
use journal::{AppendError, Block, Head, Journal, Term, WriterId};
use ledger::{Height, TimestampNs};
use std::io;
use std::sync::MutexGuard;
use std::time::{Duration, Instant};

/// How often a wait checks whether it should give up.
const POLL_INTERVAL: Duration = Duration::from_millis(20);
/// A promotion gives up after this long without progress if the node could not write anyway.
const PROMOTION_STALL_TIMEOUT: Duration = Duration::from_secs(2);
/// A block older than this is no evidence that the writer is still alive.
const LIVENESS_AGE_MAX_NS: u64 = 1_000_000_000;

/// The position up to which the node has received blocks.
pub(super) struct ReceiveState {
    /// The last block that was recovered or supplied. It does not advance on a writer.
    head: Head,
    /// A promotion is queued after the last block, so no further block is accepted.
    is_closed: bool,
}

impl ReceiveState {
    /// Starts with all blocks up to `head` received.
    pub(super) fn starting_at(head: Head) -> Self {
        let is_closed = false;
        Self { head, is_closed }
    }
}

impl Node {
    /// Delivers the next block to a follower. The caller guarantees that the block is final. Duplicates are
    /// ignored. Blocks while the queue of unapplied blocks is full.
    ///
    /// # Errors
    /// [`NodeError::BrokenChain`] if the block does not follow the previous one: one of the two was not
    /// final, and the node must be stopped. [`NodeError::NotFollowing`].
    pub fn deliver_block(&self, mut block: Block) -> Result<(), NodeError> {
        loop {
            while !self.inner.shared.inbox.wait_for_capacity(POLL_INTERVAL) {}
            match self.accept_block(block)? {
                None => return Ok(()),
                // A promotion is in progress. Retry once it has succeeded or been withdrawn.
                Some(deferred_block) => block = deferred_block,
            }
            std::thread::sleep(POLL_INTERVAL);
        }
    }

    /// Enqueues a block that extends the chain, ignoring the queue limit. Returns the block during a
    /// promotion. Must not wait.
    fn accept_block(&self, block: Block) -> Result<Option<Block>, NodeError> {
        let shared = &self.inner.shared;
        let mut receive_state = self.lock_receive_state();
        if !shared.inbox.is_follower() || shared.inbox.is_stopping() {
            return Err(NodeError::NotFollowing);
        }
        if receive_state.is_closed {
            return Ok(Some(block));
        }
        let (height, head) = (block.height, receive_state.head);
        let matches_chain = match height.0.checked_sub(head.height.0) {
            Some(1) => block.previous_hash == head.hash,
            Some(0) => block.hash == head.hash,
            // The block at that height was checked when it arrived.
            None => true,
            Some(_) => false,
        };
        if !matches_chain {
            return Err(NodeError::BrokenChain { height });
        }
        if height > head.height {
            receive_state.head = Head::from_block(&block);
            if let Some(age) = age_if_recent(block.last_event_timestamp(), self.inner.clock.now()) {
                shared.last_append_at.record_ago(age);
            }
            shared.inbox.enqueue_block(block);
        }
        Ok(None)
    }

    /// Promotes a follower: begins a term on the journal, catches up on blocks appended in the meantime, and
    /// starts writing. Blocks as long as the journal does, but does not wait for a node that [cannot
    /// write](Node::can_write).
    ///
    /// # Errors
    /// [`NodeError::Append`] if the term cannot begin or the node cannot write (`Full`), and
    /// [`NodeError::Journal`] with `Io` if the journal is temporarily unreadable. In these cases the node is
    /// still a follower, and the call may be retried with a reopened journal ([`NodeError::is_transient`]).
    /// [`NodeError::NotFollowing`] if the node is already the writer. After any other error, stop the node.
    pub fn promote(&self, mut journal: Box<dyn Journal>) -> Result<Term, NodeError> {
        let lock_result = self.inner.promotion_lock.lock();
        let _promotion_guard = lock_result.expect("the promotion lock is not poisoned");
        let shared = &self.inner.shared;
        if !shared.inbox.is_follower() {
            return Err(NodeError::NotFollowing);
        }
        if let Some(blocker) = shared.write_blocker() {
            return Err(cannot_write_error(blocker));
        }
        let term = journal.begin_term(WriterId(random_u128()), self.inner.clock.now())?;
        let journal_reader = journal.reader();
        for block in journal_reader.scan(Height(self.last_received_height().0 + 1)) {
            wait_unless_stalled(shared, |timeout| shared.inbox.wait_for_capacity(timeout))?;
            self.accept_block(block?)?;
        }
        self.stop_accepting_blocks(journal.head())?;
        shared.inbox.request_promotion(Promotion { journal, term });
        if let Err(error) = wait_unless_stalled(shared, |timeout| shared.inbox.wait_for_promotion(timeout)) {
            if shared.inbox.withdraw_promotion().is_some() {
                self.lock_receive_state().is_closed = false;
                return Err(error);
            }
            // The promotion is already in progress and cannot be withdrawn.
            while !shared.inbox.wait_for_promotion(POLL_INTERVAL) {}
        }
        self.inner.journal.set(journal_reader);
        Ok(term)
    }

    /// Stops accepting blocks, after checking that all blocks up to the journal's head have been received.
    fn stop_accepting_blocks(&self, journal_head: Head) -> Result<(), NodeError> {
        let mut receive_state = self.lock_receive_state();
        if receive_state.head.height > journal_head.height {
            // Another writer has begun a term in the meantime.
            return Err(AppendError::SteppedDown.into());
        }
        if receive_state.head != journal_head {
            return Err(NodeError::BrokenChain {
                height: journal_head.height,
            });
        }
        receive_state.is_closed = true;
        Ok(())
    }

    /// Whether local conditions allow this node to write, now or after a promotion: its disk has space and
    /// its index lag is within the limit. Cheap. A node that cannot write should not stand for election.
    #[must_use]
    pub fn can_write(&self) -> bool {
        self.inner.shared.write_blocker().is_none()
    }

    /// The last block that this node recovered or received; after a promotion, the block that began its term.
    /// Never waits for the disk.
    #[must_use]
    pub fn last_received_head(&self) -> Head {
        self.lock_receive_state().head
    }

    /// The ledger's time while this node is the writer. It is never earlier than the last block of the
    /// previous term.
    #[must_use]
    pub fn ledger_time(&self) -> TimestampNs {
        self.clock().now().max(self.last_received_head().timestamp)
    }

    /// The present, for whatever decides, expires or dates money outside the sequencer. It ignores a step of the wall clock
    /// that is in doubt, and is never earlier than [`Self::ledger_time`].
    #[must_use]
    pub fn now(&self) -> TimestampNs {
        self.clock().trusted_now().max(self.ledger_time())
    }

    /// The height of the last block that was received or recovered.
    #[must_use]
    pub fn last_received_height(&self) -> Height {
        self.last_received_head().height
    }

    fn lock_receive_state(&self) -> MutexGuard<'_, ReceiveState> {
        let receive_state = self.inner.receive_state.lock();
        receive_state.expect("the head mutex is not poisoned")
    }
}

/// Polls `is_done`, which blocks for at most the given timeout. Gives up if the disk is full, or if the node
/// has stopped applying blocks and cannot write.
fn wait_unless_stalled(shared: &SharedState, is_done: impl Fn(Duration) -> bool) -> Result<(), NodeError> {
    let applied_height = || *shared.durable_height.borrow();
    let mut last_progress = (applied_height(), Instant::now());
    while !is_done(POLL_INTERVAL) {
        if last_progress.0 != applied_height() {
            last_progress = (applied_height(), Instant::now());
        }
        let is_stuck =
            shared.inbox.is_full(StorageArea::OwnDisk) || last_progress.1.elapsed() > PROMOTION_STALL_TIMEOUT;
        if let Some(blocker) = shared.write_blocker().filter(|_| is_stuck) {
            return Err(cannot_write_error(blocker));
        }
    }
    Ok(())
}

fn cannot_write_error(blocker: &'static str) -> NodeError {
    AppendError::Full(io::Error::new(io::ErrorKind::StorageFull, blocker)).into()
}

/// The age of a block, if it is recent. The writer was alive when it created the block, not necessarily when
/// the block arrived. The age is zero if the local clock is behind the writer's.
fn age_if_recent(created_at: TimestampNs, now: TimestampNs) -> Option<Duration> {
    let age = now.0.saturating_sub(created_at.0);
    (age < LIVENESS_AGE_MAX_NS).then(|| Duration::from_nanos(age))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_blocks_from_the_last_second_show_that_the_writer_is_alive() {
        let now = TimestampNs(5_000_000_000);
        for (created_at, age) in [
            (1, None),
            (4_000_000_000, None),
            (4_000_000_001, Some(999_999_999)),
            (6_000_000_000, Some(0)),
        ] {
            let age = age.map(Duration::from_nanos);
            assert_eq!(age_if_recent(TimestampNs(created_at), now), age, "{created_at}");
        }
    }
}
