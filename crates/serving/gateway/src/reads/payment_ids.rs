//! Finds what the id in a request's path names. Every id that a response returns is accepted on every route.
//!
//! Transfers and transactions have separate ids, so one number can name both. A route looks for its own kind first, and for
//! the other only if the caller may read none. A hidden record counts as missing at every step.
//!
//! The routes of transfers also return the ids of follow-ups that are transactions. If a transfer has such an id too, the
//! route no longer tells which of them is meant, so no money moves until the caller says so.

use crate::accounts::account_ids;
use crate::reads::read_filter::ReadFilter;
use crate::writes::follow_up::as_lookup;
use crate::writes::idempotency::KeyScope;
use crate::{AuthError, FollowUp, Reads, Request, TransferDetails, VisibleTransfer};
use boxed_async::boxed;
use evidence::record::SubjectKind;
use ledger::{Amount, EVENTS_PER_REQUEST_MAX, TimestampNs, Transfer, TransferFlags, TransferId};
use payment_view::Completeness;
use std::collections::BTreeSet;

/// What a route takes an id to name, if that exists.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Route {
    Transfer,
    /// The linked chain that contains the transfer.
    Chain,
    Transaction,
}

/// The transfers that an id names on a route.
pub(crate) struct Named {
    route: Route,
    /// Whether the id is a transaction's on a transfer's route, or the reverse.
    is_other_kind: bool,
    /// One transfer, or a whole chain in order. Never empty.
    pub rows: Vec<VisibleTransfer>,
}

impl Named {
    fn is_one_transfer(&self) -> bool {
        self.route == Route::Transfer && !self.is_other_kind
    }
}

fn transfers_of(rows: &[VisibleTransfer]) -> Vec<Transfer> {
    rows.iter().map(|it| it.transfer).collect()
}

fn is_hold(transfer: &Transfer) -> bool {
    transfer.flags.contains(TransferFlags::PENDING)
}

fn is_void(transfer: &Transfer) -> bool {
    transfer.flags.contains(TransferFlags::VOID_PENDING_TRANSFER)
}

/// The leg that stands for a transaction. That of a capture is its first post, and that of an adjustment its first new hold.
pub(crate) fn main_leg(rows: Vec<VisibleTransfer>) -> Option<VisibleTransfer> {
    rows.into_iter().min_by_key(|it| is_void(&it.transfer))
}

impl Reads {
    /// A chain or a transaction is reported as not found unless the caller may read all of it.
    #[boxed]
    pub(crate) async fn named_by(
        &self,
        request: Request<'_>,
        route: Route,
        id: u128,
    ) -> Result<Named, AuthError> {
        let filter = self.read_filter(request, None)?;
        let mut rows = match route {
            Route::Transfer => {
                request.note(SubjectKind::Transfer, [id]);
                self.visible_transfers(request, &filter, vec![TransferId(id)])
                    .await?
            }
            Route::Chain => self.visible_chain(request, &filter, TransferId(id)).await?,
            Route::Transaction => self.visible_transaction(request, &filter, id).await?,
        };
        let is_other_kind = rows.is_empty();
        if is_other_kind {
            rows = Box::pin(self.of_other_kind(request, &filter, route, id)).await?;
        }
        self.abuse
            .record_lookup(request.caller, 1, usize::from(!rows.is_empty()));
        request.note_rows(&rows);
        if route == Route::Transfer {
            self.note_read_ledgers(request.caller, rows.iter().map(|it| it.transfer.ledger));
        }
        if rows.is_empty() {
            return Err(AuthError::NotFound(match route {
                Route::Transfer | Route::Chain => "transfer",
                Route::Transaction => "transaction",
            }));
        }
        Ok(Named {
            route,
            is_other_kind,
            rows,
        })
    }

    /// What a follow-up of this kind acts on.
    ///
    /// # Errors
    /// [`AuthError::AmbiguousId`] if the id names both a transfer and another follow-up, unless the request is a retry.
    #[boxed]
    pub(crate) async fn subject_of(
        &self,
        request: Request<'_>,
        route: Route,
        id: u128,
        follow_up: &FollowUp,
        kind: KeyScope,
    ) -> Result<Named, AuthError> {
        let named = self.named_by(request, route, id).await?;
        if route == Route::Transaction || named.is_other_kind || follow_up.prefers_transfer {
            return Ok(named);
        }
        let filter = self.read_filter(request, None)?;
        let namesake = self.visible_transaction(request, &filter, id).await?;
        let Some(first) = namesake.first().map(|it| it.transfer) else {
            return Ok(named);
        };
        if first.pending_id.0 == 0 && !self.is_refund(request, &first).await? {
            return Ok(named);
        }
        // A retry books nothing. Its first attempt took the transfer if that existed.
        match self.first_attempt_at(request, &filter, follow_up, kind).await? {
            None => Err(AuthError::AmbiguousId),
            Some(time) if named.rows[0].transfer.timestamp < time => Ok(named),
            Some(_) => {
                request.note_rows(&namesake);
                Ok(Named {
                    route,
                    is_other_kind: true,
                    rows: namesake,
                })
            }
        }
    }

    /// When the follow-up's id was booked, if that keeps a request of this kind from booking anything more.
    async fn first_attempt_at(
        &self,
        request: Request<'_>,
        filter: &ReadFilter,
        follow_up: &FollowUp,
        kind: KeyScope,
    ) -> Result<Option<TimestampNs>, AuthError> {
        let first_leg = TransferId(self.leg_id(follow_up.id, 0));
        let ids = vec![first_leg, TransferId(follow_up.id)];
        for row in self.visible_transfers(request, filter, ids).await? {
            let is_attempt = match kind {
                KeyScope::Refund => self.is_refund(request, &row.transfer).await?,
                _ => row.transfer.id == first_leg,
            };
            if is_attempt {
                return Ok(Some(row.transfer.timestamp));
            }
        }
        Ok(None)
    }

    /// Whether an applied transfer refunds another.
    pub(crate) async fn is_refund(
        &self,
        request: Request<'_>,
        transfer: &Transfer,
    ) -> Result<bool, AuthError> {
        let ids = vec![transfer.id, TransferId(transfer.user_data_128)];
        let read = self.node.refund_records(ids);
        let records = self.await_read(request.deadline, read).await?;
        Ok(records.original_of(transfer).is_some())
    }

    async fn of_other_kind(
        &self,
        request: Request<'_>,
        filter: &ReadFilter,
        route: Route,
        id: u128,
    ) -> Result<Vec<VisibleTransfer>, AuthError> {
        let transfer = TransferId(id);
        if route == Route::Transaction {
            return self.visible_chain(request, filter, transfer).await;
        }
        let legs = self.visible_transaction(request, filter, id).await?;
        // A transfer keeps its id while it is scheduled, and if another leg of its chain is hidden.
        if !legs.is_empty()
            && self.due_times(request, &[transfer]).await?.is_empty()
            && self
                .visible_transfers(request, filter, vec![transfer])
                .await?
                .is_empty()
        {
            return Ok(legs);
        }
        Ok(Vec::new())
    }

    /// What an id names where one transfer is read. It is empty if there is nothing.
    pub(crate) async fn rows_named_by(
        &self,
        request: Request<'_>,
        id: TransferId,
    ) -> Result<Vec<VisibleTransfer>, AuthError> {
        match self.named_by(request, Route::Transfer, id.0).await {
            Err(AuthError::NotFound(_)) => Ok(Vec::new()),
            named => Ok(named?.rows),
        }
    }

    /// A refund that was divided among the captures of one hold, as the one transfer that its request described. It has the
    /// request's id and amount, and the totals after its last part. `None` for any other rows.
    #[boxed]
    pub(crate) async fn undivided_refund(
        &self,
        request: Request<'_>,
        filter: &ReadFilter,
        id: TransferId,
        rows: &[VisibleTransfer],
    ) -> Result<Option<TransferDetails>, AuthError> {
        let [first, .., last] = rows else {
            return Ok(None);
        };
        if rows
            .iter()
            .any(|it| account_ids(&it.transfer) != account_ids(&first.transfer))
            || !self.is_refund(request, &first.transfer).await?
        {
            return Ok(None);
        }
        let ancestry = self
            .visible_ancestry(request, &[filter], rows, Completeness::BestEffort)
            .await?;
        let hold = ancestry.root_of(first.as_member());
        if rows.iter().any(|it| ancestry.root_of(it.as_member()) != hold) {
            return Ok(None);
        }
        // The first part has the request's text.
        let parts = self
            .details_of(request, filter, vec![first.clone()], Completeness::BestEffort)
            .await?;
        Ok(parts.into_iter().next().map(|mut details| {
            let (row, amounts) = (&mut details.transfer, rows.iter().map(|it| it.transfer.amount.0));
            row.transfer = Transfer {
                id,
                amount: Amount(amounts.fold(0, u128::saturating_add)),
                user_data_128: hold.0,
                ..last.transfer
            };
            (row.debit_balances, row.credit_balances) = (last.debit_balances, last.credit_balances);
            row.facts.get_or_insert_default().refund_of = Some(hold);
            details.leg_ids = rows.iter().map(|it| it.transfer.id).collect();
            details
        }))
    }

    /// The transfer that an id names, as it is stored, for a caller who may read everything.
    #[boxed]
    pub async fn transfer_to_prove(
        &self,
        request: Request<'_>,
        id: TransferId,
    ) -> Result<Option<Transfer>, AuthError> {
        if let Some(stored) = self.stored_transfer(request, id).await? {
            return Ok(Some(stored));
        }
        let rows = self.rows_named_by(as_lookup(request), id).await?;
        Ok(main_leg(rows).map(|it| it.transfer))
    }

    /// The first holds on which a capture, a void or an adjustment acts. Whatever follows up a hold stands for it.
    #[boxed]
    pub(crate) async fn holds_to_change(
        &self,
        request: Request<'_>,
        route: Route,
        id: u128,
        follow_up: &FollowUp,
    ) -> Result<Vec<Transfer>, AuthError> {
        let named = self
            .subject_of(request, route, id, follow_up, KeyScope::CaptureOrVoid)
            .await?;
        let first = named.rows[0].transfer;
        if named.is_one_transfer() && is_hold(&first) {
            let read = self.node.original_holds(vec![first.id]);
            let Some((_, first_hold)) = self.await_read(request.deadline, read).await?.pop() else {
                return Ok(vec![first]);
            };
            let found = self.lookup_transfers(request, vec![first_hold]).await?;
            let row = found.items.first().ok_or(AuthError::NotFound("transfer"))?;
            return Ok(vec![row.transfer]);
        }
        let legs = self
            .without_renewals(request.deadline, transfers_of(&named.rows))
            .await?;
        if legs.iter().any(is_hold) {
            return Ok(legs);
        }
        Ok(self.first_legs(request, &named).await?.unwrap_or(legs))
    }

    /// The legs that a refund returns. A capture stands for its own posts. A void or an adjustment has none, and stands for
    /// its payment.
    pub(crate) async fn legs_to_refund(
        &self,
        request: Request<'_>,
        named: &Named,
    ) -> Result<Vec<Transfer>, AuthError> {
        let legs = self
            .without_renewals(request.deadline, transfers_of(&named.rows))
            .await?;
        if legs.iter().all(is_void) {
            return Ok(self.first_legs(request, named).await?.unwrap_or(legs));
        }
        Ok(legs)
    }

    /// The legs with which the payment of some follow-ups began. One transfer stands for only its own leg. `None` if the
    /// caller may not read them, or the follow-ups belong to several payments.
    #[boxed]
    async fn first_legs(
        &self,
        request: Request<'_>,
        named: &Named,
    ) -> Result<Option<Vec<Transfer>>, AuthError> {
        let filter = self.read_filter(request, None)?;
        let ancestry = self
            .visible_ancestry(request, &[&filter], &named.rows, Completeness::Required)
            .await?;
        let roots = BTreeSet::from_iter(named.rows.iter().map(|it| ancestry.root_of(it.as_member())));
        let root = ancestry.root_of(named.rows[0].as_member());
        let legs = match named.is_one_transfer() {
            true => self.visible_transfers(request, &filter, vec![root]).await?,
            false => self.visible_chain(request, &filter, root).await?,
        };
        let ids = BTreeSet::from_iter(legs.iter().map(|it| it.transfer.id));
        // The ancestry ends before a hidden hold, so a root can be a renewal.
        let read = self.node.original_holds(Vec::from_iter(ids.iter().copied()));
        let renewals = self.await_read(request.deadline, read).await?;
        if !roots.is_subset(&ids) || !renewals.is_empty() {
            return Ok(None);
        }
        // The request that booked the follow-up may have named this one leg or the whole payment.
        if named.route == Route::Transfer && roots.len() == 1 && ids.len() > 1 {
            return Err(AuthError::SeveralLegs);
        }
        Ok(Some(transfers_of(&legs)))
    }

    /// The transfer with this id, or else the first leg of the transaction with it, even if other legs are hidden.
    pub(crate) async fn transfer_or_first_leg(
        &self,
        request: Request<'_>,
        filter: &ReadFilter,
        id: TransferId,
    ) -> Result<Option<VisibleTransfer>, AuthError> {
        let ids = vec![id, TransferId(self.leg_id(id.0, 0))];
        let found = self.visible_transfers(request, filter, ids).await?;
        Ok(found.into_iter().min_by_key(|it| it.transfer.id != id))
    }

    /// The linked chain that contains a transfer. It is empty unless the caller may read all of it.
    pub(crate) async fn visible_chain(
        &self,
        request: Request<'_>,
        filter: &ReadFilter,
        id: TransferId,
    ) -> Result<Vec<VisibleTransfer>, AuthError> {
        let ids = self.await_read(request.deadline, self.node.chain(id)).await?;
        let leg_count = ids.len();
        let legs = self.visible_transfers(request, filter, ids).await?;
        Ok(if legs.len() == leg_count { legs } else { Vec::new() })
    }

    /// The transfers of a transaction, in order. There are none unless the caller may read all of them.
    async fn visible_transaction(
        &self,
        request: Request<'_>,
        filter: &ReadFilter,
        id: u128,
    ) -> Result<Vec<VisibleTransfer>, AuthError> {
        /// The first lookup asks for this many transfers, and each further one for twice as many.
        const FIRST_LOOKUP_SIZE: usize = 16;
        let mut legs: Vec<VisibleTransfer> = Vec::new();
        // Every transfer of a transaction but the last is linked to the next.
        while legs
            .last()
            .is_none_or(|leg| leg.transfer.flags.contains(TransferFlags::LINKED))
        {
            let leg_count = legs.len();
            let indexes =
                (leg_count as u32..).take(leg_count.clamp(FIRST_LOOKUP_SIZE, EVENTS_PER_REQUEST_MAX));
            let ids: Vec<_> = indexes.map(|index| TransferId(self.leg_id(id, index))).collect();
            let found = self.visible_transfers(request, filter, ids.clone()).await?;
            let in_order = found
                .into_iter()
                .zip(ids)
                .take_while(|(leg, id)| leg.transfer.id == *id);
            legs.extend(in_order.map(|(leg, _)| leg));
            if legs.len() == leg_count {
                return Ok(Vec::new());
            }
        }
        Ok(legs)
    }
}
