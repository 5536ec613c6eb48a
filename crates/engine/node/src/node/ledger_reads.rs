//! The reads of the whole ledger. Without shards this node answers them. With shards, those that own the data do.

use super::Node;
use crate::{
    AccountEntryFilter, AccountView, BalanceAt, Page, ReadError, ScheduledPage, ScheduledQuery,
    ScheduledTransferView, TransferRecord, TransferView, TrialBalance,
};
use boxed_async::boxed;
use controls_state::compliance::{Counter, LimitSubject};
use history::Filter;
use ledger::{
    Account, AccountId, ActorId, Control, EncryptedMetadata, Events, LedgerDescription, LedgerId,
    TimestampNs, Transfer, TransferId, TransferReply,
};
use records::Records;
use std::collections::HashMap;
use std::sync::Arc;

/// Selects accounts. With shards, a read that has one fetches every account that it could select.
pub type AccountFilter = Box<dyn Fn(&Account) -> bool + Send + Sync>;

fn or_all(include: Option<AccountFilter>) -> impl Fn(&Account) -> bool + Send + 'static {
    move |account| include.as_ref().is_none_or(|include| include(account))
}

impl Node {
    /// Looks up accounts in the requested order, omitting missing ones. Linearizable.
    ///
    /// # Errors
    /// [`ReadError`].
    #[boxed]
    pub async fn accounts(&self, ids: Vec<AccountId>) -> Result<Vec<AccountView>, ReadError> {
        match self.all_shards() {
            Some(shards) => Box::pin(shards.accounts(ids)).await,
            None => self.local_accounts(ids).await,
        }
    }

    /// Looks up transfers in the requested order, omitting missing ones.
    ///
    /// # Errors
    /// [`ReadError`].
    #[boxed]
    pub async fn transfers(&self, ids: Vec<TransferId>) -> Result<Vec<TransferView>, ReadError> {
        match self.all_shards() {
            Some(shards) => Box::pin(shards.transfers(ids)).await,
            None => self.local_transfers(ids).await,
        }
    }

    /// Whether any of these ids was used by a transfer, even a failed one. Only the writer can answer this.
    ///
    /// # Errors
    /// [`ReadError`].
    #[boxed]
    pub async fn any_transfer_used(&self, ids: Vec<TransferId>) -> Result<bool, ReadError> {
        match self.all_shards() {
            Some(shards) => Box::pin(shards.any_transfer_used(ids)).await,
            None => self.local_any_transfer_used(ids).await,
        }
    }

    /// The ledger's records for at most 8,190 ids, in the requested order.
    ///
    /// # Errors
    /// [`ReadError`].
    #[boxed]
    pub async fn transfer_records(&self, ids: Vec<TransferId>) -> Result<Vec<TransferRecord>, ReadError> {
        match self.all_shards() {
            Some(shards) => Box::pin(shards.transfer_records(ids)).await,
            None => self.local_transfer_records(ids).await,
        }
    }

    /// Finds matching transfers and expirations. `account_filter` restricts them to one account; leave
    /// `filter.account` as `None`.
    ///
    /// # Errors
    /// [`ReadError`]; [`ReadError::AccountNotFound`] if the account in `account_filter` does not exist.
    #[boxed]
    pub async fn query_transfers(
        &self,
        account_filter: Option<AccountEntryFilter>,
        filter: Filter,
    ) -> Result<Page<TransferView>, ReadError> {
        match self.all_shards() {
            Some(shards) => Box::pin(shards.query_transfers(account_filter, filter)).await,
            None => self.local_query_transfers(account_filter, filter).await,
        }
    }

    /// Like [`Node::query_transfers`] without an account, for the transfers whose home is this shard.
    ///
    /// # Errors
    /// [`ReadError`].
    #[boxed]
    pub async fn query_own_transfers(&self, filter: Filter) -> Result<Page<TransferView>, ReadError> {
        match self.all_shards() {
            Some(shards) => Box::pin(shards.own().visible_rows(None, filter)).await,
            None => self.local_query_transfers(None, filter).await,
        }
    }

    /// Finds matching accounts.
    ///
    /// # Errors
    /// [`ReadError`].
    #[boxed]
    pub async fn query_accounts(&self, filter: Filter) -> Result<Page<AccountView>, ReadError> {
        match self.all_shards() {
            Some(shards) => Box::pin(shards.query_accounts(filter)).await,
            None => self.local_query_accounts(filter).await,
        }
    }

    /// An account's totals at each of the times: after all entries with a timestamp at or before it.
    ///
    /// # Errors
    /// [`ReadError`].
    #[boxed]
    pub async fn balances_at(
        &self,
        account: AccountId,
        times: Vec<TimestampNs>,
    ) -> Result<Vec<BalanceAt>, ReadError> {
        match self.all_shards() {
            Some(shards) => Box::pin(shards.balances_at(account, times)).await,
            None => self.local_balances_at(account, times).await,
        }
    }

    /// Like [`Node::balances_at`], for one time.
    ///
    /// # Errors
    /// [`ReadError`].
    #[boxed]
    pub async fn balance_at(&self, account: AccountId, at: TimestampNs) -> Result<BalanceAt, ReadError> {
        Ok(self.balances_at(account, vec![at]).await?[0])
    }

    /// The totals of a ledger at one consistent height.
    ///
    /// # Errors
    /// [`ReadError`].
    #[boxed]
    pub async fn trial_balance(&self, ledger: LedgerId) -> Result<TrialBalance, ReadError> {
        self.filtered_trial_balance(ledger, None).await
    }

    /// Like [`Node::trial_balance`], over the accounts that `include` selects.
    ///
    /// # Errors
    /// [`ReadError`].
    #[boxed]
    pub async fn filtered_trial_balance(
        &self,
        ledger: LedgerId,
        include: Option<AccountFilter>,
    ) -> Result<TrialBalance, ReadError> {
        match self.all_shards() {
            Some(shards) => Box::pin(shards.filtered_trial_balance(ledger, include)).await,
            None => self.local_filtered_trial_balance(ledger, or_all(include)).await,
        }
    }

    /// Every ledger that has a description or an account that `include` selects, in ascending id order.
    ///
    /// # Errors
    /// [`ReadError`].
    #[boxed]
    pub async fn list_ledgers(
        &self,
        include: Option<AccountFilter>,
    ) -> Result<Vec<LedgerDescription>, ReadError> {
        match (self.all_shards(), include) {
            (Some(shards), include) => Box::pin(shards.list_ledgers(include)).await,
            (None, Some(include)) => self.local_list_ledgers(include).await,
            (None, None) => self.list_all_ledgers().await,
        }
    }

    /// Like [`Self::list_ledgers`] without a filter, but fails while a shard is down. It visits no account.
    ///
    /// # Errors
    /// [`ReadError`].
    #[boxed]
    pub async fn list_all_ledgers(&self) -> Result<Vec<LedgerDescription>, ReadError> {
        let ids = match self.all_shards() {
            Some(shards) => Box::pin(shards.ledgers_with_accounts()).await?,
            None => self.local_ledgers_with_accounts().await?,
        };
        self.with_described_ledgers(ids).await
    }

    /// The newest open holds that debit or credit an account and were created before `before`, newest first.
    ///
    /// # Errors
    /// [`ReadError`].
    #[boxed]
    pub async fn open_holds(
        &self,
        account: AccountId,
        before: TimestampNs,
        limit: usize,
    ) -> Result<Vec<TransferView>, ReadError> {
        match self.all_shards() {
            Some(shards) => Box::pin(shards.open_holds(account, before, limit)).await,
            None => self.local_open_holds(account, before, limit).await,
        }
    }

    /// The post, void or expiry of a hold. `None` if the hold is open, or does not exist.
    ///
    /// # Errors
    /// [`ReadError`].
    #[boxed]
    pub async fn hold_resolution(&self, hold: TransferId) -> Result<Option<TransferView>, ReadError> {
        match self.all_shards() {
            Some(shards) => Box::pin(shards.hold_resolution(hold)).await,
            None => self.local_hold_resolution(hold).await,
        }
    }

    /// Records that hold at least the refunds of these transfers.
    ///
    /// # Errors
    /// [`ReadError`].
    #[boxed]
    pub async fn refund_records(&self, originals: Vec<TransferId>) -> Result<Arc<Records>, ReadError> {
        match self.all_shards() {
            Some(shards) => Box::pin(shards.refund_records(originals)).await,
            None => Ok(self.records()),
        }
    }

    /// Lists scheduled transfers, earliest due time first.
    ///
    /// # Errors
    /// [`ReadError`].
    #[boxed]
    pub async fn scheduled_transfers(&self, query: ScheduledQuery) -> Result<ScheduledPage, ReadError> {
        match self.all_shards() {
            Some(shards) => Box::pin(shards.scheduled_transfers(query)).await,
            None => self.local_scheduled_transfers(query).await,
        }
    }

    /// Looks up at most 8,190 ids and returns the transfers that are still scheduled.
    ///
    /// # Errors
    /// [`ReadError`].
    #[boxed]
    pub async fn lookup_scheduled(
        &self,
        ids: Vec<TransferId>,
    ) -> Result<Vec<ScheduledTransferView>, ReadError> {
        match self.all_shards() {
            Some(shards) => Box::pin(shards.lookup_scheduled(ids)).await,
            None => self.local_lookup_scheduled(ids).await,
        }
    }

    /// Who submitted the transfers that were scheduled or booked at these times. 0 is an anonymous client.
    ///
    /// # Errors
    /// [`ReadError`].
    #[boxed]
    pub async fn schedule_authors(
        &self,
        accepted: Vec<(TransferId, TimestampNs)>,
    ) -> Result<Vec<ActorId>, ReadError> {
        match self.all_shards() {
            Some(shards) => Box::pin(shards.schedule_authors(accepted)).await,
            None => self.local_schedule_authors(accepted).await,
        }
    }

    /// Recovers the submitted fields of failed transfers. Each id comes with the `previous_timestamp` of its
    /// [`crate::TransferRecord::Failed`]. The search is bounded, so a transfer may be missing, especially one
    /// that was cancelled long after it was scheduled.
    ///
    /// # Errors
    /// [`ReadError`].
    #[boxed]
    pub async fn failed_transfers(
        &self,
        failed: Vec<(TransferId, TimestampNs)>,
    ) -> Result<HashMap<TransferId, ledger::DatedTransfer>, ReadError> {
        match self.all_shards() {
            Some(shards) => Box::pin(shards.failed_transfers(failed)).await,
            None => self.local_failed_transfers(failed).await,
        }
    }

    /// The attachment of the document, or of the command of the controls, that was journaled at this time.
    ///
    /// # Errors
    /// [`ReadError`].
    #[boxed]
    pub async fn attachment(&self, written_at: TimestampNs) -> Result<EncryptedMetadata, ReadError> {
        match self.all_shards() {
            Some(shards) => Box::pin(shards.attachment(written_at)).await,
            None => self.local_attachment(written_at).await,
        }
    }

    /// The replies that a chain of transfers would get now; see [`State::preview`].
    ///
    /// # Errors
    /// [`ReadError`].
    #[boxed]
    pub async fn preview(
        &self,
        actor: ActorId,
        chain: Events<Transfer>,
    ) -> Result<(Vec<TransferReply>, Option<Control>), ReadError> {
        match self.all_shards() {
            Some(shards) => {
                let mut chain = chain;
                self.encode_for_every_node(&mut chain)
                    .map_err(|_| ReadError::Unavailable)?;
                Box::pin(shards.preview(actor, chain)).await
            }
            None => self.local_preview(actor, chain).await,
        }
    }

    /// What each account or user has used of its limit in a ledger, in the current hour and day. `None` for any other
    /// subject.
    ///
    /// # Errors
    /// [`ReadError`].
    #[boxed]
    pub async fn limit_usage(
        &self,
        subjects: Vec<(u32, LimitSubject)>,
    ) -> Result<Vec<Option<Counter>>, ReadError> {
        match self.all_shards() {
            Some(shards) => Box::pin(shards.limit_usage(subjects)).await,
            None => self.local_limit_usage(subjects).await,
        }
    }
}
