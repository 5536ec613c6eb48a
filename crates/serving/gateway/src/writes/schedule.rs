//! Cancels scheduled transfers.

use crate::accounts::transfer_event;
use crate::controls::rules_activation::unexpected_reply;
use crate::{AuthError, Filtered, Request, Writes};
use boxed_async::boxed;
use evidence::record::SubjectKind;
use ledger::{CancelTransferResult, Transfer, TransferId};
use node::{Preconditions, Reply, RequestBody, TransferRecord};

impl Writes {
    /// Cancels scheduled transfers. Each cancellation is authorized as the transfer that it removes. A
    /// transfer that the caller may neither cancel nor read is reported as not found.
    #[boxed]
    pub async fn cancel_transfers(
        &self,
        request: Request<'_>,
        mut ids: Vec<TransferId>,
    ) -> Result<Filtered<Vec<CancelTransferResult>>, AuthError> {
        request.note(SubjectKind::Transfer, ids.iter().map(|id| id.0));
        let Request {
            action,
            caller,
            deadline,
        } = request;
        let permissions = self
            .authorizer
            .permissions(&self.node.access(), caller, action, None)?;
        self.require_not_waiting(request, &ids)?;
        if !permissions.is_all() {
            let inspected = self
                .reads
                .inspect_transfers(deadline, &self.reads.write_result_filter(caller), &ids)
                .await?;
            let transfers: Vec<Transfer> = inspected
                .iter()
                .map(|it| it.transfer.unwrap_or_default().transfer)
                .collect();
            let transfer_accounts = self.transfer_accounts(deadline, &transfers).await?;
            let now = self.node.now();
            for (index, (id, inspected)) in ids.iter_mut().zip(inspected).enumerate() {
                let is_allowed = match (inspected.record, &inspected.transfer) {
                    (_, Some(transfer)) => permissions.allows(&transfer_event(
                        transfer,
                        transfer_accounts.for_transfer(index),
                        now,
                    )),
                    (TransferRecord::Failed { .. }, None) => true,
                    (_, None) => false,
                };
                if !is_allowed && inspected.is_shown && inspected.transfer.is_some() {
                    return Err(AuthError::NotAllowed(action.name));
                }
                if !is_allowed {
                    // No transfer has id 0. Unused ids are replaced too, because someone else could schedule
                    // one meanwhile.
                    *id = TransferId(0);
                }
            }
        }
        if caller.audit_notes.is_some() {
            let records = self.transfer_records(deadline, &ids).await?;
            request.note_unapplied(records.iter().filter_map(TransferRecord::transfer));
        }
        Box::pin(self.mark_cancelled_payments(request, &ids)).await?;
        let mut ledgers = None;
        if self.distinguishes_ledgers(caller)? {
            let records = self.transfer_records(deadline, &ids).await?;
            ledgers = Some(
                records
                    .iter()
                    .map(|it| it.transfer().map(|it| it.ledger).unwrap_or_default())
                    .collect(),
            );
        }
        let pending = self.enqueue_in(
            ledgers,
            request,
            caller.actor_id(),
            RequestBody::CancelScheduled(ids),
            Preconditions::default(),
        )?;
        match self.await_reply(pending, deadline).await? {
            Reply::Cancelled(results) => Ok(Filtered(results)),
            other => Err(unexpected_reply(&other)),
        }
    }
}
