//! The totals of all accounts at a past time, at a cost that is bounded by the number of accounts.

use super::Node;
use crate::run_query;
use crate::{LedgerView, ReadError};
use boxed_async::boxed;
use history::{Filter, Order};
use ledger::{Account, Balances, EVENTS_PER_REQUEST_MAX, LedgerId, TimestampNs};
use std::collections::{BTreeSet, HashMap};
use std::ops::Range;

/// A hash table may be half empty.
const TABLE_BYTES_PER_ACCOUNT: usize = 2 * size_of::<(u32, Balances)>();

impl Node {
    /// The current view, and the totals at `cut` of those of these accounts that may have changed since.
    pub(super) async fn view_at(
        &self,
        cut: TimestampNs,
        numbers: Range<u32>,
    ) -> Result<(LedgerView, HashMap<u32, Balances>), ReadError> {
        let view = self.ledger_view().await?;
        let numbers = numbers.start..numbers.end.min(view.snapshot.accounts_len());
        let mut later_rows = Filter {
            timestamp_min: TimestampNs(cut.0.saturating_add(1)),
            timestamp_max: view.timestamp,
            limit: EVENTS_PER_REQUEST_MAX as u32,
            order: Order::OldestFirst,
            ..Filter::default()
        };
        let earlier_totals = self.scan_history(move |reader| {
            let mut changed = BTreeSet::<u32>::new();
            let mut row_count = 0;
            let mut has_more = later_rows.timestamp_max > cut;
            while has_more && row_count < numbers.len() {
                let page = reader.query_transfers(&later_rows)?;
                let sides = page.items.iter().flat_map(|it| [it.row.debit.0, it.row.credit.0]);
                changed.extend(sides.filter(|number| numbers.contains(number)));
                row_count += page.items.len();
                has_more = page.has_more;
                later_rows.after = page.items.last().map(|it| it.number);
            }
            let changed: Vec<u32> = match has_more {
                true => numbers.collect(),
                false => changed.into_iter().collect(),
            };
            match budget::reserve(changed.len() * TABLE_BYTES_PER_ACCOUNT) {
                Ok(()) => reader.balances_at(&changed, cut).map(Ok),
                Err(refusal) => Ok(Err(refusal)),
            }
        });
        Ok((view, earlier_totals.await??))
    }

    /// A ledger's accounts with their totals at `cut`. With shards, both sides of a transfer count at its home's time.
    ///
    /// # Errors
    /// [`ReadError`].
    #[boxed]
    pub async fn ledger_accounts_at(
        &self,
        ledger: LedgerId,
        cut: TimestampNs,
    ) -> Result<Vec<Account>, ReadError> {
        if let Some(shards) = self.all_shards() {
            return Box::pin(shards.ledger_accounts_at(ledger, cut)).await;
        }
        let (view, earlier_totals) = self.view_at(cut, 0..u32::MAX).await?;
        run_query(move || {
            let mut accounts = Vec::new();
            for (number, account) in (0_u32..).zip(view.snapshot.accounts()) {
                if account.ledger == ledger {
                    let balances = earlier_totals.get(&number).copied().unwrap_or(account.balances);
                    budget::list::push(&mut accounts, Account { balances, ..*account })?;
                }
            }
            Ok(accounts)
        })
        .await
    }
}
