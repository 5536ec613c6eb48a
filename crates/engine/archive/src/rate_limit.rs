//! Limits the bandwidth used for the object store by delaying requests. It depends on nothing but the clock.

use std::num::NonZeroU64;
use std::sync::Mutex;
use std::time::{Duration, Instant};

/// Background uploads reserve bandwidth in slices, so a new block waits for one slice at most.
const SLICES_PER_SECOND: u64 = 10;

/// Limits the average rate across all callers.
pub(crate) struct RateLimiter {
    bytes_per_second: Option<NonZeroU64>,
    /// The time until which bandwidth is already reserved.
    reserved_until: Mutex<Instant>,
}

impl RateLimiter {
    pub(crate) fn new(bytes_per_second: Option<NonZeroU64>) -> Self {
        Self {
            bytes_per_second,
            reserved_until: Mutex::new(Instant::now()),
        }
    }

    /// Waits until earlier reservations have elapsed, and reserves bandwidth for `bytes`.
    pub(crate) fn wait(&self, bytes: usize) {
        if let Some(wait) = self.reserve(bytes, Instant::now()) {
            std::thread::sleep(wait);
        }
    }

    /// Waits until `bytes` could have been sent using only bandwidth that [`RateLimiter::wait`] leaves
    /// unused.
    pub(crate) fn wait_in_background(&self, mut bytes: usize) {
        let Some(rate) = self.bytes_per_second else {
            return;
        };
        let slice = usize::try_from(rate.get() / SLICES_PER_SECOND).map_or(bytes, |slice| slice.max(1));
        while bytes > 0 {
            match self.reserve_if_idle(slice.min(bytes), Instant::now()) {
                Ok(()) => bytes = bytes.saturating_sub(slice),
                Err(wait) => std::thread::sleep(wait),
            }
        }
    }

    /// Reserves bandwidth only if none is reserved. Otherwise it returns how long to wait before the next
    /// attempt.
    fn reserve_if_idle(&self, bytes: usize, now: Instant) -> Result<(), Duration> {
        let reserved_until = *self
            .reserved_until
            .lock()
            .expect("the rate limiter lock is not poisoned");
        if reserved_until > now {
            return Err(reserved_until - now);
        }
        self.reserve(bytes, now);
        Ok(())
    }

    fn reserve(&self, bytes: usize, now: Instant) -> Option<Duration> {
        let duration = Duration::from_secs_f64(bytes as f64 / self.bytes_per_second?.get() as f64);
        let mut reserved_until = self
            .reserved_until
            .lock()
            .expect("the rate limiter lock is not poisoned");
        let starts_at = (*reserved_until).max(now);
        *reserved_until = starts_at + duration;
        Some(starts_at - now)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn background_uploads_never_queue_ahead_of_others() {
        let (second, limiter) = (Duration::from_secs(1), RateLimiter::new(NonZeroU64::new(100)));
        let now = Instant::now();
        assert_eq!(limiter.reserve_if_idle(100, now), Ok(()));
        assert_eq!(limiter.reserve_if_idle(100, now), Err(second));
        assert_eq!(limiter.reserve(100, now), Some(second));
        assert_eq!(limiter.reserve_if_idle(100, now + second), Err(second));
    }

    #[test]
    fn uploads_wait_for_earlier_reservations() {
        let second = Duration::from_secs(1);
        let limiter = RateLimiter::new(NonZeroU64::new(100));
        let now = Instant::now();
        assert_eq!(limiter.reserve(200, now), Some(Duration::ZERO));
        assert_eq!(limiter.reserve(50, now), Some(2 * second));
        assert_eq!(limiter.reserve(0, now + 2 * second), Some(second / 2));
        // Idle time does not accumulate as credit.
        assert_eq!(limiter.reserve(100, now + 9 * second), Some(Duration::ZERO));
        assert_eq!(limiter.reserve(100, now + 9 * second), Some(second));
        assert_eq!(RateLimiter::new(None).reserve(100, now), None);
    }
}
