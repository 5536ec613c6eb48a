//! Slows bulk writers while the live monitor lags. A monitor that replays history, or has failed, slows nobody.

use crate::Service;
use node::SystemClock;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

const BULK_TRANSFERS_MIN: usize = 32;
/// An idle monitor reports up to a second of lag.
const TOLERATED_LAG: Duration = Duration::from_millis(1_500);
const DELAY_MAX: Duration = Duration::from_millis(500);

impl Service {
    /// How long a request with this many transfers should wait for monitoring.
    #[must_use]
    pub fn delay_for_monitoring(&self, transfers: usize) -> Option<Duration> {
        if transfers < BULK_TRANSFERS_MIN || !self.is_monitor_live.load(Relaxed) || !self.is_monitoring() {
            return None;
        }
        let monitored_until_ns = self.metrics.monitored_until_ns.load(Relaxed);
        let lag = Duration::from_nanos(SystemClock::wall_clock_now().0.saturating_sub(monitored_until_ns));
        Some(lag.checked_sub(TOLERATED_LAG)?.min(DELAY_MAX))
    }
}
