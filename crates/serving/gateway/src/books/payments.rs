//! Whole payments: the legs with which one began, and every capture, void, expiry and refund since. Hidden transfers are left out.

use super::read_filter::ReadFilter;
use super::{Filtered, HoldState, TransferDetails, VisibleTransfer};
use crate::action::FEED;
use crate::{AuthError, Gateway, Request};
use boxed_async::boxed;
use evidence::record::SubjectKind;
use ledger::{Transfer, TransferFlags, TransferId};
use payment_view::Completeness;
use std::collections::HashSet;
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

impl Payment {
    pub(super) fn transfers(&self) -> impl Iterator<Item = &TransferDetails> {
        self.legs.iter().chain(&self.follow_ups)
    }

    /// The name of its current state in the API.
    #[must_use]
    pub fn state(&self) -> &'static str {
        let posted = || {
            self.transfers()
                .filter_map(|it| Some((it.transfer.transfer.amount, it.refunds.as_ref()?.total)))
        };
        let is_held = |leg: &TransferDetails| {
            leg.transfer.transfer.flags.contains(TransferFlags::PENDING)
                && !matches!(leg.hold, Some(HoldState::Resolved(_)))
        };
        let has_posted = self
            .transfers()
            .any(|it| records::is_refundable(&it.transfer.transfer) && !it.transfer.is_expiry);
        match () {
            () if self.legs.iter().any(is_held) => "held",
            () if !has_posted && self.follow_ups.iter().any(|it| it.transfer.is_expiry) => "expired",
            () if !has_posted => "voided",
            () if posted().all(|(_, refunded)| refunded.0 == 0) => "booked",
            () if posted().all(|(amount, refunded)| amount == refunded) => "refunded",
            () => "partly_refunded",
        }
    }
}

impl Gateway {
    /// The payment to which a transfer belongs.
    #[boxed]
    pub async fn payment(
        &self,
        request: Request<'_>,
        id: TransferId,
    ) -> Result<Filtered<Payment>, AuthError> {
        let found = self.lookup_transfers(request, vec![id]).await?.into_inner();
        let row = found.items.first().ok_or(AuthError::NotFound("transfer"))?;
        let payment = self
            .payment_of(request, &self.read_filter(request, None)?, row)
            .await?;
        self.note_payment(request, &payment);
        Ok(Filtered(payment))
    }

    /// The user who submitted a transfer, if the feed would show that to the caller and the journal answers in time.
    #[boxed]
    pub async fn booked_by(&self, request: Request<'_>, id: TransferId) -> Option<String> {
        let filter = self.read_filter(request, Some(&FEED)).ok()?;
        let row = self
            .visible_transfers(request, &filter, vec![id])
            .await
            .ok()?
            .pop()?;
        // An imported transfer's time does not locate its request.
        if row.transfer.flags.contains(TransferFlags::IMPORTED) {
            return None;
        }
        let deadline = request.deadline.min(Instant::now() + AUTHOR_WAIT_MAX);
        let read = self.node.schedule_authors(vec![(id, row.transfer.timestamp)]);
        let author = self.await_read(deadline, read).await.ok()?.pop()?;
        self.node.access().actor(author).map(|user| user.name.clone())
    }

    /// The linked chain that contains a transfer. It is reported as not found unless the caller may read all of it.
    pub(crate) async fn whole_chain(
        &self,
        request: Request<'_>,
        id: TransferId,
    ) -> Result<Vec<Transfer>, AuthError> {
        let ids = self.await_read(request.deadline, self.node.chain(id)).await?;
        let legs = self
            .visible_transfers(request, &self.read_filter(request, None)?, ids.clone())
            .await?;
        let is_whole = !legs.is_empty() && legs.len() == ids.len();
        self.abuse.record_lookup(request.caller, 1, is_whole.into());
        is_whole
            .then(|| legs.iter().map(|it| it.transfer).collect())
            .ok_or(AuthError::NotFound("transfer"))
    }

    /// Records that the caller has read a payment.
    pub(super) fn note_payment(&self, request: Request<'_>, payment: &Payment) {
        let transfers = || {
            payment
                .transfers()
                .filter(|it| !it.transfer.is_expiry)
                .map(|it| &it.transfer.transfer)
        };
        request.note(SubjectKind::Transfer, transfers().map(|it| it.id.0));
        self.note_read_ledgers(request.caller, transfers().map(|it| it.ledger));
    }

    pub(super) async fn payment_of(
        &self,
        request: Request<'_>,
        filter: &ReadFilter,
        row: &VisibleTransfer,
    ) -> Result<Payment, AuthError> {
        let root = self
            .visible_ancestry(
                request,
                &[filter],
                std::slice::from_ref(row),
                Completeness::Required,
            )
            .await?
            .root_of(row.as_member());
        let ids = self.await_read(request.deadline, self.node.chain(root)).await?;
        let rows = self.visible_transfers(request, filter, ids.clone()).await?;
        let legs = self
            .details_of(request, filter, rows, Completeness::Required)
            .await?;
        if legs.is_empty() {
            return Err(AuthError::NotFound("transfer"));
        }
        let (mut follow_ups, mut rows) = (Vec::new(), follow_ups_of(&legs));
        // A chain may capture its own hold.
        let leg_ids: HashSet<TransferId> = ids.into_iter().collect();
        rows.retain(|it| it.is_expiry || !leg_ids.contains(&it.transfer.id));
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

fn follow_ups_of(transfers: &[TransferDetails]) -> Vec<VisibleTransfer> {
    let mut rows = Vec::new();
    for details in transfers {
        if let Some(HoldState::Resolved(resolution)) = &details.hold {
            rows.push((**resolution).clone());
        }
        rows.extend(details.refunds.iter().flat_map(|it| &it.transfers).cloned());
    }
    rows
}
