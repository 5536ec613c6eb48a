//! A writer's background work for the cross-shard protocol: it transmits its messages, journals their receipts, and
//! advances its time while it is idle.

use super::Node;
use crate::{Clock as _, ReadError};
use boxed_async::boxed;
use ledger::{Height, TimestampNs};
use metrics::Exposition;
use shards::{ChannelFault, Command, Refusal, ShardId};
use std::convert::Infallible;
use std::time::Duration;
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep, timeout};

/// A tick ends overdue attempts, and lets a restore of all shards come this close to the present.
const TICK_INTERVAL: Duration = Duration::from_secs(1);
/// How soon a new writer or a new shard is noticed.
const POLL_INTERVAL: Duration = Duration::from_millis(100);
/// The pause after a transmission that made no progress.
const RETRY_DELAY: Duration = Duration::from_millis(50);
const TRANSMISSION_TIMEOUT: Duration = Duration::from_secs(30);
/// Between ticks, a receipt is journaled when it covers this many more messages.
const MESSAGES_PER_ACKNOWLEDGEMENT: u64 = 2_048;

/// What a shard's writer has in progress with other shards.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ShardStatus {
    pub height: Height,
    /// The transfers that the shard has promised to book, and whose outcome it does not know yet. A pinned account
    /// counts as one.
    pub in_doubt: u64,
    /// When it promised the oldest of them.
    pub in_doubt_since: Option<TimestampNs>,
    /// The chains that the shard coordinates and has not answered yet.
    pub open_attempts: u64,
    /// The messages that other shards have not journaled yet.
    pub backlog: u64,
    /// Why channels to other shards have stopped.
    pub faults: Vec<ChannelFault>,
}

impl Node {
    /// Runs until it is cancelled. It does nothing while the ledger has no shards, or the node is a follower.
    #[boxed]
    pub async fn run_channels(&self) -> Infallible {
        let (mut tasks, mut known_shards) = (JoinSet::new(), 0);
        let mut ticked_at = None::<Instant>;
        loop {
            if let Some(placement) = self
                .placement()
                .filter(|_| !self.inner.shared.inbox.is_follower())
            {
                if known_shards == 0 {
                    tasks.spawn(self.clone().watch_memory_of_peers());
                    let node = self.clone();
                    tasks.spawn(async move {
                        node.catch_up().await;
                        std::future::pending::<Infallible>().await
                    });
                }
                for peer in placement
                    .shards()
                    .skip(known_shards)
                    .filter(|it| *it != self.shard())
                {
                    tasks.spawn(self.clone().transmit(peer));
                    tasks.spawn(self.clone().probe_shard(peer));
                    tasks.spawn(self.clone().watch_for_rollback(peer));
                }
                known_shards = placement.shard_count();
                if ticked_at.is_none_or(|at| at.elapsed() >= TICK_INTERVAL) {
                    ticked_at = Some(Instant::now());
                    self.tick().await;
                }
            }
            sleep(POLL_INTERVAL).await;
        }
    }

    pub(super) async fn tick(&self) {
        let receipts = self.inner.shared.outbox.receipts().into_iter();
        let steps = std::iter::once(Command::Tick).chain(receipts.map(Command::Acknowledge));
        // The next tick repeats whatever fails.
        drop(self.apply_steps(steps.collect()).await);
        if let Ok(status) = self.measure_shard().await {
            *self
                .inner
                .sharding
                .status
                .lock()
                .expect("the status mutex is not poisoned") = status;
        }
    }

    async fn transmit(self, peer: ShardId) -> Infallible {
        let (outbox, mut acknowledged) = (&self.inner.shared.outbox, 0);
        loop {
            while self.inner.shared.gate.is_closed() {
                sleep(super::gate::POLL_INTERVAL).await;
            }
            let batch = outbox.next_batch(peer).await;
            let Ok(Ok(applied)) = timeout(TRANSMISSION_TIMEOUT, self.call_deliver(peer, batch)).await else {
                sleep(RETRY_DELAY).await;
                continue;
            };
            let fault = match applied.refusal {
                Some(Refusal::Channel(ChannelFault::Damaged(_))) => None,
                Some(Refusal::Channel(ChannelFault::Unexpected(_))) => Some(ChannelFault::Unexpected(peer)),
                // A message leaves the outbox only after its receipt, so the peer has lost what was final.
                Some(Refusal::Channel(_) | Refusal::Gap | Refusal::WrongShard) => {
                    Some(ChannelFault::Diverged(peer))
                }
                _ => applied.receipt.and_then(|it| outbox.confirm(it).err()),
            };
            if outbox.set_fault(peer, fault)
                && let Some(error) = fault
            {
                tracing::error!(code = "NOD-0027", %error, %peer, "the channel to another shard has stopped");
            }
            match applied.receipt {
                _ if fault.is_some() => sleep(TICK_INTERVAL).await,
                _ if applied.refusal.is_some() => sleep(RETRY_DELAY).await,
                Some(receipt) if receipt.position.number >= acknowledged + MESSAGES_PER_ACKNOWLEDGEMENT => {
                    acknowledged = receipt.position.number;
                    let node = self.clone();
                    tokio::spawn(async move { node.apply_steps(vec![Command::Acknowledge(receipt)]).await });
                }
                _ => {}
            }
        }
    }

    pub(super) async fn measure_shard(&self) -> Result<ShardStatus, ReadError> {
        let status = self.inspect(|state, _| {
            let in_doubt = || state.shards().into_iter().flat_map(|it| it.in_doubt());
            let pins = || state.shards().into_iter().flat_map(|it| it.granted_pins());
            ShardStatus {
                in_doubt: (in_doubt().count() + pins().map(|(_, accounts)| accounts).sum::<usize>()) as u64,
                in_doubt_since: in_doubt()
                    .map(|it| it.since)
                    .chain(pins().map(|(since, _)| since))
                    .min(),
                open_attempts: state.shards().map_or(0, |it| it.open_attempts() as u64),
                ..ShardStatus::default()
            }
        });
        let status = status.await?;
        let channels = self.inner.shared.outbox.channels();
        Ok(ShardStatus {
            height: *self.inner.shared.durable_height.borrow(),
            backlog: channels.iter().map(|(_, backlog, _)| *backlog as u64).sum(),
            faults: channels.iter().filter_map(|(.., fault)| *fault).collect(),
            ..status
        })
    }

    pub(in crate::node) fn write_shard_metrics(&self, exposition: &mut Exposition) {
        let status = self
            .inner
            .sharding
            .status
            .lock()
            .expect("the status mutex is not poisoned")
            .clone();
        let age_ns = (status.in_doubt_since).map_or(0, |since| self.clock().now().0.saturating_sub(since.0));
        exposition
            .gauge("shanraq_shards", "The number of shards that this node knows.")
            .value(self.shard_count());
        exposition
            .gauge(
                "shanraq_shard_in_doubt_transfers",
                "Transfers that this writer has promised to book, and whose outcome another shard has not sent yet.",
            )
            .value(status.in_doubt);
        exposition
            .gauge(
                "shanraq_shard_in_doubt_oldest_seconds",
                "The age of the oldest such promise.",
            )
            .value(age_ns as f64 / 1e9);
        exposition
            .gauge(
                "shanraq_shard_open_chains",
                "Cross-shard chains that this writer coordinates and has not answered yet.",
            )
            .value(status.open_attempts);
        let channels = self.inner.shared.outbox.channels();
        exposition
            .gauge(
                "shanraq_shard_backlog_messages",
                "Messages of this writer that other shards have not journaled yet.",
            )
            .value(channels.iter().map(|(_, backlog, _)| backlog).sum::<usize>());
        exposition
            .gauge(
                "shanraq_shard_stopped_channels",
                "Channels to other shards that have stopped because the shards' histories contradict each other.",
            )
            .value(channels.iter().filter(|(.., fault)| fault.is_some()).count());
        exposition
            .gauge(
                "shanraq_shard_refused_processes",
                "Running copies and replaced processes of shards that this node knows of, including itself.",
            )
            .value(self.inner.shared.gate.refused_processes());
    }
}
