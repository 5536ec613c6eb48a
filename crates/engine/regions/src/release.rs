//! Decides whether a request is admitted, and when its response may be sent.

use serde::{Deserialize, Serialize};
use std::time::Duration;

/// The lag from which `bulk` and `normal` writes are refused, so that the copy can catch up.
const BULK_LAG_MAX: Duration = Duration::from_millis(500);
const NORMAL_LAG_MAX: Duration = Duration::from_secs(2);

/// Where the state that a response reflects is stored.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Durability {
    /// In the home region. A region failover may lose it.
    Local,
    /// In both regions.
    Region,
}

/// The durability that a request needs, from weakest to strongest.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Need {
    Local,
    /// `region` while the regions are paired, otherwise `local`.
    RegionIfPaired,
    /// `region`, unless an operator has allowed degrading.
    Region,
    /// `region`, because the client asked for it. It is never degraded.
    RegionAlways,
}

/// Whose writes are refused first when the link between the regions is overloaded.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Priority {
    Bulk,
    #[default]
    Normal,
    Critical,
}

/// Why a write is not admitted.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Refusal {
    /// The writer may have been replaced, or could lose too much.
    NoPermit,
    /// The write needs the partner region, which is gone.
    PartnerUnavailable,
    /// The copy lags too far for the caller's priority.
    LinkOverloaded,
}

/// What becomes of a response.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Release {
    Now(Durability),
    /// Ask again when the state changes.
    Wait,
    /// The need cannot be met. The client must be told that the outcome is unknown.
    Never,
}

/// What the writer currently knows. It holds deadlines, so a state that is no longer updated releases nothing.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct ReleaseState {
    /// No response is sent from this time on.
    pub permit_until: Duration,
    /// No `local` response is sent from this time on.
    pub local_until: Duration,
    /// The last block that the partner holds.
    pub copied_height: u64,
    /// Whether the record is known to say [`crate::Pairing::Alone`].
    pub is_alone: bool,
    pub is_degrading_allowed: bool,
    /// The lag of a copy that is still advancing. It is zero otherwise, because refusing writes would not help.
    pub backlog: Duration,
}

impl Durability {
    /// The name that the API shows.
    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            Self::Local => "local",
            Self::Region => "region",
        }
    }
}

impl ReleaseState {
    /// Checks a write before it has any effect.
    ///
    /// # Errors
    /// [`Refusal`].
    pub fn admit(&self, need: Need, priority: Priority, now: Duration) -> Result<(), Refusal> {
        let backlog_max = match priority {
            Priority::Bulk => BULK_LAG_MAX,
            Priority::Normal => NORMAL_LAG_MAX,
            Priority::Critical => Duration::MAX,
        };
        if !self.is_open(now) {
            Err(Refusal::NoPermit)
        } else if self.is_alone && !self.accepts_local(need) {
            Err(Refusal::PartnerUnavailable)
        } else if self.backlog >= backlog_max {
            Err(Refusal::LinkOverloaded)
        } else {
            Ok(())
        }
    }

    /// Decides on a response that reflects the blocks up to `height`.
    #[must_use]
    pub fn release(&self, need: Need, height: u64, now: Duration) -> Release {
        if now >= self.permit_until {
            Release::Wait
        } else if height <= self.copied_height {
            Release::Now(Durability::Region)
        } else if self.accepts_local(need) && now < self.local_until {
            Release::Now(Durability::Local)
        } else if self.is_alone {
            Release::Never
        } else {
            Release::Wait
        }
    }

    /// Whether `local` responses may be sent.
    #[must_use]
    pub fn is_open(&self, now: Duration) -> bool {
        now < self.permit_until.min(self.local_until)
    }

    fn accepts_local(&self, need: Need) -> bool {
        match need {
            Need::Local => true,
            Need::RegionIfPaired => self.is_alone,
            Need::Region => self.is_alone && self.is_degrading_allowed,
            Need::RegionAlways => false,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use Need::{Local, Region, RegionAlways, RegionIfPaired};

    const NOW: Duration = Duration::from_secs(100);
    const PAIRED: ReleaseState = ReleaseState {
        permit_until: Duration::from_secs(110),
        local_until: Duration::from_secs(105),
        copied_height: 7,
        is_alone: false,
        is_degrading_allowed: false,
        backlog: Duration::ZERO,
    };
    const ALONE: ReleaseState = ReleaseState {
        is_alone: true,
        local_until: Duration::MAX,
        ..PAIRED
    };
    const DEGRADING: ReleaseState = ReleaseState {
        is_degrading_allowed: true,
        ..ALONE
    };

    #[test]
    fn uncopied_block_is_released_according_to_its_need() {
        let local = Release::Now(Durability::Local);
        for (state, expected) in [
            (PAIRED, [local, Release::Wait, Release::Wait, Release::Wait]),
            (ALONE, [local, local, Release::Never, Release::Never]),
            (DEGRADING, [local, local, local, Release::Never]),
        ] {
            let needs = [Local, RegionIfPaired, Region, RegionAlways];
            assert_eq!(needs.map(|need| state.release(need, 8, NOW)), expected);
            let is_admitted = needs.map(|need| state.admit(need, Priority::Normal, NOW).is_ok());
            assert_eq!(is_admitted, expected.map(|release| release != Release::Never));
            let region = Release::Now(Durability::Region);
            assert_eq!(needs.map(|need| state.release(need, 7, NOW)), [region; 4]);
        }
    }

    #[test]
    fn nothing_is_released_past_a_deadline() {
        let at = Duration::from_secs;
        assert_eq!(PAIRED.release(Local, 8, at(105)), Release::Wait);
        assert_eq!(
            PAIRED.release(Local, 7, at(105)),
            Release::Now(Durability::Region)
        );
        assert_eq!(DEGRADING.release(Local, 7, at(110)), Release::Wait);
        assert_eq!(
            PAIRED.admit(Local, Priority::Critical, at(105)),
            Err(Refusal::NoPermit)
        );
    }

    #[test]
    fn backlog_refuses_the_lower_priorities_first() {
        for (backlog_ms, expected) in [
            (499, [true, true, true]),
            (500, [false, true, true]),
            (2_000, [false, false, true]),
        ] {
            let backlog = Duration::from_millis(backlog_ms);
            let state = ReleaseState { backlog, ..PAIRED };
            let priorities = [Priority::Bulk, Priority::Normal, Priority::Critical];
            assert_eq!(priorities.map(|it| state.admit(Local, it, NOW).is_ok()), expected);
        }
    }
}
