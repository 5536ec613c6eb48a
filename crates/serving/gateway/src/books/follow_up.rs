//! What captures, voids and refunds share: each acts on earlier transfers, under an id of its own.

use super::RequestKey;
use super::idempotency::KeyScope;
use crate::action::LOOKUP_TRANSFERS;
use crate::{AuthError, Gateway, PaymentText, Request};
use ledger::{Amount, Transfer, TransferId};
use std::collections::HashMap;

/// A request for a capture, a void, a refund or a reversal.
#[derive(Debug)]
pub struct FollowUp {
    /// The id of the new transfer or transaction.
    pub id: u128,
    pub text: PaymentText,
    /// Only a reversal has one.
    pub accounting_date: Option<jiff::civil::Date>,
    /// The value of the `Idempotency-Key` header.
    pub idempotency_key: Option<Vec<u8>>,
}

impl FollowUp {
    pub(super) fn key(&self, request: Request<'_>, scope: KeyScope) -> Option<RequestKey> {
        Some(RequestKey::scoped(
            request,
            scope,
            self.idempotency_key.as_deref()?,
        ))
    }
}

/// How much of one transfer of a transaction to capture or refund.
#[derive(Clone, Copy, Debug)]
pub struct LegAmount {
    pub transfer_id: TransferId,
    pub amount: Amount,
}

/// The same caller's request to look up transfers.
pub(super) fn as_lookup(request: Request<'_>) -> Request<'_> {
    Request {
        action: &LOOKUP_TRANSFERS,
        ..request
    }
}

/// The listed amount of each leg. A post can also be named by the id of its hold.
pub(super) fn amounts_by_leg(
    legs: &[Transfer],
    listed: &[LegAmount],
) -> Result<Vec<Option<Amount>>, AuthError> {
    let mut positions = HashMap::new();
    for (position, leg) in legs.iter().enumerate() {
        positions.extend([(leg.id, position), (leg.pending_id, position)]);
    }
    positions.remove(&TransferId(0));
    let mut amounts = vec![None; legs.len()];
    for (index, entry) in listed.iter().enumerate() {
        let invalid =
            |detail: &str| AuthError::invalid_field(format!("/transfers/{index}/transfer_id"), detail);
        let Some(&position) = positions.get(&entry.transfer_id) else {
            return Err(invalid("is not a transfer of this transaction"));
        };
        if amounts[position].replace(entry.amount).is_some() {
            return Err(invalid("is given twice"));
        }
    }
    if listed.iter().all(|entry| entry.amount.0 == 0) {
        return Err(AuthError::invalid_field(
            "/transfers",
            "must have at least one amount above 0",
        ));
    }
    Ok(amounts)
}

impl Gateway {
    /// The transfers of the transaction that a request acts on. The caller must be able to read all of them.
    pub(super) async fn legs_to_follow_up(
        &self,
        request: Request<'_>,
        transaction: u128,
    ) -> Result<Vec<Transfer>, AuthError> {
        let legs = self.transaction(as_lookup(request), transaction).await?;
        Ok(legs.iter().map(|leg| leg.transfer).collect())
    }
}
