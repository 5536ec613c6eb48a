//! Runs many small transfer queries as one read.

use super::Node;
use crate::{AccountEntryFilter, ReadError, TransferView};
use boxed_async::boxed;
use futures::future::join_all;
use history::{AccountSide, Filter};
use ledger::TransferId;
use std::collections::{HashMap, HashSet};

/// With shards, this many queries are in flight at a time.
const CONCURRENT_QUERIES: usize = 32;

impl Node {
    /// Runs the queries in order, and stops before the first one that has a second page or would bring the total
    /// above `limit`. Returns the matches of each query that was answered. A missing account has none.
    ///
    /// # Errors
    /// [`ReadError`].
    #[boxed]
    pub async fn query_transfer_batch(
        &self,
        queries: Vec<(Option<AccountEntryFilter>, Filter)>,
        limit: usize,
    ) -> Result<Vec<Vec<TransferView>>, ReadError> {
        if self.all_shards().is_none() {
            return self.local_query_transfer_batch(queries, limit).await;
        }
        let (mut answers, mut total) = (Vec::new(), 0);
        for chunk in queries.chunks(CONCURRENT_QUERIES) {
            let mut reads = Vec::new();
            for &(sides, filter) in chunk {
                reads.push(self.query_transfers(sides, filter));
            }
            for page in join_all(reads).await {
                if matches!(page, Err(ReadError::AccountNotFound(_))) {
                    answers.push(Vec::new());
                    continue;
                }
                let page = page?;
                total += page.items.len();
                if page.next_cursor.is_some() || total > limit {
                    return Ok(answers);
                }
                answers.push(page.items);
            }
        }
        Ok(answers)
    }

    /// Returns those of the transfers that have a refund. They may be on different shards.
    ///
    /// # Errors
    /// [`ReadError`].
    #[boxed]
    pub async fn refunded_transfers(&self, ids: Vec<TransferId>) -> Result<HashSet<TransferId>, ReadError> {
        let mut by_shard: HashMap<_, Vec<TransferId>> = HashMap::new();
        for id in ids {
            by_shard.entry(self.home_of_transfer(id)).or_default().push(id);
        }
        let mut refunded = HashSet::new();
        for ids in by_shard.into_values() {
            let records = self.refund_records(ids.clone()).await?;
            refunded.extend(ids.into_iter().filter(|id| records.refunded(*id).0 > 0));
        }
        Ok(refunded)
    }

    async fn local_query_transfer_batch(
        &self,
        queries: Vec<(Option<AccountEntryFilter>, Filter)>,
        limit: usize,
    ) -> Result<Vec<Vec<TransferView>>, ReadError> {
        let ids: Vec<_> = queries
            .iter()
            .filter_map(|(sides, _)| sides.map(|it| it.account))
            .collect();
        let found = self.find_accounts(ids).await?;
        let numbers: HashMap<_, _> = found.iter().map(|it| (it.account.id, it.number)).collect();
        let read = self.scan_history(move |reader| {
            let (mut answers, mut total) = (Vec::new(), 0);
            for (sides, mut filter) in queries {
                if let Some(sides) = sides {
                    let Some(&account) = numbers.get(&sides.account) else {
                        answers.push(Vec::new());
                        continue;
                    };
                    filter.account = Some(AccountSide {
                        account,
                        include_debits: sides.debits,
                        include_credits: sides.credits,
                    });
                }
                let matches = reader.query_transfers(&filter)?;
                total += matches.items.len();
                if matches.has_more || total > limit {
                    break;
                }
                answers.push(matches.items);
            }
            Ok(answers)
        });
        let mut answers = Vec::new();
        for rows in read.await? {
            let views = rows.into_iter().map(|row| self.transfer_view(row));
            answers.push(views.collect::<Result<Vec<_>, _>>()?);
        }
        Ok(answers)
    }
}
