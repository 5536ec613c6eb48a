//! What captures, voids and refunds share: each acts on earlier transfers, under an id of its own.

use super::RequestKey;
use super::idempotency::KeyScope;
use crate::action::LOOKUP_TRANSFERS;
use crate::{AuthError, Gateway, PaymentText, Request};
use ledger::Transfer;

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

/// The same caller's request to look up transfers.
pub(super) fn as_lookup(request: Request<'_>) -> Request<'_> {
    Request {
        action: &LOOKUP_TRANSFERS,
        ..request
    }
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
