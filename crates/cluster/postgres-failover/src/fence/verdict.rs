//! Decides whether a promotion may proceed. The module is pure.

use crate::{Electorate, ServerName};
use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

/// The end of a server's WAL. Ordered by timeline first, because a later timeline contains everything that an
/// earlier one acknowledged.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct WalPosition {
    pub timeline: u32,
    /// The log sequence number: bytes since the start of the WAL.
    pub lsn: u64,
}

/// A server's state at the last poll.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ServerState {
    /// The state is unknown. The string gives the reason for the log.
    Unknown(String),
    /// The server accepts writes.
    Primary,
    /// The server is in recovery.
    Standby {
        /// The end of the received WAL. `None` while the server is still replaying its local WAL, when the
        /// end is unknown.
        position: Option<WalPosition>,
        /// Whether the WAL receiver is connected to the candidate. A server has only one receiver, so it is
        /// then connected to no other server. A server that shows no receiver may still be about to follow
        /// another one, because a receiver that is still connecting is not shown.
        follows_candidate: bool,
    },
}

/// The fence's decision about the promotion.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum FenceVerdict {
    /// The promotion may proceed.
    Pass,
    /// This server has WAL that the candidate lacks.
    Ahead(ServerName),
    /// The promotion is not safe yet.
    Wait(WaitReason),
}

/// Why the promotion has to wait.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct WaitReason {
    /// The former primary whose commits are not accounted for.
    pub primary: ServerName,
    /// The number of confirmed voters.
    pub confirmed_voters: usize,
    /// The number of confirmed voters required.
    pub required_voters: usize,
    /// The servers that are not confirmed yet.
    pub unconfirmed_servers: Vec<ServerName>,
}

impl fmt::Display for WaitReason {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let names: Vec<_> = self.unconfirmed_servers.iter().map(ToString::to_string).collect();
        write!(
            f,
            "{} of {} required voters can no longer acknowledge commits for {}; waiting for: {}",
            self.confirmed_voters,
            self.required_voters,
            self.primary,
            names.join(", ")
        )
    }
}

/// Decides from the observed server states whether the promotion is safe.
///
/// `primaries` are all servers that may have acknowledged commits under this electorate: its leader, and any
/// server that has passed a fence since and may not have rewritten it. The candidate has every commit that
/// such a primary has acknowledged or will acknowledge if
/// - that primary is itself confirmed, because its own WAL contains everything that it acknowledged; or
/// - at least quorum + 1 of the others are confirmed: a commit is missing on at most `quorum` of them, so a
///   confirmed server has it, and therefore so does the candidate.
///
/// A server is *confirmed* if it is the candidate (which has everything that it acknowledges before
/// promotion), or a standby that follows the candidate and is not ahead of it (so it receives nothing from
/// elsewhere).
pub fn evaluate(
    candidate: &ServerName,
    candidate_position: WalPosition,
    electorate: &Electorate,
    primaries: &BTreeSet<ServerName>,
    states: &BTreeMap<ServerName, ServerState>,
) -> FenceVerdict {
    let position = |name: &ServerName| match states.get(name) {
        Some(ServerState::Standby { position, .. }) => *position,
        _ => None,
    };
    let is_ahead = |name: &&ServerName| position(name) > Some(candidate_position);
    let members = electorate.members();
    let others = || members.iter().filter(|name| *name != candidate);
    // Patroni removes a voter without waiting for the remaining ones, so a non-voting standby on the
    // candidate's timeline may hold the only copy of the last commits. One on a later timeline was promoted
    // by mistake and must not block every candidate.
    let is_former_voter = |name: &&ServerName| {
        !members.contains(*name)
            && position(name).is_some_and(|it| it.timeline == candidate_position.timeline)
    };
    let standbys = others().chain(states.keys().filter(is_former_voter));
    if let Some(name) = standbys.filter(|name| !primaries.contains(*name)).find(is_ahead) {
        return FenceVerdict::Ahead(name.clone());
    }
    let mut confirmed: BTreeSet<ServerName> = others()
        .filter(|name| is_confirmed(states.get(*name), candidate_position))
        .cloned()
        .collect();
    confirmed.insert(candidate.clone());
    for primary in primaries {
        let voters = members.iter().filter(|name| *name != primary);
        let count = voters.filter(|name| confirmed.contains(*name)).count();
        if confirmed.contains(primary) || count > electorate.quorum {
            continue;
        }
        // A former primary that is in recovery and ahead may have acknowledged that WAL, so it is the better
        // candidate.
        if is_ahead(&primary) {
            return FenceVerdict::Ahead(primary.clone());
        }
        return FenceVerdict::Wait(WaitReason {
            primary: primary.clone(),
            confirmed_voters: count,
            required_voters: electorate.quorum + 1,
            unconfirmed_servers: others()
                .filter(|name| !confirmed.contains(*name))
                .cloned()
                .collect(),
        });
    }
    FenceVerdict::Pass
}

fn is_confirmed(state: Option<&ServerState>, candidate_position: WalPosition) -> bool {
    match state {
        Some(ServerState::Standby {
            position: Some(position),
            follows_candidate: true,
        }) => *position <= candidate_position,
        _ => false,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const CANDIDATE_POSITION: WalPosition = WalPosition {
        timeline: 5,
        lsn: 1000,
    };

    fn electorate(voters: &[&str], quorum: usize) -> Electorate {
        Electorate {
            leader: "h1".into(),
            voters: voters.iter().map(|name| ServerName::from(*name)).collect(),
            quorum,
        }
    }

    fn standby(timeline: u32, lsn: u64, follows_candidate: bool) -> ServerState {
        ServerState::Standby {
            position: Some(WalPosition { timeline, lsn }),
            follows_candidate,
        }
    }

    fn unresponsive() -> ServerState {
        ServerState::Unknown("no answer".into())
    }

    /// The candidate is h2, the old primary h1.
    fn verdict(electorate: &Electorate, states: &[(&str, ServerState)]) -> FenceVerdict {
        verdict_with_primaries(electorate, &["h1"], states)
    }

    fn verdict_with_primaries(
        electorate: &Electorate,
        primaries: &[&str],
        states: &[(&str, ServerState)],
    ) -> FenceVerdict {
        let primaries = primaries.iter().map(|name| ServerName::from(*name)).collect();
        let states = states.iter().cloned();
        let states = states
            .map(|(name, state)| (ServerName::from(name), state))
            .collect();
        evaluate(&"h2".into(), CANDIDATE_POSITION, electorate, &primaries, &states)
    }

    fn is_wait(verdict: &FenceVerdict) -> bool {
        matches!(verdict, FenceVerdict::Wait(_))
    }

    #[test]
    fn three_members_pass_when_the_other_standby_follows_the_candidate_and_is_not_ahead() {
        let three_members = electorate(&["h2", "h3"], 1);
        assert_eq!(
            verdict(
                &three_members,
                &[("h1", unresponsive()), ("h3", standby(5, 1000, true))]
            ),
            FenceVerdict::Pass
        );
        assert_eq!(
            verdict(
                &three_members,
                &[("h1", ServerState::Primary), ("h3", standby(5, 900, true))]
            ),
            FenceVerdict::Pass
        );
    }

    #[test]
    fn a_standby_that_may_still_acknowledge_delays_the_promotion() {
        let three_members = electorate(&["h2", "h3"], 1);
        let wait = verdict(
            &three_members,
            &[("h1", unresponsive()), ("h3", standby(5, 900, false))],
        );
        let FenceVerdict::Wait(reason) = wait else {
            panic!("{wait:?}")
        };
        assert_eq!((reason.confirmed_voters, reason.required_voters), (1, 2));
        assert_eq!(reason.unconfirmed_servers, ["h1".into(), "h3".into()]);
        assert!(is_wait(&verdict(
            &three_members,
            &[("h1", unresponsive()), ("h3", unresponsive())]
        )));
        assert!(is_wait(&verdict(&three_members, &[("h1", unresponsive())])));
        assert!(is_wait(&verdict(
            &three_members,
            &[("h1", unresponsive()), ("h3", ServerState::Primary)]
        )));
    }

    #[test]
    fn a_standby_replaying_its_local_wal_has_an_unknown_position() {
        let replaying = ServerState::Standby {
            position: None,
            follows_candidate: true,
        };
        let three_members = electorate(&["h2", "h3"], 1);
        assert!(is_wait(&verdict(
            &three_members,
            &[("h1", unresponsive()), ("h3", replaying)]
        )));
    }

    #[test]
    fn a_standby_that_is_ahead_blocks_the_promotion() {
        let three_members = electorate(&["h2", "h3"], 1);
        for follows in [true, false] {
            let states = [("h1", unresponsive()), ("h3", standby(5, 1001, follows))];
            assert_eq!(verdict(&three_members, &states), FenceVerdict::Ahead("h3".into()));
        }
        // A higher LSN on an older timeline is not ahead; a lower LSN on a later timeline is.
        assert_eq!(
            verdict(&three_members, &[("h3", standby(4, 5000, true))]),
            FenceVerdict::Pass
        );
        assert_eq!(
            verdict(&three_members, &[("h3", standby(6, 10, true))]),
            FenceVerdict::Ahead("h3".into())
        );
    }

    #[test]
    fn a_standby_that_was_no_longer_a_voter_is_not_needed() {
        // h3 was already down, so the primary relied on h2 alone.
        let two_members = electorate(&["h2"], 0);
        assert_eq!(
            verdict(&two_members, &[("h1", unresponsive()), ("h3", unresponsive())]),
            FenceVerdict::Pass
        );
    }

    #[test]
    fn a_non_voting_standby_that_is_ahead_blocks_the_promotion() {
        let two_members = electorate(&["h2"], 0);
        let states = |timeline| [("h1", unresponsive()), ("h3", standby(timeline, 1001, false))];
        assert_eq!(
            verdict(&two_members, &states(5)),
            FenceVerdict::Ahead("h3".into())
        );
        assert_eq!(
            verdict(&two_members, &states(6)),
            FenceVerdict::Pass,
            "h3 is on a diverged timeline"
        );
    }

    #[test]
    fn a_candidate_without_a_vote_needs_all_the_votes_of_others() {
        let only_h3_votes = electorate(&["h3"], 0);
        assert!(is_wait(&verdict(
            &only_h3_votes,
            &[("h1", unresponsive()), ("h3", unresponsive())]
        )));
        assert_eq!(
            verdict(&only_h3_votes, &[("h3", standby(5, 1000, true))]),
            FenceVerdict::Pass
        );
    }

    #[test]
    fn the_old_primary_as_a_standby_of_the_candidate_is_enough_by_itself() {
        let three_members = electorate(&["h2", "h3"], 1);
        assert_eq!(
            verdict(
                &three_members,
                &[("h1", standby(5, 1000, true)), ("h3", unresponsive())]
            ),
            FenceVerdict::Pass
        );
        assert!(is_wait(&verdict(
            &three_members,
            &[("h1", standby(5, 1000, false)), ("h3", unresponsive())]
        )));
    }

    #[test]
    fn an_old_primary_that_is_ahead_matters_only_where_the_voters_do_not_suffice() {
        let three_members = electorate(&["h2", "h3"], 1);
        let ahead = standby(5, 2000, false);
        assert_eq!(
            verdict(
                &three_members,
                &[("h1", ahead.clone()), ("h3", standby(5, 900, true))]
            ),
            FenceVerdict::Pass
        );
        assert_eq!(
            verdict(&three_members, &[("h1", ahead), ("h3", unresponsive())]),
            FenceVerdict::Ahead("h1".into())
        );
    }

    #[test]
    fn a_previously_promoted_candidate_may_have_acknowledged_commits() {
        // h3 was promoted under h1's electorate and failed before writing its own. Its commits needed h1 or
        // h2.
        let three_members = electorate(&["h2", "h3"], 1);
        let primaries = ["h1", "h3"];
        assert!(is_wait(&verdict_with_primaries(
            &three_members,
            &primaries,
            &[("h1", unresponsive()), ("h3", unresponsive())]
        )));
        let h1_returned = [("h1", standby(5, 1000, true)), ("h3", unresponsive())];
        assert_eq!(
            verdict_with_primaries(&three_members, &primaries, &h1_returned),
            FenceVerdict::Pass
        );
        // The candidate was the leader before: its WAL has its own commits, but not those of h3.
        let led_by_candidate = Electorate {
            leader: "h2".into(),
            ..electorate(&["h1", "h3"], 1)
        };
        assert_eq!(
            verdict_with_primaries(&led_by_candidate, &["h2"], &[]),
            FenceVerdict::Pass
        );
        assert!(is_wait(&verdict_with_primaries(
            &led_by_candidate,
            &["h2", "h3"],
            &[("h1", unresponsive())]
        )));
    }

    #[test]
    fn without_voters_only_the_old_primary_can_confirm_the_promotion() {
        let no_voters = electorate(&[], 0);
        assert!(is_wait(&verdict(
            &no_voters,
            &[("h1", unresponsive()), ("h3", standby(5, 10, true))]
        )));
        assert_eq!(
            verdict(&no_voters, &[("h1", standby(5, 1000, true))]),
            FenceVerdict::Pass
        );
    }

    /// Checks against a model in which a commit is acknowledged by the primary and a required number of the
    /// synchronous standbys. The fence must pass exactly when fewer standbys than that are unconfirmed.
    #[test]
    fn no_verdict_leaves_enough_others_to_acknowledge_a_commit() {
        let names = ["h1", "h2", "h3", "h4", "h5"];
        for voter_mask in 1_usize..32 {
            let voter_names: Vec<&str> = (1..5)
                .filter(|i| voter_mask >> i & 1 == 1)
                .map(|i| names[i])
                .collect();
            for required_acks in 1..=voter_names.len() {
                let electorate = electorate(&voter_names, voter_names.len() - required_acks);
                for following_mask in 0_usize..32 {
                    let states: Vec<_> = (2..5)
                        .map(|i| (names[i], standby(5, 1000, following_mask >> i & 1 == 1)))
                        .collect();
                    let passes = verdict(&electorate, &states) == FenceVerdict::Pass;
                    let unconfirmed = voter_names
                        .iter()
                        .filter(|name| **name != "h2")
                        .filter(|name| {
                            let index = names.iter().position(|it| it == *name).unwrap();
                            following_mask >> index & 1 == 0
                        })
                        .count();
                    assert_eq!(
                        passes,
                        unconfirmed < required_acks,
                        "{voter_names:?} {required_acks} {following_mask:b}"
                    );
                }
            }
        }
    }
}
