//! Decides whether this process may write for its shard.
//!
//! A new writer of an added shard moves no money and transmits no message before shard 0 has admitted it, and before it
//! has journaled what shard 0 had sent by then. A refused process takes no write at all. None of this is replicated.

use super::Node;
use crate::Clock as _;
use crate::shared::SharedState;
use boxed_async::boxed;
use controls_state::recovery::GapCause;
use ledger::TimestampNs;
use shards::ShardId;
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::atomic::{AtomicBool, AtomicU64, AtomicUsize};
use std::time::Duration;
use tokio::time::{sleep, timeout};

pub(super) const POLL_INTERVAL: Duration = Duration::from_millis(10);
/// After this long, a writer asks shard 0 again how far it must catch up.
const ATTEMPT_TIMEOUT: Duration = Duration::from_secs(5);

#[derive(Default)]
pub(crate) struct GateState {
    is_admitted: AtomicBool,
    is_refused: AtomicBool,
    is_catching_up: AtomicBool,
    /// 0 without regions.
    generation: AtomicU64,
    refused_peers: AtomicUsize,
    pub(crate) partial_rescreen: arc_swap::ArcSwapOption<super::PartialRescreen>,
}

impl GateState {
    pub(crate) fn new(is_catching_up: bool) -> Self {
        Self {
            is_catching_up: AtomicBool::new(is_catching_up),
            ..Self::default()
        }
    }

    pub(crate) fn is_refused(&self) -> bool {
        self.is_refused.load(Relaxed)
    }

    pub(crate) fn is_closed(&self) -> bool {
        self.is_refused() || self.is_catching_up.load(Relaxed)
    }

    pub(super) fn refused_processes(&self) -> usize {
        self.refused_peers.load(Relaxed) + usize::from(self.is_refused())
    }
}

/// The handle through which the transport between shards admits or refuses a node.
pub struct WriterGate(Arc<SharedState>);

impl WriterGate {
    /// Records that this process is its shard's only writer.
    pub fn admit(&self) {
        self.0.gate.is_admitted.store(true, Relaxed);
        self.0.gate.is_refused.store(false, Relaxed);
    }

    /// Rejects every write and stops the schedule, until [`Self::admit`].
    pub fn refuse(&self) {
        self.0.gate.is_refused.store(true, Relaxed);
    }

    /// Whether this is the writer of an added shard that may still lack changes of shard 0.
    #[must_use]
    pub fn is_catching_up(&self) -> bool {
        self.0.gate.is_catching_up.load(Relaxed)
            && !self.0.inbox.is_follower()
            && self.0.placement.load().is_some()
    }

    /// Whether the cluster spans regions.
    #[must_use]
    pub fn has_regions(&self) -> bool {
        self.0.release_gate.get().is_some()
    }

    /// Records the regions' generation, before a term begins in it.
    pub fn set_generation(&self, generation: u64) {
        self.0.gate.generation.store(generation, Relaxed);
    }

    /// The generation of this writer's term. `None` on a follower, or without regions.
    #[must_use]
    pub fn generation(&self) -> Option<u64> {
        (self.has_regions() && !self.0.inbox.is_follower()).then(|| self.0.gate.generation.load(Relaxed))
    }

    /// Publishes the number of running processes that this writer of shard 0 refuses.
    pub fn set_refused_peers(&self, count: usize) {
        self.0.gate.refused_peers.store(count, Relaxed);
    }

    /// The id of the ledger's last restore, which all of its shards share, or 0. `None` until the shard is added.
    #[must_use]
    pub fn restore_id(&self) -> Option<u128> {
        let has_joined = self.0.shard == ShardId::FIRST || self.0.placement.load().is_some();
        let controls = self.0.controls.load();
        let recovery = controls.recovery();
        let last = recovery
            .gaps()
            .rfind(|(_, gap)| matches!(gap.cause, GapCause::Restore));
        let id = recovery.awaited_gap().or(last.map(|(_, gap)| gap.id));
        id.or(has_joined.then_some(0))
    }
}

/// How far a writer's journal reaches.
#[derive(Clone, Copy, Debug)]
pub struct WriterHeights {
    /// The last block when the process became the writer.
    pub start: u64,
    /// The last block that a successor must have. It is 0 if the shard is not added yet, or was rolled back.
    pub required: u64,
    /// The last final block.
    pub head: journal::Head,
}

/// What a writer tells other shards about itself.
#[derive(Clone, Debug)]
pub struct WriterHealth {
    /// The node's time, read after `last_entry`.
    pub time: TimestampNs,
    /// The timestamp of the journal's last entry.
    pub last_entry: TimestampNs,
    /// Why it moves no money, if it does not.
    pub unwritable_reason: Option<String>,
}

impl Node {
    /// `None` if the node cannot read its state.
    #[boxed]
    pub async fn writer_health(&self) -> Option<WriterHealth> {
        let last_entry = self.inspect(|state, _| state.last_timestamp()).await.ok()?;
        let status = self.status();
        let unwritable_reason = if !status.writable {
            Some(status.unwritable_reason)
        } else if self.writer_gate().is_catching_up() {
            Some("it has not caught up with shard 0".to_owned())
        } else {
            None
        };
        Some(WriterHealth {
            time: self.clock().now(),
            last_entry,
            unwritable_reason,
        })
    }

    /// The gate gives no access to the ledger.
    #[must_use]
    pub fn writer_gate(&self) -> WriterGate {
        WriterGate(self.inner.shared.clone())
    }

    /// `None` on a follower.
    #[must_use]
    pub fn writer_heights(&self) -> Option<WriterHeights> {
        let status = self.status();
        let is_disposable = self.awaits_first_shard() || self.was_rolled_back();
        (!status.is_follower).then(|| WriterHeights {
            start: self.last_received_height().0,
            required: if is_disposable { 0 } else { status.height.0 },
            head: self.written_head(),
        })
    }

    /// Whether this writer's journal has a block. `None` on a follower, or if the journal cannot be read.
    #[boxed]
    pub async fn has_block(&self, height: ledger::Height, hash: [u8; 32]) -> Option<bool> {
        if height > self.writer_heights()?.head.height {
            return Some(false);
        }
        let blocks = self.journal_reader();
        let read = move || blocks.read(height).ok().map(|block| block.hash.0 == hash);
        tokio::task::spawn_blocking(read).await.ok()?
    }

    /// Opens the gate once this writer is admitted and has caught up.
    pub(super) async fn catch_up(&self) {
        let gate = &self.inner.shared.gate;
        while gate.is_catching_up.load(Relaxed) {
            if gate.is_admitted.load(Relaxed)
                && timeout(ATTEMPT_TIMEOUT, self.receive_backlog()).await == Ok(Some(()))
            {
                gate.is_catching_up.store(false, Relaxed);
                // A step resumes the writes that have waited.
                self.tick().await;
            }
            sleep(POLL_INTERVAL).await;
        }
    }

    async fn receive_backlog(&self) -> Option<()> {
        let shards = self.all_shards()?;
        let theirs = shards.on(ShardId::FIRST).channel_end(self.shard()).await.ok()?;
        while !self
            .channel_end(ShardId::FIRST)
            .await
            .ok()?
            .has_caught_up_with(theirs)
        {
            sleep(POLL_INTERVAL).await;
        }
        Some(())
    }
}
