//! Captures, voids and adjusts held payments. Each request books one linked chain, which [`payment_rules::plan`] builds.

use crate::reads::payment_ids::Route;
use crate::writes::follow_up::as_lookup;
use crate::{
    AuthError, Filtered, FollowUp, HoldChange, HoldState, Payments, Portion, Request, RequestKey,
    TransactionResult, TransferResults, Write, Writes,
};
use boxed_async::boxed;
use ledger::{
    AccountingDay, Balances, CreateTransferResult, TimestampNs, TransactionOutcome, Transfer, TransferFlags,
    TransferId, TransferReply,
};
use node::SubmitError;
use payment_rules::{Chain, Leg, OwnId};

/// A request to change the holds of a payment.
struct HoldRequest<'a> {
    request: Request<'a>,
    /// The first holds.
    legs: Vec<Transfer>,
    change: &'a HoldChange,
    follow_up: &'a FollowUp,
    /// The ids that its chain can use.
    ids: Vec<TransferId>,
    /// The accounting day of a capture. It takes none from its hold, which may be much older.
    day: Option<AccountingDay>,
    now: TimestampNs,
}

impl HoldRequest<'_> {
    fn chain(&self, legs: &[Leg], ids: &[OwnId], proposed: &[Transfer]) -> Result<Chain, AuthError> {
        let request = payment_rules::HoldRequest {
            change: self.change,
            ids,
            proposed,
        };
        Ok(payment_rules::plan(legs, request, self.now)?)
    }
}

/// A chain to submit, and what it was planned from.
struct Attempt {
    chain: Chain,
    legs: Vec<Leg>,
    own: Vec<OwnId>,
}

impl Attempt {
    /// The legs that the chain has renewed, as it has left them. `replies` are those of its booking.
    fn renewed_legs(&self, replies: &[TransferReply]) -> Vec<Leg> {
        let (transfers, mut legs) = (&self.chain.transfers, self.legs.iter());
        let renewed = self.chain.renewals.iter().filter_map(|(index, mark)| {
            let mut leg = *legs.find(|it| it.first.id == mark.original)?;
            leg.resolve(&transfers[index - 1]);
            leg.renew(Transfer {
                timestamp: replies[*index].timestamp,
                ..transfers[*index]
            });
            Some(leg)
        });
        renewed.collect()
    }
}

impl Writes {
    /// Changes all holds of a transaction atomically. The new transfers form a transaction.
    #[boxed]
    pub async fn change_held_transaction(
        &self,
        request: Request<'_>,
        held: u128,
        change: &HoldChange,
        follow_up: &FollowUp,
    ) -> Result<TransactionResult, AuthError> {
        let legs = self
            .reads
            .holds_to_change(as_lookup(request), Route::Transaction, held, follow_up)
            .await?;
        self.change_holds(request, legs, change, follow_up).await
    }

    /// Like [`Self::change_held_transaction`], for one hold.
    #[boxed]
    pub async fn change_hold(
        &self,
        request: Request<'_>,
        hold: TransferId,
        change: &HoldChange,
        follow_up: &FollowUp,
    ) -> Result<TransactionResult, AuthError> {
        let legs = self
            .reads
            .holds_to_change(as_lookup(request), Route::Transfer, hold.0, follow_up)
            .await?;
        if matches!(change, HoldChange::Adjust { added: Some(_), .. })
            && legs.len() == 1
            && self
                .await_read(request.deadline, self.node.chain(legs[0].id))
                .await?
                .len()
                > 1
        {
            let detail = "cannot be added to one leg, because the controls judge the whole payment; adjust its transaction, or place a new hold if it has none";
            return Err(AuthError::invalid_field("/add_amount", detail));
        }
        self.require_no_transfer_with_id(request, follow_up.id).await?;
        self.change_holds(request, legs, change, follow_up).await
    }

    async fn change_holds(
        &self,
        request: Request<'_>,
        legs: Vec<Transfer>,
        change: &HoldChange,
        follow_up: &FollowUp,
    ) -> Result<TransactionResult, AuthError> {
        let ids = (0..)
            .take(change.id_count(legs.len()))
            .map(|index| TransferId(self.leg_id(follow_up.id, index)));
        let ids: Vec<TransferId> = ids.collect();
        let post = Transfer {
            id: TransferId(self.leg_id(follow_up.id, 0)),
            flags: TransferFlags::POST_PENDING_TRANSFER,
            ..Transfer::default()
        };
        let day = match follow_up.accounting_date {
            Some(date) => Some(self.accounting_day(request, post, date, false).await?),
            None => None,
        };
        let asked = HoldRequest {
            request,
            ids,
            day,
            legs,
            change,
            follow_up,
            now: self.node.now(),
        };
        let key = self.key_of_hold_request(&asked)?;
        let mut attempt = self.plan_hold_request(&asked).await?;
        loop {
            if let Some(refusal) = self.earlier_refusal(&asked, &attempt).await {
                return Ok(refusal);
            }
            self.authorize_new_totals(request, &attempt.chain.new_totals)
                .await?;
            let mut events = self.build_hold_chain(&asked, &attempt.chain)?;
            events.unused_ids.extend(attempt.chain.premises(&attempt.own));
            let result = match Box::pin(self.create_chain(request, events, key.as_ref(), false)).await {
                Err(AuthError::Submit(SubmitError::PreconditionFailed)) => None,
                Ok(result) if matches!(result.outcome, TransactionOutcome::Refused { .. }) => Some(result),
                Ok(result) if result.outcome == TransactionOutcome::Committed => {
                    let renewed = attempt.renewed_legs(&result.results.replies);
                    self.reads.hold_bookmarks.remember(&renewed);
                    return Ok(result);
                }
                result => return result,
            };
            // Another request may have changed the holds since they were read.
            match (self.plan_hold_request(&asked).await, result) {
                (Ok(current), Some(refusal)) if current.chain == attempt.chain => return Ok(refusal),
                (Err(AuthError::Invalid { .. }), Some(refusal)) => return Ok(refusal),
                (Err(_), Some(_)) => return Err(AuthError::ResponseLost),
                (planned, _) => attempt = planned?,
            }
        }
    }

    /// The result of an earlier attempt that has used up one of the ids, if the chain must not be submitted.
    async fn earlier_refusal(&self, asked: &HoldRequest<'_>, attempt: &Attempt) -> Option<TransactionResult> {
        let (id, reason) = attempt.chain.earlier_failure(&attempt.own)?;
        let result = CreateTransferResult::IdAlreadyFailed;
        let reply = TransferReply {
            result,
            timestamp: TimestampNs(0),
            debit: Balances::default(),
            credit: Balances::default(),
            reason,
        };
        let mut results = TransferResults::unrestricted(vec![reply], false);
        self.reads
            .add_refusing_controls(asked.request.deadline, &[id], &mut results)
            .await;
        Some(TransactionResult {
            transfers: attempt.chain.transfers[..1].to_vec(),
            outcome: TransactionOutcome::Refused { index: 0, result },
            results: Filtered(results),
        })
    }

    /// A repeat gets the chain of its first attempt.
    async fn plan_hold_request(&self, asked: &HoldRequest<'_>) -> Result<Attempt, AuthError> {
        let deadline = asked.request.deadline;
        // In this order, the legs include whatever the ids show.
        let own = self.own_ids(asked.request, &asked.ids).await?;
        let booked_at = payment_rules::booked_at(&own);
        let legs = match booked_at {
            Some(time) => self.reads.legs_before(deadline, &asked.legs, time).await?,
            None => self.reads.current_legs(deadline, &asked.legs).await?,
        };
        let proposed = match booked_at.is_some() || asked.change.is_final() {
            true => Vec::new(),
            false => self.transfers_proposed_earlier(asked),
        };
        let chain = asked.chain(&legs, &own, &proposed)?;
        Ok(Attempt { chain, legs, own })
    }

    /// What the caller has already proposed under this id. A retry must be the same request, although time has passed.
    fn transfers_proposed_earlier(&self, asked: &HoldRequest<'_>) -> Vec<Transfer> {
        let (controls, maker) = (self.node.controls(), asked.request.caller.actor_id().0);
        let mut own = controls.proposals().filter(|it| u128::from(it.maker) == maker);
        let found = own.rfind(|it| {
            it.stored_transfers()
                .first()
                .is_some_and(|first| first.id == asked.ids[0])
        });
        found.map(|it| it.stored_transfers().to_vec()).unwrap_or_default()
    }

    fn build_hold_chain(&self, asked: &HoldRequest<'_>, chain: &Chain) -> Result<Payments, AuthError> {
        let FollowUp { id, text, .. } = asked.follow_up;
        let mut events = self.build_transaction(Some(*id), chain.transfers.clone(), text)?;
        for (index, mark) in &chain.renewals {
            // Every leg has the transaction's id, and so an entry.
            let entry = &mut events.stored.metadata[*index];
            let mut envelope = entry.envelope();
            envelope.renewal = Some(*mark);
            entry.sealed = envelope.encode();
        }
        if asked.day.is_some() {
            // A void has it too, because a retry is recognized by the chain's first transfer.
            events.set_days(|_, it| asked.day.filter(|_| !it.flags.contains(TransferFlags::PENDING)));
        }
        Ok(events)
    }

    /// The markers of a key must not depend on what else has happened to the payment.
    fn key_of_hold_request(&self, asked: &HoldRequest<'_>) -> Result<Option<RequestKey>, AuthError> {
        let (kind, seconds) = match asked.change {
            HoldChange::Adjust { timeout, .. } => (u64::from(timeout.is_some()), *timeout),
            change => (
                u64::from(change.is_final()),
                asked.day.map(AccountingDay::last_second),
            ),
        };
        let Some(mut key) = asked.follow_up.key(asked.request, asked.change.into()) else {
            return Ok(None);
        };
        // Earlier releases marked a capture or a void by its chain, for holds that nothing else had touched.
        let untouched = Vec::from_iter(asked.legs.iter().copied().map(Leg::new));
        let unused = Vec::from_iter(asked.ids.iter().copied().map(OwnId::unused));
        let marked = match asked
            .change
            .is_final()
            .then(|| asked.chain(&untouched, &unused, &[]))
        {
            Some(Ok(chain)) => Box::new(Write::Transfers(self.build_hold_chain(asked, &chain)?)),
            _ => {
                let portion = asked.change.portion().unwrap_or(&Portion::All);
                self.fingerprint(
                    asked.follow_up,
                    asked.legs[0].id,
                    portion,
                    (kind, seconds.unwrap_or(0)),
                )?
            }
        };
        key.marked_request = Some(marked);
        Ok(Some(key))
    }

    /// Policies judge an increased payment as if all of it were held at once.
    async fn authorize_new_totals(&self, request: Request<'_>, totals: &[Transfer]) -> Result<(), AuthError> {
        if totals.is_empty() {
            return Ok(());
        }
        let permissions =
            self.authorizer
                .permissions(&self.node.access(), request.caller, request.action, None)?;
        let decision =
            Box::pin(self.authorize_transfer_effects(request.deadline, &permissions, totals, &[])).await?;
        decision
            .is_allowed
            .then_some(())
            .ok_or(AuthError::NotAllowed(request.action.name))
    }

    /// The state of a hold that the caller has just repeated unchanged. It is open while a renewal is, and posted once any
    /// part is. `None` if it was resolved by something that the caller may not read.
    #[boxed]
    pub async fn repeated_hold_state(
        &self,
        request: Request<'_>,
        hold: &Transfer,
    ) -> Result<Option<HoldState>, AuthError> {
        let filter = self.reads.write_result_filter(request.caller);
        let state = async {
            let history = self
                .reads
                .hold_histories(request.deadline, std::slice::from_ref(hold))
                .await?
                .remove(0);
            let Some(last) = history.resolutions.last().filter(|_| !history.leg.is_open()) else {
                return Ok(Some(HoldState::Open));
            };
            let outcome = history.posts().next().unwrap_or(last).clone();
            let mut visible = self
                .reads
                .filter_rows(request.deadline, &filter, vec![outcome])
                .await?;
            Ok(visible.pop().flatten().map(Box::new).map(HoldState::Resolved))
        };
        // The hold exists, so a failed lookup must not report that nothing was done.
        state.await.map_err(|_: AuthError| AuthError::ResponseLost)
    }
}
