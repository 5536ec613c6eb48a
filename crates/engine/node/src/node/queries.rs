//! Read-only queries for accounts, transfers, balances and totals. This module decides which height each
//! query waits for, and decrypts metadata. It must not modify anything.

use super::Node;
use crate::query_threads::{run_blocking, run_query};
use crate::reads::{FoundAccount, StateRead};
use crate::{
    AccountEntryFilter, AccountView, BalanceAt, Page, ReadError, TransferView, TrialBalance, trial_balance,
};
use boxed_async::boxed;
use history::{AccountSide, Filter, HistoryError, Reader, RecentBalance, StoredRow};
use ledger::envelope::Envelope;
use ledger::{
    Account, AccountId, AccountNumber, EVENTS_PER_REQUEST_MAX, LedgerDescription, LedgerId, RowNumber,
    TimestampNs, TransferId,
};
use std::collections::BTreeMap;
use std::sync::atomic::Ordering;
use tokio::sync::oneshot;

impl Node {
    pub(super) async fn local_accounts(&self, ids: Vec<AccountId>) -> Result<Vec<AccountView>, ReadError> {
        check_id_count(ids.len())?;
        let found = self.find_accounts(ids).await?;
        self.account_views(found).await
    }

    pub(super) async fn local_transfers(&self, ids: Vec<TransferId>) -> Result<Vec<TransferView>, ReadError> {
        check_id_count(ids.len())?;
        let rows = self
            .query_history(move |reader| reader.lookup_transfers(&ids))
            .await?;
        rows.into_iter()
            .flatten()
            .map(|row| self.transfer_view(row))
            .collect()
    }

    pub(super) async fn local_any_transfer_used(&self, ids: Vec<TransferId>) -> Result<bool, ReadError> {
        check_id_count(ids.len())?;
        if self.inner.shared.inbox.is_follower() {
            return Err(ReadError::Unavailable);
        }
        let used = self.read_state(|sender| StateRead::AnyUsed(ids, sender)).await?;
        used.map_err(log_history_error)
    }

    pub(super) async fn local_query_transfers(
        &self,
        account_filter: Option<AccountEntryFilter>,
        mut filter: Filter,
    ) -> Result<Page<TransferView>, ReadError> {
        if let Some(AccountEntryFilter {
            account,
            debits,
            credits,
        }) = account_filter
        {
            let account = self.find_account(account).await?.number;
            filter.account = Some(AccountSide {
                account,
                include_debits: debits,
                include_credits: credits,
            });
        }
        filter.validate()?;
        let matches = self
            .scan_history(move |reader| reader.query_transfers(&filter))
            .await?;
        let next_cursor = matches
            .items
            .last()
            .filter(|_| matches.has_more)
            .map(|row| row.number);
        let items = matches
            .items
            .into_iter()
            .map(|row| self.transfer_view(row))
            .collect::<Result<_, _>>()?;
        Ok(Page { items, next_cursor })
    }

    pub(super) async fn local_query_accounts(&self, filter: Filter) -> Result<Page<AccountView>, ReadError> {
        filter.validate()?;
        let matches = self
            .scan_history(move |reader| reader.query_accounts(&filter))
            .await?;
        let last = matches.items.last().filter(|_| matches.has_more);
        let next_cursor = last.map(|number| RowNumber(u64::from(number.0)));
        let found = self
            .read_state(|sender| StateRead::AccountsByNumber(matches.items, sender))
            .await?;
        Ok(Page {
            items: self.account_views(found).await?,
            next_cursor,
        })
    }

    pub(super) async fn local_balances_at(
        &self,
        account: AccountId,
        times: Vec<TimestampNs>,
    ) -> Result<Vec<BalanceAt>, ReadError> {
        let FoundAccount { number, account, .. } = self.find_account(account).await?;
        let balance_of = move |timestamp, balances| BalanceAt {
            timestamp,
            balances,
            flags: account.flags,
        };
        // Handing a query to another thread costs more than this whole lookup.
        if matches!(times[..], [at] if at >= TimestampNs::MAX) {
            match self.up_to_date_history().await?.recent_balance(number) {
                RecentBalance::Found(_, timestamp, balances) => {
                    return Ok(vec![balance_of(timestamp, balances)]);
                }
                RecentBalance::NoEntries => {
                    return Ok(vec![balance_of(TimestampNs(0), ledger::Balances::default())]);
                }
                RecentBalance::Unknown => {}
            }
        }
        let is_single = times.len() == 1;
        let query = move |reader: &Reader| {
            let balances = times.into_iter().map(|at| {
                let (_, timestamp, balances) = reader.balance_at(number, at)?.unwrap_or_default();
                Ok(balance_of(timestamp, balances))
            });
            balances.collect()
        };
        match is_single {
            true => self.query_history(query).await,
            false => self.scan_history(query).await,
        }
    }

    pub(super) async fn local_filtered_trial_balance(
        &self,
        ledger: LedgerId,
        include: impl Fn(&Account) -> bool + Send + 'static,
    ) -> Result<TrialBalance, ReadError> {
        let view = self.ledger_view().await?;
        run_query(move || {
            Ok(trial_balance::compute(
                &view,
                ledger,
                view.snapshot.accounts().copied().filter(include),
            ))
        })
        .await
    }

    /// A ledger's description, if it has one.
    ///
    /// # Errors
    /// [`ReadError`].
    #[boxed]
    pub async fn ledger_description(&self, ledger: LedgerId) -> Result<Option<LedgerDescription>, ReadError> {
        self.inspect(move |state, _| state.ledger().description(ledger).cloned())
            .await
    }

    pub(super) async fn local_list_ledgers(
        &self,
        include: impl Fn(&Account) -> bool + Send + 'static,
    ) -> Result<Vec<LedgerDescription>, ReadError> {
        let view = self.ledger_view().await?;
        run_query(move || {
            let mut ledgers = BTreeMap::new();
            for account in view.snapshot.accounts() {
                if !ledgers.contains_key(&account.ledger) && include(account) {
                    ledgers.insert(account.ledger, view.description(account.ledger));
                }
            }
            for description in view.snapshot.descriptions() {
                ledgers
                    .entry(description.ledger)
                    .or_insert_with(|| description.clone());
            }
            Ok(ledgers.into_values().collect())
        })
        .await
    }

    /// Sends a read to the sequencer and waits until its result is final.
    pub(super) async fn read_state<T>(
        &self,
        make_read: impl FnOnce(oneshot::Sender<T>) -> StateRead,
    ) -> Result<T, ReadError> {
        let (sender, receiver) = oneshot::channel();
        self.inner
            .shared
            .inbox
            .enqueue_read(make_read(sender))
            .map_err(|_| ReadError::Unavailable)?;
        receiver.await.map_err(|_| ReadError::Unavailable)
    }

    pub(super) async fn find_accounts(&self, ids: Vec<AccountId>) -> Result<Vec<FoundAccount>, ReadError> {
        match self.inner.shared.lent_ledger.accounts(&ids) {
            Some(found) => Ok(found),
            None => self.read_state(|sender| StateRead::Accounts(ids, sender)).await,
        }
    }

    pub(super) async fn find_account(&self, id: AccountId) -> Result<FoundAccount, ReadError> {
        let found = self.find_accounts(vec![id]).await?;
        found.first().copied().ok_or(ReadError::AccountNotFound(id))
    }

    /// Queries the history index once it contains everything that was final at the time of the call.
    pub(super) async fn query_history<T: Send + 'static>(
        &self,
        query: impl FnOnce(&Reader) -> Result<T, HistoryError> + Send + 'static,
    ) -> Result<T, ReadError> {
        let reader = self.up_to_date_history().await?;
        let result = run_blocking(move || Ok(query(&reader))).await?;
        result.map_err(|error| self.to_read_error(error))
    }

    /// Like [`Node::query_history`], for a query that reads many rows. It runs below commit priority.
    pub async fn scan_history<T: Send + 'static>(
        &self,
        query: impl FnOnce(&Reader) -> Result<T, HistoryError> + Send + 'static,
    ) -> Result<T, ReadError> {
        let reader = self.up_to_date_history().await?;
        let result = run_query(move || Ok(query(&reader))).await?;
        result.map_err(|error| self.to_read_error(error))
    }

    fn to_read_error(&self, error: HistoryError) -> ReadError {
        match error {
            HistoryError::Stopped(_) => ReadError::Unavailable,
            HistoryError::InvalidFilter(filter) => ReadError::Filter(filter),
            HistoryError::Damaged { .. } => {
                self.problems()
                    .set(&crate::problems::INDEX_DAMAGED, Some(error.to_string()));
                log_history_error(error)
            }
            error => log_history_error(error),
        }
    }

    /// How often this node has queried its history index. Unlike time, it measures a request's work on a busy machine too.
    #[must_use]
    pub fn history_query_count(&self) -> u64 {
        self.inner.shared.metrics.history_queries.load(Ordering::Relaxed)
    }

    async fn up_to_date_history(&self) -> Result<Reader, ReadError> {
        self.inner
            .shared
            .metrics
            .history_queries
            .fetch_add(1, Ordering::Relaxed);
        let final_height = *self.inner.shared.durable_height.borrow();
        let mut indexed = self.inner.shared.indexed_height.subscribe();
        self.inner.shared.indexer_pause.hurry_to(final_height);
        indexed
            .wait_for(|height| *height >= final_height)
            .await
            .map_err(|_| ReadError::Unavailable)?;
        Ok(self.inner.history.clone())
    }

    async fn account_views(&self, found: Vec<FoundAccount>) -> Result<Vec<AccountView>, ReadError> {
        let with_metadata: Vec<AccountNumber> = found
            .iter()
            .filter(|found| found.has_metadata)
            .map(|found| found.number)
            .collect();
        // Most accounts have no metadata, and their balances need not wait for history.
        let mut encrypted = if with_metadata.is_empty() {
            Vec::new().into_iter()
        } else {
            let query = move |reader: &Reader| {
                with_metadata
                    .iter()
                    .map(|number| reader.account_metadata(*number))
                    .collect::<Result<Vec<_>, _>>()
            };
            self.query_history(query).await?.into_iter()
        };
        let to_view = |found: FoundAccount| {
            let encrypted = if found.has_metadata {
                encrypted.next().flatten()
            } else {
                None
            };
            let (metadata, withheld) = self.read_text([found.account.id; 2], encrypted.as_deref())?;
            Ok(AccountView {
                account: found.account,
                metadata,
                withheld,
            })
        };
        found.into_iter().map(to_view).collect()
    }

    pub(super) fn transfer_view(&self, stored: StoredRow) -> Result<TransferView, ReadError> {
        let transfer = &stored.row.transfer;
        let accounts = [transfer.debit_account_id, transfer.credit_account_id];
        let encrypted = stored.metadata.as_deref();
        let (text, withheld) = self.read_plain_text(accounts, encrypted)?;
        Ok(TransferView {
            number: stored.number,
            row: stored.row,
            transaction_id: encrypted.and_then(|it| Envelope::parse(it).transaction_id),
            reference: text.reference,
            metadata: text.metadata,
            withheld,
        })
    }
}

pub(super) fn check_id_count(count: usize) -> Result<(), ReadError> {
    if count == 0 || count > EVENTS_PER_REQUEST_MAX {
        Err(ReadError::InvalidIdCount)
    } else {
        Ok(())
    }
}

pub(super) fn log_history_error(error: impl std::error::Error) -> ReadError {
    tracing::error!(%error, code = "NOD-0021", "history cannot be read");
    ReadError::HistoryUnreadable
}
