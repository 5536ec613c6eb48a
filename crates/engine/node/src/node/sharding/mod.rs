//! Makes the shards of a ledger act as one behind a node's handle.
//!
//! A node holds one shard. Its reads and writes go to the shards that own their ids: to this node directly, and to
//! the writers of the others through a [`ShardTransport`]. This module must not know how that transport works.

mod account_cut;
mod barrier;
mod calls;
mod channels;
mod closing;
mod encoding;
mod gate;
mod growth;
mod import_locks;
mod originals;
mod outages;
mod own_shard;
mod partial_rescreen;
mod preview;
mod reads;
mod relations;
mod renewals;
mod rollback;
mod room;
mod surveys;
mod writes;

pub use calls::{CallKind, ShardTransport, TransportError, fuzz_shard_call};
pub use channels::ShardStatus;
pub use closing::ClosingTotals;
pub(crate) use gate::GateState;
pub use gate::{WriterGate, WriterHealth, WriterHeights};
pub use growth::{CLIENT_CACHE_WAIT, GrowthError};
pub(crate) use partial_rescreen::PartialRescreen;
pub use reads::page_end;
pub use relations::Relations;

use super::Node;
use crate::{ReadError, Reply, Request, RequestBody, Share, StepsApplied, SubmitError};
use boxed_async::boxed;
use ledger::ActorId;
use shards::{Placement, ShardId};
use std::sync::{Arc, Mutex, OnceLock};
use tokio::runtime::Handle;

/// A node's connection with the other shards.
#[derive(Default)]
pub(super) struct Sharding {
    link: OnceLock<Link>,
    /// Held for the whole of a change to the placement.
    growth_lock: tokio::sync::Mutex<()>,
    /// As of this writer's last tick.
    status: Mutex<ShardStatus>,
    last_barrier: tokio::sync::Mutex<Option<barrier::Barrier>>,
    was_rolled_back: std::sync::atomic::AtomicBool,
    has_full_peer: std::sync::atomic::AtomicBool,
}

struct Link {
    transport: Arc<dyn ShardTransport>,
    runtime: Handle,
}

/// The whole ledger, as one node reaches it.
pub(super) struct AllShards {
    node: Node,
    placement: Arc<Placement>,
}

impl Node {
    /// The shard whose journal this node holds.
    #[must_use]
    pub fn shard(&self) -> ShardId {
        self.inner.shared.shard
    }

    /// The placement as of this node's last final block. `None` without shards.
    #[must_use]
    pub fn placement(&self) -> Option<Arc<Placement>> {
        self.inner.shared.placement.load_full()
    }

    /// Whether this node belongs to a new shard that shard 0 has not added yet.
    #[must_use]
    pub fn awaits_first_shard(&self) -> bool {
        self.shard() != ShardId::FIRST && self.inner.shared.placement.load().is_none()
    }

    /// Whether this node does the background work of the whole ledger: it can write, and holds shard 0.
    #[must_use]
    pub fn is_first_writer(&self) -> bool {
        self.shard() == ShardId::FIRST && self.status().writable
    }

    /// For a copy of the ledger that never advances: lookups no longer wait for chains in progress.
    pub fn stop_waiting_for_chains(&self) {
        self.inner
            .shared
            .open_attempts
            .store(0, std::sync::atomic::Ordering::Relaxed);
    }

    /// Whether this node's shard owns all of these account or transfer ids.
    pub fn owns_all(&self, mut ids: impl Iterator<Item = u128>) -> bool {
        let placement = self.inner.shared.placement.load();
        (placement.as_ref()).is_none_or(|it| ids.all(|id| it.owner(id) == self.shard()))
    }

    /// Moves an id that was derived from `origin` to the shard of `origin`.
    #[must_use]
    pub fn derive_beside(&self, origin: u128, derived: u128) -> u128 {
        let placement = self.inner.shared.placement.load();
        (placement.as_ref()).map_or(derived, |it| it.derive_beside(origin, derived))
    }

    /// Gives the node its way to other shards. Calls run on the current runtime, and [`Node::run_channels`] must run
    /// too. Only the first call has an effect.
    pub fn connect_shards(&self, transport: Arc<dyn ShardTransport>) {
        let runtime = Handle::current();
        drop(self.inner.sharding.link.set(Link { transport, runtime }));
    }

    /// Waits until every other shard has journaled the changes that were final on this writer at the time of the call.
    /// Cancel safe.
    #[boxed]
    pub async fn wait_for_other_shards(&self) {
        self.inner.shared.outbox.wait_until_delivered().await;
    }

    /// The state of a shard's writer.
    ///
    /// # Errors
    /// [`ReadError::Unavailable`] if the shard has no writer that answers.
    #[boxed]
    pub async fn shard_status(&self, shard: ShardId) -> Result<ShardStatus, ReadError> {
        match self.all_shards() {
            Some(shards) => shards.on(shard).status().await,
            None => self.measure_shard().await,
        }
    }

    pub(super) fn all_shards(&self) -> Option<AllShards> {
        Some(AllShards {
            placement: self.placement()?,
            node: self.clone(),
        })
    }

    /// Applies steps of the protocol on this shard.
    async fn apply_steps(&self, steps: Vec<shards::Command>) -> Result<StepsApplied, SubmitError> {
        let request = Request {
            actor: ActorId(0),
            body: RequestBody::Shards(steps),
            deadline: None,
        };
        match self.submit_here(Share::default(), request, None)?.await {
            Ok(Ok(Reply::Shards(applied))) => Ok(applied),
            Ok(Err(error)) => Err(error),
            _ => Err(SubmitError::Unknown),
        }
    }
}
