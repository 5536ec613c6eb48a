//! What happened to a transfer after it was applied: how a hold was resolved, and what was refunded.

use super::read_filter::ReadFilter;
use super::{Filtered, VisibleTransfer};
use crate::{AuthError, Gateway, Request};
use ledger::{Amount, TransferFlags, TransferId};

/// The details list at most this many refunds.
const LISTED_REFUNDS_MAX: usize = 1_000;

/// A transfer, and what happened to it.
#[derive(Debug)]
pub struct TransferDetails {
    pub transfer: VisibleTransfer,
    /// `None` unless the transfer is a hold. Also `None` if the caller may not read what resolved it.
    pub hold: Option<HoldState>,
    /// `None` unless the transfer can have refunds.
    pub refunds: Option<RefundState>,
    /// The transfer that this one refunds.
    pub refund_of: Option<TransferId>,
}

#[derive(Debug)]
pub enum HoldState {
    Open,
    /// Holds the post, the void or the expiry.
    Resolved(Box<VisibleTransfer>),
}

/// The refunds of a transfer that the caller may read.
#[derive(Debug)]
pub struct RefundState {
    pub total: Amount,
    /// Oldest first.
    pub ids: Vec<TransferId>,
}

impl Gateway {
    /// Looks up an applied transfer with its details.
    pub async fn transfer_details(
        &self,
        request: Request<'_>,
        id: TransferId,
    ) -> Result<Option<Filtered<TransferDetails>>, AuthError> {
        let found = self.lookup_transfers(request, vec![id]).await?.into_inner();
        let Some(visible) = found.items.into_iter().next() else {
            return Ok(None);
        };
        let (filter, transfer) = (self.read_filter(request, None)?, visible.transfer);
        let hold = match transfer.flags.contains(TransferFlags::PENDING) {
            true => self.hold_state(request, &filter, id).await?,
            false => None,
        };
        let records = self
            .node
            .refund_records(vec![id, TransferId(transfer.user_data_128)]);
        let records = self.await_read(request.deadline, records).await?;
        let refund_of = records.original_of(&transfer);
        let refunds = match records::is_refundable(&transfer) && refund_of.is_none() {
            true => Some(self.refund_state(request, &filter, &records, id).await?),
            false => None,
        };
        Ok(Some(Filtered(TransferDetails {
            transfer: visible,
            hold,
            refunds,
            refund_of,
        })))
    }

    pub(super) async fn hold_state(
        &self,
        request: Request<'_>,
        filter: &ReadFilter,
        hold: TransferId,
    ) -> Result<Option<HoldState>, AuthError> {
        let read = self.node.hold_resolution(hold);
        let Some(resolution) = self.await_read(request.deadline, read).await? else {
            return Ok(Some(HoldState::Open));
        };
        let mut visible = self
            .filter_rows(request.deadline, filter, vec![resolution])
            .await?;
        Ok(visible.pop().flatten().map(Box::new).map(HoldState::Resolved))
    }

    async fn refund_state(
        &self,
        request: Request<'_>,
        filter: &ReadFilter,
        records: &records::Records,
        id: TransferId,
    ) -> Result<RefundState, AuthError> {
        let ids: Vec<TransferId> = records.refund_ids(id).take(LISTED_REFUNDS_MAX).collect();
        let mut refunds = match ids.is_empty() {
            true => Vec::new(),
            false => self.visible_transfers(request, filter, ids).await?,
        };
        refunds.sort_unstable_by_key(|refund| refund.transfer.timestamp);
        let total = match filter.shows_all_records() {
            true => records.refunded(id),
            false => Amount(refunds.iter().map(|refund| refund.transfer.amount.0).sum()),
        };
        let ids = refunds.iter().map(|refund| refund.transfer.id).collect();
        Ok(RefundState { total, ids })
    }

    /// Whether a transfer that the caller has just submitted, or repeated unchanged, is still scheduled.
    pub async fn is_still_scheduled(&self, request: Request<'_>, id: TransferId) -> Result<bool, AuthError> {
        let read = self.node.lookup_scheduled(vec![id]);
        Ok(!self.await_read(request.deadline, read).await?.is_empty())
    }
}
