//! Follows a hold through its renewals. Nothing here has passed the read filter.

use crate::reads::hold_bookmarks::Trail;
use crate::writes::effects::resolves_hold;
use crate::{AuthError, Reads};
use ledger::{DatedTransfer, RowKind, TimestampNs, Transfer, TransferFlags, TransferId};
use node::TransferView;
use payment_rules::Leg;
use std::time::Instant;

const END_OF_TIME: TimestampNs = TimestampNs(u64::MAX);

/// A leg of a payment, and the posts, voids and expiry that were read on the way to its latest hold.
#[derive(Clone, Debug)]
pub(crate) struct HoldHistory {
    pub leg: Leg,
    /// Oldest first.
    pub resolutions: Vec<TransferView>,
}

impl HoldHistory {
    /// Oldest first.
    pub fn posts(&self) -> impl Iterator<Item = &TransferView> {
        let resolutions = self.resolutions.iter();
        resolutions.filter(|it| it.row.kind != RowKind::Expired && records::is_refundable(&it.row.transfer))
    }
}

fn count_renewed(legs: &[Leg]) -> usize {
    legs.iter().filter(|it| it.renewal_count > 0).count()
}

impl Reads {
    /// The whole history of each leg. A leg that is no hold counts as untouched.
    pub(crate) async fn hold_histories(
        &self,
        deadline: Instant,
        legs: &[Transfer],
    ) -> Result<Vec<HoldHistory>, AuthError> {
        let legs = Vec::from_iter(legs.iter().copied().map(Leg::new));
        self.follow(deadline, legs, END_OF_TIME).await
    }

    /// The legs as they were just before a time.
    pub(crate) async fn legs_before(
        &self,
        deadline: Instant,
        first_holds: &[Transfer],
        time: TimestampNs,
    ) -> Result<Vec<Leg>, AuthError> {
        let legs = Vec::from_iter(first_holds.iter().copied().map(Leg::new));
        let histories = self.follow(deadline, legs, time).await?;
        Ok(histories.into_iter().map(|it| it.leg).collect())
    }

    /// The legs as they are now. Each is read from its bookmark on.
    pub(crate) async fn current_legs(
        &self,
        deadline: Instant,
        first_holds: &[Transfer],
    ) -> Result<Vec<Leg>, AuthError> {
        let bookmarks = self.hold_bookmarks.find(first_holds);
        let ids = Vec::from_iter(bookmarks.iter().flatten().map(|it| it.renewal));
        let stored = self.stored_holds(deadline, ids).await?;
        let mut starts = Vec::with_capacity(first_holds.len());
        for (first, bookmark) in first_holds.iter().zip(bookmarks) {
            let resumed = bookmark.and_then(|it| it.resume(*first, &stored));
            starts.push(resumed.unwrap_or_else(|| Leg::new(*first)));
        }
        let hits = count_renewed(&starts);
        let histories = self.follow(deadline, starts, END_OF_TIME).await?;
        let legs = Vec::from_iter(histories.into_iter().map(|it| it.leg));
        metrics::Cache::HoldBookmarks.count_many(hits, count_renewed(&legs) - hits);
        self.hold_bookmarks.remember(&legs);
        Ok(legs)
    }

    /// Reads what has happened to the legs since their latest holds were placed, and before `end`.
    async fn follow(
        &self,
        deadline: Instant,
        legs: Vec<Leg>,
        end: TimestampNs,
    ) -> Result<Vec<HoldHistory>, AuthError> {
        let mut histories = Vec::from_iter(legs.into_iter().map(|leg| HoldHistory {
            leg,
            resolutions: Vec::new(),
        }));
        // A capture that is booked between the reads of two legs must appear in both.
        loop {
            let mut changed_later_leg = false;
            for (position, history) in histories.iter_mut().enumerate() {
                changed_later_leg |= self.advance(deadline, history, end).await? && position > 0;
            }
            if !changed_later_leg {
                return Ok(histories);
            }
        }
    }

    /// Adds what has happened since the history was read. Returns whether anything has.
    async fn advance(
        &self,
        deadline: Instant,
        history: &mut HoldHistory,
        end: TimestampNs,
    ) -> Result<bool, AuthError> {
        let mut has_changed = false;
        while history.leg.is_open()
            && history.leg.latest.flags.contains(TransferFlags::PENDING)
            && let Some((resolution, renewal)) = self.end_of_hold(deadline, history.leg.latest.id).await?
            && resolution.row.transfer.timestamp < end
        {
            history.leg.resolve(&resolution.row.transfer);
            if let Some(renewal) = renewal {
                history.leg.renew(renewal.transfer);
            }
            history.resolutions.push(resolution);
            has_changed = true;
        }
        Ok(has_changed)
    }

    /// What has resolved a hold, and the hold that continues it.
    async fn end_of_hold(
        &self,
        deadline: Instant,
        hold: TransferId,
    ) -> Result<Option<(TransferView, Option<DatedTransfer>)>, AuthError> {
        let Some(resolution) = self.await_read(deadline, self.node.hold_resolution(hold)).await? else {
            return Ok(None);
        };
        let renewal = self
            .await_read(deadline, self.node.renewal_after(&resolution.row.transfer))
            .await?;
        Ok(Some((resolution, renewal.map(|it| it.row.dated()))))
    }

    /// For each first hold, every row of its leg. Only those that are not remembered are read.
    pub(crate) async fn hold_trails(
        &self,
        deadline: Instant,
        first_holds: &[DatedTransfer],
    ) -> Result<Vec<Trail>, AuthError> {
        let mut trails = self.hold_bookmarks.trails.find(first_holds);
        let renewed = trails.iter().filter(|it| it.is_renewed());
        let ids = Vec::from_iter(renewed.map(|it| it.latest().id));
        let stored = self.stored_holds(deadline, ids).await?;
        for (trail, first) in trails.iter_mut().zip(first_holds) {
            // The shard may have been restored since.
            if stored.get(&trail.latest().id) != Some(trail.latest()) {
                *trail = Trail::new(*first);
            }
            let known_count = trail.rows.len();
            while trail.ending.is_none()
                && let Some((resolution, renewal)) = self.end_of_hold(deadline, trail.latest().id).await?
            {
                match renewal {
                    Some(renewal) => trail.rows.extend([resolution.row.dated(), renewal]),
                    None => trail.ending = Some(resolution),
                }
            }
            if trail.rows.len() > known_count {
                self.hold_bookmarks.trails.remember(trail);
            }
        }
        Ok(trails)
    }

    async fn stored_holds(
        &self,
        deadline: Instant,
        ids: Vec<TransferId>,
    ) -> Result<foldhash::HashMap<TransferId, Transfer>, AuthError> {
        if ids.is_empty() {
            return Ok(Default::default());
        }
        let views = self.await_read(deadline, self.node.transfers(ids)).await?;
        Ok(views
            .iter()
            .map(|it| (it.row.transfer.id, it.row.transfer))
            .collect())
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
