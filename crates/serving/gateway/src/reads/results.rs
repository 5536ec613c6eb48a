//! Redacts from the results of a write what the caller may not read: account totals, and how a stored record
//! differs from the submitted one.
//!
//! The write has already happened at this point. If a lookup fails, the results are redacted further instead
//! of becoming an error.

use crate::accounts::account_ids;
use crate::reads::read_filter::ReadFilter;
use crate::writes::effects::resolves_hold;
use crate::writes::refused_text::{TextRefusal, Withheld};
use crate::{AuthError, Reads};
use ledger::{
    AccountId, Balances, Control, CreateAccountResult, CreateTransferResult, Transfer, TransferId,
    TransferReply,
};
use node::TransferRecord;
use std::time::Instant;

/// What a result says beyond the ledger's reply.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct ResultNotes {
    /// Whether the debit account's totals were redacted. They are then 0.
    pub hides_debit: bool,
    pub hides_credit: bool,
    pub refused_by: Option<Control>,
}

/// One result per transfer of a request.
#[derive(Debug)]
pub struct TransferResults {
    pub(crate) replies: Vec<TransferReply>,
    /// Empty if no result has any.
    notes: Vec<ResultNotes>,
    /// A retry is then answered without the totals of another shard's account, which are zero in its reply.
    is_sharded: bool,
    withheld: Withheld,
}

impl TransferResults {
    pub(crate) fn unrestricted(replies: Vec<TransferReply>, is_sharded: bool) -> Self {
        Self {
            replies,
            is_sharded,
            notes: Vec::new(),
            withheld: Withheld::new(),
        }
    }

    pub(crate) fn add_text_refusals(&mut self, withheld: Withheld) {
        for (index, refusal) in withheld.iter().filter(|(_, refusal)| refusal.is_some()) {
            self.notes.resize(self.replies.len(), ResultNotes::default());
            self.notes[*index].refused_by = refusal.as_ref().map(TextRefusal::control);
        }
        self.withheld = withheld;
    }

    /// The field whose text has kept the transfer at `index` out of the ledger.
    #[must_use]
    pub fn refused_field(&self, index: usize) -> Option<String> {
        self.withheld.get(&index)?.as_ref().map(TextRefusal::field)
    }

    pub fn iter(&self) -> impl ExactSizeIterator<Item = (&TransferReply, ResultNotes)> {
        let replies = self.replies.iter().enumerate();
        replies.map(|(index, reply)| {
            let mut notes = self.notes.get(index).copied().unwrap_or_default();
            if self.is_sharded && reply.result == CreateTransferResult::Exists {
                notes.hides_debit |= reply.debit == Balances::default();
                notes.hides_credit |= reply.credit == Balances::default();
            }
            (reply, notes)
        })
    }
}

fn has_totals(reply: &TransferReply) -> bool {
    matches!(
        reply.result,
        CreateTransferResult::Created | CreateTransferResult::Exists
    )
}

/// Whether a result names the field in which the stored record differs. Repeated guesses would reveal every
/// field.
fn reveals_difference(result_name: &str) -> bool {
    result_name.starts_with("exists_with_different_")
}

impl Reads {
    pub(crate) async fn filter_transfer_results(
        &self,
        deadline: Instant,
        filter: &ReadFilter,
        mut transfers: Vec<Transfer>,
        mut replies: Vec<TransferReply>,
    ) -> TransferResults {
        let describes_stored = |reply: &TransferReply| {
            !has_totals(reply) && (reply.reason.is_some() || reveals_difference(reply.result.name()))
        };
        let needs_lookup = |index: &usize| match has_totals(&replies[*index]) {
            // A post or void need not name its accounts.
            true => {
                resolves_hold(&transfers[*index]) && !filter.shows_all_totals() && !filter.shows_no_totals()
            }
            false => describes_stored(&replies[*index]) && !filter.shows_all_records(),
        };
        let lookup_indexes: Vec<usize> = (0..replies.len()).filter(needs_lookup).collect();
        if !lookup_indexes.is_empty() {
            let ids: Vec<_> = lookup_indexes.iter().map(|index| transfers[*index].id).collect();
            let inspected = self
                .inspect_transfers(deadline, filter, &ids)
                .await
                .unwrap_or_default();
            for (position, index) in lookup_indexes.into_iter().enumerate() {
                let (reply, stored) = (&mut replies[index], inspected.get(position));
                transfers[index] = stored
                    .and_then(|stored| stored.transfer)
                    .unwrap_or_default()
                    .transfer;
                let is_hidden = describes_stored(reply) && !stored.is_some_and(|stored| stored.is_shown);
                if is_hidden && reply.reason.take().is_none() {
                    // Report the first difference that the ledger checks, whichever field really differs.
                    reply.result = CreateTransferResult::ExistsWithDifferentFlags;
                }
            }
        }
        if filter.shows_all_totals() {
            return TransferResults::unrestricted(replies, self.node.shard_count() > 1);
        }
        let transfer_accounts = match filter.shows_no_totals() {
            true => Default::default(),
            false => self
                .transfer_accounts(deadline, &transfers)
                .await
                .unwrap_or_default(),
        };
        let hidden = replies
            .iter_mut()
            .zip(&transfers)
            .enumerate()
            .map(|(index, (reply, transfer))| {
                let (ids, facts) = (account_ids(transfer), transfer_accounts.for_transfer(index));
                let [debit, credit] =
                    [0, 1].map(|side| has_totals(reply) && !filter.shows_totals(ids[side], facts[side]));
                for (is_hidden, totals) in [(debit, &mut reply.debit), (credit, &mut reply.credit)] {
                    if is_hidden {
                        *totals = Balances::default();
                    }
                }
                ResultNotes {
                    hides_debit: debit,
                    hides_credit: credit,
                    refused_by: None,
                }
            });
        let notes = hidden.collect();
        TransferResults {
            replies,
            notes,
            is_sharded: self.node.shard_count() > 1,
            withheld: Withheld::new(),
        }
    }

    /// Adds which control refused each transfer. The history index knows that, also for an earlier attempt.
    pub(crate) async fn add_refusing_controls(
        &self,
        deadline: Instant,
        ids: &[TransferId],
        results: &mut TransferResults,
    ) {
        let replies = ids.iter().zip(&results.replies).enumerate();
        let refused = replies.filter(|(_, (_, reply))| reply.is_refused_by_control());
        let (indexes, ids): (Vec<usize>, Vec<TransferId>) =
            refused.map(|(index, (id, _))| (index, *id)).unzip();
        if ids.is_empty() {
            return;
        }
        let records = self.transfer_records(deadline, &ids).await.unwrap_or_default();
        results
            .notes
            .resize(results.replies.len(), ResultNotes::default());
        for (index, record) in indexes.into_iter().zip(records) {
            if let TransferRecord::Failed { refused_by, .. } = record {
                results.notes[index].refused_by = refused_by;
            }
        }
    }

    /// Filters the results recorded in a block, which have no totals.
    pub(crate) async fn filter_recorded_results(
        &self,
        deadline: Instant,
        filter: &ReadFilter,
        transfers: &[Transfer],
        results: &mut [CreateTransferResult],
    ) -> Result<(), AuthError> {
        let differing = transfers.iter().map(|transfer| transfer.id).zip(results);
        let differing =
            differing.filter(|(_, result)| reveals_difference(result.name()) && !filter.shows_all_records());
        let (ids, results): (Vec<_>, Vec<_>) = differing.unzip();
        for (stored, result) in self
            .inspect_transfers(deadline, filter, &ids)
            .await?
            .iter()
            .zip(results)
        {
            if !stored.is_shown {
                *result = CreateTransferResult::ExistsWithDifferentFlags;
            }
        }
        Ok(())
    }

    pub(crate) async fn filter_account_results(
        &self,
        deadline: Instant,
        filter: &ReadFilter,
        results: Vec<(AccountId, &mut CreateAccountResult)>,
    ) {
        let differing = results
            .into_iter()
            .filter(|(_, result)| reveals_difference(result.name()));
        let (ids, results): (Vec<AccountId>, Vec<_>) = differing.unzip();
        let facts = self.account_facts(deadline, &ids).await.unwrap_or_default();
        for (index, (id, result)) in ids.into_iter().zip(results).enumerate() {
            if !filter.shows_totals(id, facts.get(index).copied().flatten()) {
                *result = CreateAccountResult::ExistsWithDifferentFlags;
            }
        }
    }
}
