//! Whole payments: the legs with which one began, and every capture, void, renewal, expiry and refund since. Hidden transfers are left out.

use crate::action::FEED;
use crate::reads::payment_ids::Route;
use crate::reads::read_filter::ReadFilter;
use crate::{AuthError, Filtered, HoldState, Reads, RefundState, Request, TransferDetails, VisibleTransfer};
use api_types::payments::PaymentState;
use boxed_async::boxed;
use evidence::record::SubjectKind;
use ledger::{LedgerId, TimestampNs, Transfer, TransferFlags, TransferId};
use payment_view::Completeness;
use std::collections::{BTreeMap, HashSet};
use std::time::{Duration, Instant};

/// The block that names an author may have to come from the archive.
const AUTHOR_WAIT_MAX: Duration = Duration::from_secs(2);

/// A payment, as far as the caller may read it.
#[derive(Debug)]
pub struct Payment {
    /// One transfer or hold, or the legs of a transaction in order. Never empty.
    pub legs: Vec<TransferDetails>,
    /// Oldest first.
    pub follow_ups: Vec<TransferDetails>,
}

/// The sums of a payment's transfers in one ledger, in minor units.
#[derive(Clone, Copy, Debug, Default)]
pub struct LedgerTotals {
    /// What is still reserved.
    pub held: u128,
    /// What was posted, at once or by a capture.
    pub captured: u128,
    pub refunded: u128,
}

/// What has become of a payment.
#[derive(Clone, Debug)]
pub struct PaymentSummary {
    /// Its name in the API.
    pub state: PaymentState,
    pub totals: BTreeMap<LedgerId, LedgerTotals>,
}

/// What one transfer or expiry adds to the summary of its payment.
pub(crate) struct Step {
    pub transfer: Transfer,
    pub is_expiry: bool,
    /// When a hold ended. It counts as open if the caller may not read what resolved it.
    pub resolved_at: Option<TimestampNs>,
    /// `None` unless the transfer can have refunds.
    pub refunds: Option<RefundAmounts>,
}

pub(crate) struct RefundAmounts {
    /// It also counts the refunds that are too many to list.
    total: u128,
    listed: Vec<(TimestampNs, u128)>,
}

impl RefundAmounts {
    pub fn of(refunds: &RefundState) -> Self {
        let rows = refunds.transfers.iter();
        Self {
            total: refunds.total.0,
            listed: rows
                .map(|it| (it.transfer.timestamp, it.transfer.amount.0))
                .collect(),
        }
    }

    fn sum_at(&self, time: TimestampNs) -> u128 {
        let sum = |is_due: bool| -> u128 {
            let refunds = self.listed.iter().filter(|(at, _)| (*at <= time) == is_due);
            refunds.map(|(_, amount)| *amount).sum()
        };
        if sum(false) > 0 { sum(true) } else { self.total }
    }
}

impl PaymentSummary {
    /// The state and totals after the transfer with this timestamp.
    pub(crate) fn at(steps: &[Step], time: TimestampNs) -> Self {
        let mut totals = BTreeMap::<LedgerId, LedgerTotals>::new();
        let (mut is_held, mut has_posted, mut has_expired) = (false, false, false);
        for step in steps.iter().filter(|it| it.transfer.timestamp <= time) {
            let (transfer, is_expiry) = (&step.transfer, step.is_expiry);
            let sums = totals.entry(transfer.ledger).or_default();
            let is_resolved = step.resolved_at.is_some_and(|at| at <= time);
            if transfer.flags.contains(TransferFlags::PENDING) && !is_expiry && !is_resolved {
                is_held = true;
                sums.held = sums.held.saturating_add(transfer.amount.0);
            }
            if let Some(refunds) = &step.refunds {
                sums.captured = sums.captured.saturating_add(transfer.amount.0);
                sums.refunded = sums.refunded.saturating_add(refunds.sum_at(time));
            }
            has_posted |= records::is_refundable(transfer) && !is_expiry;
            has_expired |= is_expiry;
        }
        let state = match () {
            () if is_held => PaymentState::Held,
            () if !has_posted && has_expired => PaymentState::Expired,
            () if !has_posted => PaymentState::Voided,
            () if totals.values().all(|it| it.refunded == 0) => PaymentState::Booked,
            () if totals.values().all(|it| it.refunded == it.captured) => PaymentState::Refunded,
            () => PaymentState::PartlyRefunded,
        };
        Self { state, totals }
    }
}

impl Payment {
    /// Its current state and totals.
    #[must_use]
    pub fn summary(&self) -> PaymentSummary {
        PaymentSummary::at(&self.steps(), TimestampNs(u64::MAX))
    }

    pub(crate) fn transfers(&self) -> impl Iterator<Item = &TransferDetails> {
        own_legs(&self.legs).chain(&self.follow_ups)
    }

    pub(crate) fn steps(&self) -> Vec<Step> {
        let steps = self.transfers().map(|details| Step {
            transfer: details.transfer.transfer,
            is_expiry: details.transfer.is_expiry,
            resolved_at: match &details.hold {
                Some(HoldState::Resolved(it)) => Some(it.transfer.timestamp),
                _ => None,
            },
            refunds: details.refunds.as_ref().map(RefundAmounts::of),
        });
        steps.collect()
    }
}

impl Reads {
    /// The payment to which a transfer belongs, or else the transaction with this id.
    #[boxed]
    pub async fn payment(
        &self,
        request: Request<'_>,
        id: TransferId,
    ) -> Result<Filtered<Payment>, AuthError> {
        let filter = self.read_filter(request, None)?;
        request.note(SubjectKind::Transfer, [id.0]);
        let row = self.transfer_or_first_leg(request, &filter, id).await?;
        self.abuse.record_lookup(request.caller, 1, row.is_some().into());
        let row = row.ok_or(AuthError::NotFound("transfer"))?;
        request.note_revealed(std::iter::once(&row.transfer));
        let payment = self.payment_of(request, &filter, &row).await?;
        self.note_payment(request, &payment);
        Ok(Filtered(payment))
    }

    /// A transaction with the captures, voids, renewals and expiries of its holds. Refunds are known only by their totals.
    #[boxed]
    pub async fn transaction_details(
        &self,
        request: Request<'_>,
        id: u128,
    ) -> Result<Filtered<Payment>, AuthError> {
        let filter = self.read_filter(request, None)?;
        let details_of = |rows| self.details_of(request, &filter, rows, Completeness::BestEffort);
        let legs = details_of(self.named_by(request, Route::Transaction, id).await?.rows).await?;
        let (mut follow_ups, mut rows) = (Vec::new(), outside(&legs, follow_ups_of(own_legs(&legs))));
        loop {
            rows.retain(|it| {
                it.transfer.pending_id.0 != 0 || it.transfer.flags.contains(TransferFlags::PENDING)
            });
            if rows.is_empty() {
                break;
            }
            let details = details_of(rows).await?;
            rows = follow_ups_of(&details);
            follow_ups.extend(details);
        }
        Ok(Filtered(Payment { legs, follow_ups }))
    }

    /// The user who submitted a transfer, if the feed would show that to the caller and the journal answers in time.
    #[boxed]
    pub async fn booked_by(&self, request: Request<'_>, id: TransferId) -> Option<String> {
        let filter = self.read_filter(request, Some(&FEED)).ok()?;
        let row = self.transfer_or_first_leg(request, &filter, id).await.ok()??;
        // An imported transfer's time does not locate its request.
        if row.transfer.flags.contains(TransferFlags::IMPORTED) {
            return None;
        }
        let deadline = request.deadline.min(Instant::now() + AUTHOR_WAIT_MAX);
        let read = self
            .node
            .schedule_authors(vec![(row.transfer.id, row.transfer.timestamp)]);
        let author = self.await_read(deadline, read).await.ok()?.pop()?;
        self.node.access().actor(author).map(|user| user.name.clone())
    }

    /// The linked chain that contains a transfer. It is reported as not found unless the caller may read all of it.
    pub(crate) async fn whole_chain(
        &self,
        request: Request<'_>,
        id: TransferId,
    ) -> Result<Vec<ledger::DatedTransfer>, AuthError> {
        let filter = self.read_filter(request, None)?;
        let legs = self.visible_chain(request, &filter, id).await?;
        let is_whole = !legs.is_empty();
        self.abuse.record_lookup(request.caller, 1, is_whole.into());
        is_whole
            .then(|| legs.iter().map(VisibleTransfer::dated).collect())
            .ok_or(AuthError::NotFound("transfer"))
    }

    /// Records that the caller has read a payment.
    pub(crate) fn note_payment(&self, request: Request<'_>, payment: &Payment) {
        let transfers = || {
            payment
                .transfers()
                .filter(|it| !it.transfer.is_expiry)
                .map(|it| &it.transfer.transfer)
        };
        request.note(SubjectKind::Transfer, transfers().map(|it| it.id.0));
        self.note_read_ledgers(request.caller, transfers().map(|it| it.ledger));
    }

    pub(crate) async fn payment_of(
        &self,
        request: Request<'_>,
        filter: &ReadFilter,
        row: &VisibleTransfer,
    ) -> Result<Payment, AuthError> {
        let root = self.visible_root(request, filter, row).await?;
        let legs = self.legs_of_payment(request, filter, root).await?;
        self.payment_with_legs(request, filter, legs).await
    }

    /// The leg with which a row's payment began, as far back as the caller may read.
    pub(crate) async fn visible_root(
        &self,
        request: Request<'_>,
        filter: &ReadFilter,
        row: &VisibleTransfer,
    ) -> Result<TransferId, AuthError> {
        let rows = std::slice::from_ref(row);
        let ancestry = self
            .visible_ancestry(request, &[filter], rows, Completeness::Required)
            .await?;
        Ok(ancestry.root_of(row.as_member()))
    }

    /// The readable legs of the payment that began with `root`.
    pub(crate) async fn legs_of_payment(
        &self,
        request: Request<'_>,
        filter: &ReadFilter,
        root: TransferId,
    ) -> Result<Vec<VisibleTransfer>, AuthError> {
        let ids = self.await_read(request.deadline, self.node.chain(root)).await?;
        let mut rows = self.visible_transfers(request, filter, ids).await?;
        // A leg that resolves an earlier hold belongs to the payment of that hold.
        let chain: HashSet<TransferId> = rows.iter().map(|it| it.transfer.id).collect();
        let holds = rows.iter().map(|it| it.transfer.pending_id);
        let holds = holds.filter(|id| id.0 != 0 && !chain.contains(id)).collect();
        let holds = self.visible_transfers(request, filter, holds).await?;
        let holds: HashSet<TransferId> = holds.iter().map(|it| it.transfer.id).collect();
        rows.retain(|it| !holds.contains(&it.transfer.pending_id));
        Ok(rows)
    }

    pub(crate) async fn payment_with_legs(
        &self,
        request: Request<'_>,
        filter: &ReadFilter,
        rows: Vec<VisibleTransfer>,
    ) -> Result<Payment, AuthError> {
        let legs = self
            .details_of(request, filter, rows, Completeness::Required)
            .await?;
        if legs.is_empty() {
            return Err(AuthError::NotFound("transfer"));
        }
        let (mut follow_ups, mut rows) = (Vec::new(), outside(&legs, follow_ups_of(&legs)));
        while !rows.is_empty() {
            let details = self
                .details_of(request, filter, rows, Completeness::Required)
                .await?;
            rows = follow_ups_of(&details);
            follow_ups.extend(details);
        }
        follow_ups.sort_by_key(|it| it.transfer.transfer.timestamp);
        Ok(Payment { legs, follow_ups })
    }
}

/// The legs without the rest that a capture keeps, which belongs to the held payment.
fn own_legs(legs: &[TransferDetails]) -> impl Iterator<Item = &TransferDetails> {
    let is_capture = legs.iter().any(|it| {
        it.transfer
            .transfer
            .flags
            .contains(TransferFlags::POST_PENDING_TRANSFER)
    });
    let is_renewal = |leg: &TransferDetails| {
        leg.transfer
            .facts
            .as_ref()
            .is_some_and(|it| it.renewal_of.is_some())
    };
    legs.iter().filter(move |it| !is_capture || !is_renewal(it))
}

/// The rows that are not legs themselves, because a chain may capture its own hold.
fn outside(legs: &[TransferDetails], mut rows: Vec<VisibleTransfer>) -> Vec<VisibleTransfer> {
    let leg_ids: HashSet<TransferId> = legs.iter().map(|it| it.transfer.transfer.id).collect();
    rows.retain(|it| it.is_expiry || !leg_ids.contains(&it.transfer.id));
    rows
}

fn follow_ups_of<'a>(transfers: impl IntoIterator<Item = &'a TransferDetails>) -> Vec<VisibleTransfer> {
    let mut rows = Vec::new();
    for details in transfers {
        if let Some(HoldState::Resolved(resolution)) = &details.hold {
            rows.push((**resolution).clone());
        }
        rows.extend(details.renewal.as_deref().cloned());
        rows.extend(details.refunds.iter().flat_map(|it| &it.transfers).cloned());
    }
    rows
}
