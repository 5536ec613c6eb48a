//! Refunds and reversals. This module submits them; the state machine enforces the cap.
//!
//! The caller must be able to read the refunded transfer, and to book the opposite transfer.

use crate::writes::follow_up::as_lookup;
use crate::writes::idempotency::KeyScope;
use crate::writes::portions::Share;
use crate::writes::refund_plan::{RefundHistory, RefundPlan};
use crate::{AuthError, FollowUp, Portion, Request, TransactionResult, TransferResults, Write, Writes};
use boxed_async::boxed;
use controls_state::accounting_dates::is_closing_entry;
use ledger::{
    Amount, CreateTransferResult, TimestampNs, TransactionOutcome, Transfer, TransferFlags, TransferId,
};
use node::{SubmitError, TransferRecord};
use records::{Records, RefundRefusal};
use std::collections::{HashMap, HashSet};

fn not_refundable() -> AuthError {
    SubmitError::RefundRefused(RefundRefusal::NotRefundable).into()
}

/// What the legs of a payment have posted. A hold stands for its posts, or for itself while it has none.
#[derive(Default)]
struct Originals {
    transfers: Vec<Transfer>,
    /// For each transfer, the hold with which its leg began, or 0.
    first_holds: Vec<TransferId>,
    /// See [`RefundPlan::captured_at`].
    captured_at: Vec<TimestampNs>,
    /// Whether any hold is open or was renewed, so that another attempt can find other posts.
    is_captured_in_parts: bool,
    has_open_hold: bool,
}

impl Originals {
    fn into_plan(
        self,
        transaction: Option<u128>,
        ids: Vec<TransferId>,
        shares: Option<Vec<Share>>,
    ) -> RefundPlan {
        RefundPlan {
            transaction,
            originals: self.transfers,
            captured_at: self.captured_at,
            ids,
            shares,
            stored_date: None,
        }
    }
}

/// What a request for a refund says.
struct RefundRequest<'a> {
    follow_up: &'a FollowUp,
    first_leg: TransferId,
    portion: &'a Portion,
    is_captured_in_parts: bool,
    has_open_hold: bool,
}

impl Writes {
    /// Refunds `amount` of a transfer, or without an amount all that remains. For a hold, it refunds what was posted. If
    /// that took several posts, their refunds form a transaction.
    #[boxed]
    pub async fn refund_transfer(
        &self,
        request: Request<'_>,
        original: TransferId,
        amount: Option<Amount>,
        refund: &FollowUp,
    ) -> Result<TransactionResult, AuthError> {
        let lookup = as_lookup(request);
        let found = self.reads.lookup_transfers(lookup, vec![original]).await?;
        let original = match found.items.first() {
            Some(visible) => visible.transfer,
            None if self.reads.due_times(lookup, &[original]).await?.is_empty() => {
                return Err(AuthError::NotFound("transfer"));
            }
            None => return Err(not_refundable()),
        };
        let portion = amount.map_or(Portion::All, Portion::Total);
        let mut originals = self.originals(lookup, &[original]).await?;
        if originals.transfers.len() > 1 {
            // The first attempt may have found only the first post.
            let own = self
                .transfer_records(request.deadline, &[TransferId(refund.id)])
                .await?;
            if own[0] == TransferRecord::Unused {
                return self
                    .refund_originals(request, original.id, originals, &portion, refund)
                    .await;
            }
            originals.transfers.truncate(1);
        }
        let asked = RefundRequest {
            follow_up: refund,
            first_leg: original.id,
            portion: &portion,
            is_captured_in_parts: originals.is_captured_in_parts,
            has_open_hold: originals.has_open_hold,
        };
        let shares = amount.map(|Amount(amount)| {
            vec![Share {
                positions: vec![0],
                amount,
            }]
        });
        self.book_refunds(
            request,
            originals.into_plan(None, vec![TransferId(refund.id)], shares),
            asked,
        )
        .await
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

    /// Reverses one transfer, unless it is a leg of an exchange, whose customer would keep both currencies.
    #[boxed]
    pub async fn reverse_transfer(
        &self,
        request: Request<'_>,
        original: TransferId,
        reversal: &FollowUp,
    ) -> Result<TransactionResult, AuthError> {
        if self.is_leg_of_exchange(request, original).await? {
            // A repeat gets the result of its first attempt.
            let own = [reversal.id, self.leg_id(reversal.id, 0)].map(TransferId);
            let records = self.transfer_records(request.deadline, &own).await?;
            if records.iter().all(|it| *it == TransferRecord::Unused) {
                return Err(AuthError::invalid_field(
                    "/whole_transaction",
                    "must be true, because the transfer is one leg of a transaction in several ledgers; \
                     to return only this leg, refund it",
                ));
            }
        }
        self.refund_transfer(request, original, None, reversal).await
    }

    /// Whether a transfer that the caller may read is linked to one of another ledger, even to a hidden one.
    async fn is_leg_of_exchange(&self, request: Request<'_>, id: TransferId) -> Result<bool, AuthError> {
        let ids = self.await_read(request.deadline, self.node.chain(id)).await?;
        if ids.len() < 2 {
            return Ok(false);
        }
        let records = self.transfer_records(request.deadline, &ids).await?;
        let ledgers = HashSet::<_>::from_iter(records.iter().filter_map(|record| match record {
            TransferRecord::Applied(leg, _) => Some(leg.ledger),
            _ => None,
        }));
        if ledgers.len() < 2 {
            return Ok(false);
        }
        let visible = self.reads.lookup_transfers(as_lookup(request), vec![id]).await?;
        Ok(!visible.items.is_empty())
    }

    /// Reverses the whole linked chain of a transfer, as a transaction. A lone transfer is reversed by a transfer.
    #[boxed]
    pub async fn reverse_chain(
        &self,
        request: Request<'_>,
        member: TransferId,
        reversal: &FollowUp,
    ) -> Result<TransactionResult, AuthError> {
        let legs = self.reads.whole_chain(as_lookup(request), member).await?;
        if legs.len() == 1 {
            return Box::pin(self.refund_transfer(request, member, None, reversal)).await;
        }
        let legs = self.reads.without_renewals(request.deadline, legs).await?;
        Box::pin(self.refund_legs(request, legs, &Portion::All, reversal)).await
    }

    async fn originals(&self, lookup: Request<'_>, legs: &[Transfer]) -> Result<Originals, AuthError> {
        let histories = self.reads.hold_histories(lookup.deadline, legs).await?;
        let posts = Vec::from_iter(histories.iter().flat_map(|it| it.posts()).cloned());
        let mut capture_times = HashMap::new();
        let capture_of = |post: &node::TransferView| post.transaction_id.unwrap_or(post.row.transfer.id.0);
        for post in &posts {
            let at = post.row.transfer.timestamp;
            let first = capture_times.entry(capture_of(post)).or_insert(at);
            *first = at.min(*first);
        }
        let visible = self
            .reads
            .filter_rows(lookup.deadline, &self.reads.read_filter(lookup, None)?, posts)
            .await?;
        if visible.iter().any(Option::is_none) {
            return Err(not_refundable());
        }
        let (mut originals, mut seen) = (Originals::default(), HashSet::new());
        for history in &histories {
            let leg = *history.first();
            let is_hold = leg.flags.contains(TransferFlags::PENDING);
            let mut posted = Vec::from_iter(
                history
                    .posts()
                    .map(|it| (it.row.transfer, capture_times[&capture_of(it)])),
            );
            if posted.is_empty() {
                posted.push((leg, TimestampNs(0)));
            }
            originals.has_open_hold |= is_hold && history.is_open();
            originals.is_captured_in_parts |= is_hold && (history.is_open() || history.0.len() > 1);
            // A chain can contain both a hold and its post.
            for (transfer, captured_at) in posted.into_iter().filter(|(it, _)| seen.insert(it.id)) {
                originals.transfers.push(transfer);
                originals
                    .first_holds
                    .push(if is_hold { leg.id } else { leg.pending_id });
                originals.captured_at.push(captured_at);
            }
        }
        Ok(originals)
    }

    async fn refund_legs(
        &self,
        request: Request<'_>,
        legs: Vec<Transfer>,
        portion: &Portion,
        refund: &FollowUp,
    ) -> Result<TransactionResult, AuthError> {
        let originals = self.originals(as_lookup(request), &legs).await?;
        self.refund_originals(request, legs[0].id, originals, portion, refund)
            .await
    }

    /// Books the refunds as a transaction.
    async fn refund_originals(
        &self,
        request: Request<'_>,
        first_leg: TransferId,
        originals: Originals,
        portion: &Portion,
        follow_up: &FollowUp,
    ) -> Result<TransactionResult, AuthError> {
        let shares = portion.shares(&originals.transfers, &originals.first_holds)?;
        if !originals.transfers.iter().any(records::is_refundable) {
            return Err(not_refundable());
        }
        let indexes = (0..).take(originals.transfers.len());
        let ids = indexes
            .map(|index| TransferId(self.leg_id(follow_up.id, index)))
            .collect();
        let asked = RefundRequest {
            follow_up,
            first_leg,
            portion,
            is_captured_in_parts: originals.is_captured_in_parts,
            has_open_hold: originals.has_open_hold,
        };
        Box::pin(self.book_refunds(
            request,
            originals.into_plan(Some(follow_up.id), ids, shares),
            asked,
        ))
        .await
    }

    async fn book_refunds(
        &self,
        request: Request<'_>,
        mut plan: RefundPlan,
        asked: RefundRequest<'_>,
    ) -> Result<TransactionResult, AuthError> {
        let follow_up = asked.follow_up;
        if follow_up.accounting_date.is_none() && plan.originals.iter().any(is_closing_entry) {
            return Err(AuthError::invalid_field(
                "/accounting_date",
                "is needed, because only a dated reversal can undo a closing entry",
            ));
        }
        if let Some(date) = follow_up.accounting_date {
            let last_posted = plan.originals.iter().rfind(|it| records::is_refundable(it));
            let original = last_posted.unwrap_or(&plan.originals[0]);
            Box::pin(self.require_not_before(request, date, original, plan.ids[0])).await?;
            plan.stored_date = Some(Box::pin(self.stored_date(request, date, plan.ids[0])).await?);
        }
        let mut key = follow_up.key(request, KeyScope::Refund);
        // Once the last hold is settled, a payment no longer shows that the first attempt found one open.
        let mut fingerprint = None;
        if key.is_some() && plan.originals.iter().any(|it| it.pending_id.0 != 0) {
            let options = (0, plan.stored_date.unwrap_or(0));
            fingerprint = Some(self.fingerprint(follow_up, asked.first_leg, asked.portion, options)?);
        }
        if let Some(key) = key.as_mut().filter(|_| asked.is_captured_in_parts) {
            key.marked_request = fingerprint.take();
        } else if let Some(key) = key.as_mut().filter(|_| plan.depends_on_history()) {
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
                Err(AuthError::Submit(SubmitError::IdempotencyKeyConflict)) if fingerprint.is_some() => {
                    key.iter_mut()
                        .for_each(|it| it.marked_request = fingerprint.take());
                    continue;
                }
                result => result,
            };
            let history = self.refund_history(request, &plan).await;
            let history = history.map_err(|_| AuthError::ResponseLost)?;
            // Another refund, or another attempt at this one, was booked after the remainder was read.
            let is_outdated = plan.depends_on_history() && plan.transfers(&history) != transfers;
            let result = match result {
                Err(AuthError::Submit(SubmitError::RefundRefused(_))) if is_outdated => continue,
                // The other reasons are final, but a further capture can still make this refund fit.
                Err(AuthError::Submit(SubmitError::RefundRefused(_))) if asked.has_open_hold => {
                    return Err(not_refundable());
                }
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
    /// [`AuthError::RefundIdUsed`] if a refund has used it, or waits for approval under it.
    async fn id_of_other_route(
        &self,
        request: Request<'_>,
        plan: &RefundPlan,
    ) -> Result<Option<TransferId>, AuthError> {
        let id = TransferId(plan.transaction.unwrap_or_else(|| self.leg_id(plan.ids[0].0, 0)));
        let (controls, now) = (self.node.controls(), self.node.ledger_time());
        let begins_with_id =
            |it: &controls_state::Proposal| it.stored_transfers().first().is_some_and(|first| first.id == id);
        if controls
            .proposals()
            .any(|it| begins_with_id(it) && it.is_open(now))
        {
            return Err(AuthError::RefundIdUsed);
        }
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
