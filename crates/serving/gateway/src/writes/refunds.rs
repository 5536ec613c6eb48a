//! Refunds and reversals. This module submits them; the state machine enforces the cap.
//!
//! The caller must be able to read the refunded transfer, and to book the opposite transfer.

use crate::reads::payment_ids::Route;
use crate::writes::accounting_dates::invalid_date;
use crate::writes::follow_up::as_lookup;
use crate::writes::idempotency::KeyScope;
use crate::{AuthError, FollowUp, Payments, Portion, Request, TransactionResult, Write, Writes};
use boxed_async::boxed;
use ledger::{AccountingDay, Amount, DatedTransfer, TransactionOutcome, Transfer, TransferId};
use node::{SubmitError, TransferRecord, TransferView};
use payment_rules::{Originals, OwnId, Post, PostedLeg, RefundPlan, Refusal, refund_outcome, spare_ids};
use records::Records;
use std::collections::{HashMap, HashSet};
use std::sync::Arc;

fn not_refundable() -> AuthError {
    Refusal::NotRefundable.into()
}

/// What a request for a refund says.
struct RefundRequest<'a> {
    follow_up: &'a FollowUp,
    first_leg: TransferId,
    portion: &'a Portion,
}

/// What the ledger holds about a plan.
struct RefundHistory {
    /// The refunds of the originals.
    records: Arc<Records>,
    own: Vec<OwnId>,
}

fn as_post(view: &TransferView) -> Post {
    Post {
        transfer: view.row.transfer,
        capture_id: view.transaction_id.unwrap_or(view.row.transfer.id.0),
    }
}

impl Writes {
    /// Refunds `amount` of a transfer, or without an amount all that remains. For a hold, it refunds what was posted. If
    /// that took several posts, or the id names a transaction with several legs, the refunds form a transaction.
    #[boxed]
    pub async fn refund_transfer(
        &self,
        request: Request<'_>,
        original: TransferId,
        amount: Option<Amount>,
        refund: &FollowUp,
    ) -> Result<TransactionResult, AuthError> {
        let lookup = as_lookup(request);
        let subject = self
            .reads
            .subject_of(lookup, Route::Transfer, original.0, refund, KeyScope::Refund)
            .await;
        let named = match subject {
            Err(AuthError::NotFound(_)) if !self.reads.due_times(lookup, &[original]).await?.is_empty() => {
                return Err(not_refundable());
            }
            named => named?,
        };
        let legs = self.reads.legs_to_refund(lookup, &named).await?;
        let portion = amount.map_or(Portion::All, Portion::Total);
        if legs.len() > 1 {
            // The request and its response have only one amount.
            if !payment_rules::has_one_total(&legs) {
                return Err(AuthError::SeveralLegs);
            }
            self.require_no_transfer_with_id(request, refund.id).await?;
            return Box::pin(self.refund_legs(request, legs, &portion, refund)).await;
        }
        let original = legs[0];
        let originals = self.originals(lookup, &[original]).await?;
        if originals.transfers.len() > 1 {
            // The first attempt may have found only the first post. If it found more, a transfer may have taken its id since.
            let ids = [refund.id, self.leg_id(refund.id, 0)].map(TransferId);
            let own = self.transfer_records(request.deadline, &ids).await?;
            let is_booked_in_parts = match &own[1] {
                TransferRecord::Applied(leg, ..) => self.reads.is_refund(request, leg).await?,
                _ => false,
            };
            if own[0] == TransferRecord::Unused || is_booked_in_parts {
                return self
                    .refund_originals(request, original.id, originals, &portion, refund)
                    .await;
            }
        }
        let asked = RefundRequest {
            follow_up: refund,
            first_leg: original.id,
            portion: &portion,
        };
        let plan = RefundPlan::of_transfer(originals, amount, TransferId(refund.id));
        self.book_refunds(request, plan, asked).await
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
        let lookup = as_lookup(request);
        let named = self.reads.named_by(lookup, Route::Transaction, original).await?;
        let legs = self.reads.legs_to_refund(lookup, &named).await?;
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
            TransferRecord::Applied(leg, ..) => Some(leg.ledger),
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
        let lookup = as_lookup(request);
        let named = self
            .reads
            .subject_of(lookup, Route::Chain, member.0, reversal, KeyScope::Refund)
            .await?;
        if named.rows.len() == 1 {
            return Box::pin(self.refund_transfer(request, member, None, reversal)).await;
        }
        let legs = self.reads.legs_to_refund(lookup, &named).await?;
        self.require_no_transfer_with_id(request, reversal.id).await?;
        Box::pin(self.refund_legs(request, legs, &Portion::All, reversal)).await
    }

    async fn originals(&self, lookup: Request<'_>, legs: &[Transfer]) -> Result<Originals, AuthError> {
        let histories = self.reads.hold_histories(lookup.deadline, legs).await?;
        let posts = Vec::from_iter(histories.iter().flat_map(|it| it.posts()).cloned());
        let visible = self
            .reads
            .filter_rows(lookup.deadline, &self.reads.read_filter(lookup, None)?, posts)
            .await?;
        if visible.iter().any(Option::is_none) {
            return Err(not_refundable());
        }
        let posted = histories.iter().map(|history| PostedLeg {
            leg: history.leg,
            posts: history.posts().map(as_post).collect(),
        });
        Ok(Originals::of(&Vec::from_iter(posted)))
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
        let plan = RefundPlan::of_transaction(originals, portion, follow_up.id, |index| {
            TransferId(self.leg_id(follow_up.id, index))
        })?;
        let asked = RefundRequest {
            follow_up,
            first_leg,
            portion,
        };
        Box::pin(self.book_refunds(request, plan, asked)).await
    }

    /// The day of each original's refund, if the request has a date. The reversal of a closing entry is a closing entry too.
    async fn days_of_refunds(
        &self,
        request: Request<'_>,
        plan: &RefundPlan,
        follow_up: &FollowUp,
    ) -> Result<HashMap<TransferId, AccountingDay>, AuthError> {
        let ids = Vec::from_iter(plan.originals.transfers.iter().map(|it| it.id));
        let records = self.transfer_records(request.deadline, &ids).await?;
        let originals = Vec::from_iter(records.iter().filter_map(TransferRecord::applied));
        let Some(date) = follow_up.accounting_date else {
            return match originals.iter().any(DatedTransfer::is_closing_entry) {
                true => Err(invalid_date(
                    "is needed, because only a dated reversal can undo a closing entry",
                )),
                false => Ok(HashMap::new()),
            };
        };
        let last_id = plan.last_posted().id;
        let last = *originals
            .iter()
            .find(|it| it.id == last_id)
            .ok_or_else(not_refundable)?;
        self.require_not_before(request, date, &last, plan.ids[0]).await?;
        let first = Transfer {
            id: plan.ids[0],
            ..Transfer::default()
        };
        let last_second = self
            .accounting_day(request, first, date, false)
            .await?
            .last_second();
        let days = originals
            .iter()
            .map(|it| (it.id, AccountingDay::new(last_second, it.is_closing_entry())));
        Ok(days.collect())
    }

    async fn book_refunds(
        &self,
        request: Request<'_>,
        plan: RefundPlan,
        asked: RefundRequest<'_>,
    ) -> Result<TransactionResult, AuthError> {
        let follow_up = asked.follow_up;
        let days = Box::pin(self.days_of_refunds(request, &plan, follow_up)).await?;
        let build = |transfers: Vec<Transfer>| -> Result<Payments, AuthError> {
            let mut events = self.build_transaction(plan.transaction, transfers, &follow_up.text)?;
            events.set_days(|_, refund| days.get(&TransferId(refund.user_data_128)).copied());
            Ok(events)
        };
        let mut key = follow_up.key(request, KeyScope::Refund);
        // Once the last hold is settled, a payment no longer shows that the first attempt found one open.
        let mut fingerprint = None;
        if key.is_some() && plan.originals.transfers.iter().any(|it| it.pending_id.0 != 0) {
            let options = (0, days.values().next().map_or(0, |it| it.last_second()));
            fingerprint = Some(self.fingerprint(follow_up, asked.first_leg, asked.portion, options)?);
        }
        if let Some(key) = key.as_mut().filter(|_| plan.originals.is_captured_in_parts) {
            key.marked_request = fingerprint.take();
        } else if let Some(key) = key.as_mut().filter(|_| plan.depends_on_history()) {
            key.marked_request = Some(Box::new(Write::Transfers(build(plan.as_requested())?)));
        }
        loop {
            let history = self.refund_history(request, &plan).await?;
            let transfers = plan.transfers(&history.records, &history.own);
            let mut events = build(transfers.clone())?;
            if history.own[0].is_unused() {
                events.unused_ids.extend(spare_ids(&history.own, transfers.len()));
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
            let is_outdated =
                plan.depends_on_history() && plan.transfers(&history.records, &history.own) != transfers;
            let result = match result {
                Err(AuthError::Submit(SubmitError::RefundRefused(_))) if is_outdated => continue,
                // The other reasons are final, but a further capture can still make this refund fit.
                Err(AuthError::Submit(SubmitError::RefundRefused(_))) if plan.originals.has_open_hold => {
                    return Err(not_refundable());
                }
                result => result?,
            };
            let codes = Vec::from_iter(result.results.replies.iter().map(|reply| reply.result));
            let outcome = refund_outcome(&history.records, &transfers, &codes);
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
        let own = self.own_ids(request, &plan.ids).await?;
        let read = self
            .node
            .refund_records(plan.originals.transfers.iter().map(|it| it.id).collect());
        let records = self.await_read(request.deadline, read).await?;
        Ok(RefundHistory { records, own })
    }

    /// A refund of a transfer and one of a transaction give the same id to different transfers. Returns the first id that
    /// the other kind would use, if that is still unused.
    ///
    /// # Errors
    /// [`AuthError::FollowUpIdUsed`] if a refund has used it, or waits for approval under it.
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
            return Err(AuthError::FollowUpIdUsed);
        }
        match self.transfer_records(request.deadline, &[id]).await?.pop() {
            Some(TransferRecord::Unused) => Ok(Some(id)),
            Some(TransferRecord::Applied(other, ..)) => match self.reads.is_refund(request, &other).await? {
                true => Err(AuthError::FollowUpIdUsed),
                false => Ok(None),
            },
            _ => Ok(None),
        }
    }
}
