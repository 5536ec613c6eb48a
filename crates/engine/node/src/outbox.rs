//! The writer's copy of its final messages to other shards, from which they are transmitted.
//!
//! The replicated state keeps each message until its receipt is journaled, and a new writer fills this copy from
//! there. A message leaves the copy as soon as its receipt arrives.

use shards::{ChannelFault, Envelope, Receipt, ShardId};
use std::collections::{BTreeMap, VecDeque};
use tokio::sync::watch;

/// The limits of one transmission, which always holds at least one message.
const BATCH_MESSAGES_MAX: usize = 4_096;
const BATCH_BYTES_MAX: usize = 4 << 20;

#[derive(Default)]
pub struct Outbox(watch::Sender<BTreeMap<ShardId, Queue>>);

#[derive(Default)]
struct Queue {
    unconfirmed: VecDeque<Envelope>,
    last_receipt: Option<Receipt>,
    fault: Option<ChannelFault>,
    /// Whether the last comparison with the peer showed that one of the two has lost messages.
    has_diverged: bool,
    is_unreachable: bool,
}

fn unreachable_in(queues: &BTreeMap<ShardId, Queue>) -> Vec<ShardId> {
    queues
        .iter()
        .filter(|(_, queue)| queue.is_unreachable)
        .map(|(peer, _)| *peer)
        .collect()
}

impl Outbox {
    /// Adds the messages of a block that has become final.
    pub(crate) fn add(&self, envelopes: Vec<Envelope>) {
        self.0.send_modify(|queues| {
            for envelope in envelopes {
                queues
                    .entry(envelope.to)
                    .or_default()
                    .unconfirmed
                    .push_back(envelope);
            }
        });
    }

    /// Waits until there are messages for the peer, and returns the oldest ones. Cancel safe.
    pub(crate) async fn next_batch(&self, peer: ShardId) -> Vec<Envelope> {
        let mut queues = self.0.subscribe();
        let has_messages =
            |queues: &BTreeMap<_, Queue>| queues.get(&peer).is_some_and(|it| !it.unconfirmed.is_empty());
        let queues = queues
            .wait_for(has_messages)
            .await
            .expect("the sender is borrowed");
        let mut bytes = 0;
        let fits = |envelope: &&Envelope| {
            let had_room = bytes < BATCH_BYTES_MAX;
            bytes += envelope.approximate_bytes();
            had_room
        };
        let batch = queues[&peer].unconfirmed.iter().take(BATCH_MESSAGES_MAX);
        batch.take_while(fits).cloned().collect()
    }

    /// Removes the messages that the peer has journaled.
    ///
    /// # Errors
    /// [`ChannelFault::Diverged`] if the peer holds a message that this shard did not send.
    pub(crate) fn confirm(&self, receipt: Receipt) -> Result<(), ChannelFault> {
        let mut result = Ok(());
        self.0.send_if_modified(|queues| {
            let queue = queues.entry(receipt.from).or_default();
            let count = queue
                .unconfirmed
                .partition_point(|it| it.position.number <= receipt.position.number);
            if count == 0 {
                return false;
            }
            if queue.unconfirmed[count - 1].position != receipt.position {
                result = Err(ChannelFault::Diverged(receipt.from));
                return false;
            }
            queue.unconfirmed.drain(..count);
            queue.last_receipt = Some(receipt);
            true
        });
        result
    }

    /// Waits until the peers have journaled every message that was final at the time of the call. Cancel safe.
    pub(crate) async fn wait_until_delivered(&self) {
        self.wait_for_delivery(|_| false).await;
    }

    /// Like [`Self::wait_until_delivered`], but skips the unreachable peers, and returns them.
    pub(crate) async fn wait_for_reachable(&self) -> Vec<ShardId> {
        self.wait_for_delivery(|queue| queue.is_unreachable).await
    }

    async fn wait_for_delivery(&self, is_skipped: fn(&Queue) -> bool) -> Vec<ShardId> {
        let mut queues = self.0.subscribe();
        let last_numbers: Vec<_> = (queues.borrow().iter())
            .filter_map(|(peer, queue)| Some((*peer, queue.unconfirmed.back()?.position.number)))
            .collect();
        let is_delivered = |queues: &BTreeMap<_, Queue>| {
            last_numbers.iter().all(|(peer, last)| {
                let oldest = queues[peer].unconfirmed.front();
                is_skipped(&queues[peer]) || oldest.is_none_or(|it| it.position.number > *last)
            })
        };
        let queues = queues
            .wait_for(is_delivered)
            .await
            .expect("the sender is borrowed");
        unreachable_in(&queues)
    }

    pub(crate) fn unreachable(&self) -> Vec<ShardId> {
        unreachable_in(&self.0.borrow())
    }

    pub(crate) fn set_unreachable(&self, peer: ShardId, is_unreachable: bool) {
        self.0.send_if_modified(|queues| {
            std::mem::replace(
                &mut queues.entry(peer).or_default().is_unreachable,
                is_unreachable,
            ) != is_unreachable
        });
    }

    /// The last receipt from each peer.
    pub(crate) fn receipts(&self) -> Vec<Receipt> {
        self.0
            .borrow()
            .values()
            .filter_map(|it| it.last_receipt)
            .collect()
    }

    /// Records why the channel to a peer has stopped, or that it works. Returns whether that is a change.
    pub(crate) fn set_fault(&self, peer: ShardId, fault: Option<ChannelFault>) -> bool {
        self.0.send_if_modified(|queues| {
            std::mem::replace(&mut queues.entry(peer).or_default().fault, fault) != fault
        })
    }

    /// Records the result of a comparison with the peer. Returns whether that is a change.
    pub(crate) fn set_diverged(&self, peer: ShardId, has_diverged: bool) -> bool {
        self.0.send_if_modified(|queues| {
            std::mem::replace(&mut queues.entry(peer).or_default().has_diverged, has_diverged) != has_diverged
        })
    }

    /// Each peer with the number of messages that it has not journaled yet, and the fault of its channel.
    pub(crate) fn channels(&self) -> Vec<(ShardId, usize, Option<ChannelFault>)> {
        let queues = self.0.borrow();
        (queues.iter())
            .map(|(peer, queue)| {
                let divergence = queue.has_diverged.then_some(ChannelFault::Diverged(*peer));
                (*peer, queue.unconfirmed.len(), queue.fault.or(divergence))
            })
            .collect()
    }
}
