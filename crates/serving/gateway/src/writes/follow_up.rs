//! What captures, voids, adjustments and refunds share: each acts on earlier transfers, under an id of its own.

use crate::action::LOOKUP_TRANSFERS;
use crate::writes::idempotency::KeyScope;
use crate::{AuthError, PaymentText, Portion, Request, RequestKey, Write, Writes};
use boxed_async::boxed;
use ledger::{Transfer, TransferId};
use node::{SubmitError, TransferRecord};
use payment_rules::{HoldChange, IdUsage, OwnId, Refusal};
use records::RefundRefusal;

/// A request for a capture, a void, an adjustment, a refund or a reversal.
#[derive(Debug)]
pub struct FollowUp {
    /// The id of the new transfer or transaction.
    pub id: u128,
    pub text: PaymentText,
    /// Only a capture or a reversal has one.
    pub accounting_date: Option<jiff::civil::Date>,
    /// The value of the `Idempotency-Key` header.
    pub idempotency_key: Option<Vec<u8>>,
    /// Whether the caller has said that the id in the path means a transfer, even if another follow-up has it too.
    pub prefers_transfer: bool,
}

impl FollowUp {
    pub(crate) fn key(&self, request: Request<'_>, scope: KeyScope) -> Option<RequestKey> {
        Some(RequestKey::scoped(
            request,
            scope,
            self.idempotency_key.as_deref()?,
        ))
    }
}

impl From<Refusal> for AuthError {
    fn from(refusal: Refusal) -> Self {
        match refusal {
            Refusal::Invalid { pointer, detail } => Self::Invalid { pointer, detail },
            Refusal::NotRefundable => SubmitError::RefundRefused(RefundRefusal::NotRefundable).into(),
        }
    }
}

impl From<&HoldChange> for KeyScope {
    fn from(change: &HoldChange) -> Self {
        match change {
            HoldChange::Capture { .. } | HoldChange::Void => Self::CaptureOrVoid,
            HoldChange::Adjust { .. } => Self::Adjust,
        }
    }
}

/// The same caller's request to look up transfers.
pub(crate) fn as_lookup(request: Request<'_>) -> Request<'_> {
    Request {
        action: &LOOKUP_TRANSFERS,
        ..request
    }
}

impl Writes {
    /// What the ledger has under the ids that a request can use. It has not passed the read filter.
    pub(crate) async fn own_ids(
        &self,
        request: Request<'_>,
        ids: &[TransferId],
    ) -> Result<Vec<OwnId>, AuthError> {
        let records = self.transfer_records(request.deadline, ids).await?;
        let own = ids.iter().zip(records).map(|(id, record)| OwnId {
            id: *id,
            usage: match record {
                TransferRecord::Unused => IdUsage::Unused,
                TransferRecord::Scheduled(transfer) | TransferRecord::Applied(transfer, ..) => {
                    IdUsage::Stored(transfer)
                }
                TransferRecord::Failed { reason, .. } => IdUsage::Failed(reason),
            },
        });
        Ok(own.collect())
    }

    /// Guards a follow-up that is requested on a transfer's route, but booked as a transaction. That route looks for a
    /// transfer first, so the follow-up's id would name another payment. A retry passes.
    ///
    /// Every used id gets the same error, which therefore tells nothing else about a hidden transfer.
    #[boxed]
    pub(crate) async fn require_no_transfer_with_id(
        &self,
        request: Request<'_>,
        id: u128,
    ) -> Result<(), AuthError> {
        let ids = [id, self.leg_id(id, 0)].map(TransferId);
        let records = self.transfer_records(request.deadline, &ids).await?;
        if records[0] != TransferRecord::Unused && records[1] == TransferRecord::Unused {
            return Err(AuthError::FollowUpIdUsed);
        }
        Ok(())
    }

    /// Transfers that describe only what a request says, for the markers of its idempotency key. They are never booked.
    /// `options` encodes its other fields.
    pub(crate) fn fingerprint(
        &self,
        follow_up: &FollowUp,
        original: TransferId,
        portion: &Portion,
        options: (u64, u32),
    ) -> Result<Box<Write>, AuthError> {
        let transfers = (0..).zip(portion.as_transfers()).map(|(index, item)| Transfer {
            id: TransferId(self.leg_id(follow_up.id, index)),
            user_data_128: original.0,
            user_data_64: options.0,
            user_data_32: options.1,
            ..item
        });
        let events = self.build_transaction(Some(follow_up.id), transfers.collect(), &follow_up.text)?;
        Ok(Box::new(Write::Transfers(events)))
    }
}
