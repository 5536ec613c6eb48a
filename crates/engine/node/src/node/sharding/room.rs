//! Refuses a whole request before it is sent to any shard, if one of the shards that it concerns has no memory for it.
//!
//! A shard cannot refuse the copy of a transfer that its home has booked. While any shard is full, it is therefore asked first.

use super::Node;
use super::own_shard::OwnShard;
use crate::{ReadError, TransferRecord};
use boxed_async::boxed;
use budget::{Budget, Fullness};
use ledger::{Account, AccountId, Transfer, TransferFlags};
use shards::ShardId;
use std::collections::{BTreeMap, BTreeSet};
use std::convert::Infallible;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;
use tokio::time::{sleep, timeout};

const POLL_INTERVAL: Duration = Duration::from_millis(500);
const POLL_TIMEOUT: Duration = Duration::from_secs(5);

impl Node {
    /// Whether this ledger has shards, of which one has filled its memory.
    #[must_use]
    pub fn has_full_shard(&self) -> bool {
        self.shard_count() > 1
            && (self.inner.sharding.has_full_peer.load(Relaxed)
                || Budget::of_process().fullness() > Fullness::HasRoom)
    }

    /// Whether a shard has no memory for one of the ids that are new. Unreachable shards are not asked, and neither
    /// is any for transfers that have a proposal.
    ///
    /// # Errors
    /// [`ReadError`].
    #[boxed]
    pub async fn would_overfill_shard(
        &self,
        accounts: &[Account],
        transfers: &[Transfer],
    ) -> Result<bool, ReadError> {
        let (controls, now) = (self.controls(), self.ledger_time());
        let Some(shards) = self
            .all_shards()
            .filter(|_| transfers.is_empty() || !controls.is_waiting(transfers, now))
        else {
            return Ok(false);
        };
        let owner = |id: u128| shards.placement.owner(id);
        let mut parts = BTreeMap::<ShardId, Part>::new();
        for account in accounts {
            parts
                .entry(owner(account.id.0))
                .or_default()
                .accounts
                .push(account.id);
        }
        // A capture or a void only frees memory.
        let resolves = TransferFlags::POST_PENDING_TRANSFER | TransferFlags::VOID_PENDING_TRANSFER;
        for transfer in crate::state_size::outside_renewals(transfers)
            .filter(|it| !it.flags.intersects(resolves) && !controls.has_approved(it.id, now))
        {
            let concerned = BTreeSet::from(
                [
                    transfer.id.0,
                    transfer.debit_account_id.0,
                    transfer.credit_account_id.0,
                ]
                .map(owner),
            );
            if concerned.len() > 1
                || transfer
                    .flags
                    .intersects(TransferFlags::PENDING | TransferFlags::SCHEDULED)
            {
                for shard in concerned {
                    parts.entry(shard).or_default().transfers.push(*transfer);
                }
            }
        }
        let unreachable = self.unreachable_shards();
        for (shard, part) in parts
            .into_iter()
            .filter(|(shard, _)| !unreachable.contains(shard))
        {
            if !part.accounts.is_empty() && shards.on(shard).lacks_room_for_accounts(part.accounts).await? {
                return Ok(true);
            }
            let ids = shards.on(shard).transfers_without_room(part.transfers).await?;
            if !ids.is_empty()
                && shards
                    .transfer_records(ids)
                    .await?
                    .contains(&TransferRecord::Unused)
            {
                return Ok(true);
            }
        }
        Ok(false)
    }

    pub(super) async fn watch_memory_of_peers(self) -> Infallible {
        loop {
            if let Some(shards) = self.all_shards() {
                let answers = shards.on_each(|shard| async move {
                    Ok(timeout(POLL_TIMEOUT, shard.is_full()).await == Ok(Ok(true)))
                });
                self.inner
                    .sharding
                    .has_full_peer
                    .store(answers.await.is_ok_and(|it| it.contains(&true)), Relaxed);
            }
            sleep(POLL_INTERVAL).await;
        }
    }
}

/// What a request could add to one shard.
#[derive(Default)]
struct Part {
    accounts: Vec<AccountId>,
    transfers: Vec<Transfer>,
}

impl OwnShard<'_> {
    pub(super) async fn is_full(self) -> Result<bool, ReadError> {
        Ok(Budget::of_process().fullness() > Fullness::HasRoom)
    }

    pub(super) async fn lacks_room_for_accounts(self, ids: Vec<AccountId>) -> Result<bool, ReadError> {
        let count = ids.len();
        Ok(self.is_full().await? && self.node.find_accounts(ids).await?.len() < count)
    }

    /// The transfers that this shard would have to refuse if they were new.
    pub(super) async fn transfers_without_room(
        self,
        transfers: Vec<Transfer>,
    ) -> Result<Vec<ledger::TransferId>, ReadError> {
        let fullness = Budget::of_process().fullness();
        if fullness == Fullness::HasRoom {
            return Ok(Vec::new());
        }
        self.node
            .inspect(move |state, _| {
                let needs_mirror = |id: AccountId| !state.owns(id.0) && state.ledger().account(id).is_none();
                let would_grow = |it: &&Transfer| {
                    it.flags.contains(TransferFlags::PENDING)
                        || it.flags.contains(TransferFlags::SCHEDULED) && state.owns(it.id.0)
                        || fullness == Fullness::Exhausted
                            && (needs_mirror(it.debit_account_id) || needs_mirror(it.credit_account_id))
                };
                transfers.iter().filter(would_grow).map(|it| it.id).collect()
            })
            .await
    }
}
