//! Refunds and reversals. This module submits them; the state machine enforces the cap.
//!
//! The caller must be able to read the refunded transfer, and to book the opposite transfer.

use super::follow_up::as_lookup;
use super::idempotency::KeyScope;
use super::portions::Share;
use super::refund_plan::{RefundHistory, RefundPlan};
use super::{FollowUp, HoldState, Portion, TransactionResult, TransferResults, Write};
use crate::{AuthError, Gateway, Request};
use boxed_async::boxed;
use controls::accounting_dates::is_closing_entry;
use ledger::{
    Amount, CreateTransferResult, RECORDS_SINCE, TransactionOutcome, Transfer, TransferFlags, TransferId,
};
use node::{SubmitError, TransferRecord};
use records::{DATED_REFUNDS_SINCE, Records, RefundRefusal};
use std::collections::HashSet;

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
        let share = |Amount(amount)| Share {
            positions: vec![0],
            amount,
        };
        let plan = RefundPlan {
            transaction: None,
            originals: vec![self.settled_transfer(lookup, original).await?.unwrap_or(original)],
            ids: vec![TransferId(refund.id)],
            shares: amount.map(|it| vec![share(it)]),
            stored_date: None,
        };
        self.book_refunds(request, plan, refund).await
    }

    /// Atomically refunds a portion of a transaction. The refunds form a transaction. For a held transaction, it refunds
    /// what was captured.
    #[boxed]
    pub async fn refund_transaction(
        &self,
        request: Request<'_>,
        original: u128,
        portion: &Portion,
        refund: &FollowUp,
    ) -> Result<TransactionResult, AuthError> {
        let legs = self.legs_to_follow_up(request, original).await?;
        self.refund_legs(request, legs, portion, refund).await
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
            _ => Box::pin(self.refund_legs(request, legs, &Portion::All, reversal)).await,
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
        portion: &Portion,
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
        let shares = portion.shares(&originals)?;
        if !originals.iter().any(records::is_refundable) {
            return Err(not_refundable());
        }
        let indexes = (0..).take(originals.len());
        let plan = RefundPlan {
            transaction: Some(refund.id),
            ids: Vec::from_iter(indexes.map(|index| TransferId(self.leg_id(refund.id, index)))),
            originals,
            shares,
            stored_date: None,
        };
        self.book_refunds(request, plan, refund).await
    }

    async fn book_refunds(
        &self,
        request: Request<'_>,
        mut plan: RefundPlan,
        follow_up: &FollowUp,
    ) -> Result<TransactionResult, AuthError> {
        self.require_rules(RECORDS_SINCE)?;
        if follow_up.accounting_date.is_none() && plan.originals.iter().any(is_closing_entry) {
            return Err(AuthError::invalid_field(
                "/accounting_date",
                "is needed, because only a dated reversal can undo a closing entry",
            ));
        }
        if let Some(date) = follow_up.accounting_date {
            self.require_rules(DATED_REFUNDS_SINCE)?;
            let last_posted = plan.originals.iter().rfind(|it| records::is_refundable(it));
            let original = last_posted.unwrap_or(&plan.originals[0]);
            Box::pin(self.require_not_before(request, date, original, plan.ids[0])).await?;
            plan.stored_date = Some(Box::pin(self.stored_date(request, date, plan.ids[0])).await?);
        }
        let mut key = follow_up.key(request, KeyScope::Refund);
        if let Some(key) = key.as_mut().filter(|_| plan.depends_on_history()) {
            let requested = self.build_transaction(plan.transaction, plan.as_requested(), &follow_up.text)?;
            key.marked_request = Some(Box::new(Write::Transfers(requested)));
        }
        loop {
            let history = self.refund_history(request, &plan).await?;
            let transfers = plan.transfers(&history);
            let mut events = self.build_transaction(plan.transaction, transfers.clone(), &follow_up.text)?;
            if matches!(history.own[0], TransferRecord::Unused) {
                let spare = plan.ids.iter().zip(&history.own).skip(transfers.len());
                let spare = spare.filter(|(_, it)| matches!(it, TransferRecord::Unused));
                events.unused_ids.extend(spare.map(|(id, _)| *id));
                events
                    .unused_ids
                    .extend(self.id_of_other_route(request, &plan).await?);
            }
            let result = match Box::pin(self.create_chain(request, events, key.as_ref(), true)).await {
                Err(AuthError::Submit(SubmitError::PreconditionFailed)) => continue,
                result => result,
            };
            let history = self.refund_history(request, &plan).await;
            let history = history.map_err(|_| AuthError::ResponseLost)?;
            // Another refund, or another attempt at this one, was booked after the remainder was read.
            let is_outdated = plan.depends_on_history() && plan.transfers(&history) != transfers;
            let result = match result {
                Err(AuthError::Submit(SubmitError::RefundRefused(_))) if is_outdated => continue,
                result => result?,
            };
            let outcome = refund_outcome(&history.records, &transfers, &result.results);
            if is_outdated && matches!(outcome, TransactionOutcome::Refused { .. }) {
                continue;
            }
            return Ok(TransactionResult { outcome, ..result });
        }
    }

    async fn refund_history(
        &self,
        request: Request<'_>,
        plan: &RefundPlan,
    ) -> Result<RefundHistory, AuthError> {
        let own = self.transfer_records(request.deadline, &plan.ids).await?;
        let read = self
            .node
            .refund_records(plan.originals.iter().map(|it| it.id).collect());
        let records = self.await_read(request.deadline, read).await?;
        Ok(RefundHistory { records, own })
    }

    /// A refund of a transfer and one of a transaction give the same id to different transfers. Returns the first id that
    /// the other kind would use, if that is still unused.
    ///
    /// # Errors
    /// [`AuthError::RefundIdUsed`] if a refund has used it.
    async fn id_of_other_route(
        &self,
        request: Request<'_>,
        plan: &RefundPlan,
    ) -> Result<Option<TransferId>, AuthError> {
        let id = TransferId(plan.transaction.unwrap_or_else(|| self.leg_id(plan.ids[0].0, 0)));
        match self.transfer_records(request.deadline, &[id]).await?.pop() {
            Some(TransferRecord::Unused) => Ok(Some(id)),
            Some(TransferRecord::Applied(other, _)) => {
                let read = self
                    .node
                    .refund_records(vec![id, TransferId(other.user_data_128)]);
                match self.await_read(request.deadline, read).await?.original_of(&other) {
                    Some(_) => Err(AuthError::RefundIdUsed),
                    None => Ok(None),
                }
            }
            _ => Ok(None),
        }
    }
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
