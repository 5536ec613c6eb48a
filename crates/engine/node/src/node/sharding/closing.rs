//! The totals of a closed period over all shards. Both sides of a transfer count at the time of its home shard.

use super::gate::POLL_INTERVAL;
use super::own_shard::OwnShard;
use super::{AllShards, Node};
use crate::{ReadError, TransferRecord, trial_balance};
use boxed_async::boxed;
use history::{Filter, Order};
use ledger::{
    Account, AccountId, Amount, Balances, EVENTS_PER_REQUEST_MAX, LedgerId, RowKind, TimestampNs, Transfer,
    TransferFlags, TransferId,
};
use shards::codec::struct_codec;
use shards::{ShardId, accounts_of};
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;
use tokio::time::{sleep, timeout};

const DELIVERY_TIMEOUT: Duration = Duration::from_secs(10);

/// The books at a period's cut-off.
pub struct ClosingTotals {
    /// In order of creation.
    pub accounts: Vec<Account>,
    /// What only one of two shards had booked: reservations and expiring holds.
    pub in_transit: BTreeMap<LedgerId, Balances>,
}

/// A transfer that its home had booked by the cut, and the owner of `account` only later.
pub(super) struct LateCopy {
    account: AccountId,
    transfer: Transfer,
    /// The amount of the hold that it posts or voids.
    released: Amount,
}
struct_codec! { LateCopy { account, transfer, released } }

impl LateCopy {
    fn add_to(&self, totals: &mut Balances) {
        let (pending, posted) = match self.account == self.transfer.debit_account_id {
            true => (&mut totals.debits_pending, &mut totals.debits_posted),
            false => (&mut totals.credits_pending, &mut totals.credits_posted),
        };
        pending.0 -= self.released.0;
        if self.transfer.flags.contains(TransferFlags::PENDING) {
            pending.0 = pending.0.saturating_add(self.transfer.amount.0);
        } else if !self.transfer.flags.contains(TransferFlags::VOID_PENDING_TRANSFER) {
            posted.0 = posted.0.saturating_add(self.transfer.amount.0);
        }
    }
}

/// The totals that net a change of an account to zero.
fn counter_entry(before: Balances, after: Balances) -> Balances {
    let growth = |from: Amount, to: Amount| to.0.saturating_sub(from.0);
    Balances {
        debits_pending: Amount(
            growth(before.credits_pending, after.credits_pending)
                + growth(after.debits_pending, before.debits_pending),
        ),
        credits_pending: Amount(
            growth(before.debits_pending, after.debits_pending)
                + growth(after.credits_pending, before.credits_pending),
        ),
        debits_posted: Amount(growth(before.credits_posted, after.credits_posted)),
        credits_posted: Amount(growth(before.debits_posted, after.debits_posted)),
    }
}

/// Adds the copies to their accounts. `transit` holds the totals of each ledger's mirror and transit accounts.
fn complete(
    mut accounts: Vec<Account>,
    mut transit: BTreeMap<LedgerId, Vec<Balances>>,
    copies: Vec<Vec<LateCopy>>,
) -> ClosingTotals {
    let mut by_account = BTreeMap::<AccountId, Vec<LateCopy>>::new();
    for copy in copies.into_iter().flatten() {
        by_account.entry(copy.account).or_default().push(copy);
    }
    for account in &mut accounts {
        for copy in by_account.remove(&account.id).unwrap_or_default() {
            let before = account.balances;
            copy.add_to(&mut account.balances);
            transit
                .entry(account.ledger)
                .or_default()
                .push(counter_entry(before, account.balances));
        }
    }
    let in_transit = transit
        .into_iter()
        .filter_map(|(ledger, parts)| Some((ledger, trial_balance::in_transit(parts.into_iter())?.balances)))
        .collect();
    ClosingTotals { accounts, in_transit }
}

impl Node {
    /// The transfers that their homes had booked by `cut`, each with an account whose shard booked it only later.
    ///
    /// # Errors
    /// [`ReadError`].
    #[boxed]
    pub async fn late_copies(&self, cut: TimestampNs) -> Result<Vec<(AccountId, Transfer)>, ReadError> {
        let Some(shards) = self.all_shards() else {
            return Ok(Vec::new());
        };
        let copies = Box::pin(shards.late_copies(cut)).await?;
        Ok(copies
            .into_iter()
            .flatten()
            .map(|it| (it.account, it.transfer))
            .collect())
    }

    /// The totals after all transfers whose home shards booked them by `cut`. `None` without shards.
    ///
    /// # Errors
    /// [`ReadError`].
    #[boxed]
    pub async fn closing_totals(&self, cut: TimestampNs) -> Result<Option<ClosingTotals>, ReadError> {
        let Some(shards) = self.all_shards() else {
            return Ok(None);
        };
        let accounts = self
            .accounts_of_all_shards(Some(cut))
            .await?
            .ok_or(ReadError::Unavailable)?;
        let ledgers: BTreeSet<LedgerId> = accounts.iter().map(|it| it.ledger).collect();
        let mut transit = BTreeMap::<LedgerId, Vec<Balances>>::new();
        for ledger in ledgers {
            let parts = shards.on_each(|shard| shard.totals_at(cut, ledger)).await?;
            transit.insert(ledger, parts.iter().map(|it| it.other_shards).collect());
        }
        let copies = shards.late_copies(cut).await?;
        Ok(Some(complete(accounts, transit, copies)))
    }
}

impl AllShards {
    pub(in crate::node) async fn ledger_accounts_at(
        &self,
        ledger: LedgerId,
        cut: TimestampNs,
    ) -> Result<Vec<Account>, ReadError> {
        let accounts = self
            .on_each(|shard| shard.survey_accounts(cut, Some(ledger)))
            .await?;
        let copies = self.late_copies(cut).await?;
        Ok(complete(accounts.concat(), BTreeMap::new(), copies).accounts)
    }

    async fn late_copies(&self, cut: TimestampNs) -> Result<Vec<Vec<LateCopy>>, ReadError> {
        self.on_each(|shard| shard.late_copies(cut)).await
    }

    /// Waits until this shard has journaled everything that a peer has sent so far.
    async fn receive_all_from(&self, peer: ShardId) -> Result<(), ReadError> {
        let theirs = self.on(peer).channel_end(self.node.shard()).await?;
        while !self.node.channel_end(peer).await?.has_caught_up_with(theirs) {
            sleep(POLL_INTERVAL).await;
        }
        Ok(())
    }
}

impl OwnShard<'_> {
    /// In the order in which they were booked. Every shard must have reached the cut.
    pub(super) async fn late_copies(self, cut: TimestampNs) -> Result<Vec<LateCopy>, ReadError> {
        let shards = self.node.all_shards().ok_or(ReadError::Unavailable)?;
        let mut homes: BTreeSet<ShardId> = shards.placement.shards().collect();
        homes.remove(&self.node.shard());
        for home in homes.clone() {
            timeout(DELIVERY_TIMEOUT, shards.receive_all_from(home))
                .await
                .unwrap_or(Err(ReadError::Unavailable))?;
        }
        let mut later_rows = Filter {
            timestamp_min: TimestampNs(cut.0.saturating_add(1)),
            timestamp_max: self.last_timestamp().await?,
            limit: EVENTS_PER_REQUEST_MAX as u32,
            order: Order::OldestFirst,
            ..Filter::default()
        };
        let mut late = Vec::new();
        while !homes.is_empty() && later_rows.timestamp_max > cut {
            let rows = self.node.rows(later_rows).await?;
            if rows.is_empty() {
                break;
            }
            let mut copies = Vec::new();
            for (number, row) in rows {
                later_rows.after = Some(number);
                let home = shards.placement.owner(row.transfer.id.0);
                if row.kind == RowKind::Applied
                    && homes.contains(&home)
                    && shards.placement.is_home_of(home, &row)
                {
                    copies.push(row.transfer);
                }
            }
            if copies.is_empty() {
                continue;
            }
            let ids: Vec<TransferId> = copies.iter().map(|it| it.id).collect();
            let originals = Box::pin(shards.transfer_records(ids)).await?;
            for (copy, original) in copies.into_iter().zip(originals) {
                if applied(Some(original))?.timestamp <= cut {
                    late.extend(self.own_sides(copy).await?);
                } else {
                    // A home's copies arrive in the order of their originals.
                    homes.remove(&shards.placement.owner(copy.id.0));
                }
            }
        }
        Ok(late)
    }

    async fn own_sides(self, transfer: Transfer) -> Result<Vec<LateCopy>, ReadError> {
        let mut released = Amount(0);
        if transfer
            .flags
            .intersects(TransferFlags::POST_PENDING_TRANSFER | TransferFlags::VOID_PENDING_TRANSFER)
        {
            let mut hold = self
                .node
                .local_transfer_records(vec![transfer.pending_id])
                .await?;
            released = applied(hold.pop())?.amount;
        }
        let own = accounts_of(&transfer).into_iter().filter(|id| self.owns(id.0));
        Ok(own
            .map(|account| LateCopy {
                account,
                transfer,
                released,
            })
            .collect())
    }
}

fn applied(record: Option<TransferRecord>) -> Result<Transfer, ReadError> {
    match record {
        Some(TransferRecord::Applied(transfer, ..)) => Ok(transfer),
        _ => Err(ReadError::Unavailable),
    }
}
