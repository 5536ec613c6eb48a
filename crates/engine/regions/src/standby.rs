//! The partner region's decision to take over.

use crate::{FAILOVER_WAIT, Pairing, Record};
use std::time::Duration;

/// The wait of a node that has never seen the record change. When both regions start together, as after a power
/// failure, the home gets this long to elect a writer.
const COLD_START_WAIT: Duration = Duration::from_secs(180);

/// Measures for how long the record has been unchanged.
#[derive(Clone, Copy, Debug, Default)]
pub struct Standby {
    /// The record's revision, and when it was first seen.
    unchanged: Option<(i64, Duration)>,
    has_seen_change: bool,
}

/// What a node of the partner region should do.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum StandbyAction {
    /// The writer may hold a permit.
    Follow,
    /// Call [`Record::fail_over`], and store the result if the revision is still the same.
    TakeOver,
    /// No permit is valid, but only an operator can promote this region.
    AwaitOperator,
}

impl Standby {
    /// Notes a read of the record. `now` must be taken after the read has returned.
    pub fn observe(&mut self, revision: i64, now: Duration) {
        if self
            .unchanged
            .is_none_or(|(known_revision, _)| known_revision != revision)
        {
            self.has_seen_change = self.unchanged.is_some();
            self.unchanged = Some((revision, now));
        }
    }

    /// How long the last observed revision has been known.
    #[must_use]
    pub fn unchanged_for(&self, now: Duration) -> Duration {
        self.unchanged
            .map_or(Duration::ZERO, |(_, since)| now.saturating_sub(since))
    }

    /// Decides for a node of `region`. `record` is the one that was last observed.
    #[must_use]
    pub fn decide(&self, record: &Record, region: &str, now: Duration) -> StandbyAction {
        let wait = if self.has_seen_change {
            FAILOVER_WAIT
        } else {
            COLD_START_WAIT
        };
        if record.home == region || self.unchanged_for(now) < wait {
            StandbyAction::Follow
        } else if record.pairing == Pairing::Alone || record.is_paused || record.deposed.contains(region) {
            StandbyAction::AwaitOperator
        } else {
            StandbyAction::TakeOver
        }
    }
}
