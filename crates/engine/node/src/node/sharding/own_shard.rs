//! Reads of this node's own shard, without what it stores only for the protocol.
//!
//! Mirror accounts and reservations are never shown. The copy of another shard's transfer is shown only among the
//! entries of an account.

use super::encoding::{Query, Usage};
use super::surveys::{ACCOUNTS_PER_PAGE, AccountPage};
use super::{AllShards, Node, ShardStatus};
use crate::run_query;
use crate::{
    AccountEntryFilter, AccountView, BalanceAt, Clock as _, LedgerView, NotAcrossShards, Page, ReadError,
    ScheduledPage, ScheduledQuery, ScheduledTransferView, TransferRecord, TransferView, TrialBalanceLine,
    trial_balance,
};
use controls_state::compliance::LimitSubject;
use history::Filter;
use ledger::{
    Account, AccountId, AccountNumber, ActorId, Balances, Control, EVENTS_PER_REQUEST_MAX, EncryptedMetadata,
    Events, LedgerId, Row, RowKind, TimestampNs, Transfer, TransferFlags, TransferId, TransferReply,
};
use shards::{Placement, ShardId};
use std::collections::BTreeSet;
use std::ops::Range;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

/// How often a lookup checks whether the other shards have booked its transfers.
const CLAIM_POLL_INTERVAL: Duration = Duration::from_millis(1);
/// How long a read waits for this node's clock to reach another shard's time.
const CLOCK_WAIT_MAX: Duration = Duration::from_secs(5);
const ALL_ACCOUNTS: Range<u32> = 0..u32::MAX;

#[derive(Clone, Copy)]
pub(in crate::node) struct OwnShard<'a> {
    pub(super) node: &'a Node,
    placement: &'a Arc<Placement>,
}

/// One shard's part of a trial balance.
pub(super) struct LedgerTotals {
    pub lines: Vec<TrialBalanceLine>,
    /// What the shard's mirror and transit accounts net to.
    pub other_shards: Balances,
}

impl AllShards {
    pub(in crate::node) fn own(&self) -> OwnShard<'_> {
        OwnShard {
            node: &self.node,
            placement: &self.placement,
        }
    }
}

impl OwnShard<'_> {
    pub(super) fn owns(self, id: u128) -> bool {
        self.placement.is_owned_by(self.node.shard(), id)
    }

    fn require_account(self, account: AccountId) -> Result<(), ReadError> {
        (self.owns(account.0).then_some(())).ok_or(ReadError::AccountNotFound(account))
    }

    /// The row as a client sees it, or `None` for a reservation or its void.
    fn present(self, mut view: TransferView) -> Option<TransferView> {
        let (row, internal) = (&mut view.row, self.placement.internal());
        if internal.contains(row.transfer.id.0) {
            if row.transfer.pending_id.0 == 0 || internal.contains(row.transfer.pending_id.0) {
                return None;
            }
            // The copy of a hold is voided when the hold expires on its home shard.
            (row.kind, row.transfer.id, row.transfer.flags) =
                (RowKind::Expired, TransferId(0), TransferFlags::PENDING);
        }
        if !self.owns(row.transfer.debit_account_id.0) {
            (row.debit, row.debit_balances) = (AccountNumber::NONE, Balances::default());
        }
        if !self.owns(row.transfer.credit_account_id.0) {
            (row.credit, row.credit_balances) = (AccountNumber::NONE, Balances::default());
        }
        Some(view)
    }

    fn present_all(self, views: Vec<TransferView>) -> Vec<TransferView> {
        views.into_iter().filter_map(|it| self.present(it)).collect()
    }

    fn is_home_of(self, view: &TransferView) -> bool {
        self.placement.is_home_of(self.node.shard(), &view.row)
    }

    /// Waits until every shard has booked these transfers, so that a client that sees one also sees its effects.
    async fn wait_until_finished(self, ids: Vec<TransferId>) -> Result<(), ReadError> {
        let ids: Arc<[TransferId]> = ids.into();
        while !ids.is_empty() && self.node.inner.shared.open_attempts.load(Ordering::Relaxed) > 0 {
            let ids = ids.clone();
            let is_claimed = (self.node).inspect(move |state, _| {
                state
                    .shards()
                    .is_some_and(|it| ids.iter().any(|id| it.is_claimed(*id)))
            });
            if !is_claimed.await? {
                break;
            }
            tokio::time::sleep(CLAIM_POLL_INTERVAL).await;
        }
        Ok(())
    }

    /// Waits until every entry up to `cut` is final, and no further one can get such a timestamp.
    pub(super) async fn reach(self, cut: TimestampNs) -> Result<(), ReadError> {
        // The other shards' rows do not add up with this one's.
        if self.node.was_rolled_back() {
            return Err(ReadError::Unavailable);
        }
        let ahead = Duration::from_nanos((cut.0.saturating_add(1)).saturating_sub(self.node.clock().now().0));
        if ahead > CLOCK_WAIT_MAX {
            return Err(ReadError::Unavailable);
        }
        if !ahead.is_zero() {
            tokio::time::sleep(ahead).await;
        }
        self.node.inspect(|_, _| ()).await
    }

    pub(super) async fn accounts(self, ids: Vec<AccountId>) -> Result<Vec<AccountView>, ReadError> {
        let mut found = self.node.local_accounts(ids).await?;
        found.retain(|it| self.owns(it.account.id.0));
        Ok(found)
    }

    pub(super) async fn transfers(self, ids: Vec<TransferId>) -> Result<Vec<TransferView>, ReadError> {
        let mut found = self.node.local_transfers(ids).await?;
        found.retain(|it| self.is_home_of(it));
        self.wait_until_finished(found.iter().map(|it| it.row.transfer.id).collect())
            .await?;
        Ok(self.present_all(found))
    }

    pub(super) async fn any_transfer_used(self, ids: Vec<TransferId>) -> Result<bool, ReadError> {
        self.node.local_any_transfer_used(ids).await
    }

    pub(super) async fn transfer_records(
        self,
        ids: Vec<TransferId>,
    ) -> Result<Vec<TransferRecord>, ReadError> {
        let mut records = self.node.local_transfer_records(ids.clone()).await?;
        for (_, record) in ids.iter().zip(&mut records).filter(|(id, _)| !self.owns(id.0)) {
            *record = TransferRecord::Unused;
        }
        let stored = records.iter().filter_map(|it| Some(it.transfer()?.id));
        self.wait_until_finished(stored.collect()).await?;
        Ok(records)
    }

    pub(super) async fn last_timestamp(self) -> Result<TimestampNs, ReadError> {
        self.node.inspect(|state, _| state.last_timestamp()).await
    }

    /// One full page of an account's entries, or of the transfers whose home is this shard.
    pub(in crate::node) async fn visible_rows(
        self,
        account: Option<AccountEntryFilter>,
        filter: Filter,
    ) -> Result<Page<TransferView>, ReadError> {
        let read = |filter| async move {
            let mut page = self.node.local_query_transfers(account, filter).await?;
            page.items = self.present_all(page.items);
            page.items.retain(|it| account.is_some() || self.is_home_of(it));
            Ok(page)
        };
        let mut page = fill_page(filter, read).await?;
        if page.items.len() > filter.limit as usize {
            page.items.truncate(filter.limit as usize);
            page.next_cursor = page.items.last().map(|it| it.number);
        }
        Ok(page)
    }

    pub(super) async fn account_rows(
        self,
        account: AccountEntryFilter,
        query: Query,
    ) -> Result<Page<TransferView>, ReadError> {
        self.require_account(account.account)?;
        self.visible_rows(Some(account), query.0).await
    }

    pub(super) async fn transfers_until(
        self,
        cut: TimestampNs,
        query: Query,
    ) -> Result<Page<TransferView>, ReadError> {
        self.reach(cut).await?;
        self.visible_rows(None, query.0).await
    }

    /// Like [`Self::transfers_until`], for the transfers with a reference. The page may hold more than the limit.
    pub(super) async fn with_reference_until(
        self,
        cut: TimestampNs,
        query: Query,
        reference: String,
    ) -> Result<Page<TransferView>, ReadError> {
        self.reach(cut).await?;
        let read = |filter| {
            let reference = reference.clone();
            async move {
                let mut page = self
                    .node
                    .local_transfers_with_reference(reference, filter)
                    .await?;
                page.items.retain(|it| self.is_home_of(it));
                page.items = self.present_all(page.items);
                Ok(page)
            }
        };
        fill_page(query.0, read).await
    }

    /// Like [`Self::transfers_until`], without metadata. Each row comes with whether it is a refund.
    pub(super) async fn rows_until(
        self,
        cut: TimestampNs,
        query: Query,
    ) -> Result<Page<(Row, bool)>, ReadError> {
        let page = self.transfers_until(cut, query).await?;
        Ok(Page {
            items: self
                .node
                .mark_returns(page.items.iter().map(|it| it.row).collect())
                .await?,
            next_cursor: page.next_cursor,
        })
    }

    pub(super) async fn all_open_holds(self) -> Result<Vec<Transfer>, ReadError> {
        let view = self.node.ledger_view().await?;
        let (placement, shard) = (self.placement.clone(), self.node.shard());
        run_query(move || {
            let own = view
                .snapshot
                .open_pendings()
                .filter(|it| placement.is_owned_by(shard, it.id.0));
            Ok(budget::list::collect(own.copied())?)
        })
        .await
    }

    pub(super) async fn text_inventory(
        self,
        accounts: BTreeSet<AccountId>,
    ) -> Result<crate::TextInventory, ReadError> {
        self.node.local_text_inventory(&accounts).await
    }

    /// The page may hold more than the limit.
    pub(super) async fn accounts_until(
        self,
        cut: TimestampNs,
        query: Query,
    ) -> Result<Page<AccountView>, ReadError> {
        self.reach(cut).await?;
        let read = |filter| async move {
            let mut page = self.node.local_query_accounts(filter).await?;
            page.items.retain(|it| self.owns(it.account.id.0));
            Ok(page)
        };
        let mut page = fill_page(query.0, read).await?;
        self.rewind_totals(cut, &mut page.items).await?;
        Ok(page)
    }

    pub(super) async fn balances_at(
        self,
        account: AccountId,
        times: Vec<TimestampNs>,
    ) -> Result<Vec<BalanceAt>, ReadError> {
        self.require_account(account)?;
        self.node.local_balances_at(account, times).await
    }

    /// Runs `work` over the stored accounts with these numbers as of `cut`, each with whether this shard owns it.
    async fn with_accounts_at<T: Send + 'static>(
        self,
        cut: TimestampNs,
        numbers: Range<u32>,
        work: impl FnOnce(&LedgerView, &mut dyn Iterator<Item = (Account, bool)>) -> T + Send + 'static,
    ) -> Result<T, ReadError> {
        self.reach(cut).await?;
        let (view, earlier_totals) = self.node.view_at(cut, numbers.clone()).await?;
        let (placement, shard) = (self.placement.clone(), self.node.shard());
        run_query(move || {
            let accounts = numbers
                .clone()
                .zip(view.snapshot.accounts().skip(numbers.start as usize));
            let mut accounts = accounts
                .filter(|(_, it)| it.timestamp <= cut)
                .map(|(number, it)| {
                    let balances = earlier_totals.get(&number).copied().unwrap_or(it.balances);
                    (Account { balances, ..*it }, placement.is_owned_by(shard, it.id.0))
                });
            Ok(work(&view, &mut accounts))
        })
        .await
    }

    pub(super) async fn totals_at(
        self,
        cut: TimestampNs,
        ledger: LedgerId,
    ) -> Result<LedgerTotals, ReadError> {
        self.with_accounts_at(cut, ALL_ACCOUNTS, move |view, accounts| {
            let mut others = ledger::Balances::default();
            let own = accounts
                .filter(|(it, _)| it.ledger == ledger)
                .filter_map(|(account, is_own)| {
                    if !is_own {
                        trial_balance::add_balances(&mut others, &account.balances);
                    }
                    is_own.then_some(account)
                });
            LedgerTotals {
                lines: trial_balance::compute(view, ledger, own).by_code,
                other_shards: trial_balance::in_transit(std::iter::once(others))
                    .map(|it| it.balances)
                    .unwrap_or_default(),
            }
        })
        .await
    }

    pub(super) async fn account_page(
        self,
        cut: TimestampNs,
        ledger: Option<LedgerId>,
        first: u32,
    ) -> Result<AccountPage, ReadError> {
        let numbers = first..first.saturating_add(ACCOUNTS_PER_PAGE);
        let end = numbers.end;
        self.with_accounts_at(cut, numbers, move |view, accounts| {
            let selected =
                accounts.filter(|(it, is_own)| *is_own && ledger.is_none_or(|ledger| it.ledger == ledger));
            Ok(AccountPage {
                accounts: budget::list::collect(selected.map(|(account, _)| account))?,
                next: (end < view.snapshot.accounts_len()).then_some(end),
            })
        })
        .await?
    }

    pub(super) async fn ledgers(self) -> Result<Vec<LedgerId>, ReadError> {
        self.node.local_ledgers_with_accounts().await
    }

    pub(super) async fn open_holds(
        self,
        account: AccountId,
        before: TimestampNs,
        limit: u32,
    ) -> Result<Vec<TransferView>, ReadError> {
        let holds = self.node.local_open_holds(account, before, limit as usize);
        Ok(self.present_all(holds.await?))
    }

    pub(super) async fn hold_resolution(self, hold: TransferId) -> Result<Option<TransferView>, ReadError> {
        let resolution = self.node.local_hold_resolution(hold).await?;
        Ok(resolution.and_then(|it| self.present(it)))
    }

    pub(super) async fn refund_records(
        self,
        originals: Vec<TransferId>,
    ) -> Result<EncryptedMetadata, ReadError> {
        Ok(self.node.records().refunds_of(&originals).encode().into())
    }

    pub(super) async fn scheduled(
        self,
        account: AccountId,
        after: Option<(TimestampNs, TransferId)>,
        limit: u32,
    ) -> Result<ScheduledPage, ReadError> {
        let limit = limit as usize;
        (self.node.local_scheduled_transfers(ScheduledQuery {
            account,
            after,
            limit,
        }))
        .await
    }

    pub(super) async fn lookup_scheduled(
        self,
        ids: Vec<TransferId>,
    ) -> Result<Vec<ScheduledTransferView>, ReadError> {
        self.node.local_lookup_scheduled(ids).await
    }

    pub(super) async fn schedule_authors(
        self,
        accepted: Vec<(TransferId, TimestampNs)>,
    ) -> Result<Vec<ActorId>, ReadError> {
        self.node.local_schedule_authors(accepted).await
    }

    pub(super) async fn failed_transfers(
        self,
        failed: Vec<(TransferId, TimestampNs)>,
    ) -> Result<(Vec<Transfer>, shards::codec::DayAttributes), ReadError> {
        let found = self.node.local_failed_transfers(failed).await?;
        let transfers = found.values().map(|it| it.transfer).collect();
        Ok((transfers, found.into_values().collect()))
    }

    pub(super) async fn attachment(self, written_at: TimestampNs) -> Result<EncryptedMetadata, ReadError> {
        self.node.local_attachment(written_at).await
    }

    pub(super) async fn preview(
        self,
        actor: ActorId,
        chain: Events<Transfer>,
    ) -> Result<(Vec<TransferReply>, Option<Control>), ReadError> {
        let holds = chain.events.iter().map(|it| it.pending_id).filter(|id| id.0 != 0);
        let holds: Vec<_> = holds.collect();
        if !holds.is_empty() {
            let holds = self.transfers(holds).await?;
            if holds
                .iter()
                .any(|it| [it.row.debit, it.row.credit].contains(&AccountNumber::NONE))
            {
                return Err(NotAcrossShards::Preview.into());
            }
        }
        self.node.local_preview(actor, chain).await
    }

    pub(super) async fn limit_usage(self, accounts: Vec<AccountId>) -> Result<Vec<Option<Usage>>, ReadError> {
        let subjects = accounts.iter().map(|id| (0, LimitSubject::Account(id.0)));
        let counters = self.node.local_limit_usage(subjects.collect()).await?;
        Ok(counters.into_iter().map(|it| it.map(Usage)).collect())
    }

    pub(super) async fn rules_version(self) -> Result<u32, ReadError> {
        self.node.inspect(|state, _| state.rules_version()).await
    }

    pub(super) async fn has_prepared_leg(self, account: AccountId) -> Result<bool, ReadError> {
        (self.node)
            .inspect(move |state, _| state.shards().is_some_and(|it| it.has_prepared_leg(account)))
            .await
    }

    pub(super) async fn channel_end(self, peer: ShardId) -> Result<super::rollback::ChannelEnd, ReadError> {
        // A returning peer calls this before it is ready, which may be before the next probe.
        self.node.inner.shared.outbox.set_unreachable(peer, false);
        self.node.channel_end(peer).await
    }

    pub(super) async fn status(self) -> Result<ShardStatus, ReadError> {
        self.node.measure_shard().await
    }
}

/// Reads pages from which items were removed, until they hold at least the limit together.
async fn fill_page<T, F: Future<Output = Result<Page<T>, ReadError>>>(
    mut filter: Filter,
    read: impl Fn(Filter) -> F,
) -> Result<Page<T>, ReadError> {
    let limit = filter.limit as usize;
    let mut page = read(filter).await?;
    while page.items.len() < limit && page.next_cursor.is_some() {
        filter.after = page.next_cursor;
        filter.limit = (2 * filter.limit).min(EVENTS_PER_REQUEST_MAX as u32);
        let next = read(filter).await?;
        page.items.extend(next.items);
        page.next_cursor = next.next_cursor;
    }
    Ok(page)
}
