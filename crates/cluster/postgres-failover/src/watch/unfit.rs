//! Decides when a primary that responds but accepts no blocks should switch over, and to which standby. The
//! module is pure.
//!
//! PostgreSQL responds and Patroni reports a running primary. Only the writer can see a disk problem, and
//! only the primary's Patroni knows that no standby is streaming. The node that notices therefore acts alone,
//! which risks no more than a switchover.

use super::decide::{ClusterSnapshot, InactionReason, blocking_reason};
use super::streak::Term;
use crate::ServerName;
use std::collections::BTreeSet;
use std::fmt;
use std::time::{Duration, Instant};

/// Why a primary accepts no blocks although it responds.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum UnfitReason {
    /// There is no disk space for the next block.
    DiskFull,
    /// Data needed for the next block is damaged or missing.
    DataDamaged,
    /// All standbys are running, but none streams from the primary, so nothing is replicated.
    NoStreamingStandby,
}

impl UnfitReason {
    /// For how many confirmation windows (`SentinelOptions::window_ms`) the condition must last. After a
    /// transient fault, standbys reconnect in less time than this.
    pub(super) fn required_windows(self) -> u32 {
        match self {
            Self::DiskFull | Self::DataDamaged => 1,
            Self::NoStreamingStandby => 4,
        }
    }
}

impl fmt::Display for UnfitReason {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::DiskFull => "its disk is full",
            Self::DataDamaged => "its data is damaged",
            Self::NoStreamingStandby => "no standby reaches it",
        })
    }
}

/// Tracks how long a primary has been unfit.
#[derive(Debug, Default)]
pub(super) struct UnfitTracker {
    unfit_since: Option<(Term, Instant)>,
}

impl UnfitTracker {
    /// Records the current state, and returns how long this primary has been continuously unfit.
    pub(super) fn record(&mut self, term: Option<&Term>, is_unfit: bool, now: Instant) -> Option<Duration> {
        let Some(term) = term.filter(|_| is_unfit) else {
            self.unfit_since = None;
            return None;
        };
        let since = match &self.unfit_since {
            Some((known_term, since)) if known_term == term => *since,
            _ => now,
        };
        self.unfit_since = Some((term.clone(), since));
        Some(now.saturating_duration_since(since))
    }
}

/// Chooses the new primary among the running standbys: the next one by name, so that each gets a turn if the
/// successor is unfit too.
///
/// # Errors
/// The reason why no switchover is possible.
pub fn choose_successor(
    term: &Term,
    snapshot: &ClusterSnapshot,
    running: &BTreeSet<ServerName>,
) -> Result<ServerName, InactionReason> {
    if let Some(reason) = blocking_reason(term, snapshot) {
        return Err(reason);
    }
    if snapshot.is_in_cooldown {
        return Err(InactionReason::Cooldown);
    }
    let electorate = snapshot
        .electorate
        .as_ref()
        .ok_or(InactionReason::SyncLeaderMismatch)?;
    let candidates: Vec<&ServerName> = electorate.voters.intersection(running).collect();
    if candidates.len() <= electorate.quorum {
        return Err(InactionReason::NoQuorum);
    }
    let next = candidates
        .iter()
        .find(|name| ***name > term.leader)
        .or(candidates.first());
    next.map(|name| (*name).clone()).ok_or(InactionReason::NoQuorum)
}

#[cfg(test)]
mod tests {
    use super::super::decide::examples::{names, snapshot, term};
    use super::*;

    #[test]
    fn the_unfit_duration_counts_consecutive_probes_of_the_same_primary() {
        let (mut tracker, start) = (UnfitTracker::default(), Instant::now());
        let mut record = |leader, is_unfit, ms| {
            let unfit_for = tracker.record(Some(&term(leader)), is_unfit, start + Duration::from_millis(ms));
            unfit_for.map(|time| time.as_millis())
        };
        assert_eq!(record("h1", false, 0), None);
        assert_eq!(record("h1", true, 250), Some(0));
        assert_eq!(record("h1", true, 1_500), Some(1_250));
        assert_eq!(record("h2", true, 1_750), Some(0), "another primary");
        assert_eq!(record("h2", false, 2_000), None);
        assert_eq!(record("h2", true, 2_250), Some(0));
        assert_eq!(tracker.record(None, true, start), None, "there is no leader");
    }

    #[test]
    fn running_standbys_succeed_each_other_in_name_order() {
        let running = names(&["h1", "h2", "h3"]);
        let successor_of =
            |leader, voters| choose_successor(&term(leader), &snapshot(leader, voters), &running).unwrap();
        assert_eq!(successor_of("h1", &["h2", "h3"]), "h2".into());
        assert_eq!(successor_of("h2", &["h1", "h3"]), "h3".into());
        assert_eq!(successor_of("h3", &["h1", "h2"]), "h1".into());
    }

    #[test]
    fn what_blocks_the_sentinel_also_blocks_a_switchover() {
        type Change = fn(&mut ClusterSnapshot);
        let changes: [(InactionReason, Change); 8] = [
            (InactionReason::Disabled, |it| it.is_sentinel_off = true),
            (InactionReason::Paused, |it| it.is_paused = true),
            (InactionReason::Failsafe, |it| it.is_failsafe_mode = true),
            (InactionReason::TermMismatch, |it| it.term = Some(term("h3"))),
            (InactionReason::SyncLeaderMismatch, |it| it.electorate = None),
            (InactionReason::ManualFailover, |it| it.is_manual_failover = true),
            (InactionReason::Cooldown, |it| it.is_in_cooldown = true),
            (InactionReason::NoQuorum, |it| {
                it.electorate.as_mut().unwrap().quorum = 2
            }),
        ];
        for (reason, change) in changes {
            let mut snapshot = snapshot("h1", &["h2", "h3"]);
            change(&mut snapshot);
            assert_eq!(
                choose_successor(&term("h1"), &snapshot, &names(&["h2", "h3"])),
                Err(reason)
            );
        }
    }
}
