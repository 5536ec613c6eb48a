//! Decides when to move etcd's leader off the primary's host. Losing both at once would require two elections
//! in sequence. The module is pure: it neither queries etcd nor moves the leader.

use std::time::{Duration, Instant};

/// How long the primary must have been on this host and healthy, so that the move never competes with a
/// failover.
const SETTLE_TIME: Duration = Duration::from_secs(5);
/// How often to check where etcd's leader is.
const CHECK_INTERVAL: Duration = Duration::from_secs(5);

#[derive(Debug, Default)]
pub(super) struct AntiAffinity {
    primary_here_since: Option<Instant>,
    last_check: Option<Instant>,
}

impl AntiAffinity {
    /// Whether to move etcd's leader now, if it is on this host. `is_healthy_primary_here` is true if the primary is on this
    /// host and healthy.
    pub(super) fn is_due(&mut self, is_healthy_primary_here: bool, now: Instant) -> bool {
        if !is_healthy_primary_here {
            self.primary_here_since = None;
            return false;
        }
        let since = *self.primary_here_since.get_or_insert(now);
        let is_settled = now.duration_since(since) >= SETTLE_TIME;
        let was_checked = self
            .last_check
            .is_some_and(|at| now.duration_since(at) < CHECK_INTERVAL);
        if is_settled && !was_checked {
            self.last_check = Some(now);
        }
        is_settled && !was_checked
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_move_is_due_once_the_primary_has_settled_and_periodically_after_that() {
        let (mut anti_affinity, start) = (AntiAffinity::default(), Instant::now());
        let mut is_due = |is_here, ms| anti_affinity.is_due(is_here, start + Duration::from_millis(ms));
        assert!(!is_due(true, 0));
        assert!(!is_due(true, 4_999));
        assert!(is_due(true, 5_000));
        assert!(!is_due(true, 5_250), "the last check was too recent");
        assert!(is_due(true, 10_000));
        assert!(!is_due(false, 16_000), "the primary is on another host");
        assert!(!is_due(true, 16_250), "the primary has only just returned");
        assert!(is_due(true, 21_250));
    }
}
