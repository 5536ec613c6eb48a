//! The clock that determines lease expiry. It must not be the wall clock, which can be set.
//!
//! It is `CLOCK_BOOTTIME`, which keeps running while the machine is suspended, as etcd's clock does.
//! `CLOCK_MONOTONIC`, which [`std::time::Instant`] reads, would stop, and the member would rely on a lease
//! that expired long ago.

use rustix::time::{ClockId, clock_gettime};
use std::time::Duration;

/// Nanoseconds since this machine booted, including suspension. Comparable between processes on one machine,
/// but not between machines.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct BootTime(pub u64);

impl BootTime {
    #[must_use]
    pub fn now() -> Self {
        let time = clock_gettime(ClockId::Boottime);
        // The time since boot is never negative.
        Self(time.tv_sec as u64 * 1_000_000_000 + time.tv_nsec as u64)
    }

    /// Adds a duration, saturating on overflow.
    pub(crate) fn plus(self, duration: Duration) -> Self {
        let ns = u64::try_from(duration.as_nanos()).unwrap_or(u64::MAX);
        Self(self.0.saturating_add(ns))
    }

    /// The duration from `earlier` to `self`, or `None` unless `self` is later.
    pub(crate) fn duration_since(self, earlier: Self) -> Option<Duration> {
        let ns = self.0.checked_sub(earlier.0)?;
        (ns > 0).then(|| Duration::from_nanos(ns))
    }
}
