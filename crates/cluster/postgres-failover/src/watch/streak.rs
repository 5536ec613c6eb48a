//! Tracks one node's probes of the primary over time. The module is pure.

use crate::ServerName;
use serde::{Deserialize, Serialize};
use std::time::{Duration, Instant};

/// The failure that a streak of probes shows.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum FailureKind {
    /// PostgreSQL does not respond, and Patroni does not report it as a running primary.
    Dead,
    /// PostgreSQL accepts no sessions, although Patroni reports it as a running primary.
    Refusing,
}

/// The target of a probe: the leader key as read before the probe.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Term {
    /// The holder of the leader key.
    pub leader: ServerName,
    /// The key's `mod_revision`.
    pub revision: i64,
}

#[derive(Clone, Debug)]
pub struct ProbeResult {
    /// The term whose leader was probed.
    pub term: Term,
    /// When the probe started.
    pub started_at: Instant,
    /// When the probe ended.
    pub ended_at: Instant,
    /// Whether PostgreSQL responded to a new connection, even if only with an error.
    pub responded: bool,
    /// Whether Patroni reports the server as a running primary. Ignored if PostgreSQL responded.
    pub reported_as_primary: bool,
    /// When the last append was acknowledged, as far as this node knows.
    pub last_acknowledged_at: Option<Instant>,
}

/// Consecutive probes that all show the same failure for the same term.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Streak {
    /// The term whose leader was probed.
    pub term: Term,
    /// The failure that the probes show.
    pub condition: FailureKind,
    /// When the first probe started.
    pub since: Instant,
    /// When the last probe ended.
    pub until: Instant,
    /// The number of probes.
    pub probe_count: u32,
}

impl Streak {
    /// The time that the streak covers.
    #[must_use]
    pub fn duration(&self) -> Duration {
        self.until.saturating_duration_since(self.since)
    }
}

/// Tracks the current streak.
#[derive(Debug, Default)]
pub struct StreakTracker {
    streak: Option<Streak>,
    last_probe_ended_at: Option<Instant>,
}

impl StreakTracker {
    /// Records a probe. A pause longer than `max_gap` breaks the streak, because a stalled observer saw nothing
    /// in that time.
    pub fn record(&mut self, probe: ProbeResult, max_gap: Duration) {
        let has_stalled = self
            .last_probe_ended_at
            .is_some_and(|last| probe.started_at.saturating_duration_since(last) > max_gap)
            || probe.ended_at.saturating_duration_since(probe.started_at) > max_gap;
        self.last_probe_ended_at = Some(probe.ended_at);
        let condition = match (probe.responded, probe.reported_as_primary) {
            (true, _) => None,
            (false, true) => Some(FailureKind::Refusing),
            (false, false) => Some(FailureKind::Dead),
        };
        let Some(condition) = condition.filter(|_| !has_stalled) else {
            self.streak = None;
            return;
        };
        let (since, probe_count) = match &self.streak {
            Some(streak) if streak.term == probe.term && streak.condition == condition => {
                (streak.since, streak.probe_count + 1)
            }
            _ => (probe.started_at, 1),
        };
        // An acknowledged append proves that the primary was alive, so only later probes count.
        let is_alive = probe.last_acknowledged_at.is_some_and(|at| at >= since);
        self.streak = (!is_alive).then_some(Streak {
            term: probe.term,
            condition,
            since,
            until: probe.ended_at,
            probe_count,
        });
    }

    /// The current streak, if any.
    #[must_use]
    pub fn streak(&self) -> Option<&Streak> {
        self.streak.as_ref()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const MAX_GAP: Duration = Duration::from_millis(900);

    fn ms(n: u64) -> Duration {
        Duration::from_millis(n)
    }

    struct Observer {
        start_time: Instant,
        tracker: StreakTracker,
    }

    impl Observer {
        fn new() -> Self {
            Self {
                start_time: Instant::now(),
                tracker: StreakTracker::default(),
            }
        }

        fn probe(&mut self, at_ms: u64, responded: bool, reported_as_primary: bool) -> &mut Self {
            self.probe_term(1, at_ms, responded, reported_as_primary, None)
        }

        fn probe_term(
            &mut self,
            term: i64,
            at_ms: u64,
            responded: bool,
            reported_as_primary: bool,
            ack_ms: Option<u64>,
        ) -> &mut Self {
            let probe = ProbeResult {
                term: Term {
                    leader: "h1".into(),
                    revision: term,
                },
                started_at: self.start_time + ms(at_ms),
                ended_at: self.start_time + ms(at_ms + 100),
                responded,
                reported_as_primary,
                last_acknowledged_at: ack_ms.map(|at| self.start_time + ms(at)),
            };
            self.tracker.record(probe, MAX_GAP);
            self
        }

        fn current_streak(&self) -> Option<(FailureKind, u128)> {
            let streak = self.tracker.streak();
            streak.map(|streak| (streak.condition, streak.duration().as_millis()))
        }
    }

    #[test]
    fn consecutive_identical_probes_form_a_streak() {
        let mut observer = Observer::new();
        observer
            .probe(0, false, false)
            .probe(250, false, false)
            .probe(500, false, false);
        assert_eq!(observer.current_streak(), Some((FailureKind::Dead, 600)));
        assert_eq!(observer.tracker.streak().unwrap().probe_count, 3);
        observer.probe(750, false, true);
        assert_eq!(observer.tracker.streak().unwrap().probe_count, 1);
    }

    #[test]
    fn any_response_even_an_error_breaks_the_streak() {
        let mut observer = Observer::new();
        observer.probe(0, false, false).probe(250, true, false);
        assert_eq!(observer.current_streak(), None);
        observer.probe(500, false, false);
        assert_eq!(observer.current_streak(), Some((FailureKind::Dead, 100)));
    }

    #[test]
    fn patroni_reporting_a_running_primary_starts_a_refusing_streak() {
        let mut observer = Observer::new();
        observer
            .probe(0, false, false)
            .probe(250, false, true)
            .probe(500, false, true);
        assert_eq!(observer.current_streak(), Some((FailureKind::Refusing, 350)));
        observer.probe(750, false, false);
        assert_eq!(observer.current_streak(), Some((FailureKind::Dead, 100)));
    }

    #[test]
    fn an_acknowledged_append_breaks_the_streak() {
        let mut observer = Observer::new();
        observer
            .probe_term(1, 0, false, false, None)
            .probe_term(1, 250, false, false, Some(100));
        assert_eq!(observer.current_streak(), None);
        observer
            .probe_term(1, 500, false, false, Some(100))
            .probe_term(1, 750, false, false, Some(100));
        assert_eq!(observer.current_streak(), Some((FailureKind::Dead, 350)));
    }

    #[test]
    fn a_new_term_starts_a_new_streak() {
        let mut observer = Observer::new();
        observer
            .probe(0, false, false)
            .probe_term(2, 250, false, false, None);
        assert_eq!(observer.current_streak(), Some((FailureKind::Dead, 100)));
    }

    #[test]
    fn a_stalled_observer_loses_its_streak() {
        let mut observer = Observer::new();
        observer
            .probe(0, false, false)
            .probe(250, false, false)
            .probe(60_000, false, false);
        assert_eq!(observer.current_streak(), None);
        observer.probe(60_250, false, false);
        assert_eq!(observer.current_streak(), Some((FailureKind::Dead, 100)));
    }
}
