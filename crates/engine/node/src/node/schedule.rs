//! Queries for scheduled transfers and for the state of a transfer id. They consult the state first, then
//! history.

use super::Node;
use super::queries::check_id_count;
use crate::ReadError;
use crate::messages::{ScheduledPage, ScheduledQuery, ScheduledTransferView, TransferRecord};
use crate::reads::{LedgerView, StateRead};
use crate::run_query;
use history::StoredRow;
use ledger::{AccountId, RowKind, ScheduledTransfer, TimestampNs, TransferId};
use std::collections::BTreeMap;

impl Node {
    pub(super) async fn local_transfer_records(
        &self,
        ids: Vec<TransferId>,
    ) -> Result<Vec<TransferRecord>, ReadError> {
        check_id_count(ids.len())?;
        let requested = ids.clone();
        // Read the schedule first: any transfer that has left it is then visible in the later history query.
        let scheduled = self
            .read_state(|sender| StateRead::Scheduled(requested, sender))
            .await?;
        let query = move |reader: &history::Reader| {
            let records = ids
                .into_iter()
                .zip(scheduled)
                .map(|(id, scheduled)| match scheduled {
                    Some(scheduled) => Ok(TransferRecord::Scheduled(scheduled.transfer)),
                    None => Ok(reader
                        .find_row_by_id(id)?
                        .map_or(TransferRecord::Unused, to_transfer_record)),
                });
            records.collect()
        };
        self.query_history(query).await
    }

    pub(super) async fn local_scheduled_transfers(
        &self,
        query: ScheduledQuery,
    ) -> Result<ScheduledPage, ReadError> {
        check_id_count(query.limit)?;
        let view = self.ledger_view().await?;
        let node = self.clone();
        run_query(move || node.scheduled_page(&view, &query)).await
    }

    pub(super) async fn local_lookup_scheduled(
        &self,
        ids: Vec<TransferId>,
    ) -> Result<Vec<ScheduledTransferView>, ReadError> {
        check_id_count(ids.len())?;
        let found = self
            .read_state(|sender| StateRead::Scheduled(ids, sender))
            .await?;
        found
            .iter()
            .flatten()
            .map(|scheduled| self.scheduled_view(scheduled))
            .collect()
    }

    fn scheduled_view(&self, scheduled: &ScheduledTransfer) -> Result<ScheduledTransferView, ReadError> {
        budget::checkpoint().map_err(|_| ReadError::Unavailable)?;
        let accounts = [
            scheduled.transfer.debit_account_id,
            scheduled.transfer.credit_account_id,
        ];
        let (text, withheld) = self.read_plain_text(accounts, scheduled.metadata.as_deref())?;
        Ok(ScheduledTransferView {
            transfer: scheduled.transfer,
            accepted_at: scheduled.accepted,
            reference: text.reference,
            metadata: text.metadata,
            withheld,
        })
    }

    fn scheduled_page(&self, view: &LedgerView, query: &ScheduledQuery) -> Result<ScheduledPage, ReadError> {
        let (found, has_more) = first_page(view.snapshot.scheduled(), query);
        let next = found.last().map(sort_key).filter(|_| has_more);
        let items = found.into_iter().map(|scheduled| self.scheduled_view(scheduled));
        Ok(ScheduledPage {
            items: items.collect::<Result<_, ReadError>>()?,
            next_cursor: next,
        })
    }
}

fn to_transfer_record(stored: StoredRow) -> TransferRecord {
    match stored.row.kind {
        RowKind::Burnt => TransferRecord::Failed {
            reason: stored.row.reason(),
            refused_by: stored.row.refused_by(),
            row: stored.number,
            previous_timestamp: stored.row.transfer.timestamp,
        },
        _ => TransferRecord::Applied(stored.row.transfer, stored.number, stored.row.day_attribute),
    }
}

/// The sort key of the schedule.
fn sort_key(scheduled: &&ScheduledTransfer) -> (TimestampNs, TransferId) {
    (scheduled.transfer.timestamp, scheduled.transfer.id)
}

/// Returns the first page of matches in schedule order, and whether there are more. Keeps at most one page in
/// memory.
fn first_page<'a>(
    schedule: impl Iterator<Item = &'a ScheduledTransfer>,
    query: &ScheduledQuery,
) -> (Vec<&'a ScheduledTransfer>, bool) {
    let is_match = |scheduled: &&ScheduledTransfer| {
        let transfer = &scheduled.transfer;
        let sides = [transfer.debit_account_id, transfer.credit_account_id];
        (query.account == AccountId(0) || sides.contains(&query.account))
            && query.after.is_none_or(|after| sort_key(scheduled) > after)
    };
    let mut page = BTreeMap::new();
    let mut has_more = false;
    for scheduled in schedule.filter(is_match) {
        if has_more
            && page
                .last_key_value()
                .is_some_and(|(last, _)| *last < sort_key(&scheduled))
        {
            continue;
        }
        page.insert(sort_key(&scheduled), scheduled);
        if page.len() > query.limit {
            page.pop_last();
            has_more = true;
        }
    }
    (page.into_values().collect(), has_more)
}

#[cfg(test)]
mod tests {
    use super::*;
    use ledger::Transfer;

    fn scheduled(due_at: u64, id: u128, debit: u128) -> ScheduledTransfer {
        ScheduledTransfer {
            transfer: Transfer {
                id: TransferId(id),
                debit_account_id: AccountId(debit),
                timestamp: TimestampNs(due_at),
                ..Transfer::default()
            },
            ..ScheduledTransfer::default()
        }
    }

    #[test]
    fn pages_have_no_gaps_or_duplicates() {
        let all: Vec<_> = [(9, 1), (3, 2), (3, 1), (7, 4), (8, 3)]
            .map(|(due, id)| scheduled(due, id, id % 2 + 1))
            .into();
        let mut query = ScheduledQuery {
            account: AccountId(0),
            after: None,
            limit: 2,
        };
        let mut seen = Vec::new();
        loop {
            let (page, has_more) = first_page(all.iter(), &query);
            query.after = page.last().map(sort_key);
            seen.extend(page.iter().map(sort_key).map(|(due, id)| (due.0, id.0)));
            if !has_more {
                break;
            }
        }
        assert_eq!(seen, [(3, 1), (3, 2), (7, 4), (8, 3), (9, 1)]);
        let account_query = ScheduledQuery {
            account: AccountId(1),
            after: None,
            limit: 5,
        };
        let (page, has_more) = first_page(all.iter(), &account_query);
        assert_eq!((page.len(), has_more), (2, false));
    }
}
