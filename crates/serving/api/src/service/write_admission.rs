//! Refuses excess payments before they are decoded, encrypted and screened, so that a refusal costs little.
//!
//! The sequencer's queue cannot tell when those stages are the bottleneck. This limit covers them all: the requests in progress
//! may hold as many bytes as were served in the last [`DELAY_MAX`], which is then how long a new one would wait.

use super::call::RequestContext;
use super::memory::estimate_item_count;
use super::state::ApiState;
use crate::error::ApiError;
use node::Share;
use std::collections::HashMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

const DELAY_MAX: Duration = Duration::from_secs(2);
/// An idle node has served nothing, and cannot know its capacity. It accepts a burst for this long.
const BURST_TIME: Duration = Duration::from_secs(1);
/// This much is always accepted, so that the node stays busy.
const LIMIT_BYTES_MIN: u64 = 2 << 20;
/// A request costs about as much as this many bytes of payments.
const REQUEST_OVERHEAD_BYTES: u64 = 1 << 10;
const RETRY_AFTER: Duration = Duration::from_millis(200);

/// The payments in progress, and the recent rate of service. Pure.
struct Backlog {
    bytes: u64,
    bytes_by_share: HashMap<Share, u64>,
    /// The served bytes, which decay with the time constant [`DELAY_MAX`].
    served_bytes: f64,
    served_at: Instant,
    /// When the backlog passed its limit. It counts as over until it has fallen to half of it.
    exceeded_at: Option<Instant>,
}

impl Backlog {
    fn new(now: Instant) -> Self {
        Self {
            bytes: 0,
            bytes_by_share: HashMap::new(),
            served_bytes: 0.0,
            served_at: now,
            exceeded_at: None,
        }
    }

    fn recently_served_bytes(&self, now: Instant) -> f64 {
        let age = now.saturating_duration_since(self.served_at);
        self.served_bytes * (-age.div_duration_f64(DELAY_MAX)).exp()
    }

    /// Returns false if the request is refused. A caller below its fair share never is.
    fn add(&mut self, share: Share, bytes: u64, now: Instant) -> bool {
        let limit = LIMIT_BYTES_MIN.max(self.recently_served_bytes(now) as u64);
        if self.bytes <= limit / 2 {
            self.exceeded_at = None;
        } else if self.bytes > limit {
            let is_burst = now < *self.exceeded_at.get_or_insert(now) + BURST_TIME;
            let fair_share = limit / self.bytes_by_share.len() as u64;
            if !is_burst && self.bytes_by_share.get(&share).is_some_and(|it| *it > fair_share) {
                return false;
            }
        }
        self.bytes += bytes;
        *self.bytes_by_share.entry(share).or_default() += bytes;
        true
    }

    fn remove(&mut self, share: Share, bytes: u64, now: Instant) {
        self.bytes -= bytes;
        if let Some(rest @ 1..) = self.bytes_by_share.remove(&share).map(|it| it - bytes) {
            self.bytes_by_share.insert(share, rest);
        }
        self.served_bytes = self.recently_served_bytes(now) + bytes as f64;
        self.served_at = now;
    }
}

#[derive(Clone)]
pub(crate) struct WriteAdmission(Arc<Mutex<Backlog>>);

impl WriteAdmission {
    pub(crate) fn new() -> Self {
        Self(Arc::new(Mutex::new(Backlog::new(Instant::now()))))
    }

    fn lock(&self) -> MutexGuard<'_, Backlog> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Counts a request as in progress until it is dropped.
pub(crate) struct AdmittedWrite {
    admission: WriteAdmission,
    share: Share,
    bytes: u64,
}

impl Drop for AdmittedWrite {
    fn drop(&mut self) {
        self.admission
            .lock()
            .remove(self.share, self.bytes, Instant::now());
    }
}

impl ApiState {
    /// Admits a request by the length of its body. Returns `None` if it books no payments.
    pub(crate) fn admit_write(
        &self,
        context: &RequestContext,
        body_bytes: usize,
    ) -> Result<Option<AdmittedWrite>, ApiError> {
        if !context.operation.is_some_and(|it| it.books() && !it.takes_file) {
            return Ok(None);
        }
        let share = self
            .gateway
            .require_room(&context.caller, estimate_item_count(body_bytes))?;
        let (admission, bytes) = (
            self.write_admission.clone(),
            body_bytes as u64 + REQUEST_OVERHEAD_BYTES,
        );
        if !admission.lock().add(share, bytes, Instant::now()) {
            return Err(ApiError::Overloaded {
                retry_after: RETRY_AFTER,
            });
        }
        Ok(Some(AdmittedWrite {
            admission,
            share,
            bytes,
        }))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::collections::VecDeque;

    #[test]
    fn an_overloaded_node_stays_busy_with_a_short_queue_and_serves_light_callers() {
        const BYTES: u64 = 50_000;
        let (flood, light) = (Share::from_hash(1), Share::from_hash(2));
        // The node serves one request in each step of 5 ms.
        for offered_per_step in [1, 2, 10] {
            let start = Instant::now();
            let (mut backlog, mut queue, mut refused) = (Backlog::new(start), VecDeque::new(), 0);
            for step in 0..12_000 {
                let now = start + Duration::from_millis(5 * step);
                for _ in 0..offered_per_step {
                    match backlog.add(flood, BYTES, now) {
                        true => queue.push_back(now),
                        false => refused += 1,
                    }
                }
                assert!(backlog.add(light, 1, now));
                backlog.remove(light, 1, now);
                let delay = now - queue.pop_front().expect("the node has work");
                backlog.remove(flood, BYTES, now);
                assert!(
                    step < 4_000 || delay < DELAY_MAX * 11 / 10,
                    "{delay:?} at step {step}"
                );
            }
            assert_eq!(refused > 0, offered_per_step > 1);
        }
    }

    #[test]
    fn an_idle_node_accepts_a_burst() {
        let now = Instant::now();
        let mut backlog = Backlog::new(now);
        assert!((0..64).all(|_| backlog.add(Share::default(), 8 << 20, now)));
        assert!(!backlog.add(Share::default(), 1, now + BURST_TIME));
    }
}
