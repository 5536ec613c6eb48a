//! Remembers the latest hold of each renewed leg, so that a capture need not read the holds before it.
//!
//! The index leads only from a hold to the next one. A bookmark is a place from which to follow them, so an old or missing one
//! costs reads, and changes no result. The same is true of a trail, which also has the rows before that place, for the event
//! that sums them up.

use foldhash::HashMap;
use ledger::{Amount, DatedTransfer, TimestampNs, Transfer, TransferId};
use node::TransferView;
use payment_rules::Leg;
use std::sync::{Mutex, PoisonError};

/// The cache is emptied when it holds this many bookmarks, or fills its part of the memory budget.
const BOOKMARKS_MAX: usize = 1 << 17;
const BOOKMARK_BYTES: usize = 160;
/// The same for the rows of all trails.
const TRAIL_ROWS_MAX: usize = 1 << 17;
const TRAIL_ROW_BYTES: usize = 160;

/// A leg at the moment when one of its renewals was placed.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Bookmark {
    pub renewal: TransferId,
    placed_at: TimestampNs,
    renewal_count: usize,
    captured_earlier: Amount,
}

impl Bookmark {
    fn at(leg: &Leg) -> Self {
        Self {
            renewal: leg.latest.id,
            placed_at: leg.latest.timestamp,
            renewal_count: leg.renewal_count,
            captured_earlier: leg.captured_earlier,
        }
    }

    /// The leg at that moment, unless the stored transfers lack the renewal. Its shard may have been restored since, and the id
    /// used again.
    pub fn resume(self, first: Transfer, stored: &HashMap<TransferId, Transfer>) -> Option<Leg> {
        let latest = stored
            .get(&self.renewal)
            .filter(|it| it.timestamp == self.placed_at)?;
        Some(Leg {
            first,
            latest: *latest,
            ending: None,
            renewal_count: self.renewal_count,
            captured_earlier: self.captured_earlier,
        })
    }
}

/// The bookmarks by the id of their leg's first hold.
#[derive(Default)]
pub(crate) struct HoldBookmarks {
    by_first_hold: Mutex<HashMap<TransferId, Bookmark>>,
    pub trails: Trails,
}

impl HoldBookmarks {
    pub fn find(&self, first_holds: &[Transfer]) -> Vec<Option<Bookmark>> {
        let bookmarks = self.by_first_hold.lock().unwrap_or_else(PoisonError::into_inner);
        first_holds
            .iter()
            .map(|it| bookmarks.get(&it.id).copied())
            .collect()
    }

    pub fn remember(&self, legs: &[Leg]) {
        let mut bookmarks = self.by_first_hold.lock().unwrap_or_else(PoisonError::into_inner);
        if bookmarks.len() >= BOOKMARKS_MAX.min(budget::cache_bytes(2) / BOOKMARK_BYTES) {
            bookmarks.clear();
        }
        let renewed = legs.iter().filter(|it| it.renewal_count > 0);
        bookmarks.extend(renewed.map(|it| (it.first.id, Bookmark::at(it))));
    }
}

/// Every row of one leg. They have not passed the read filter.
pub(crate) struct Trail {
    /// The first hold, and then for each renewal the resolution of the previous hold and the new hold.
    pub rows: Vec<DatedTransfer>,
    /// What has resolved the latest hold.
    pub ending: Option<TransferView>,
}

impl Trail {
    pub fn new(first: DatedTransfer) -> Self {
        Self {
            rows: vec![first],
            ending: None,
        }
    }

    pub fn is_renewed(&self) -> bool {
        self.rows.len() > 1
    }

    pub fn latest(&self) -> &Transfer {
        &self.rows[self.rows.len() - 1].transfer
    }
}

#[derive(Default)]
struct TrailRows {
    by_first_hold: HashMap<TransferId, Vec<DatedTransfer>>,
    count: usize,
}

/// The trails of renewed legs, up to their latest holds.
#[derive(Default)]
pub(crate) struct Trails(Mutex<TrailRows>);

impl Trails {
    /// A leg that is not remembered has only its first hold.
    pub fn find(&self, first_holds: &[DatedTransfer]) -> Vec<Trail> {
        let known = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        let trails = first_holds
            .iter()
            .map(|first| match known.by_first_hold.get(&first.id) {
                Some(rows) => Trail {
                    rows: rows.clone(),
                    ending: None,
                },
                None => Trail::new(*first),
            });
        trails.collect()
    }

    pub fn remember(&self, trail: &Trail) {
        let mut known = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        if known.count >= TRAIL_ROWS_MAX.min(budget::cache_bytes(3) / TRAIL_ROW_BYTES) {
            *known = TrailRows::default();
        }
        let replaced = known.by_first_hold.insert(trail.rows[0].id, trail.rows.clone());
        known.count = known.count + trail.rows.len() - replaced.map_or(0, |it| it.len());
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn hold(id: u128, placed_at: u64) -> Transfer {
        Transfer {
            id: TransferId(id),
            timestamp: TimestampNs(placed_at),
            ..Transfer::default()
        }
    }

    #[test]
    fn a_bookmark_counts_only_while_the_same_renewal_is_stored() {
        let leg = Leg {
            latest: hold(2, 20),
            renewal_count: 7,
            captured_earlier: Amount(70),
            ..Leg::new(hold(1, 10))
        };
        for (stored, expected) in [(hold(2, 20), Some(leg)), (hold(2, 21), None), (hold(3, 20), None)] {
            let by_id: HashMap<TransferId, Transfer> = [(stored.id, stored)].into_iter().collect();
            assert_eq!(Bookmark::at(&leg).resume(leg.first, &by_id), expected);
        }
    }
}
