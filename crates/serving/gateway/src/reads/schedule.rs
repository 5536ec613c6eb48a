//! The schedule, and the states of transfer ids.

use crate::reads::read_filter::{InspectedTransfer, ReadFilter};
use crate::writes::cancelled_payments::companion_id;
use crate::{AuthError, Filtered, Reads, Request};
use boxed_async::boxed;
use evidence::record::SubjectKind;
use ledger::{AccountId, DatedTransfer, EVENTS_PER_REQUEST_MAX, TimestampNs, TransferFlags, TransferId};
use node::{ScheduledQuery, ScheduledTransferView, TransferRecord, TransferState};

/// One page of the schedule.
#[derive(Debug)]
pub struct SchedulePage {
    pub items: Vec<VisibleScheduledTransfer>,
    /// The due time and id of the last item, if the caller may read more.
    pub next: Option<(TimestampNs, TransferId)>,
    /// Whether the caller's policies can hide scheduled transfers.
    pub is_restricted: bool,
}

/// A scheduled transfer that the caller may read.
#[derive(Debug)]
#[non_exhaustive]
pub struct VisibleScheduledTransfer {
    pub scheduled: ScheduledTransferView,
    /// The user who scheduled it. `None` for an anonymous client.
    pub author: Option<String>,
}

impl Reads {
    /// Shows each marker to a caller who can see the state of the cancelled payment, which the marker names.
    pub(crate) async fn show_cancellation_markers(
        &self,
        request: Request<'_>,
        filter: &ReadFilter,
        inspected: &mut [InspectedTransfer],
    ) -> Result<(), AuthError> {
        let (mut positions, mut payment_ids) = (Vec::new(), Vec::new());
        for (position, item) in inspected.iter().enumerate() {
            if let (TransferRecord::Failed { .. }, Some(marker)) = (item.record, item.transfer)
                && marker.debit_account_id.0 == marker.id.0
                && marker.credit_account_id.0 == companion_id(marker.id)
                && marker.ledger.0 == u32::MAX
            {
                positions.push(position);
                payment_ids.push(TransferId(marker.user_data_128));
            }
        }
        if positions.is_empty() {
            return Ok(());
        }
        let cancelled = self
            .inspect_transfers(request.deadline, filter, &payment_ids)
            .await?;
        for (position, payment) in positions.into_iter().zip(cancelled) {
            inspected[position].is_shown |= matches!(payment.record, TransferRecord::Failed { .. })
                && (payment.is_shown || payment.transfer.is_none());
        }
        Ok(())
    }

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
        let scheduled: Vec<DatedTransfer> = stored
            .filter(|transfer| transfer.flags.contains(TransferFlags::SCHEDULED))
            .map(|transfer| DatedTransfer::new(transfer, None))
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
            let transfers = Vec::from_iter(page.items.iter().map(|it| DatedTransfer::new(it.transfer, None)));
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
}
