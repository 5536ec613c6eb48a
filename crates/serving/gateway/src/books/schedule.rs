//! The schedule, the states of transfer ids, and cancellation.

use super::Filtered;
use super::accounts::transfer_event;
use super::read_filter::InspectedTransfer;
use crate::gateway::unexpected_reply;
use crate::{AuthError, Gateway, Request};
use boxed_async::boxed;
use evidence::record::SubjectKind;
use ledger::{
    AccountId, CancelTransferResult, EVENTS_PER_REQUEST_MAX, TimestampNs, Transfer, TransferFlags, TransferId,
};
use node::{
    Preconditions, Reply, RequestBody, ScheduledQuery, ScheduledTransferView, TransferRecord, TransferState,
};

/// A scheduled transfer that the caller may read.
#[derive(Debug)]
#[non_exhaustive]
pub struct VisibleScheduledTransfer {
    pub scheduled: ScheduledTransferView,
    /// The user who scheduled it. `None` for an anonymous client.
    pub author: Option<String>,
}

/// One page of the schedule.
#[derive(Debug)]
pub struct SchedulePage {
    pub items: Vec<VisibleScheduledTransfer>,
    /// The due time and id of the last item, if the caller may read more.
    pub next: Option<(TimestampNs, TransferId)>,
    /// Whether the caller's policies can hide scheduled transfers.
    pub is_restricted: bool,
}

impl Gateway {
    /// The state of each id. The id of a hidden transfer is reported as unused.
    #[boxed]
    pub async fn transfer_states(
        &self,
        request: Request<'_>,
        ids: &[TransferId],
    ) -> Result<Filtered<Vec<TransferState>>, AuthError> {
        let filter = self.read_filter(request, None)?;
        request.note(SubjectKind::Transfer, ids.iter().map(|id| id.0));
        let states: Vec<TransferState> = if filter.shows_all_records() {
            let records = self.transfer_records(request.deadline, ids).await?;
            records.iter().map(TransferRecord::state).collect()
        } else {
            let mut inspected = self.inspect_transfers(request.deadline, &filter, ids).await?;
            Box::pin(self.show_cancellation_markers(request, &filter, &mut inspected)).await?;
            let visible_state = |inspected: &InspectedTransfer| match (inspected.record, inspected.transfer) {
                (record, _) if inspected.is_shown => record.state(),
                // The transfer may be the caller's own, so they learn that the id is used, but nothing more.
                (TransferRecord::Failed { .. }, None) => TransferState::Failed {
                    reason: None,
                    refused_by: None,
                },
                _ => TransferState::Unused,
            };
            inspected.iter().map(visible_state).collect()
        };
        let found = states.iter().filter(|state| **state != TransferState::Unused);
        self.abuse.record_lookup(request.caller, ids.len(), found.count());
        Ok(Filtered(states))
    }

    /// For ids that a lookup did not find: the readable ones that were scheduled at that time, with their due
    /// times. A transfer that has been applied since is returned with the time at which it was applied.
    #[boxed]
    pub async fn due_times(
        &self,
        request: Request<'_>,
        ids: &[TransferId],
    ) -> Result<Filtered<Vec<(TransferId, TimestampNs)>>, AuthError> {
        if ids.is_empty() {
            return Ok(Filtered(Vec::new()));
        }
        let filter = self.read_filter(request, None)?;
        let records = self.transfer_records(request.deadline, ids).await?;
        let stored = records.iter().filter_map(TransferRecord::transfer).copied();
        let scheduled: Vec<Transfer> = stored
            .filter(|transfer| transfer.flags.contains(TransferFlags::SCHEDULED))
            .collect();
        let visibility = self.shows_attempts(request.deadline, &filter, &scheduled).await?;
        let visible = scheduled.iter().zip(visibility).filter(|(_, is_shown)| *is_shown);
        Ok(Filtered(
            visible
                .map(|(transfer, _)| (transfer.id, transfer.timestamp))
                .collect(),
        ))
    }

    /// Scheduled transfers, earliest due first.
    #[boxed]
    pub async fn scheduled_transfers(
        &self,
        request: Request<'_>,
        query: ScheduledQuery,
    ) -> Result<Filtered<SchedulePage>, AuthError> {
        let (filter, deadline) = (self.read_filter(request, None)?, request.deadline);
        request.note(SubjectKind::Account, Some(query.account.0).filter(|id| *id != 0));
        let is_restricted = !filter.shows_all_records();
        let mut scan = ScheduledQuery {
            limit: if is_restricted {
                EVENTS_PER_REQUEST_MAX
            } else {
                query.limit
            },
            ..query
        };
        let mut items: Vec<ScheduledTransferView> = Vec::new();
        let mut has_more = !is_restricted
            || query.account == AccountId(0)
            || self.shows_account(deadline, &filter, query.account).await?;
        while has_more && items.len() < query.limit + usize::from(is_restricted) {
            let page = self
                .await_read(deadline, self.node.scheduled_transfers(scan))
                .await?;
            let transfers: Vec<Transfer> = page.items.iter().map(|scheduled| scheduled.transfer).collect();
            let visibility = self.shows_attempts(deadline, &filter, &transfers).await?;
            items.extend(
                page.items
                    .into_iter()
                    .zip(visibility)
                    .filter_map(|(scheduled, is_shown)| is_shown.then_some(scheduled)),
            );
            (scan.after, has_more) = (page.next_cursor, page.next_cursor.is_some());
        }
        has_more |= items.len() > query.limit;
        items.truncate(query.limit);
        request.note_unapplied(items.iter().map(|it| &it.transfer));
        let next = items
            .last()
            .filter(|_| has_more)
            .map(|last| (last.transfer.timestamp, last.transfer.id));
        let accepted_times = items.iter().map(|it| (it.transfer.id, it.accepted_at)).collect();
        let authors = self
            .await_read(deadline, self.node.schedule_authors(accepted_times))
            .await?;
        let access = self.node.access();
        let items = items
            .into_iter()
            .zip(authors)
            .map(|(scheduled, author)| VisibleScheduledTransfer {
                scheduled,
                author: access.actor(author).map(|author| author.name.clone()),
            });
        Ok(Filtered(SchedulePage {
            items: items.collect(),
            next,
            is_restricted,
        }))
    }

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
                .inspect_transfers(deadline, &self.write_result_filter(caller), &ids)
                .await?;
            let transfers: Vec<Transfer> = inspected
                .iter()
                .map(|it| it.transfer.unwrap_or_default())
                .collect();
            let transfer_accounts = self.transfer_accounts(deadline, &transfers).await?;
            for (index, (id, inspected)) in ids.iter_mut().zip(inspected).enumerate() {
                let is_allowed = match (inspected.record, &inspected.transfer) {
                    (_, Some(transfer)) => {
                        permissions.allows(&transfer_event(transfer, transfer_accounts.for_transfer(index)))
                    }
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
