//! Bounds a follower's staleness by tracking the latest time as of which it has applied every acknowledged
//! write.

use election::BootTime;
use std::sync::Mutex;
use std::time::Duration;

#[derive(Default)]
pub(crate) struct Freshness(Mutex<Option<BootTime>>);

impl Freshness {
    /// Records that this node has every write acknowledged before `as_of`.
    pub(crate) fn record(&self, as_of: BootTime) {
        let mut latest = self.lock();
        *latest = Some(latest.map_or(as_of, |known| known.max(as_of)));
    }

    /// Forgets the bound, because the node may hold writes that were lost.
    pub(crate) fn clear(&self) {
        *self.lock() = None;
    }

    /// The current staleness bound; `None` if none has been established.
    pub(crate) fn staleness(&self, now: BootTime) -> Option<Duration> {
        let latest = (*self.lock())?;
        Some(Duration::from_nanos(now.0.saturating_sub(latest.0)))
    }

    fn lock(&self) -> std::sync::MutexGuard<'_, Option<BootTime>> {
        self.0.lock().expect("the freshness mutex is not poisoned")
    }
}
