//! A fake Patroni: its keys and the promotion of standbys. With fencing, the real [`postgres_failover::fence::judge`]
//! decides. Without it, a non-binding poll of the other standbys suffices, as in stock Patroni.

use super::servers::Servers;
use super::wal::SERVERS;
use postgres_failover::fence::{FenceVerdict, ServerState, WalPosition, evaluate};
use postgres_failover::{Electorate, ServerName};
use std::collections::{BTreeMap, BTreeSet};

pub struct Patroni {
    /// The holder of the leader key.
    pub leader: Option<usize>,
    /// Set by the unfenced canary.
    is_unfenced: bool,
    /// The most recently promoted server.
    last_promoted: usize,
    sync_key: Electorate,
    /// The servers that have passed a fence since `sync_key` was written.
    passed_fence: BTreeSet<ServerName>,
}

fn server_name(server: usize) -> ServerName {
    format!("h{server}").as_str().into()
}

fn electorate(leader: usize) -> Electorate {
    Electorate {
        leader: server_name(leader),
        voters: (0..SERVERS)
            .filter(|other| *other != leader)
            .map(server_name)
            .collect(),
        quorum: 1,
    }
}

impl Patroni {
    /// Starts with the first server as leader.
    pub fn new(is_unfenced: bool) -> Self {
        Self {
            leader: Some(0),
            last_promoted: 0,
            is_unfenced,
            sync_key: electorate(0),
            passed_fence: BTreeSet::new(),
        }
    }

    /// Has the primary record which standbys may acknowledge its commits.
    pub fn write_sync_key(&mut self, servers: &Servers) -> bool {
        let Some(leader) = self.leader.filter(|leader| servers.all[*leader].is_up) else {
            return false;
        };
        if !servers.all[leader].is_primary || self.sync_key.leader == server_name(leader) {
            return false;
        }
        self.sync_key = electorate(leader);
        self.passed_fence.clear();
        true
    }

    /// Has the primary retake a lost leader key, unless another server was promoted after it.
    pub fn try_retake_leader_key(&mut self, servers: &Servers, server: usize) -> bool {
        let may_retake =
            self.leader.is_none() && servers.all[server].is_primary && self.last_promoted == server;
        if may_retake {
            self.leader = Some(server);
        }
        may_retake
    }

    /// Has a standby run for primary. It polls the servers that it can reach, and with fencing first makes
    /// them follow it.
    pub fn run_for_primary(
        &mut self,
        servers: &mut Servers,
        candidate: usize,
        can_reach: [bool; SERVERS],
    ) -> Option<String> {
        let candidate_server = &servers.all[candidate];
        if self.leader.is_some() || !candidate_server.is_up || candidate_server.is_primary {
            return None;
        }
        let position = candidate_server.position();
        let others = || (0..SERVERS).filter(|other| *other != candidate);
        let is_reachable = |servers: &Servers, other: usize| can_reach[other] && servers.all[other].is_up;
        let standbys: Vec<usize> = others()
            .filter(|other| is_reachable(servers, *other) && !servers.all[*other].is_primary)
            .collect();
        if !self.is_unfenced {
            for standby in &standbys {
                servers.all[*standby].upstream = Some(candidate);
            }
        }
        let may_promote = if self.is_unfenced {
            let is_not_ahead = |other: &&usize| servers.all[**other].position() <= position;
            standbys.iter().filter(is_not_ahead).count() == standbys.len() && !standbys.is_empty()
        } else {
            self.evaluate_fence(servers, candidate, |other| is_reachable(servers, other))
                == FenceVerdict::Pass
        };
        if !may_promote {
            return Some(format!("server {candidate} is held back"));
        }
        servers.promote(candidate);
        self.leader = Some(candidate);
        self.last_promoted = candidate;
        self.passed_fence.insert(server_name(candidate));
        Some(format!("server {candidate} is promoted at {position:?}"))
    }

    fn evaluate_fence(
        &self,
        servers: &Servers,
        candidate: usize,
        is_reachable: impl Fn(usize) -> bool,
    ) -> FenceVerdict {
        let position_of = |server: usize| {
            let (timeline, length) = servers.all[server].position();
            WalPosition {
                timeline,
                lsn: length as u64,
            }
        };
        let state_of = |other: usize| {
            if !is_reachable(other) {
                return ServerState::Unknown("no response".to_owned());
            }
            match servers.all[other].is_primary {
                true => ServerState::Primary,
                false => ServerState::Standby {
                    position: Some(position_of(other)),
                    follows_candidate: servers.follows(other, candidate),
                },
            }
        };
        let others = (0..SERVERS).filter(|other| *other != candidate);
        let states: BTreeMap<_, _> = others
            .map(|other| (server_name(other), state_of(other)))
            .collect();
        let mut primaries = self.passed_fence.clone();
        primaries.insert(self.sync_key.leader.clone());
        evaluate(
            &server_name(candidate),
            position_of(candidate),
            &self.sync_key,
            &primaries,
            &states,
        )
    }
}
