//! Unfiltered reads of everything that this node stores, for its own checks and reports. With shards, that is one shard's
//! data, including its mirror accounts, copies and reservations.

use super::Node;
use crate::ReadError;
use crate::reads::{AccountRange, LedgerView, StateRead};
use boxed_async::boxed;
use history::Filter;
use ledger::{AccountNumber, Balances, Row, RowNumber, TimestampNs};
use std::ops::Range;

impl Node {
    /// All accounts, open holds and scheduled transfers as of one final block. A request must drop a view before it waits for
    /// another one, because views take turns when memory is short.
    ///
    /// # Errors
    /// [`ReadError::Unavailable`].
    #[boxed]
    pub async fn ledger_view(&self) -> Result<LedgerView, ReadError> {
        let mut permit = None;
        if let Some(allowance) = budget::Allowance::current().filter(|it| it.class() == budget::Class::Other)
        {
            permit = allowance.try_open_view()?;
            while permit.is_none() {
                tokio::time::sleep(budget::RETRY_INTERVAL).await;
                permit = allowance.try_open_view()?;
            }
        }
        Ok(LedgerView {
            _permit: permit,
            ..self.read_state(StateRead::Snapshot).await?
        })
    }

    /// At most `limit` accounts from the number `first`. Unlike [`Node::ledger_view`], its cost to the sequencer does
    /// not grow with the ledger.
    ///
    /// # Errors
    /// [`ReadError::Unavailable`].
    #[boxed]
    pub async fn account_range(&self, first: u32, limit: usize) -> Result<AccountRange, ReadError> {
        self.inspect(move |state, _| AccountRange::of(state.ledger(), first, limit))
            .await
    }

    /// One page of matching transfers and expiries, without their metadata.
    ///
    /// # Errors
    /// [`ReadError`].
    #[boxed]
    pub async fn rows(&self, filter: Filter) -> Result<Vec<(RowNumber, Row)>, ReadError> {
        let matches = self
            .scan_history(move |reader| reader.query_bare_rows(&filter))
            .await?;
        Ok(matches.items)
    }

    /// The totals of the accounts with these numbers, after all entries with a timestamp at or before `at`.
    ///
    /// # Errors
    /// [`ReadError`].
    #[boxed]
    pub async fn totals_at(&self, numbers: Range<u32>, at: TimestampNs) -> Result<Vec<Balances>, ReadError> {
        self.scan_history(move |reader| {
            let totals = |number| {
                Ok(reader
                    .balance_at(AccountNumber(number), at)?
                    .unwrap_or_default()
                    .2)
            };
            numbers.map(totals).collect()
        })
        .await
    }
}
