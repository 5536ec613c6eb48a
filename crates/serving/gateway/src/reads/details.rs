//! What happened to a transfer after it was applied: how a hold was resolved, and what was refunded.

use crate::reads::payment_ids::main_leg;
use crate::reads::read_filter::ReadFilter;
use crate::{AuthError, Filtered, Reads, Request, VisibleTransfer};
use boxed_async::boxed;
use ledger::{Amount, TransferFlags, TransferId};
use node::ReadError;
use payment_view::Completeness;

/// The details list at most this many refunds.
const LISTED_REFUNDS_MAX: usize = 1_000;

/// A transfer, and what happened to it.
#[derive(Debug)]
pub struct TransferDetails {
    pub transfer: VisibleTransfer,
    /// `None` unless the transfer is a hold. Also `None` if the caller may not read what resolved it.
    pub hold: Option<HoldState>,
    /// The hold that continues this one, if the caller may read it.
    pub renewal: Option<Box<VisibleTransfer>>,
    /// `None` unless the transfer can have refunds.
    pub refunds: Option<RefundState>,
    /// The readable transfers of its linked chain, if there are several. Only [`Gateway::transfer_details`] lists them.
    pub leg_ids: Vec<TransferId>,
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
    pub transfers: Vec<VisibleTransfer>,
}

impl Reads {
    /// Looks up an applied transfer with its details.
    #[boxed]
    pub async fn transfer_details(
        &self,
        request: Request<'_>,
        id: TransferId,
    ) -> Result<Option<Filtered<TransferDetails>>, AuthError> {
        let rows = self.rows_named_by(request, id).await?;
        let filter = self.read_filter(request, None)?;
        if let Some(refund) = self.undivided_refund(request, &filter, id, &rows).await? {
            return Ok(Some(Filtered(refund)));
        }
        let Some(row) = main_leg(rows) else {
            return Ok(None);
        };
        let id = row.transfer.id;
        let Some(mut details) = self
            .details_of(request, &filter, vec![row], Completeness::BestEffort)
            .await?
            .pop()
        else {
            return Ok(None);
        };
        let mut ids = match self.await_read(request.deadline, self.node.chain(id)).await {
            // During an update, the home shard may not know this call yet. The facts are then marked as incomplete.
            Err(AuthError::Read(ReadError::ShardUnavailable(_)))
                if details.transfer.facts.as_ref().is_some_and(|it| it.is_incomplete) =>
            {
                Vec::new()
            }
            ids => ids?,
        };
        if ids.len() > 1 && !filter.shows_all_records() {
            let legs = self.visible_transfers(request, &filter, ids).await?;
            ids = legs.iter().map(|it| it.transfer.id).collect();
        }
        if ids.len() > 1 {
            details.leg_ids = ids;
        }
        Ok(Some(Filtered(details)))
    }

    /// The details of rows that have one home shard.
    pub(crate) async fn details_of(
        &self,
        request: Request<'_>,
        filter: &ReadFilter,
        mut rows: Vec<VisibleTransfer>,
        completeness: Completeness,
    ) -> Result<Vec<TransferDetails>, AuthError> {
        self.add_payment_facts(request, &[filter], &mut rows, completeness)
            .await?;
        let originals: Vec<TransferId> = rows
            .iter()
            .filter(|it| !it.is_expiry)
            .flat_map(|it| [it.transfer.id, TransferId(it.transfer.user_data_128)])
            .collect();
        let records = match originals.is_empty() {
            true => Default::default(),
            false => {
                self.await_read(request.deadline, self.node.refund_records(originals))
                    .await?
            }
        };
        let mut details = Vec::with_capacity(rows.len());
        for mut visible in rows {
            let (transfer, is_applied) = (visible.transfer, !visible.is_expiry);
            let hold = match is_applied && transfer.flags.contains(TransferFlags::PENDING) {
                true => self.hold_state(request, filter, transfer.id).await?,
                false => None,
            };
            let renewal = match &hold {
                Some(HoldState::Resolved(resolution)) => {
                    let read = self.node.renewal_after(&resolution.transfer);
                    let rows = Vec::from_iter(self.await_read(request.deadline, read).await?);
                    self.filter_rows(request.deadline, filter, rows)
                        .await?
                        .pop()
                        .flatten()
                        .map(Box::new)
                }
                _ => None,
            };
            let refund_of = records.original_of(&transfer);
            visible.facts.get_or_insert_default().refund_of = refund_of;
            let refunds = match is_applied && records::is_refundable(&transfer) && refund_of.is_none() {
                true => Some(self.refund_state(request, filter, &records, transfer.id).await?),
                false => None,
            };
            details.push(TransferDetails {
                transfer: visible,
                hold,
                renewal,
                refunds,
                leg_ids: Vec::new(),
            });
        }
        Ok(details)
    }

    async fn hold_state(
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

    pub(crate) async fn refund_state(
        &self,
        request: Request<'_>,
        filter: &ReadFilter,
        records: &records::Records,
        id: TransferId,
    ) -> Result<RefundState, AuthError> {
        let ids: Vec<TransferId> = records.refund_ids(id).take(LISTED_REFUNDS_MAX).collect();
        let mut refunds = self.visible_transfers(request, filter, ids).await?;
        refunds.sort_unstable_by_key(|refund| refund.transfer.timestamp);
        let total = match filter.shows_all_records() {
            true => records.refunded(id),
            false => Amount(refunds.iter().map(|refund| refund.transfer.amount.0).sum()),
        };
        Ok(RefundState {
            total,
            transfers: refunds,
        })
    }

    /// Whether a transfer that the caller has just submitted, or repeated unchanged, is still scheduled.
    #[boxed]
    pub async fn is_still_scheduled(&self, request: Request<'_>, id: TransferId) -> Result<bool, AuthError> {
        let read = self.node.lookup_scheduled(vec![id]);
        Ok(!self.await_read(request.deadline, read).await?.is_empty())
    }
}
