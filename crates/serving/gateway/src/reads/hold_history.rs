//! Follows a hold through its renewals.
//!
//! The ledger resolves a hold once. To keep a rest, or to increase or extend a hold, one chain resolves it and places a new
//! hold, its renewal, which continues the same payment.

use crate::authorizer::SECOND_NS;
use crate::writes::effects::resolves_hold;
use crate::{AuthError, Reads};
use ledger::{RowKind, Transfer, TransferFlags};
use node::TransferView;
use std::time::Instant;

/// A hold, and the post, void or expiry that ended it.
#[derive(Clone, Debug)]
pub(crate) struct HoldStep {
    pub hold: Transfer,
    pub resolution: Option<TransferView>,
}

/// A leg of a payment: its first hold and then its renewals. Never empty.
#[derive(Clone, Debug)]
pub(crate) struct HoldHistory(pub Vec<HoldStep>);

impl HoldHistory {
    /// A leg of which nothing has been resolved.
    pub fn untouched(hold: Transfer) -> Self {
        Self(vec![HoldStep {
            hold,
            resolution: None,
        }])
    }

    pub fn first(&self) -> &Transfer {
        &self.0[0].hold
    }

    pub fn latest(&self) -> &HoldStep {
        self.0.last().expect("a history has its first hold")
    }

    pub fn is_open(&self) -> bool {
        self.latest().resolution.is_none()
    }

    pub fn has_expired(&self) -> bool {
        self.latest()
            .resolution
            .as_ref()
            .is_some_and(|it| it.row.kind == RowKind::Expired)
    }

    /// When the latest hold times out, or would have, in nanoseconds. `u64::MAX` for never.
    pub fn expires_at(&self) -> u64 {
        match self.latest().hold {
            Transfer { timeout: 0, .. } => u64::MAX,
            hold => hold.timestamp.0 + u64::from(hold.timeout) * SECOND_NS,
        }
    }

    /// Oldest first.
    pub fn posts(&self) -> impl Iterator<Item = &TransferView> {
        let resolutions = self.0.iter().filter_map(|it| it.resolution.as_ref());
        resolutions.filter(|it| it.row.kind != RowKind::Expired && records::is_refundable(&it.row.transfer))
    }

    /// Forgets `first_transfer` and everything that came after it.
    pub fn rewind_to_before(&mut self, first_transfer: &Transfer) {
        let is_later = |step: &HoldStep| {
            (step.resolution.as_ref()).is_some_and(|it| it.row.transfer.timestamp >= first_transfer.timestamp)
        };
        if let Some(position) = self.0.iter().position(is_later) {
            self.0.truncate(position + 1);
            self.0[position].resolution = None;
        }
    }
}

impl Reads {
    /// The history of each leg, which has not passed the read filter. A leg that is no hold counts as untouched.
    pub(crate) async fn hold_histories(
        &self,
        deadline: Instant,
        legs: &[Transfer],
    ) -> Result<Vec<HoldHistory>, AuthError> {
        let mut histories = Vec::from_iter(legs.iter().copied().map(HoldHistory::untouched));
        // A capture that is booked between the reads of two legs must appear in both.
        loop {
            let mut changed_later_leg = false;
            for (position, history) in histories.iter_mut().enumerate() {
                changed_later_leg |= self.advance(deadline, history).await? && position > 0;
            }
            if !changed_later_leg {
                return Ok(histories);
            }
        }
    }

    /// Adds what has happened since the history was read. Returns whether anything has.
    async fn advance(&self, deadline: Instant, history: &mut HoldHistory) -> Result<bool, AuthError> {
        let mut has_changed = false;
        while let Some(step) = history.0.last_mut()
            && step.resolution.is_none()
            && step.hold.flags.contains(TransferFlags::PENDING)
            && let Some(resolution) = self
                .await_read(deadline, self.node.hold_resolution(step.hold.id))
                .await?
        {
            let renewal = self
                .await_read(deadline, self.node.renewal_after(&resolution.row.transfer))
                .await?;
            step.resolution = Some(resolution);
            history.0.extend(renewal.map(|it| HoldStep {
                hold: it.row.transfer,
                resolution: None,
            }));
            has_changed = true;
        }
        Ok(has_changed)
    }

    /// Removes the renewals from the legs of a capture or an adjustment, because they belong to the held payment.
    pub(crate) async fn without_renewals(
        &self,
        deadline: Instant,
        mut legs: Vec<Transfer>,
    ) -> Result<Vec<Transfer>, AuthError> {
        if legs.iter().any(resolves_hold) {
            let holds = legs.iter().filter(|it| it.flags.contains(TransferFlags::PENDING));
            let read = self.node.original_holds(holds.map(|it| it.id).collect());
            let renewals: foldhash::HashMap<_, _> =
                self.await_read(deadline, read).await?.into_iter().collect();
            legs.retain(|it| !renewals.contains_key(&it.id));
        }
        Ok(legs)
    }
}
