//! Books a transaction, and recognizes a retry whose postings were split differently the first time.
//!
//! Such a retry is submitted again with the stored transfers. Their ids are used, so it books nothing, but its
//! permissions, text and idempotency key are checked like those of any retry.

use crate::action::CREATE_TRANSACTION;
use crate::{AuthError, Filtered, PaymentText, Preview, Request, RequestKey, TransactionResult, Writes};
use boxed_async::boxed;
use ledger::{TransactionOutcome, Transfer, TransferId};
use node::{SubmitError, TransferRecord};

impl Writes {
    /// Books or holds the linked transfers of the transaction `id`.
    #[boxed]
    pub async fn create_transaction(
        &self,
        request: Request<'_>,
        id: u128,
        legs: &[Transfer],
        text: &PaymentText,
        key: Option<&RequestKey>,
    ) -> Result<TransactionResult, AuthError> {
        // The lookup waits for the index, so it normally follows a refusal. With approval it comes first, because a
        // retry with an additional leg would become a proposal.
        if self.node.is_approval_enabled()
            && let Some(repeat) = Box::pin(self.repeat_as_stored(request, id, legs, text, key)).await?
        {
            return Ok(repeat);
        }
        let events = self.build_transaction(Some(id), legs.to_vec(), text)?;
        let result = self.create_chain(request, events, key, false).await;
        if is_refused(&result)
            && let Some(repeat) = Box::pin(self.repeat_as_stored(request, id, legs, text, key))
                .await
                .map_err(|_| AuthError::ResponseLost)?
        {
            return Ok(repeat);
        }
        result
    }

    /// `None` unless the request repeats a transaction that is stored with another split.
    async fn repeat_as_stored(
        &self,
        request: Request<'_>,
        id: u128,
        legs: &[Transfer],
        text: &PaymentText,
        key: Option<&RequestKey>,
    ) -> Result<Option<TransactionResult>, AuthError> {
        let Some(stored) = self.other_stored_split(request, id, legs, text).await? else {
            return Ok(None);
        };
        let events = self.build_transaction(Some(id), stored, text)?;
        let result = self.create_chain(request, events, key, false).await;
        (!is_refused(&result)).then_some(result).transpose()
    }

    /// Evaluates what [`Self::create_transaction`] would do.
    #[boxed]
    pub async fn preview_transaction(
        &self,
        request: Request<'_>,
        id: u128,
        legs: Vec<Transfer>,
        text: &PaymentText,
    ) -> Result<Filtered<Preview>, AuthError> {
        let stored = self.other_stored_split(request, id, &legs, text).await?;
        let chain = self.build_transaction(Some(id), stored.unwrap_or(legs), text)?;
        self.preview(request, &CREATE_TRANSACTION, chain).await
    }

    /// The stored transfers of the transaction as they were submitted, if they differ from `legs` only in how the
    /// postings were paired. They have not passed the read filter.
    async fn other_stored_split(
        &self,
        request: Request<'_>,
        id: u128,
        legs: &[Transfer],
        text: &PaymentText,
    ) -> Result<Option<Vec<Transfer>>, AuthError> {
        if legs.len() < 2 {
            return Ok(None);
        }
        // Each leg completes at most two postings, and no split has more legs than postings.
        let ids: Vec<TransferId> = (0..)
            .take(2 * legs.len())
            .map(|index| TransferId(self.leg_id(id, index)))
            .collect();
        let records = self.transfer_records(request.deadline, &ids).await?;
        // The legs of a dated request have no marker, and the ledger compares the days.
        let applied =
            records
                .iter()
                .map_while(TransferRecord::applied)
                .map(|leg| match text.accounting_day {
                    Some(_) => leg.without_marker().transfer,
                    None => leg.transfer,
                });
        Ok(payment_rules::other_split(legs, applied))
    }
}

/// Whether the request was refused for a reason that can depend on its split.
fn is_refused(result: &Result<TransactionResult, AuthError>) -> bool {
    match result {
        Ok(result) => matches!(result.outcome, TransactionOutcome::Refused { .. }),
        Err(error) => matches!(
            error,
            AuthError::NotAllowed(_) | AuthError::Submit(SubmitError::IdempotencyKeyConflict)
        ),
    }
}
