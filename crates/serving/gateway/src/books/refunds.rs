//! Refunds and reversals. This module builds the transfers; the state machine enforces the cap.
//!
//! The caller must be able to read the refunded transfer, and to book the opposite transfer.

use super::{Filtered, HoldState, TransferResults};
use crate::action::LOOKUP_TRANSFERS;
use crate::{AuthError, Gateway, Request};
use ledger::{
    Amount, CreateTransferResult, RECORDS_SINCE, TransactionOutcome, Transfer, TransferFlags, TransferId,
};
use node::SubmitError;
use records::{Records, RefundRefusal, refund_of};

/// The transfers that were submitted as refunds, and their results.
#[derive(Debug)]
pub struct Reversal {
    pub transfers: Vec<Transfer>,
    pub results: Filtered<TransferResults>,
    pub outcome: TransactionOutcome,
}

/// A refund whose amount may still depend on earlier refunds.
#[derive(Clone, Copy)]
struct PlannedRefund {
    id: TransferId,
    original: Transfer,
    /// `None` for all that has not been refunded yet.
    amount: Option<Amount>,
}

/// The same caller's request to look up transfers.
fn as_lookup(request: Request<'_>) -> Request<'_> {
    Request {
        action: &LOOKUP_TRANSFERS,
        ..request
    }
}

impl Gateway {
    /// Refunds `amount` of a transfer, or without an amount all that remains. For a hold that was posted, it
    /// refunds the post.
    pub async fn refund_transfer(
        &self,
        request: Request<'_>,
        original: TransferId,
        id: TransferId,
        amount: Option<Amount>,
        metadata: Option<String>,
    ) -> Result<Reversal, AuthError> {
        let lookup = as_lookup(request);
        let found = self.lookup_transfers(lookup, vec![original]).await?;
        let mut original = match found.items.first() {
            Some(visible) => visible.transfer,
            None if self.due_times(lookup, &[original]).await?.is_empty() => {
                return Err(AuthError::NotFound("transfer"));
            }
            None => return Err(SubmitError::RefundRefused(RefundRefusal::NotRefundable).into()),
        };
        if original.flags.contains(TransferFlags::PENDING)
            && let Some(HoldState::Resolved(resolution)) = self
                .hold_state(lookup, &self.read_filter(lookup, None)?, original.id)
                .await?
            && !resolution.is_expiry
        {
            original = resolution.transfer;
        }
        let refund = PlannedRefund { id, original, amount };
        self.book_refunds(request, &[refund], metadata).await
    }

    /// Refunds what remains of every transfer of a transaction, atomically. The refunds form a transaction
    /// with the id `id`.
    pub async fn reverse_transaction(
        &self,
        request: Request<'_>,
        original: u128,
        id: u128,
        metadata: Option<String>,
    ) -> Result<Reversal, AuthError> {
        let legs = self.transaction(as_lookup(request), original).await?;
        // Undo the last transfer first, because it may have spent what an earlier one brought in.
        let refunds = (0..).zip(legs.iter().rev()).map(|(index, leg)| PlannedRefund {
            id: TransferId(self.leg_id(id, index)),
            original: leg.transfer,
            amount: None,
        });
        self.book_refunds(request, &refunds.collect::<Vec<_>>(), metadata)
            .await
    }

    async fn book_refunds(
        &self,
        request: Request<'_>,
        refunds: &[PlannedRefund],
        metadata: Option<String>,
    ) -> Result<Reversal, AuthError> {
        self.require_rules(RECORDS_SINCE)?;
        let is_reversal = refunds.iter().all(|refund| refund.amount.is_none());
        let originals: Vec<_> = refunds.iter().map(|refund| refund.original.id).collect();
        let read_records = || self.await_read(request.deadline, self.node.refund_records(originals.clone()));
        loop {
            let transfers = refund_transfers(&*read_records().await?, refunds);
            let events = self.build_transaction(transfers.clone(), metadata.as_deref())?;
            let result = self.create_refunds(request, events).await;
            let records = read_records().await.map_err(|_| AuthError::ResponseLost)?;
            // Another refund, or another attempt at this one, was booked after the remainder was read.
            let is_outdated = is_reversal && refund_transfers(&records, refunds) != transfers;
            let results = match result {
                Err(AuthError::Submit(SubmitError::RefundRefused(_))) if is_outdated => continue,
                result => result?,
            };
            let outcome = refund_outcome(&records, &transfers, &results);
            if is_outdated && matches!(outcome, TransactionOutcome::Refused { .. }) {
                continue;
            }
            return Ok(Reversal {
                transfers,
                results,
                outcome,
            });
        }
    }
}

/// Builds a linked chain. A repeated reversal gets the amounts of its first attempt.
fn refund_transfers(records: &Records, refunds: &[PlannedRefund]) -> Vec<Transfer> {
    let transfers = refunds.iter().enumerate().map(|(index, refund)| {
        let PlannedRefund { id, original, amount } = *refund;
        let own_amount = records.refund_amount(original.id, id).unwrap_or_default();
        let remainder = Amount(original.amount.0 - records.refunded(original.id).0 + own_amount.0);
        let mut transfer = refund_of(&original, id, amount.unwrap_or(remainder));
        transfer
            .flags
            .set(TransferFlags::LINKED, index + 1 < refunds.len());
        transfer
    });
    transfers.collect()
}

/// The ledger stops a chain at its first `exists`, and does not know which transfers are refunds. A repeat
/// is therefore recognized by the records.
fn refund_outcome(
    records: &Records,
    transfers: &[Transfer],
    results: &TransferResults,
) -> TransactionOutcome {
    let codes: Vec<_> = results.replies.iter().map(|reply| reply.result).collect();
    if codes[0] != CreateTransferResult::Exists {
        let is_cause = |code: &_| {
            ![
                CreateTransferResult::Created,
                CreateTransferResult::LinkedEventFailed,
            ]
            .contains(code)
        };
        return match codes.iter().position(is_cause).map(|index| (index, codes[index])) {
            None => TransactionOutcome::Committed,
            Some((index, CreateTransferResult::Exists)) => different_transfer(index),
            Some((index, result)) => TransactionOutcome::Refused { index, result },
        };
    }
    let is_recorded = |refund: &Transfer| {
        records.refund_amount(TransferId(refund.user_data_128), refund.id) == Some(refund.amount)
    };
    match transfers.iter().position(|refund| !is_recorded(refund)) {
        Some(index) => different_transfer(index),
        None => TransactionOutcome::AlreadyCommitted,
    }
}

/// The id belongs to a transfer that is not this refund.
fn different_transfer(index: usize) -> TransactionOutcome {
    TransactionOutcome::Refused {
        index,
        result: CreateTransferResult::ExistsWithDifferentFlags,
    }
}
