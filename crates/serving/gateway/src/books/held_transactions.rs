//! Captures and voids a held transaction. One linked chain resolves all of its holds, so it fails as a whole if any of
//! them has expired or was resolved.

use super::idempotency::KeyScope;
use super::portions::divide;
use super::{FollowUp, HoldState, Portion, TransactionResult};
use crate::{AuthError, Gateway, Request};
use boxed_async::boxed;
use ledger::{Amount, TimestampNs, Transfer, TransferFlags, TransferId};

impl Gateway {
    /// Posts a portion of the holds, and releases the rest. A list must cover every hold, and an amount of 0 voids one.
    #[boxed]
    pub async fn capture_transaction(
        &self,
        request: Request<'_>,
        held: u128,
        portion: &Portion,
        capture: &FollowUp,
    ) -> Result<TransactionResult, AuthError> {
        let mut holds = self.legs_to_follow_up(request, held).await?;
        if let Some(shares) = portion.shares(&holds)? {
            let held = Vec::from_iter(holds.iter().map(|it| Some(it.amount.0)));
            for (hold, amount) in holds.iter_mut().zip(divide(&shares, &held)) {
                hold.amount = Amount(amount.ok_or_else(|| portion.omission_of(hold))?);
            }
        }
        self.post_or_void_all(request, holds, capture).await
    }

    /// Releases every hold of a transaction.
    #[boxed]
    pub async fn void_transaction(
        &self,
        request: Request<'_>,
        held: u128,
        void: &FollowUp,
    ) -> Result<TransactionResult, AuthError> {
        let mut holds = self.legs_to_follow_up(request, held).await?;
        for hold in &mut holds {
            hold.amount = Amount(0);
        }
        self.post_or_void_all(request, holds, void).await
    }

    /// `legs` are the holds, each with the amount to post, or with 0 to void it.
    async fn post_or_void_all(
        &self,
        request: Request<'_>,
        mut legs: Vec<Transfer>,
        follow_up: &FollowUp,
    ) -> Result<TransactionResult, AuthError> {
        for (index, leg) in (0..).zip(&mut legs) {
            let kind = match leg.amount {
                Amount(0) => TransferFlags::VOID_PENDING_TRANSFER,
                _ => TransferFlags::POST_PENDING_TRANSFER,
            };
            *leg = Transfer {
                id: TransferId(self.leg_id(follow_up.id, index)),
                pending_id: leg.id,
                flags: kind | (leg.flags & TransferFlags::LINKED),
                timeout: 0,
                timestamp: TimestampNs(0),
                ..*leg
            };
        }
        let events = self.build_transaction(Some(follow_up.id), legs, &follow_up.text)?;
        let key = follow_up.key(request, KeyScope::CaptureOrVoid);
        self.create_chain(request, events, key.as_ref(), false).await
    }

    /// The state of a hold that the caller has just repeated unchanged. `None` if it was resolved by something that
    /// the caller may not read.
    #[boxed]
    pub async fn repeated_hold_state(
        &self,
        request: Request<'_>,
        hold: TransferId,
    ) -> Result<Option<HoldState>, AuthError> {
        let filter = self.write_result_filter(request.caller);
        let state = self.hold_state(request, &filter, hold).await;
        // The hold exists, so a failed lookup must not report that nothing was done.
        state.map_err(|_| AuthError::ResponseLost)
    }
}
