//! Backpressure limits, which can be changed at runtime. Nothing here may affect the ledger's rules,
//! durability or leader election.

use crate::NodeOptions;
use crate::shares::Load;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

/// Heavy callers are paced from this fraction of the lag limit on. They then wait for one block at a time, and the rows
/// that await the indexer stay in the CPU's cache.
const PACING_DIVISOR: u64 = 16;

/// Limits that can be changed at runtime. A change applies from the next request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct BackpressureLimits {
    /// The number of queued requests at which further requests are rejected as overload.
    pub queue_requests_max: u64,
    /// The number of queued events above which further requests are rejected as overload.
    pub queue_events_max: u64,
    /// The retry delay sent to a client rejected as overload, in ms.
    pub overload_retry_ms: u64,
    /// How many rows and accounts the history index may lag before writes wait for it.
    pub index_lag_rows_max: u64,
    /// A block that takes longer than this to become durable is logged, in ms.
    pub slow_block_ms: u64,
}

impl BackpressureLimits {
    /// The initial limits from the node's options.
    #[must_use]
    pub fn from_options(options: &NodeOptions) -> Self {
        Self {
            queue_requests_max: options.queue_requests_max as u64,
            queue_events_max: options.queue_events_max as u64,
            overload_retry_ms: options.overload_retry_ms,
            index_lag_rows_max: options.index_lag_rows_max,
            slow_block_ms: options.slow_block_ms,
        }
    }
}

/// The limits as atomics, which threads read individually and without a lock.
pub struct LiveLimits {
    queue_requests_max: AtomicU64,
    queue_events_max: AtomicU64,
    overload_retry_ms: AtomicU64,
    index_lag_rows_max: AtomicU64,
    slow_block_ms: AtomicU64,
}

impl LiveLimits {
    pub fn new(limits: &BackpressureLimits) -> Self {
        Self {
            queue_requests_max: AtomicU64::new(limits.queue_requests_max),
            queue_events_max: AtomicU64::new(limits.queue_events_max),
            overload_retry_ms: AtomicU64::new(limits.overload_retry_ms),
            index_lag_rows_max: AtomicU64::new(limits.index_lag_rows_max),
            slow_block_ms: AtomicU64::new(limits.slow_block_ms),
        }
    }

    /// Replaces the limits.
    pub fn set(&self, limits: &BackpressureLimits) {
        let pairs = [
            (&self.queue_requests_max, limits.queue_requests_max),
            (&self.queue_events_max, limits.queue_events_max),
            (&self.overload_retry_ms, limits.overload_retry_ms),
            (&self.index_lag_rows_max, limits.index_lag_rows_max),
            (&self.slow_block_ms, limits.slow_block_ms),
        ];
        for (slot, value) in pairs {
            slot.store(value, Ordering::Relaxed);
        }
    }

    /// Whether the queue is too full for another request with `events` events. An empty queue accepts a
    /// request regardless of its number of events.
    pub fn is_full_for(&self, queued: Load, events: usize) -> bool {
        let (requests_max, events_max) = self.queue_limits();
        queued.requests >= requests_max || (queued.requests > 0 && queued.events + events > events_max)
    }

    /// Whether a full queue still accepts a request because its sender is below its fair share. `sender_load`
    /// is the sender's queued load, and `sender_count` is the number of senders. The queue never exceeds
    /// twice its limits.
    pub fn is_within_fair_share(
        &self,
        queued: Load,
        (sender_load, sender_count): (Load, usize),
        events: usize,
    ) -> bool {
        let (requests_max, events_max) = self.queue_limits();
        sender_load.requests < requests_max / sender_count
            && sender_load.events + events <= events_max / sender_count
            && queued.requests < 2 * requests_max
            && queued.events + events <= 2 * events_max
    }

    fn queue_limits(&self) -> (usize, usize) {
        let load =
            |limit: &AtomicU64| usize::try_from(limit.load(Ordering::Relaxed)).unwrap_or(usize::MAX / 2);
        (load(&self.queue_requests_max), load(&self.queue_events_max))
    }

    /// The retry delay sent to a client rejected as overload.
    pub fn overload_retry_delay(&self) -> Duration {
        Duration::from_millis(self.overload_retry_ms.load(Ordering::Relaxed))
    }

    /// Whether a commit of this duration counts as slow.
    pub fn is_slow_block(&self, duration: Duration) -> bool {
        duration > Duration::from_millis(self.slow_block_ms.load(Ordering::Relaxed))
    }

    /// Whether heavy callers must wait for an index with this much lag.
    pub fn paces_writes(&self, index_lag_rows: u64) -> bool {
        index_lag_rows > self.index_lag_rows_max.load(Ordering::Relaxed) / PACING_DIVISOR
    }

    /// Whether writes must wait for an index with this much lag.
    pub fn blocks_writes(&self, index_lag_rows: u64) -> bool {
        index_lag_rows > self.index_lag_rows_max.load(Ordering::Relaxed)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn changed_limits_apply_from_the_next_request() {
        let options = NodeOptions::new("x");
        let live = LiveLimits::new(&BackpressureLimits::from_options(&options));
        let queued = |requests, events| Load { requests, events };
        assert!(!live.is_full_for(queued(2, 10), 1) && !live.blocks_writes(5));
        assert_eq!(live.overload_retry_delay(), Duration::from_millis(20));
        live.set(&BackpressureLimits {
            queue_requests_max: 2,
            queue_events_max: 8,
            overload_retry_ms: 700,
            index_lag_rows_max: 4,
            slow_block_ms: 30,
        });
        assert!(live.is_full_for(queued(2, 2), 1), "too many requests");
        assert!(live.is_full_for(queued(1, 8), 1), "too many events");
        assert!(!live.is_full_for(queued(1, 7), 1));
        assert!(
            !live.is_full_for(queued(0, 0), 100),
            "an empty queue accepts any request"
        );
        assert!(live.blocks_writes(5) && !live.blocks_writes(4));
        assert_eq!(live.overload_retry_delay(), Duration::from_millis(700));
    }

    #[test]
    fn a_full_queue_accepts_senders_below_their_fair_share_up_to_twice_its_limit() {
        let live = LiveLimits::new(&BackpressureLimits {
            queue_requests_max: 10,
            queue_events_max: 100,
            overload_retry_ms: 1,
            index_lag_rows_max: 1,
            slow_block_ms: 1,
        });
        let queued = |requests, events| Load { requests, events };
        let full = queued(10, 100);
        assert!(live.is_full_for(full, 1));
        for (sender_load, sender_count, events, is_accepted, description) in [
            (full, 1, 1, false, "the only sender fills the queue"),
            (queued(9, 90), 2, 1, false, "the sender has more than half"),
            (queued(1, 10), 2, 1, true, "the sender has less than half"),
            (queued(1, 10), 2, 41, false, "the request would exceed the share"),
            (queued(5, 10), 2, 1, false, "the sender has half of the requests"),
        ] {
            assert_eq!(
                live.is_within_fair_share(full, (sender_load, sender_count), events),
                is_accepted,
                "{description}"
            );
        }
        for at_twice_the_limit in [queued(20, 20), queued(2, 200)] {
            assert!(!live.is_within_fair_share(at_twice_the_limit, (queued(0, 0), 2), 1));
        }
    }
}
