//! Parses one read of Patroni's keys and the sentinels' own keys. This module performs no I/O.

use super::decide::ClusterSnapshot;
use super::probe::url_authority;
use super::streak::{FailureKind, Streak, Term};
use crate::keys::{KeySnapshot, PatroniPaths, parse_value};
use crate::{SentinelError, ServerName};
use connect::{Address, Host};
use etcd::proto::{KeyValue, RangeResponse};
use jiff::{SignedDuration, Timestamp};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::time::Instant;

/// The etcd paths that the sentinel uses.
#[derive(Clone, Debug)]
pub(super) struct SentinelPaths {
    pub(super) patroni: PatroniPaths,
    pub(super) failover: String,
    members_prefix: String,
    pub(super) prefix: String,
    observations_prefix: String,
    pub(super) cooldown: String,
    pub(super) veto: String,
    pub(super) off_switch: String,
}

impl SentinelPaths {
    pub(super) fn new(scope: &str) -> Self {
        let patroni = PatroniPaths::new(scope);
        let prefix = format!("/shanraq/{scope}/sentinel/");
        Self {
            failover: format!("{}failover", patroni.prefix),
            members_prefix: format!("{}members/", patroni.prefix),
            observations_prefix: format!("{prefix}nodes/"),
            cooldown: format!("{prefix}damping"),
            veto: format!("{prefix}veto"),
            off_switch: format!("{prefix}off"),
            patroni,
            prefix,
        }
    }

    pub(super) fn observation(&self, node: &ServerName) -> String {
        format!("{}{node}", self.observations_prefix)
    }
}

/// The observation that a node publishes for the others.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Observation {
    pub(super) condition: FailureKind,
    leader: ServerName,
    revision: i64,
    /// The duration of the node's streak.
    pub(super) for_ms: u64,
}

impl Observation {
    pub(super) fn from_streak(streak: &Streak) -> Self {
        Self {
            condition: streak.condition,
            leader: streak.term.leader.clone(),
            revision: streak.term.revision,
            for_ms: u64::try_from(streak.duration().as_millis()).unwrap_or(u64::MAX),
        }
    }

    pub(super) fn term(&self) -> Term {
        Term {
            leader: self.leader.clone(),
            revision: self.revision,
        }
    }
}

/// The addresses of a member's PostgreSQL and Patroni.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Addresses {
    pub(super) postgres: Address,
    pub(super) patroni: Address,
}

impl Addresses {
    /// Patroni publishes a loopback address, which only the PostgreSQL hosts relay. Other hosts reach it at
    /// its server's host instead.
    pub(super) fn bypass_relay(&mut self) {
        let is_loopback = |address: &Address| matches!(address.host(), Host::Ip(ip) if ip.is_loopback());
        if is_loopback(&self.patroni) && !is_loopback(&self.postgres) {
            self.patroni = self.postgres.with_port(self.patroni.port());
        }
    }
}

/// The value of Patroni's `/members/<name>` key.
#[derive(Deserialize)]
struct MemberRecord {
    conn_url: String,
    api_url: String,
}

/// What one round read from etcd: Patroni's keys and the sentinels' own.
#[derive(Clone, Debug)]
pub(super) struct EtcdRead {
    pub(super) started_at: Instant,
    pub(super) snapshot: ClusterSnapshot,
    pub(super) members: BTreeMap<ServerName, Addresses>,
    /// Each node's published observation and its revision.
    pub(super) observations: BTreeMap<ServerName, (i64, Observation)>,
    pub(super) leader: Option<KeyValue>,
    pub(super) sync: Option<KeyValue>,
    pub(super) failover: Option<KeyValue>,
    pub(super) config: Option<KeyValue>,
}

impl EtcdRead {
    pub(super) fn new(
        paths: &SentinelPaths,
        started_at: Instant,
        patroni_response: RangeResponse,
        sentinel_response: RangeResponse,
    ) -> Result<Self, SentinelError> {
        let patroni_keys = KeySnapshot::from_response(patroni_response);
        let sentinel_keys = KeySnapshot::from_response(sentinel_response);
        let leader = patroni_keys.get(&paths.patroni.leader).cloned();
        let config = patroni_keys.config(&paths.patroni)?;
        let snapshot = ClusterSnapshot {
            term: patroni_keys.leader(&paths.patroni).map(|name| Term {
                leader: name,
                revision: leader.as_ref().map_or(0, |row| row.mod_revision),
            }),
            electorate: patroni_keys.electorate(&paths.patroni)?,
            is_strict: config.is_strict(),
            is_paused: config.pause,
            // Use the setting, because the `/failsafe` key remains after the mode is switched off.
            is_failsafe_mode: config.failsafe_mode,
            is_manual_failover: patroni_keys
                .get(&paths.failover)
                .is_some_and(|row| is_in_progress(&row.value, Timestamp::now())),
            is_in_cooldown: sentinel_keys.get(&paths.cooldown).is_some(),
            is_vetoed: sentinel_keys.get(&paths.veto).is_some(),
            is_sentinel_off: sentinel_keys.get(&paths.off_switch).is_some(),
        };
        let mut members = BTreeMap::new();
        for (name, row) in patroni_keys.entries_under(&paths.members_prefix) {
            // A member that has just started has not published its addresses yet.
            let published: Option<MemberRecord> = serde_json::from_slice(&row.value).ok();
            let addresses = published.and_then(|it| {
                Some(Addresses {
                    postgres: url_authority(&it.conn_url)?,
                    patroni: url_authority(&it.api_url)?,
                })
            });
            members.extend(addresses.map(|addresses| (name, addresses)));
        }
        let mut observations = BTreeMap::new();
        for (name, row) in sentinel_keys.entries_under(&paths.observations_prefix) {
            let observation = parse_value(&paths.observation(&name), row)?;
            observations.insert(name, (row.mod_revision, observation));
        }
        Ok(Self {
            started_at,
            snapshot,
            members,
            observations,
            sync: patroni_keys.get(&paths.patroni.sync).cloned(),
            failover: patroni_keys.get(&paths.failover).cloned(),
            config: patroni_keys.get(&paths.patroni.config).cloned(),
            leader,
        })
    }
}

/// Patroni starts a scheduled switchover within one loop (`loop_wait`, 10 s by default).
const SWITCHOVER_START_WINDOW: SignedDuration = SignedDuration::from_secs(15);

/// Whether a requested failover is in progress or about to start. The key's presence is not enough: Patroni
/// leaves `{}` in it after finishing, and a scheduled request stays there until it is due.
fn is_in_progress(request: &[u8], now: Timestamp) -> bool {
    let Ok(fields) = serde_json::from_slice::<serde_json::Map<String, serde_json::Value>>(request) else {
        // The legacy format is not JSON.
        return !request.is_empty();
    };
    let scheduled = fields.get("scheduled_at").and_then(|at| at.as_str());
    match scheduled.and_then(|at| at.parse::<Timestamp>().ok()) {
        Some(at) => at.duration_since(now) <= SWITCHOVER_START_WINDOW,
        None => !fields.is_empty(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn without_a_relay_patroni_is_reached_at_its_servers_host() {
        let patroni_address = |postgres: &str, patroni: &str| {
            let mut member = Addresses {
                postgres: postgres.parse().unwrap(),
                patroni: patroni.parse().unwrap(),
            };
            member.bypass_relay();
            member.patroni.to_string()
        };
        assert_eq!(
            patroni_address("192.0.2.1:5432", "127.8.0.1:8008"),
            "192.0.2.1:8008"
        );
        assert_eq!(
            patroni_address("[2001:db8::1]:5432", "127.8.0.1:8008"),
            "[2001:db8::1]:8008"
        );
        assert_eq!(
            patroni_address("192.0.2.1:5432", "192.0.2.9:8008"),
            "192.0.2.9:8008"
        );
        assert_eq!(
            patroni_address("127.0.0.2:5432", "127.0.0.3:8008"),
            "127.0.0.3:8008"
        );
    }

    #[test]
    fn a_failover_is_in_progress_unless_it_is_finished_or_scheduled_for_later() {
        let now: Timestamp = "2026-06-30T12:00:00Z".parse().unwrap();
        let in_progress = |request: &str| is_in_progress(request.as_bytes(), now);
        assert!(!in_progress(""));
        assert!(!in_progress("{}"));
        assert!(in_progress("h1:h2"), "the legacy format");
        assert!(in_progress(r#"{"leader":"h1","member":"h2"}"#));
        let in_progress_if_scheduled_at =
            |at: &str| in_progress(&format!(r#"{{"leader":"h1","scheduled_at":"{at}"}}"#));
        assert!(
            !in_progress_if_scheduled_at("2026-06-30T22:00:00+00:00"),
            "tonight"
        );
        assert!(!in_progress_if_scheduled_at("2026-06-30T12:00:16.000001+00:00"));
        assert!(
            in_progress_if_scheduled_at("2026-06-30T14:00:10+02:00"),
            "in another zone"
        );
        assert!(in_progress_if_scheduled_at("2026-06-30T11:59:00+00:00"));
        assert!(
            in_progress_if_scheduled_at("tomorrow"),
            "an unparsable time counts as in progress"
        );
    }
}
