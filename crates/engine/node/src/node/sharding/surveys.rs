//! Reads of everything in the ledger, for the background work of compliance and data protection.

use super::Node;
use super::calls::Target;
use super::reads::TIME_CURSOR;
use crate::metadata::account_header;
use crate::{Page, ReadError, TextInventory};
use boxed_async::boxed;
use history::Filter;
use ledger::{Account, AccountId, LedgerId, Row, RowNumber, TimestampNs, Transfer};
use shards::codec::struct_codec;
use std::collections::BTreeSet;

/// Each page scans the rows after the cut, so pages are large. Debug builds use small ones, so that tests need several.
pub(super) const ACCOUNTS_PER_PAGE: u32 = if cfg!(debug_assertions) { 256 } else { 1 << 20 };

pub(super) struct AccountPage {
    pub accounts: Vec<Account>,
    /// The account number at which the next page starts.
    pub next: Option<u32>,
}
struct_codec! { AccountPage { accounts, next } }

impl Target<'_> {
    /// The shard's own accounts with their totals at `cut`, in order of creation.
    pub(super) async fn survey_accounts(
        self,
        cut: TimestampNs,
        ledger: Option<LedgerId>,
    ) -> Result<Vec<Account>, ReadError> {
        let mut accounts = Vec::new();
        let mut next = Some(0);
        while let Some(first) = next {
            let page = self.account_page(cut, ledger, first).await?;
            accounts.extend(page.accounts);
            next = page.next;
        }
        Ok(accounts)
    }
}

impl Node {
    /// One page of the matching rows of all shards, each with whether it is a refund to the party that paid. The page has a
    /// cursor unless it is empty, so that a caller can continue when there are new rows.
    ///
    /// # Errors
    /// [`ReadError`].
    #[boxed]
    pub async fn all_rows(&self, filter: Filter) -> Result<Page<(Row, bool)>, ReadError> {
        let Some(shards) = self.all_shards() else {
            let rows = self.rows(filter).await?;
            return Ok(Page {
                next_cursor: rows.last().map(|(number, _)| *number),
                items: self
                    .mark_returns(rows.into_iter().map(|(_, row)| row).collect())
                    .await?,
            });
        };
        let timestamp_of = |(row, _): &(Row, bool)| row.transfer.timestamp;
        let mut page = shards.merged(filter, Target::rows_until, timestamp_of).await?;
        page.next_cursor = page
            .items
            .last()
            .map(|it| RowNumber(TIME_CURSOR | timestamp_of(it).0));
        Ok(page)
    }

    /// The open holds of all shards.
    ///
    /// # Errors
    /// [`ReadError`].
    #[boxed]
    pub async fn all_open_holds(&self) -> Result<Vec<Transfer>, ReadError> {
        match self.all_shards() {
            Some(shards) => Ok(shards.on_each(Target::all_open_holds).await?.concat()),
            None => {
                let view = self.ledger_view().await?;
                crate::run_query(move || Ok(budget::list::collect(view.snapshot.open_pendings().copied())?))
                    .await
            }
        }
    }

    /// The accounts of all shards with their totals at a time, or now, in order of creation. `None` without shards.
    ///
    /// # Errors
    /// [`ReadError`].
    #[boxed]
    pub async fn accounts_of_all_shards(
        &self,
        at: Option<TimestampNs>,
    ) -> Result<Option<Vec<Account>>, ReadError> {
        let Some(shards) = self.all_shards() else {
            return Ok(None);
        };
        let cut = match at {
            Some(at) => at,
            None => shards.cut().await?,
        };
        let mut accounts = shards
            .on_each(|shard| shard.survey_accounts(cut, None))
            .await?
            .concat();
        accounts.sort_by_key(|account| account.timestamp);
        Ok(Some(accounts))
    }

    /// Reads the whole history of these accounts, without decrypting it.
    ///
    /// # Errors
    /// [`ReadError`].
    #[boxed]
    pub async fn text_inventory(&self, accounts: &BTreeSet<AccountId>) -> Result<TextInventory, ReadError> {
        let (mut all, mut candidates) = (TextInventory::default(), Vec::new());
        let parts = match self.all_shards() {
            None => vec![self.local_text_inventory(accounts).await?],
            Some(shards) => {
                shards
                    .on_each(|shard| shard.text_inventory(accounts.clone()))
                    .await?
            }
        };
        for part in parts {
            all.census.transfers += part.census.transfers;
            all.census.shared_transfers += part.census.shared_transfers;
            all.census.counterparties.extend(part.census.counterparties);
            all.census.indestructible += part.census.indestructible;
            all.out_of_reach.extend(part.out_of_reach);
            all.transactions.extend(part.transactions);
            candidates.extend(part.unbooked);
        }
        all.unbooked = self.still_unbooked(candidates).await?;
        for text in &all.unbooked {
            all.census.count_transfer(accounts, text.owners());
            all.census.indestructible += u64::from(account_header(&text.encrypted).is_none());
        }
        Ok(all)
    }
}
