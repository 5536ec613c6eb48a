//! Completes the replies to linked events that are retried under an idempotency key.
//!
//! The ledger ends a chain at its first event that is not created. The retry of a booked chain therefore gets
//! one `exists` followed by `linked_event_failed`, and the retry of a rejected chain can fail at an earlier
//! event than the first attempt did.

use crate::writes::retried_metadata::{retry_replies, stored_transfers};
use crate::{AuthError, Writes};
use ledger::{
    Account, AccountFlags, AccountId, AccountReply, CreateAccountResult, CreateTransferResult, Events,
    Transfer, TransferFlags, TransferReply,
};
use node::TransferRecord;
use std::collections::HashMap;
use std::ops::Range;

/// The positions of each chain of two or more events.
fn chain_ranges<E>(events: &[E], is_linked: impl Fn(&E) -> bool) -> Vec<Range<usize>> {
    let mut start = 0;
    let ranges = events.chunk_by(|event, _| is_linked(event)).map(|chain| {
        start += chain.len();
        start - chain.len()..start
    });
    ranges.filter(|range| range.len() > 1).collect()
}

impl Writes {
    /// Reports `exists` for every account of a chain that is stored as requested.
    pub(crate) async fn complete_account_chains(
        &self,
        accounts: &[Account],
        replies: &mut [AccountReply],
    ) -> Result<(), AuthError> {
        let mut chains = chain_ranges(accounts, |account| account.flags.contains(AccountFlags::LINKED));
        chains.retain(|chain| replies[chain.start].result == CreateAccountResult::Exists);
        let ids: Vec<AccountId> = chains
            .iter()
            .cloned()
            .flatten()
            .map(|index| accounts[index].id)
            .collect();
        if ids.is_empty() {
            return Ok(());
        }
        let found = self.node.accounts(ids).await?;
        let stored: HashMap<_, _> = found
            .iter()
            .map(|view| (view.account.id, &view.account))
            .collect();
        let is_stored = |requested: &Account| {
            stored
                .get(&requested.id)
                .is_some_and(|stored| ledger::first_account_difference(requested, stored).is_none())
        };
        for index in chains
            .into_iter()
            .filter(|chain| accounts[chain.clone()].iter().all(is_stored))
            .flatten()
        {
            replies[index] = AccountReply {
                result: CreateAccountResult::Exists,
                timestamp: stored[&accounts[index].id].timestamp,
            };
        }
        Ok(())
    }

    /// Reports `exists` for every transfer of a chain that is stored as requested, and restores the original
    /// reason of a rejected chain.
    pub(crate) async fn complete_transfer_chains(
        &self,
        request: &Events<Transfer>,
        replies: &mut [TransferReply],
    ) -> Result<(), AuthError> {
        let transfers = &request.events[..];
        let mut chains = chain_ranges(transfers, |transfer| {
            transfer.flags.contains(TransferFlags::LINKED)
        });
        chains.retain(|chain| replies[chain.start].result != CreateTransferResult::Created);
        let indexes: Vec<usize> = chains.iter().cloned().flatten().collect();
        if indexes.is_empty() {
            return Ok(());
        }
        let ids = indexes.iter().map(|index| transfers[*index].id).collect();
        let records: HashMap<usize, TransferRecord> = indexes
            .into_iter()
            .zip(self.node.transfer_records(ids).await?)
            .collect();
        let is_stored = |index: usize| {
            let stored = records[&index].applied();
            stored.is_some_and(|it| request.dated(index).first_difference(it).is_none())
        };
        let mut booked_indexes = Vec::new();
        for chain in chains {
            if replies[chain.start].result == CreateTransferResult::Exists && chain.clone().all(is_stored) {
                booked_indexes.extend(chain);
            } else {
                restore_first_rejection(chain, &records, replies);
            }
        }
        self.mark_as_existing(transfers, booked_indexes, replies).await
    }

    /// Sets the replies at these positions to `exists`. Their transfers must be stored.
    pub(crate) async fn mark_as_existing(
        &self,
        transfers: &[Transfer],
        indexes: Vec<usize>,
        replies: &mut [TransferReply],
    ) -> Result<(), AuthError> {
        let ids: Vec<u128> = indexes.iter().map(|index| transfers[*index].id.0).collect();
        if ids.is_empty() {
            return Ok(());
        }
        let stored = stored_transfers(&self.node, &ids).await?;
        let stored: Option<Vec<_>> = ids.iter().map(|id| stored.get(id)).collect();
        let existing_replies = retry_replies(&self.node, &stored.ok_or(AuthError::Internal)?).await?;
        for (index, reply) in indexes.into_iter().zip(existing_replies) {
            replies[index] = reply;
        }
        Ok(())
    }
}

/// If an earlier attempt failed at a later transfer of the chain than this attempt does, reports that
/// original failure instead.
fn restore_first_rejection(
    chain: Range<usize>,
    records: &HashMap<usize, TransferRecord>,
    replies: &mut [TransferReply],
) {
    let failures = chain.clone().filter_map(|index| match records[&index] {
        TransferRecord::Failed { reason, row, .. } => Some((row, index, reason)),
        _ => None,
    });
    let Some((_, original_failure_index, reason)) = failures.min_by_key(|(row, ..)| *row) else {
        return;
    };
    let is_own_failure = |index: &usize| replies[*index].result != CreateTransferResult::LinkedEventFailed;
    let Some(current_failure_index) = chain
        .into_iter()
        .find(is_own_failure)
        .filter(|index| *index != original_failure_index)
    else {
        return;
    };
    replies[current_failure_index] = TransferReply {
        result: CreateTransferResult::LinkedEventFailed,
        reason: None,
        ..replies[current_failure_index]
    };
    replies[original_failure_index] = TransferReply {
        result: CreateTransferResult::IdAlreadyFailed,
        reason,
        ..replies[original_failure_index]
    };
}
