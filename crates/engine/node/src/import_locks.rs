//! Advisory locks that keep two imports from planning and booking payments of the same debtor at once.
//!
//! The locks live in the sequencer's memory and are never journaled, so a new writer starts with none. That
//! is safe because the locks act as fencing tokens: a write that names a holder is rejected unless that
//! holder still has all of its locks.

use std::collections::HashMap;
use std::time::{Duration, Instant};

/// A holder that has not renewed its locks for this long loses them to the next holder that requests them.
const LEASE_IDLE_TIMEOUT: Duration = Duration::from_secs(20);

/// Asks for a set of locks, which replaces the holder's current set.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LockRequest {
    /// A random number that identifies one attempt of one import.
    pub holder: u128,
    /// The locks to take. An empty list releases all of the holder's locks.
    pub keys: Vec<u16>,
}

struct Lease {
    keys: Vec<u16>,
    renewed_at: Instant,
}

/// Every lease has at least one key of its own, so the table never holds more than 65,536 leases.
#[derive(Default)]
pub(crate) struct ImportLocks {
    leases: HashMap<u128, Lease>,
    holder_by_key: HashMap<u16, u128>,
}

impl ImportLocks {
    /// Takes all of the locks or none. Returns whether they were taken.
    pub(crate) fn acquire(&mut self, request: LockRequest, now: Instant) -> bool {
        let LockRequest { holder, keys } = request;
        let current_holders = keys.iter().filter_map(|key| self.holder_by_key.get(key).copied());
        let other_holders: Vec<u128> = current_holders.filter(|other| *other != holder).collect();
        let is_active =
            |other| now.saturating_duration_since(self.leases[other].renewed_at) < LEASE_IDLE_TIMEOUT;
        if other_holders.iter().any(is_active) {
            return false;
        }
        for replaced_holder in other_holders.into_iter().chain([holder]) {
            for key in self
                .leases
                .remove(&replaced_holder)
                .into_iter()
                .flat_map(|lease| lease.keys)
            {
                self.holder_by_key.remove(&key);
            }
        }
        if !keys.is_empty() {
            self.holder_by_key.extend(keys.iter().map(|key| (*key, holder)));
            self.leases.insert(
                holder,
                Lease {
                    keys,
                    renewed_at: now,
                },
            );
        }
        true
    }

    /// Records that the holder is alive. Returns whether it has held its locks without interruption.
    pub(crate) fn renew(&mut self, holder: u128, now: Instant) -> bool {
        self.leases
            .get_mut(&holder)
            .map(|lease| lease.renewed_at = now)
            .is_some()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn request(holder: u128, keys: &[u16]) -> LockRequest {
        LockRequest {
            holder,
            keys: keys.to_vec(),
        }
    }

    #[test]
    fn a_request_gets_all_of_its_locks_or_none() {
        let (mut locks, now) = (ImportLocks::default(), Instant::now());
        assert!(locks.acquire(request(1, &[1, 2]), now));
        assert!(locks.acquire(request(1, &[1, 2]), now), "a retry is granted too");
        assert!(!locks.acquire(request(2, &[2, 3]), now));
        assert!(!locks.renew(2, now));
        assert!(locks.acquire(request(3, &[3]), now));
        assert!(locks.acquire(request(1, &[]), now));
        assert!(!locks.renew(1, now));
        assert!(locks.acquire(request(2, &[1, 2]), now));
    }

    #[test]
    fn an_idle_holder_is_fenced_only_when_another_one_needs_its_locks() {
        let (mut locks, start) = (ImportLocks::default(), Instant::now());
        assert!(locks.acquire(request(1, &[1, 2]), start));
        assert!(locks.renew(1, start + 2 * LEASE_IDLE_TIMEOUT));
        assert!(!locks.acquire(request(2, &[2]), start + 2 * LEASE_IDLE_TIMEOUT));
        assert!(locks.acquire(request(2, &[2]), start + 3 * LEASE_IDLE_TIMEOUT));
        assert!(!locks.renew(1, start + 3 * LEASE_IDLE_TIMEOUT));
        assert!(locks.acquire(request(3, &[1]), start + 3 * LEASE_IDLE_TIMEOUT));
    }
}
