//! Decides from the history index whether an audit record concerns an account or a transfer that it does not name.
//!
//! A record that names a transfer concerns both of its accounts. A record that names only the start of a batch concerns
//! every row in the batch's range of timestamps.

use evidence::record::{Record, Subject, SubjectKind};
use history::Filter;
use ledger::{AccountId, EVENTS_PER_REQUEST_MAX, TimestampNs, Transfer, TransferFlags, TransferId};
use node::{AccountEntryFilter, Node, ReadError, TransferRecord};
use std::collections::HashSet;

/// Serves one page of one search.
pub(crate) struct SubjectResolver {
    node: Node,
    /// The transfer that is searched for.
    transfer: Option<Transfer>,
    /// All transfers of the account that is searched for, unless it has too many.
    account_transfers: Option<HashSet<u128>>,
}

async fn transfer_ids(node: &Node, account: u128, filter: Filter) -> Result<Vec<u128>, ReadError> {
    let sides = AccountEntryFilter {
        account: AccountId(account),
        debits: true,
        credits: true,
    };
    let (mut ids, mut after) = (Vec::new(), None);
    loop {
        let page = match node
            .query_transfers(Some(sides), Filter { after, ..filter })
            .await
        {
            Err(ReadError::AccountNotFound(_)) => return Ok(ids),
            page => page?,
        };
        ids.extend(page.items.iter().map(|it| it.row.transfer.id.0));
        after = page.next_cursor;
        if after.is_none() || ids.len() >= filter.limit as usize {
            return Ok(ids);
        }
    }
}

impl SubjectResolver {
    pub(crate) async fn new(
        node: Node,
        account: Option<u128>,
        transfer: Option<Transfer>,
    ) -> Result<Self, ReadError> {
        let mut account_transfers = None;
        if let Some(account) = account {
            let filter = Filter {
                limit: EVENTS_PER_REQUEST_MAX as u32,
                ..Filter::default()
            };
            let ids = transfer_ids(&node, account, filter).await?;
            if ids.len() < EVENTS_PER_REQUEST_MAX {
                // An expiry has the id 0.
                account_transfers = Some(ids.into_iter().filter(|id| *id != 0).collect());
            }
        }
        Ok(Self {
            node,
            transfer,
            account_transfers,
        })
    }

    /// `subject` is the account or the transfer that is searched for.
    pub(crate) async fn implies(&self, record: &Record<'_>, subject: Subject) -> Result<bool, ReadError> {
        if let Some(first) = record.batch_start()
            && self.is_in_batch(first, record.omitted_subjects, subject).await?
        {
            return Ok(true);
        }
        Ok(subject.0 == SubjectKind::Account && self.names_transfer_of(record, subject.1).await?)
    }

    async fn names_transfer_of(&self, record: &Record<'_>, account: u128) -> Result<bool, ReadError> {
        if let Some(known) = &self.account_transfers {
            return Ok(record.ids(SubjectKind::Transfer).any(|id| known.contains(&id)));
        }
        let ids: Vec<TransferId> = record.ids(SubjectKind::Transfer).map(TransferId).collect();
        for ids in ids.chunks(EVENTS_PER_REQUEST_MAX) {
            let found = self.node.transfer_records(ids.to_vec()).await?;
            let mut transfers = found.iter().filter_map(TransferRecord::transfer);
            if transfers.any(|it| it.debit_account_id.0 == account || it.credit_account_id.0 == account) {
                return Ok(true);
            }
        }
        Ok(false)
    }

    async fn is_in_batch(&self, first: u128, others: u32, (kind, id): Subject) -> Result<bool, ReadError> {
        if self
            .node
            .placement()
            .is_some_and(|it| it.owner(id) != it.owner(first))
        {
            return Ok(false);
        }
        let start = match self.node.transfer_records(vec![TransferId(first)]).await?.pop() {
            Some(TransferRecord::Applied(it, ..)) if has_entry_timestamp(&it) => it.timestamp,
            _ => return Ok(false),
        };
        let end = TimestampNs(start.0 + u64::from(others));
        if kind == SubjectKind::Transfer {
            return Ok(self
                .transfer
                .is_some_and(|it| (start..=end).contains(&it.timestamp)));
        }
        let filter = Filter {
            timestamp_min: start,
            timestamp_max: end,
            limit: 1,
            ..Filter::default()
        };
        Ok(!transfer_ids(&self.node, id, filter).await?.is_empty())
    }
}

fn has_entry_timestamp(transfer: &Transfer) -> bool {
    !transfer
        .flags
        .intersects(TransferFlags::IMPORTED | TransferFlags::SCHEDULED)
}

/// Whether this shard books the transfers alone and with consecutive timestamps, so that the first can stand for all.
pub(crate) fn is_consecutive<'a>(node: &Node, mut transfers: impl Iterator<Item = &'a Transfer>) -> bool {
    let (placement, shard) = (node.placement(), node.shard());
    transfers.all(|it| {
        let ids = [it.id.0, it.debit_account_id.0, it.credit_account_id.0];
        has_entry_timestamp(it)
            && placement.as_ref().is_none_or(|placement| {
                it.pending_id.0 == 0 && ids.iter().all(|id| placement.owner(*id) == shard)
            })
    })
}
