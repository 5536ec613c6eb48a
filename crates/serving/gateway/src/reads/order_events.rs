//! Describes the whole order after each request or expiry that has changed it.

use crate::reads::read_filter::ReadFilter;
use crate::{AuthError, Payment, PaymentSummary, Reads, Request, VisibleTransfer};
use api_types::payments::PaymentState;
use foldhash::HashMap;
use ledger::{TimestampNs, TransferFlags, TransferId};
use std::sync::Arc;

/// A transaction as it was at the time of an event.
#[derive(Debug)]
pub struct OrderUpdate {
    pub id: u128,
    /// Never empty. The first one has the transaction's text.
    pub legs: Arc<[VisibleTransfer]>,
    pub summary: PaymentSummary,
}

/// A payment that began as a transaction, all of whose legs the caller may read.
struct Order {
    id: u128,
    legs: Arc<[VisibleTransfer]>,
    payment: Payment,
}

impl Order {
    fn of(payment: Payment) -> Option<Self> {
        let legs: Arc<[VisibleTransfer]> = payment.legs.iter().map(|it| it.transfer.clone()).collect();
        Some(Self {
            id: legs[0].transaction_id?,
            legs,
            payment,
        })
    }
}

/// The orders that a page has read so far, by the timestamps of their rows. `None` stands for any other payment.
#[derive(Default)]
pub(crate) struct KnownOrders(HashMap<TimestampNs, Option<Arc<Order>>>);

impl Reads {
    /// The order that a row has changed, if the row completes that change.
    pub(crate) async fn order_update(
        &self,
        request: Request<'_>,
        filter: &ReadFilter,
        row: &VisibleTransfer,
        known: &mut KnownOrders,
    ) -> Result<Option<OrderUpdate>, AuthError> {
        let (transfer, time) = (&row.transfer, row.transfer.timestamp);
        let is_follow_up =
            transfer.pending_id.0 != 0 || row.facts.as_ref().is_some_and(|it| it.refund_of.is_some());
        let may_complete = match row.transaction_id {
            Some(_) => row.is_expiry || !transfer.flags.contains(TransferFlags::LINKED),
            None => is_follow_up,
        };
        if !may_complete {
            return Ok(None);
        }
        if !known.0.contains_key(&time) {
            let payment = match self.payment_of(request, filter, row).await {
                Err(AuthError::NotFound(_)) => return Ok(None),
                payment => payment?,
            };
            let times = Vec::from_iter(payment.transfers().map(|it| it.transfer.transfer.timestamp));
            let order = Order::of(payment).filter(|it| self.is_whole(it)).map(Arc::new);
            known
                .0
                .extend(times.into_iter().chain([time]).map(|at| (at, order.clone())));
        }
        let update = known.0[&time].as_ref().map(|order| OrderUpdate {
            id: order.id,
            legs: order.legs.clone(),
            summary: order.payment.summary_at(time),
        });
        // The legs of an order expire one after another.
        Ok(update.filter(|it| !row.is_expiry || it.summary.state != PaymentState::Held))
    }

    fn is_whole(&self, Order { id, legs, .. }: &Order) -> bool {
        let has_every_leg = (0..)
            .zip(legs.iter())
            .all(|(index, it)| it.transfer.id == TransferId(self.leg_id(*id, index)));
        has_every_leg
            && legs
                .last()
                .is_some_and(|it| !it.transfer.flags.contains(TransferFlags::LINKED))
    }
}
