//! Sends each read to the shards that own its data, and merges their results.
//!
//! A read of all shards sees a consistent cut: the entries up to the newest timestamp that any shard had when the read
//! began. The cut holds everything that was acknowledged by then, and no effect without its cause.

use super::AllShards;
use super::calls::Target;
use super::encoding::Query;
use crate::node::AccountFilter;
use crate::node::queries::check_id_count;
use crate::run_query;
use crate::{
    AccountEntryFilter, AccountView, BalanceAt, NotAcrossShards, Page, ReadError, ScheduledPage,
    ScheduledQuery, ScheduledTransferView, TransferRecord, TransferView, TrialBalance, trial_balance,
};
use controls_state::compliance::{Counter, LimitSubject};
use futures::future::try_join_all;
use history::{AccountSide, Filter, Order};
use ledger::{
    AccountId, AccountNumber, ActorId, Control, EncryptedMetadata, Events, LedgerDescription, LedgerId,
    RowNumber, TimestampNs, Transfer, TransferId, TransferReply,
};
use records::Records;
use shards::ShardId;
use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::sync::Arc;

/// Marks the cursor of a merged query, whose other bits are a timestamp. Any other cursor is a row of shard 0, from
/// before the ledger had shards.
pub(super) const TIME_CURSOR: u64 = 1 << 63;

type Read<T> = Result<T, ReadError>;
type IdOf<T> = fn(&T) -> u128;

impl AllShards {
    pub(super) async fn on_each<'a, T, F: Future<Output = Read<T>>>(
        &'a self,
        read: impl Fn(Target<'a>) -> F,
    ) -> Read<Vec<T>> {
        try_join_all(self.placement.shards().map(|shard| read(self.on(shard)))).await
    }

    /// Sends each item to the owner of its id. Returns each shard's result with the positions of its items.
    async fn by_owner<'a, I: Copy, T, F: Future<Output = Read<T>>>(
        &'a self,
        items: &[I],
        id_of: impl Fn(&I) -> u128,
        read: impl Fn(Target<'a>, Vec<I>) -> F,
    ) -> Read<Vec<(Vec<usize>, T)>> {
        let mut positions = BTreeMap::<ShardId, Vec<usize>>::new();
        for (position, item) in items.iter().enumerate() {
            positions
                .entry(self.placement.owner(id_of(item)))
                .or_default()
                .push(position);
        }
        let reads = (positions.iter())
            .map(|(shard, at)| read(self.on(*shard), at.iter().map(|at| items[*at]).collect()));
        let results = try_join_all(reads.collect::<Vec<_>>()).await?;
        Ok(positions.into_values().zip(results).collect())
    }

    /// Like [`Self::by_owner`], for a read with one result per item. Returns the results in the order of the items.
    async fn one_each<'a, I: Copy, T, F: Future<Output = Read<Vec<T>>>>(
        &'a self,
        items: &[I],
        id_of: impl Fn(&I) -> u128,
        read: impl Fn(Target<'a>, Vec<I>) -> F,
    ) -> Read<Vec<T>> {
        let parts = self.by_owner(items, id_of, read).await?;
        Ok(in_order(
            parts
                .into_iter()
                .flat_map(|(at, results)| at.into_iter().zip(results)),
        ))
    }

    /// Like [`Self::one_each`], for a lookup that omits what is missing.
    pub(super) async fn found<'a, I: Copy, T, F: Future<Output = Read<Vec<T>>>>(
        &'a self,
        ids: &[I],
        (id_of, found_id): (IdOf<I>, IdOf<T>),
        read: impl Fn(Target<'a>, Vec<I>) -> F,
    ) -> Read<Vec<T>> {
        check_id_count(ids.len())?;
        let mut found = Vec::new();
        for (positions, items) in self.by_owner(ids, id_of, read).await? {
            let mut positions = positions.into_iter();
            for item in items {
                found.extend(
                    positions
                        .find(|at| id_of(&ids[*at]) == found_id(&item))
                        .map(|at| (at, item)),
                );
            }
        }
        Ok(in_order(found.into_iter()))
    }

    pub(super) async fn cut(&self) -> Read<TimestampNs> {
        let timestamps = self.on_each(Target::last_timestamp).await?;
        Ok(timestamps.into_iter().max().unwrap_or_default())
    }

    pub(in crate::node) async fn accounts(&self, ids: Vec<AccountId>) -> Read<Vec<AccountView>> {
        (self.found(
            &ids,
            (|id| id.0, |it: &AccountView| it.account.id.0),
            Target::accounts,
        ))
        .await
    }

    pub(in crate::node) async fn transfers(&self, ids: Vec<TransferId>) -> Read<Vec<TransferView>> {
        (self.found(
            &ids,
            (|id| id.0, |it: &TransferView| it.row.transfer.id.0),
            Target::transfers,
        ))
        .await
    }

    pub(in crate::node) async fn lookup_scheduled(
        &self,
        ids: Vec<TransferId>,
    ) -> Read<Vec<ScheduledTransferView>> {
        let found_id = |it: &ScheduledTransferView| it.transfer.id.0;
        self.found(&ids, (|id| id.0, found_id), Target::lookup_scheduled)
            .await
    }

    pub(in crate::node) async fn any_transfer_used(&self, ids: Vec<TransferId>) -> Read<bool> {
        check_id_count(ids.len())?;
        let parts = self.by_owner(&ids, |id| id.0, Target::any_transfer_used).await?;
        Ok(parts.iter().any(|(_, is_used)| *is_used))
    }

    pub(in crate::node) async fn transfer_records(&self, ids: Vec<TransferId>) -> Read<Vec<TransferRecord>> {
        check_id_count(ids.len())?;
        self.one_each(&ids, |id| id.0, Target::transfer_records).await
    }

    pub(in crate::node) async fn query_transfers(
        &self,
        account: Option<AccountEntryFilter>,
        filter: Filter,
    ) -> Read<Page<TransferView>> {
        let Some(account) = account else {
            let timestamp_of = |it: &TransferView| it.row.transfer.timestamp;
            return self.merged(filter, Target::transfers_until, timestamp_of).await;
        };
        let sides = AccountSide {
            account: AccountNumber::NONE,
            include_debits: account.debits,
            include_credits: account.credits,
        };
        let with_sides = Filter {
            account: Some(sides),
            ..filter
        };
        with_sides.validate()?;
        let mut page = self
            .owner_of(account.account.0)
            .account_rows(account, Query(filter))
            .await?;
        self.add_original_fields(account.account, &mut page.items).await;
        Ok(page)
    }

    pub(in crate::node) async fn transfers_with_reference(
        &self,
        reference: String,
        filter: Filter,
    ) -> Read<Page<TransferView>> {
        let read =
            move |shard, cut, query| Target::with_reference_until(shard, cut, query, reference.clone());
        self.merged(filter, read, |it: &TransferView| it.row.transfer.timestamp)
            .await
    }

    pub(in crate::node) async fn query_accounts(&self, filter: Filter) -> Read<Page<AccountView>> {
        (self.merged(filter, Target::accounts_until, |it| it.account.timestamp)).await
    }

    /// One page of all shards' matches up to a cut, ordered by timestamp and then by shard.
    pub(super) async fn merged<'a, T, F: Future<Output = Read<Page<T>>>>(
        &'a self,
        mut filter: Filter,
        read: impl Fn(Target<'a>, TimestampNs, Query) -> F,
        timestamp_of: fn(&T) -> TimestampNs,
    ) -> Read<Page<T>> {
        filter.validate()?;
        let cut = self.cut().await?;
        let (mut min, mut max) = (filter.timestamp_min.0, cut.0);
        if filter.timestamp_max.0 != 0 {
            max = max.min(filter.timestamp_max.0);
        }
        if let Some(RowNumber(cursor)) = filter.after.take_if(|it| it.0 >= TIME_CURSOR) {
            match filter.order {
                Order::OldestFirst => min = min.max(cursor - TIME_CURSOR + 1),
                Order::NewestFirst => max = max.min((cursor - TIME_CURSOR).saturating_sub(1)),
            }
        }
        (filter.timestamp_min, filter.timestamp_max) = (TimestampNs(min), TimestampNs(max));
        // Everything on an added shard is newer than a row from before the ledger had shards.
        let is_read = |shard: &ShardId| {
            min.max(1) <= max
                && (*shard == ShardId::FIRST || filter.after.is_none() || filter.order == Order::OldestFirst)
        };
        let reads = self.placement.shards().filter(is_read).map(|shard| {
            let after = filter.after.filter(|_| shard == ShardId::FIRST);
            read(self.on(shard), cut, Query(Filter { after, ..filter }))
        });
        let pages = try_join_all(reads.collect::<Vec<_>>()).await?;
        Ok(merge_pages(pages, &filter, timestamp_of))
    }

    pub(in crate::node) async fn balances_at(
        &self,
        account: AccountId,
        times: Vec<TimestampNs>,
    ) -> Read<Vec<BalanceAt>> {
        self.owner_of(account.0).balances_at(account, times).await
    }

    pub(in crate::node) async fn filtered_trial_balance(
        &self,
        ledger: LedgerId,
        include: Option<AccountFilter>,
    ) -> Read<TrialBalance> {
        let cut = self.cut().await?;
        let mut empty = trial_balance::empty(&self.node.ledger_view().await?, ledger);
        empty.timestamp = cut;
        if let Some(include) = include {
            let accounts = self
                .on_each(|shard| shard.survey_accounts(cut, Some(ledger)))
                .await?;
            let accounts = accounts.into_iter().flatten().filter(include);
            return run_query(move || {
                Ok(trial_balance::from_lines(
                    empty,
                    accounts.map(trial_balance::line_of),
                ))
            })
            .await;
        }
        let parts = self.on_each(|shard| shard.totals_at(cut, ledger)).await?;
        let in_transit = trial_balance::in_transit(parts.iter().map(|it| it.other_shards));
        let lines = parts.into_iter().flat_map(|it| it.lines).chain(in_transit);
        Ok(trial_balance::from_lines(empty, lines))
    }

    /// Statements and the command line need the descriptions, so a shard that is down is skipped. Only a ledger that has
    /// no description and no account elsewhere is then missing.
    pub(in crate::node) async fn list_ledgers(
        &self,
        include: Option<AccountFilter>,
    ) -> Read<Vec<LedgerDescription>> {
        let ids = match include {
            None => self
                .on_each(|shard| empty_if_down(shard.ledgers()))
                .await?
                .concat(),
            Some(include) => {
                let accounts = self.on_each(|shard| {
                    empty_if_down(
                        async move { shard.survey_accounts(shard.last_timestamp().await?, None).await },
                    )
                });
                let accounts = accounts.await?.into_iter().flatten();
                let selected = move || Ok(accounts.filter(include).map(|it| it.ledger).collect());
                Vec::from_iter(run_query::<BTreeSet<LedgerId>>(selected).await?)
            }
        };
        self.node.with_described_ledgers(ids).await
    }

    /// Several shards can name the same ledger.
    pub(in crate::node) async fn ledgers_with_accounts(&self) -> Read<Vec<LedgerId>> {
        Ok(self.on_each(|shard| shard.ledgers()).await?.concat())
    }

    pub(in crate::node) async fn open_holds(
        &self,
        account: AccountId,
        before: TimestampNs,
        limit: usize,
    ) -> Read<Vec<TransferView>> {
        check_id_count(limit)?;
        let mut holds = self
            .owner_of(account.0)
            .open_holds(account, before, limit as u32)
            .await?;
        self.add_original_fields(account, &mut holds).await;
        Ok(holds)
    }

    pub(in crate::node) async fn hold_resolution(&self, hold: TransferId) -> Read<Option<TransferView>> {
        self.owner_of(hold.0).hold_resolution(hold).await
    }

    /// The transfers of one chain have one home, and so have their refunds.
    pub(in crate::node) async fn refund_records(&self, originals: Vec<TransferId>) -> Read<Arc<Records>> {
        let home = self.owner_of(originals.first().map_or(0, |id| id.0));
        let records = Records::decode(&home.refund_records(originals).await?);
        records.map(Arc::new).map_err(|_| ReadError::Unavailable)
    }

    pub(in crate::node) async fn scheduled_transfers(&self, query: ScheduledQuery) -> Read<ScheduledPage> {
        check_id_count(query.limit)?;
        let read = |shard| Target::scheduled(shard, query.account, query.after, query.limit as u32);
        let pages = match query.account {
            AccountId(0) => self.on_each(read).await?,
            account => {
                // Incoming transfers wait on their payers' shards, which the list does not wait for.
                let (owner, down) = (self.placement.owner(account.0), self.node.unreachable_shards());
                let shards = self
                    .placement
                    .shards()
                    .filter(|it| *it == owner || !down.contains(it));
                let reads: Vec<_> = shards.map(|it| read(self.on(it))).collect();
                let mut pages = futures::future::join_all(reads).await;
                pages.retain(|it| !matches!(it, Err(ReadError::ShardUnavailable(shard)) if *shard != owner));
                pages.into_iter().collect::<Read<_>>()?
            }
        };
        let has_more = pages.iter().any(|it| it.next_cursor.is_some());
        let sort_key = |it: &ScheduledTransferView| (it.transfer.timestamp, it.transfer.id);
        let mut items: Vec<_> = pages.into_iter().flat_map(|it| it.items).collect();
        items.sort_by_key(sort_key);
        let has_more = has_more || items.len() > query.limit;
        items.truncate(query.limit);
        Ok(ScheduledPage {
            next_cursor: items.last().map(sort_key).filter(|_| has_more),
            items,
        })
    }

    pub(in crate::node) async fn schedule_authors(
        &self,
        accepted: Vec<(TransferId, TimestampNs)>,
    ) -> Read<Vec<ActorId>> {
        self.one_each(&accepted, |it| it.0.0, Target::schedule_authors)
            .await
    }

    pub(in crate::node) async fn failed_transfers(
        &self,
        failed: Vec<(TransferId, TimestampNs)>,
    ) -> Read<HashMap<TransferId, ledger::DatedTransfer>> {
        let parts = self
            .by_owner(&failed, |it| it.0.0, Target::failed_transfers)
            .await?;
        Ok(parts
            .into_iter()
            .flat_map(|(_, (found, days))| found.into_iter().map(move |it| (it.id, days.add_to(it))))
            .collect())
    }

    pub(in crate::node) async fn attachment(&self, written_at: TimestampNs) -> Read<EncryptedMetadata> {
        self.on(ShardId::FIRST).attachment(written_at).await
    }

    /// Runs on the shard of the chain's accounts. Only a chain with a used id is decided by its home alone.
    pub(in crate::node) async fn preview(
        &self,
        actor: ActorId,
        chain: Events<Transfer>,
    ) -> Read<(Vec<TransferReply>, Option<Control>)> {
        check_id_count(chain.events.len())?;
        let named = chain
            .events
            .iter()
            .flat_map(|it| [it.debit_account_id.0, it.credit_account_id.0, it.pending_id.0]);
        let named: Vec<_> = named.filter(|id| *id != 0).collect();
        if named.iter().any(|id| self.placement.internal().contains(*id)) {
            return Err(NotAcrossShards::ReservedId.into());
        }
        let (id, owners) = (
            chain.events[0].id,
            BTreeSet::from_iter(named.iter().map(|id| self.placement.owner(*id))),
        );
        let target = match owners.first() {
            _ if self.transfer_records(vec![id]).await? != [TransferRecord::Unused] => self.owner_of(id.0),
            _ if owners.len() > 1 => return Box::pin(self.preview_across(actor, chain)).await,
            owner => self.on(owner.copied().unwrap_or(ShardId::FIRST)),
        };
        target.preview(actor, chain).await
    }

    /// With shards, only accounts have limits.
    pub(in crate::node) async fn limit_usage(
        &self,
        subjects: Vec<(u32, LimitSubject)>,
    ) -> Read<Vec<Option<Counter>>> {
        let accounts = subjects.iter().map(|(_, subject)| match subject {
            LimitSubject::Account(id) => AccountId(*id),
            _ => AccountId(0),
        });
        let accounts: Vec<_> = accounts.collect();
        let usage = self.one_each(&accounts, |id| id.0, Target::limit_usage).await?;
        Ok(usage.into_iter().map(|it| it.map(|usage| usage.0)).collect())
    }
}

async fn empty_if_down<T>(read: impl Future<Output = Read<Vec<T>>>) -> Read<Vec<T>> {
    match read.await {
        Err(ReadError::ShardUnavailable(_)) => Ok(Vec::new()),
        result => result,
    }
}

pub(super) fn in_order<T>(positioned: impl Iterator<Item = (usize, T)>) -> Vec<T> {
    let mut items: Vec<_> = positioned.collect();
    items.sort_by_key(|(position, _)| *position);
    items.into_iter().map(|(_, item)| item).collect()
}

/// How many of the sorted items fit on a page whose cursor is a timestamp. Items of different shards can have the same
/// one, so the page ends before them, or exceeds the limit if they are its only items.
pub fn page_end<T>(items: &[T], limit: usize, timestamp_of: impl Fn(&T) -> TimestampNs) -> usize {
    let is_boundary =
        |end: &usize| *end >= items.len() || timestamp_of(&items[*end - 1]) != timestamp_of(&items[*end]);
    (1..=limit)
        .rev()
        .chain(limit..)
        .find(is_boundary)
        .unwrap_or(limit)
}

fn merge_pages<T>(pages: Vec<Page<T>>, filter: &Filter, timestamp_of: fn(&T) -> TimestampNs) -> Page<T> {
    let has_more = pages.iter().any(|it| it.next_cursor.is_some());
    let mut items: Vec<T> = pages.into_iter().flat_map(|it| it.items).collect();
    items.sort_by_key(timestamp_of);
    if filter.order == Order::NewestFirst {
        items.reverse();
    }
    let end = page_end(&items, filter.limit as usize, timestamp_of);
    let has_more = has_more || end < items.len();
    items.truncate(end);
    Page {
        next_cursor: (items.last().filter(|_| has_more))
            .map(|it| RowNumber(TIME_CURSOR | timestamp_of(it).0)),
        items,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_page_never_ends_between_equal_timestamps() {
        for (limit, expected, cursor) in [
            (1, vec![1, 1], Some(1)),
            (3, vec![1, 1], Some(1)),
            (4, vec![1, 1, 2, 2], Some(2)),
            (9, vec![1, 1, 2, 2, 3], None),
        ] {
            let pages = [vec![1, 2, 3], vec![1, 2]].map(|items| Page {
                items,
                next_cursor: None,
            });
            let filter = Filter {
                limit,
                order: Order::OldestFirst,
                ..Filter::default()
            };
            let page = merge_pages(pages.into(), &filter, |it| TimestampNs(*it));
            assert_eq!(
                (page.items, page.next_cursor.map(|it| it.0 - TIME_CURSOR)),
                (expected, cursor),
                "{limit}"
            );
        }
    }
}
