//! Limits on request duration and read staleness, which can be changed while the listener runs.

use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

/// Request limits that can be changed at run time. A change applies from the next request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct RequestBounds {
    /// The timeout of a request that does not specify one, in ms.
    pub default_timeout_ms: u64,
    /// The maximum timeout that a request may specify, in ms. Longer ones are capped (gRPC) or rejected
    /// (REST).
    pub timeout_max_ms: u64,
    /// The maximum staleness that a bounded read may specify, in ms. Greater values are capped.
    pub bounded_age_max_ms: u64,
    /// A ledger write that takes longer than this is logged with a timing breakdown, in ms.
    pub slow_write_ms: u64,
    /// The same threshold for all other requests, in ms.
    pub slow_read_ms: u64,
}

impl Default for RequestBounds {
    fn default() -> Self {
        Self {
            default_timeout_ms: 10_000,
            timeout_max_ms: 300_000,
            bounded_age_max_ms: 3_600_000,
            slow_write_ms: 250,
            slow_read_ms: 1_000,
        }
    }
}

/// The current limits. Requests read each one independently, without a lock.
#[derive(Debug)]
pub struct LiveBounds {
    default_timeout_ms: AtomicU64,
    timeout_max_ms: AtomicU64,
    bounded_age_max_ms: AtomicU64,
    slow_write_ms: AtomicU64,
    slow_read_ms: AtomicU64,
}

impl Default for LiveBounds {
    fn default() -> Self {
        Self::new(&RequestBounds::default())
    }
}

impl LiveBounds {
    #[must_use]
    pub fn new(bounds: &RequestBounds) -> Self {
        Self {
            default_timeout_ms: AtomicU64::new(bounds.default_timeout_ms),
            timeout_max_ms: AtomicU64::new(bounds.timeout_max_ms),
            bounded_age_max_ms: AtomicU64::new(bounds.bounded_age_max_ms),
            slow_write_ms: AtomicU64::new(bounds.slow_write_ms),
            slow_read_ms: AtomicU64::new(bounds.slow_read_ms),
        }
    }

    /// Replaces the limits.
    pub fn set(&self, bounds: &RequestBounds) {
        let pairs = [
            (&self.default_timeout_ms, bounds.default_timeout_ms),
            (&self.timeout_max_ms, bounds.timeout_max_ms),
            (&self.bounded_age_max_ms, bounds.bounded_age_max_ms),
            (&self.slow_write_ms, bounds.slow_write_ms),
            (&self.slow_read_ms, bounds.slow_read_ms),
        ];
        for (slot, value) in pairs {
            slot.store(value, Ordering::Relaxed);
        }
    }

    /// The effective timeout for a request that specifies `requested`, or no timeout.
    pub(crate) fn timeout(&self, requested: Option<Duration>) -> Duration {
        let default = || Duration::from_millis(self.default_timeout_ms.load(Ordering::Relaxed));
        requested.unwrap_or_else(default).min(self.timeout_max())
    }

    /// The maximum timeout that a request may specify.
    pub(crate) fn timeout_max(&self) -> Duration {
        Duration::from_millis(self.timeout_max_ms.load(Ordering::Relaxed))
    }

    /// The threshold above which a ledger write is slow.
    pub(crate) fn slow_write_threshold(&self) -> Duration {
        Duration::from_millis(self.slow_write_ms.load(Ordering::Relaxed))
    }

    /// The threshold above which any other request is slow.
    pub(crate) fn slow_read_threshold(&self) -> Duration {
        Duration::from_millis(self.slow_read_ms.load(Ordering::Relaxed))
    }

    /// The effective staleness limit for a bounded read. Capping is safe, because a fresher result is always
    /// acceptable.
    pub(crate) fn capped_max_age(&self, requested: Duration) -> Duration {
        requested.min(Duration::from_millis(
            self.bounded_age_max_ms.load(Ordering::Relaxed),
        ))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn changed_bounds_apply_to_the_next_request() {
        let (second, live) = (Duration::from_secs(1), LiveBounds::default());
        assert_eq!(live.timeout(None), 10 * second);
        assert_eq!(live.timeout(Some(400 * second)), 300 * second);
        assert_eq!(live.capped_max_age(5 * second), 5 * second);
        live.set(&RequestBounds {
            default_timeout_ms: 3_000,
            timeout_max_ms: 2_000,
            bounded_age_max_ms: 1_000,
            ..RequestBounds::default()
        });
        assert_eq!(
            live.timeout(None),
            2 * second,
            "the default is capped at the maximum"
        );
        assert_eq!(live.timeout(Some(second)), second);
        assert_eq!(live.capped_max_age(5 * second), second);
    }
}
