//! Describes the whole order after each request or expiry that has changed it.

use crate::accounts::TransferAccounts;
use crate::reads::hold_bookmarks::Trail;
use crate::reads::payments::{RefundAmounts, Step};
use crate::reads::read_filter::ReadFilter;
use crate::{AuthError, PaymentSummary, Reads, Request, VisibleTransfer};
use api_types::payments::PaymentState;
use boxed_async::boxed;
use foldhash::HashMap;
use ledger::{DatedTransfer, RowKind, TimestampNs, TransferFlags, TransferId};
use payment_view::Completeness;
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
    steps: Vec<Step>,
}

/// The steps of a leg, up to the first row that is hidden. They have no refunds yet.
fn steps_of(trail: &Trail, is_shown: impl Fn(&DatedTransfer) -> bool) -> Vec<Step> {
    let ending = trail
        .ending
        .iter()
        .map(|it| (it.row.dated(), it.row.kind == RowKind::Expired));
    let rows = trail.rows.iter().map(|it| (*it, false)).chain(ending);
    let mut steps: Vec<Step> = Vec::new();
    for (DatedTransfer { transfer, .. }, is_expiry) in rows.take_while(|(it, _)| is_shown(it)) {
        if let Some(hold) = steps
            .last_mut()
            .filter(|it| it.transfer.id == transfer.pending_id)
        {
            hold.resolved_at = Some(transfer.timestamp);
        }
        steps.push(Step {
            transfer,
            is_expiry,
            resolved_at: None,
            refunds: None,
        });
    }
    steps
}

/// The orders that a page has read so far. `None` stands for any other payment.
#[derive(Default)]
pub(crate) struct KnownOrders {
    by_leg: HashMap<TransferId, Option<Arc<Order>>>,
    /// By the timestamps of later rows, which then need no lookup.
    by_row: HashMap<TimestampNs, Arc<Order>>,
}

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
        let order = match known.by_row.get(&time).cloned() {
            None => self.order_of(request, filter, row, known).await?,
            order => order,
        };
        let update = order.map(|order| OrderUpdate {
            id: order.id,
            legs: order.legs.clone(),
            summary: PaymentSummary::at(&order.steps, time),
        });
        // The legs of an order expire one after another.
        Ok(update.filter(|it| !row.is_expiry || it.summary.state != PaymentState::Held))
    }

    async fn order_of(
        &self,
        request: Request<'_>,
        filter: &ReadFilter,
        row: &VisibleTransfer,
        known: &mut KnownOrders,
    ) -> Result<Option<Arc<Order>>, AuthError> {
        let root = self.visible_root(request, filter, row).await?;
        if let Some(order) = known.by_leg.get(&root) {
            return Ok(order.clone());
        }
        let legs = self.legs_of_payment(request, filter, root).await?;
        let leg_ids = Vec::from_iter(legs.iter().map(|it| it.transfer.id));
        let order = self.order_with_legs(request, filter, legs).await?.map(Arc::new);
        known
            .by_leg
            .extend(leg_ids.into_iter().map(|id| (id, order.clone())));
        if let Some(order) = &order {
            let times = order.steps.iter().map(|it| it.transfer.timestamp);
            let later = times.filter(|at| *at > row.transfer.timestamp);
            known.by_row.extend(later.map(|at| (at, order.clone())));
        }
        Ok(order)
    }

    /// `None` unless the legs are a whole transaction.
    #[boxed]
    async fn order_with_legs(
        &self,
        request: Request<'_>,
        filter: &ReadFilter,
        mut legs: Vec<VisibleTransfer>,
    ) -> Result<Option<Order>, AuthError> {
        let id = legs.first().and_then(|it| it.transaction_id);
        let Some(id) = id.filter(|id| self.is_whole(*id, &legs)) else {
            return Ok(None);
        };
        let steps = if legs
            .iter()
            .all(|it| it.transfer.flags.contains(TransferFlags::PENDING))
        {
            self.add_payment_facts(request, &[filter], &mut legs, Completeness::Required)
                .await?;
            let holds = Vec::from_iter(legs.iter().map(VisibleTransfer::dated));
            self.steps_of_holds(request, filter, &holds).await?
        } else {
            let payment = self.payment_with_legs(request, filter, legs).await?;
            let steps = payment.steps();
            legs = payment.legs.into_iter().map(|it| it.transfer).collect();
            steps
        };
        Ok(Some(Order {
            id,
            legs: legs.into(),
            steps,
        }))
    }

    /// Like [`crate::Payment::steps`], but without reading every earlier capture again.
    async fn steps_of_holds(
        &self,
        request: Request<'_>,
        filter: &ReadFilter,
        holds: &[DatedTransfer],
    ) -> Result<Vec<Step>, AuthError> {
        let trails = self.hold_trails(request.deadline, holds).await?;
        // All rows of a leg have the accounts of its first hold.
        let accounts = match filter.shows_all_records() {
            true => TransferAccounts::default(),
            false => {
                let holds = Vec::from_iter(holds.iter().map(|it| it.transfer));
                self.transfer_accounts(request.deadline, &holds).await?
            }
        };
        let mut steps = Vec::new();
        for (index, trail) in trails.iter().enumerate() {
            let facts = accounts.for_transfer(index);
            steps.extend(steps_of(trail, |it| filter.shows_transfer(it, facts)));
        }
        let is_post = |step: &Step| !step.is_expiry && records::is_refundable(&step.transfer);
        let posts = Vec::from_iter(steps.iter().filter(|it| is_post(it)).map(|it| it.transfer.id));
        if posts.is_empty() {
            return Ok(steps);
        }
        let records = self
            .await_read(request.deadline, self.node.refund_records(posts))
            .await?;
        for step in &mut steps {
            if is_post(step) {
                let refunds = self
                    .refund_state(request, filter, &records, step.transfer.id)
                    .await?;
                step.refunds = Some(RefundAmounts::of(&refunds));
            }
        }
        Ok(steps)
    }

    fn is_whole(&self, id: u128, legs: &[VisibleTransfer]) -> bool {
        let has_every_leg = (0..)
            .zip(legs.iter())
            .all(|(index, it)| it.transfer.id == TransferId(self.leg_id(id, index)));
        has_every_leg
            && legs
                .last()
                .is_some_and(|it| !it.transfer.flags.contains(TransferFlags::LINKED))
    }
}
