//! Holds requests while the next writer or primary takes over. Only the start of an outage delays them; later ones fail at once.

use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};
use tokio::sync::Semaphore;

/// Counts from the first request that met the outage.
const WAIT_MAX: Duration = Duration::from_secs(30);
/// The same for a node without a lease. It may be cut off from a writer that its clients could reach through another node.
const WAIT_WITHOUT_LEASE_MAX: Duration = Duration::from_secs(2);
/// A request with a shorter timeout does not wait.
const TIMEOUT_MIN: Duration = Duration::from_secs(4);
/// The wait leaves this much of the timeout, to serve the request or to tell its client that nothing was done.
const TIME_TO_SERVE: Duration = Duration::from_secs(1);
/// An outage that no request has met for this long is assumed to be over.
const OUTAGE_MEMORY: Duration = Duration::from_secs(10);
const POLL_INTERVAL: Duration = Duration::from_millis(25);
const WAITING_REQUESTS_MAX: usize = 1_024;

/// Whether a request can be served.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Availability {
    Available,
    /// The writer or the primary is missing.
    Paused {
        has_lease: bool,
    },
    /// Waiting cannot help.
    Stopping,
}

#[derive(Clone, Copy)]
struct Outage {
    first_seen_at: Instant,
    last_seen_at: Instant,
}

pub(crate) struct WriterWait {
    outage: Mutex<Option<Outage>>,
    slots: Semaphore,
}

impl WriterWait {
    pub(crate) fn new() -> Self {
        Self {
            outage: Mutex::new(None),
            slots: Semaphore::new(WAITING_REQUESTS_MAX),
        }
    }

    /// Waits out a pause, and returns the rest of `timeout` if the pause has ended in time.
    pub(crate) async fn wait(
        &self,
        timeout: Duration,
        availability: impl Fn() -> Availability,
    ) -> Option<Duration> {
        if timeout < TIMEOUT_MIN || availability() == Availability::Available {
            return None;
        }
        let _slot = self.slots.try_acquire().ok()?;
        let started = Instant::now();
        while let Availability::Paused { has_lease } = availability() {
            let wait_max = if has_lease {
                WAIT_MAX
            } else {
                WAIT_WITHOUT_LEASE_MAX
            };
            if self.note_outage(Instant::now()) >= wait_max || started.elapsed() + TIME_TO_SERVE >= timeout {
                return None;
            }
            tokio::time::sleep(POLL_INTERVAL).await;
        }
        *self.lock() = None;
        let rest = timeout.checked_sub(started.elapsed());
        rest.filter(|_| availability() == Availability::Available)
    }

    /// Returns how long the outage has lasted.
    fn note_outage(&self, now: Instant) -> Duration {
        let mut outage = self.lock();
        let first_seen_at = match *outage {
            Some(known) if now < known.last_seen_at + OUTAGE_MEMORY => known.first_seen_at,
            _ => now,
        };
        *outage = Some(Outage {
            first_seen_at,
            last_seen_at: now,
        });
        now - first_seen_at
    }

    fn lock(&self) -> MutexGuard<'_, Option<Outage>> {
        self.outage.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_start_of_an_outage_delays_requests() {
        let wait = WriterWait::new();
        let start = Instant::now();
        let at = |seconds| start + Duration::from_secs(seconds);
        for seconds in [0, 1, 9, 18] {
            assert_eq!(wait.note_outage(at(seconds)).as_secs(), seconds);
        }
        assert_eq!(wait.note_outage(at(60)), Duration::ZERO);
    }

    #[tokio::test]
    async fn only_a_node_with_a_lease_holds_requests_through_a_long_pause() {
        for has_lease in [true, false] {
            let (wait, polls) = (WriterWait::new(), std::cell::Cell::new(0));
            wait.note_outage(Instant::now() - 3 * WAIT_WITHOUT_LEASE_MAX);
            let timeout = Duration::from_secs(300);
            let rest = wait.wait(timeout, || match polls.replace(polls.get() + 1) {
                0..3 => Availability::Paused { has_lease },
                _ => Availability::Available,
            });
            assert_eq!(rest.await.map(|it| it < timeout), has_lease.then_some(true));
        }
    }
}
