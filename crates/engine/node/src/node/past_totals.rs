//! The totals of all accounts at a past time, at a cost that is bounded by the number of accounts.

use super::Node;
use crate::run_query;
use crate::{LedgerView, ReadError};
use boxed_async::boxed;
use history::{Filter, Order};
use ledger::{Account, Balances, EVENTS_PER_REQUEST_MAX, LedgerId, TimestampNs};
use std::collections::HashMap;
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
            let edge = |order: Order| {
                reader
                    .query_transfers(&Filter {
                        limit: 1,
                        order,
                        ..later_rows
                    })
                    .map(|page| page.items.first().map_or(0, |it| it.number.0))
            };
            let mut has_more = later_rows.timestamp_max > cut;
            let has_few = !has_more
                || edge(Order::NewestFirst)?.saturating_sub(edge(Order::OldestFirst)?) < numbers.len() as u64;
            let mut changed = Vec::new();
            if has_few {
                while has_more {
                    let page = reader.query_transfers(&later_rows)?;
                    let sides = page.items.iter().flat_map(|it| [it.row.debit.0, it.row.credit.0]);
                    changed.extend(sides.filter(|number| numbers.contains(number)));
                    has_more = page.has_more;
                    later_rows.after = page.items.last().map(|it| it.number);
                }
                changed.sort_unstable();
                changed.dedup();
            } else {
                changed.extend(numbers);
            }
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
