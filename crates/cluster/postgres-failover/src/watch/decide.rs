//! Decides whether to act against the primary. The module is pure.

use super::streak::{FailureKind, Streak, Term};
use crate::{Electorate, ServerName};
use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};

/// The cluster's state in etcd, from one read.
#[derive(Clone, Debug)]
pub struct ClusterSnapshot {
    /// The leader key.
    pub term: Option<Term>,
    /// Patroni's `/sync`.
    pub electorate: Option<Electorate>,
    /// Commits wait for a standby even when none is available.
    pub is_strict: bool,
    /// Patroni is paused.
    pub is_paused: bool,
    /// Patroni's failsafe mode is on, so a primary may keep running without etcd.
    pub is_failsafe_mode: bool,
    /// A manual switchover or failover is in progress.
    pub is_manual_failover: bool,
    /// The cooldown after a recent action is active.
    pub is_in_cooldown: bool,
    /// A node saw an append acknowledged while others considered the primary dead.
    pub is_vetoed: bool,
    /// The sentinel is switched off.
    pub is_sentinel_off: bool,
}

/// Another node's observation, converted to the local clock.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PeerReport {
    /// The node's streak, with the latest possible `since` and the earliest possible `until`.
    pub streak: Streak,
}

/// The sentinel's next action.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Decision {
    /// Take no action.
    NoAction(InactionReason),
    /// Check which standbys are running, then decide again.
    CheckVoters,
    /// Remove the leader key.
    RemoveKey,
    /// Stop the local PostgreSQL immediately.
    StopPostgres,
}

/// Why the sentinel takes no action.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum InactionReason {
    /// The primary is healthy, or has not been failing for long enough.
    NoConfirmedFailure,
    /// Too few other nodes observe the same failure at the same time.
    TooFewObservers,
    /// The sentinel is switched off.
    Disabled,
    /// Patroni is paused.
    Paused,
    /// Patroni's failsafe mode is on.
    Failsafe,
    /// There is no leader, or it is not the one that was probed.
    TermMismatch,
    /// `/sync` names another leader, or none.
    SyncLeaderMismatch,
    /// A manual switchover or failover is in progress.
    ManualFailover,
    /// The cooldown after a recent action is active.
    Cooldown,
    /// A node saw an append acknowledged.
    Vetoed,
    /// Too few voters are running.
    NoQuorum,
    /// Only the node on the primary's host can act.
    NotPrimaryHost,
}

impl InactionReason {
    /// The value of the `why` field in logs. Operators may search for it, so it is independent of the variant
    /// names.
    pub(super) fn log_label(self) -> &'static str {
        match self {
            Self::NoConfirmedFailure => "Well",
            Self::TooFewObservers => "Alone",
            Self::Disabled => "Off",
            Self::Paused => "Paused",
            Self::Failsafe => "Failsafe",
            Self::TermMismatch => "OtherTerm",
            Self::SyncLeaderMismatch => "OtherElectorate",
            Self::ManualFailover => "ByHand",
            Self::Cooldown => "Damped",
            Self::Vetoed => "Vetoed",
            Self::NoQuorum => "NoQuorum",
            Self::NotPrimaryHost => "NotHere",
        }
    }
}

/// The number of consecutive probes that must agree. When etcd is slow, probes are far apart, and two that
/// time out on a busy machine could span the whole confirmation window.
const PROBES_MIN: u32 = 4;

/// Chooses the next action. `running_voters` are the standbys that Patroni reports as running, or `None` if
/// they have not been checked. `window` is the confirmation window: how long a majority of nodes must observe
/// the same failure before the sentinel acts.
#[must_use]
pub fn decide(
    own_name: &ServerName,
    nodes: &BTreeSet<ServerName>,
    own_streak: Option<&Streak>,
    peer_reports: &BTreeMap<ServerName, PeerReport>,
    snapshot: &ClusterSnapshot,
    running_voters: Option<&BTreeSet<ServerName>>,
    window: Duration,
) -> Decision {
    let Some(own_streak) =
        own_streak.filter(|streak| streak.duration() >= window && streak.probe_count >= PROBES_MIN)
    else {
        let Some(term) = isolated_term(own_name, nodes, peer_reports, snapshot, window) else {
            return Decision::NoAction(InactionReason::NoConfirmedFailure);
        };
        return match blocking_reason(term, snapshot) {
            Some(reason) => Decision::NoAction(reason),
            None => unless_blocked(snapshot, running_voters, Decision::StopPostgres),
        };
    };
    if let Some(reason) = blocking_reason(&own_streak.term, snapshot) {
        return Decision::NoAction(reason);
    }
    let agreeing_peers = peer_reports.iter().filter(|(name, peer)| {
        *name != own_name && nodes.contains(*name) && agrees(own_streak, &peer.streak, window)
    });
    if (agreeing_peers.count() + 1) * 2 <= nodes.len() {
        return Decision::NoAction(InactionReason::TooFewObservers);
    }
    match own_streak.condition {
        FailureKind::Refusing if own_streak.term.leader == *own_name => Decision::StopPostgres,
        FailureKind::Refusing => Decision::NoAction(InactionReason::NotPrimaryHost),
        FailureKind::Dead => unless_blocked(snapshot, running_voters, Decision::RemoveKey),
    }
}

/// Why no action may be taken against this term's primary, regardless of its health.
pub(super) fn blocking_reason(term: &Term, snapshot: &ClusterSnapshot) -> Option<InactionReason> {
    let sync_names_another_leader = snapshot
        .electorate
        .as_ref()
        .is_none_or(|it| it.leader != term.leader);
    [
        (snapshot.is_sentinel_off, InactionReason::Disabled),
        (snapshot.is_paused, InactionReason::Paused),
        (snapshot.is_failsafe_mode, InactionReason::Failsafe),
        (snapshot.term.as_ref() != Some(term), InactionReason::TermMismatch),
        (sync_names_another_leader, InactionReason::SyncLeaderMismatch),
        (snapshot.is_manual_failover, InactionReason::ManualFailover),
    ]
    .into_iter()
    .find_map(|(applies, reason)| applies.then_some(reason))
}

/// Whether both streaks show the same condition for the same term, and overlap by at least `window`.
fn agrees(own_streak: &Streak, other: &Streak, window: Duration) -> bool {
    own_streak.term == other.term
        && own_streak.condition == other.condition
        && overlap([own_streak, other].into_iter()) >= window
}

/// The length of the interval that all the streaks cover.
fn overlap<'a>(streaks: impl Iterator<Item = &'a Streak> + Clone) -> Duration {
    let from: Option<Instant> = streaks.clone().map(|streak| streak.since).max();
    let to = streaks.map(|streak| streak.until).min();
    from.zip(to)
        .map_or(Duration::ZERO, |(from, to)| to.saturating_duration_since(from))
}

/// The term of this host's primary if it responds locally but refuses sessions from a majority of nodes,
/// which means that its standbys cannot connect either.
fn isolated_term<'a>(
    own_name: &ServerName,
    nodes: &BTreeSet<ServerName>,
    peer_reports: &BTreeMap<ServerName, PeerReport>,
    snapshot: &'a ClusterSnapshot,
    window: Duration,
) -> Option<&'a Term> {
    let term = snapshot.term.as_ref().filter(|term| term.leader == *own_name)?;
    let refusing_streaks = peer_reports
        .iter()
        .filter(|(name, _)| *name != own_name && nodes.contains(*name))
        .map(|(_, peer)| &peer.streak)
        .filter(|streak| streak.condition == FailureKind::Refusing && streak.term == *term);
    let majority_agrees =
        refusing_streaks.clone().count() * 2 > nodes.len() && overlap(refusing_streaks) >= window;
    majority_agrees.then_some(term)
}

/// Returns `action` unless there is a cooldown or a veto, or too few standbys are running to take over.
fn unless_blocked(
    snapshot: &ClusterSnapshot,
    running_voters: Option<&BTreeSet<ServerName>>,
    action: Decision,
) -> Decision {
    if snapshot.is_in_cooldown {
        return Decision::NoAction(InactionReason::Cooldown);
    }
    if snapshot.is_vetoed {
        return Decision::NoAction(InactionReason::Vetoed);
    }
    match (running_voters, &snapshot.electorate) {
        (None, _) => Decision::CheckVoters,
        (Some(running), Some(electorate))
            if electorate.voters.intersection(running).count() > electorate.quorum =>
        {
            action
        }
        _ => Decision::NoAction(InactionReason::NoQuorum),
    }
}

/// Fixtures shared by the tests of several decisions.
#[cfg(test)]
pub(super) mod examples {
    use super::*;

    pub fn names(names: &[&str]) -> BTreeSet<ServerName> {
        names.iter().map(|name| ServerName::from(*name)).collect()
    }

    pub fn term(leader: &str) -> Term {
        Term {
            leader: leader.into(),
            revision: 7,
        }
    }

    /// A primary with two standbys, and nothing that forbids an action.
    pub fn snapshot(leader: &str, voters: &[&str]) -> ClusterSnapshot {
        ClusterSnapshot {
            term: Some(term(leader)),
            electorate: Some(Electorate {
                leader: leader.into(),
                voters: names(voters),
                quorum: 1,
            }),
            is_strict: true,
            is_paused: false,
            is_failsafe_mode: false,
            is_manual_failover: false,
            is_in_cooldown: false,
            is_vetoed: false,
            is_sentinel_off: false,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::examples::{names, snapshot, term};
    use super::*;

    const WINDOW: Duration = Duration::from_secs(1);

    fn ms(n: u64) -> Duration {
        Duration::from_millis(n)
    }

    /// h2 probes the leader h1. Every condition for removing the key holds until a test changes one.
    struct Case {
        own_name: ServerName,
        nodes: BTreeSet<ServerName>,
        own_streak: Option<Streak>,
        peer_reports: BTreeMap<ServerName, PeerReport>,
        snapshot: ClusterSnapshot,
        running_voters: Option<BTreeSet<ServerName>>,
    }

    fn start_time() -> Instant {
        static ZERO: std::sync::OnceLock<Instant> = std::sync::OnceLock::new();
        *ZERO.get_or_init(Instant::now)
    }

    fn streak(condition: FailureKind, since: u64, until: u64) -> Streak {
        Streak {
            term: term("h1"),
            condition,
            since: start_time() + ms(since),
            until: start_time() + ms(until),
            probe_count: PROBES_MIN,
        }
    }

    fn case(condition: FailureKind) -> Case {
        let peer = PeerReport {
            streak: streak(condition, 100, 1200),
        };
        Case {
            own_name: "h2".into(),
            nodes: names(&["h1", "h2", "h3"]),
            own_streak: Some(streak(condition, 0, 1300)),
            peer_reports: [("h3".into(), peer)].into(),
            snapshot: snapshot("h1", &["h2", "h3"]),
            running_voters: Some(names(&["h2", "h3"])),
        }
    }

    fn decision(it: &Case) -> Decision {
        let voters = it.running_voters.as_ref();
        decide(
            &it.own_name,
            &it.nodes,
            it.own_streak.as_ref(),
            &it.peer_reports,
            &it.snapshot,
            voters,
            WINDOW,
        )
    }

    fn decide_after(condition: FailureKind, change: impl FnOnce(&mut Case)) -> Decision {
        let mut case = case(condition);
        change(&mut case);
        decision(&case)
    }

    #[test]
    fn a_primary_that_a_majority_saw_dead_over_the_same_second_loses_its_key() {
        assert_eq!(decision(&case(FailureKind::Dead)), Decision::RemoveKey);
        assert_eq!(
            decide_after(FailureKind::Dead, |it| it.running_voters = None),
            Decision::CheckVoters
        );
    }

    #[test]
    fn each_unmet_condition_alone_prevents_the_removal() {
        use InactionReason::*;
        type Change = fn(&mut Case);
        let changes: [(InactionReason, Change); 18] = [
            (NoConfirmedFailure, |it| it.own_streak = None),
            (NoConfirmedFailure, |it| {
                it.own_streak = Some(streak(FailureKind::Dead, 0, 999))
            }),
            (NoConfirmedFailure, |it| {
                it.own_streak.as_mut().unwrap().probe_count = 3
            }),
            (TooFewObservers, |it| it.peer_reports.clear()),
            (TooFewObservers, |it| {
                it.peer_reports
                    .values_mut()
                    .for_each(|h| h.streak.since += ms(101))
            }),
            (TooFewObservers, |it| {
                it.peer_reports
                    .values_mut()
                    .for_each(|h| h.streak.until -= ms(101))
            }),
            (TooFewObservers, |it| {
                it.peer_reports
                    .values_mut()
                    .for_each(|h| h.streak.condition = FailureKind::Refusing)
            }),
            (TooFewObservers, |it| {
                it.peer_reports
                    .values_mut()
                    .for_each(|h| h.streak.term.revision = 6)
            }),
            (TooFewObservers, |it| it.nodes = names(&["h1", "h2"])),
            (Disabled, |it| it.snapshot.is_sentinel_off = true),
            (Paused, |it| it.snapshot.is_paused = true),
            (Failsafe, |it| it.snapshot.is_failsafe_mode = true),
            (TermMismatch, |it| it.snapshot.term = None),
            (SyncLeaderMismatch, |it| it.snapshot.electorate = None),
            (ManualFailover, |it| it.snapshot.is_manual_failover = true),
            (Cooldown, |it| it.snapshot.is_in_cooldown = true),
            (Vetoed, |it| it.snapshot.is_vetoed = true),
            (NoQuorum, |it| it.running_voters = Some(names(&["h2", "h9"]))),
        ];
        for (i, (reason, change)) in changes.into_iter().enumerate() {
            assert_eq!(
                decide_after(FailureKind::Dead, change),
                Decision::NoAction(reason),
                "case {i}"
            );
        }
    }

    #[test]
    fn a_rewritten_leader_key_or_another_leaders_electorate_prevents_the_removal() {
        let renewed = decide_after(FailureKind::Dead, |it| {
            it.snapshot.term.as_mut().unwrap().revision = 8
        });
        assert_eq!(renewed, Decision::NoAction(InactionReason::TermMismatch));
        let other_leader = decide_after(FailureKind::Dead, |it| {
            it.snapshot.electorate.as_mut().unwrap().leader = "h3".into();
        });
        assert_eq!(
            other_leader,
            Decision::NoAction(InactionReason::SyncLeaderMismatch)
        );
    }

    #[test]
    fn a_node_counts_once_and_unknown_nodes_do_not_count() {
        let result = decide_after(FailureKind::Dead, |it| {
            let peer = it.peer_reports.remove(&"h3".into()).unwrap();
            it.peer_reports.insert("h2".into(), peer.clone());
            it.peer_reports.insert("h9".into(), peer);
        });
        assert_eq!(result, Decision::NoAction(InactionReason::TooFewObservers));
    }

    #[test]
    fn a_refusing_primary_is_stopped_by_its_local_node_and_keeps_its_key() {
        let elsewhere = decision(&case(FailureKind::Refusing));
        assert_eq!(elsewhere, Decision::NoAction(InactionReason::NotPrimaryHost));
        let here = decide_after(FailureKind::Refusing, |it| it.own_name = "h1".into());
        assert_eq!(here, Decision::StopPostgres);
        let alone = decide_after(FailureKind::Refusing, |it| {
            it.own_name = "h1".into();
            it.peer_reports.clear();
        });
        assert_eq!(alone, Decision::NoAction(InactionReason::TooFewObservers));
        let paused = decide_after(FailureKind::Refusing, |it| {
            it.own_name = "h1".into();
            it.snapshot.is_paused = true;
        });
        assert_eq!(paused, Decision::NoAction(InactionReason::Paused));
    }

    /// h1 is the leader and sees its PostgreSQL as healthy, but the other two nodes cannot open a session.
    fn decide_isolated(change: impl FnOnce(&mut Case)) -> Decision {
        decide_after(FailureKind::Refusing, |it| {
            (it.own_name, it.own_streak) = ("h1".into(), None);
            let peer = it.peer_reports[&"h3".into()].clone();
            it.peer_reports.insert("h2".into(), peer);
            change(it);
        })
    }

    #[test]
    fn a_primary_that_only_its_own_host_reaches_is_stopped_there() {
        use InactionReason::*;
        assert_eq!(decide_isolated(|_| ()), Decision::StopPostgres);
        assert_eq!(
            decide_isolated(|it| it.running_voters = None),
            Decision::CheckVoters
        );
        type Change = fn(&mut Case);
        let changes: [(InactionReason, Change); 9] = [
            (NoConfirmedFailure, |it| {
                drop(it.peer_reports.remove(&"h2".into()))
            }),
            (NoConfirmedFailure, |it| it.own_name = "h9".into()),
            (NoConfirmedFailure, |it| {
                it.peer_reports.get_mut(&"h2".into()).unwrap().streak.condition = FailureKind::Dead;
            }),
            (NoConfirmedFailure, |it| {
                it.peer_reports.get_mut(&"h2".into()).unwrap().streak.since += ms(101);
            }),
            (NoConfirmedFailure, |it| {
                it.snapshot.term.as_mut().unwrap().revision = 8
            }),
            (Paused, |it| it.snapshot.is_paused = true),
            (Cooldown, |it| it.snapshot.is_in_cooldown = true),
            (Vetoed, |it| it.snapshot.is_vetoed = true),
            (NoQuorum, |it| it.running_voters = Some(names(&["h2"]))),
        ];
        for (i, (reason, change)) in changes.into_iter().enumerate() {
            assert_eq!(decide_isolated(change), Decision::NoAction(reason), "case {i}");
        }
    }
}
