//! Refunds and reversals. This module builds the transfers; the state machine enforces the cap.
//!
//! The caller must be able to read the refunded transfer, and to book the opposite transfer.

use super::follow_up::{amounts_by_leg, as_lookup};
use super::idempotency::KeyScope;
use super::{FollowUp, HoldState, LegAmount, TransactionResult, TransferResults};
use crate::{AuthError, Gateway, Request};
use boxed_async::boxed;
use controls::accounting_dates::{CLOSING_MARKER, DATE_MARKER, is_closing_entry};
use ledger::{
    Amount, CreateTransferResult, RECORDS_SINCE, TransactionOutcome, Transfer, TransferFlags, TransferId,
};
use node::SubmitError;
use records::{DATED_REFUNDS_SINCE, Records, RefundRefusal, refund_of};
use std::collections::HashSet;

/// A refund whose amount may still depend on earlier refunds.
#[derive(Clone, Copy)]
struct PlannedRefund {
    id: TransferId,
    original: Transfer,
    /// `None` for all that has not been refunded yet.
    amount: Option<Amount>,
}

fn not_refundable() -> AuthError {
    SubmitError::RefundRefused(RefundRefusal::NotRefundable).into()
}

impl Gateway {
    /// Refunds `amount` of a transfer, or without an amount all that remains. For a hold that was posted, it
    /// refunds the post.
    #[boxed]
    pub async fn refund_transfer(
        &self,
        request: Request<'_>,
        original: TransferId,
        amount: Option<Amount>,
        refund: &FollowUp,
    ) -> Result<TransactionResult, AuthError> {
        let lookup = as_lookup(request);
        let found = self.lookup_transfers(lookup, vec![original]).await?;
        let original = match found.items.first() {
            Some(visible) => visible.transfer,
            None if self.due_times(lookup, &[original]).await?.is_empty() => {
                return Err(AuthError::NotFound("transfer"));
            }
            None => return Err(not_refundable()),
        };
        let planned = PlannedRefund {
            id: TransferId(refund.id),
            original: self.settled_transfer(lookup, original).await?.unwrap_or(original),
            amount,
        };
        self.book_refunds(request, None, &[planned], refund).await
    }

    /// Atomically refunds the listed amounts of a transaction, or without a list all that remains of it. The refunds
    /// form a transaction. For a held transaction, it refunds what was captured.
    #[boxed]
    pub async fn refund_transaction(
        &self,
        request: Request<'_>,
        original: u128,
        listed: Option<&[LegAmount]>,
        refund: &FollowUp,
    ) -> Result<TransactionResult, AuthError> {
        let legs = self.legs_to_follow_up(request, original).await?;
        self.refund_legs(request, legs, listed, refund).await
    }

    /// Reverses the whole linked chain of a transfer, as a transaction. A lone transfer is reversed by a transfer.
    #[boxed]
    pub async fn reverse_chain(
        &self,
        request: Request<'_>,
        member: TransferId,
        reversal: &FollowUp,
    ) -> Result<TransactionResult, AuthError> {
        let legs = self.whole_chain(as_lookup(request), member).await?;
        match legs.len() {
            1 => Box::pin(self.refund_transfer(request, member, None, reversal)).await,
            _ => Box::pin(self.refund_legs(request, legs, None, reversal)).await,
        }
    }

    /// The post or void of a hold, or else the transfer itself. `None` for a hold that is open, or whose outcome the
    /// caller may not read.
    async fn settled_transfer(
        &self,
        lookup: Request<'_>,
        transfer: Transfer,
    ) -> Result<Option<Transfer>, AuthError> {
        if !transfer.flags.contains(TransferFlags::PENDING) {
            return Ok(Some(transfer));
        }
        let filter = self.read_filter(lookup, None)?;
        Ok(match self.hold_state(lookup, &filter, transfer.id).await? {
            Some(HoldState::Resolved(resolution)) if resolution.is_expiry => Some(transfer),
            Some(HoldState::Resolved(resolution)) => Some(resolution.transfer),
            Some(HoldState::Open) | None => None,
        })
    }

    async fn refund_legs(
        &self,
        request: Request<'_>,
        legs: Vec<Transfer>,
        listed: Option<&[LegAmount]>,
        refund: &FollowUp,
    ) -> Result<TransactionResult, AuthError> {
        let (mut originals, mut seen) = (Vec::new(), HashSet::new());
        for leg in legs {
            // An open hold could be posted later, and a retry would then build another chain.
            let settled = self.settled_transfer(as_lookup(request), leg).await?;
            let settled = settled.ok_or_else(not_refundable)?;
            // A chain can contain both a hold and its post.
            if seen.insert(settled.id) {
                originals.push(settled);
            }
        }
        let amounts = match listed {
            Some(listed) => amounts_by_leg(&originals, listed)?,
            None => vec![None; originals.len()],
        };
        let mut planned: Vec<PlannedRefund> = Vec::new();
        // Undo the last transfer first, because it may have spent what an earlier one brought in.
        for (original, amount) in originals.into_iter().zip(amounts).rev() {
            let is_included = match amount {
                Some(amount) => amount.0 > 0,
                None => listed.is_none() && records::is_refundable(&original),
            };
            if is_included {
                let id = TransferId(self.leg_id(refund.id, planned.len() as u32));
                planned.push(PlannedRefund { id, original, amount });
            }
        }
        if planned.is_empty() {
            return Err(not_refundable());
        }
        self.book_refunds(request, Some(refund.id), &planned, refund)
            .await
    }

    async fn book_refunds(
        &self,
        request: Request<'_>,
        transaction: Option<u128>,
        refunds: &[PlannedRefund],
        follow_up: &FollowUp,
    ) -> Result<TransactionResult, AuthError> {
        self.require_rules(RECORDS_SINCE)?;
        let mut key = follow_up.key(request, KeyScope::Refund);
        let is_reversal = refunds.iter().all(|refund| refund.amount.is_none());
        if let Some(key) = &mut key {
            key.ignores_amounts = is_reversal;
        }
        let mut stored_date = None;
        if follow_up.accounting_date.is_none() && refunds.iter().any(|it| is_closing_entry(&it.original)) {
            return Err(AuthError::invalid_field(
                "/accounting_date",
                "is needed, because only a dated reversal can undo a closing entry",
            ));
        }
        if let Some(date) = follow_up.accounting_date {
            self.require_rules(DATED_REFUNDS_SINCE)?;
            Box::pin(self.require_not_before(request, date, &refunds[0].original, refunds[0].id)).await?;
            stored_date = Some(Box::pin(self.stored_date(request, date, refunds[0].id)).await?);
        }
        let originals: Vec<_> = refunds.iter().map(|refund| refund.original.id).collect();
        let read_records = || self.await_read(request.deadline, self.node.refund_records(originals.clone()));
        loop {
            let transfers = refund_transfers(&*read_records().await?, refunds, stored_date);
            let events = self.build_transaction(transaction, transfers.clone(), &follow_up.text)?;
            let result = Box::pin(self.create_chain(request, events, key.as_ref(), true)).await;
            let records = read_records().await.map_err(|_| AuthError::ResponseLost)?;
            // Another refund, or another attempt at this one, was booked after the remainder was read.
            let is_outdated = is_reversal && refund_transfers(&records, refunds, stored_date) != transfers;
            let result = match result {
                Err(AuthError::Submit(SubmitError::RefundRefused(_))) if is_outdated => continue,
                result => result?,
            };
            let outcome = refund_outcome(&records, &transfers, &result.results);
            if is_outdated && matches!(outcome, TransactionOutcome::Refused { .. }) {
                continue;
            }
            return Ok(TransactionResult { outcome, ..result });
        }
    }
}

/// Builds a linked chain. A repeated reversal gets the amounts of its first attempt.
fn refund_transfers(records: &Records, refunds: &[PlannedRefund], stored_date: Option<u32>) -> Vec<Transfer> {
    let transfers = refunds.iter().enumerate().map(|(index, refund)| {
        let PlannedRefund { id, original, amount } = *refund;
        let own_amount = records.refund_amount(original.id, id).unwrap_or_default();
        let remainder = Amount(original.amount.0 - records.refunded(original.id).0 + own_amount.0);
        let mut transfer = refund_of(&original, id, amount.unwrap_or(remainder));
        if let Some(last_second) = stored_date {
            transfer.user_data_32 = last_second;
            transfer.user_data_64 = match original.user_data_64 {
                CLOSING_MARKER => CLOSING_MARKER,
                _ => DATE_MARKER,
            };
        }
        transfer
            .flags
            .set(TransferFlags::LINKED, index + 1 < refunds.len());
        transfer
    });
    transfers.collect()
}

/// The ledger does not know which transfers are refunds, so a repeat must also be in the records.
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
    let mut replies = transfers.iter().zip(codes);
    match replies.position(|(refund, code)| code != CreateTransferResult::Exists || !is_recorded(refund)) {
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
