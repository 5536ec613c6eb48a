//! Patroni's keys in etcd, as seen by one linearizable read. This module performs no I/O.

use crate::SentinelError;
use etcd::proto::{KeyValue, RangeResponse};
use serde::{Deserialize, Deserializer, Serialize};
use serde_json::Value;
use std::cmp::Ordering;
use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

/// A Patroni member name. Comparison ignores case, as in PostgreSQL's `synchronous_standby_names`, but the
/// original spelling is kept because requests to Patroni must name members exactly.
#[derive(Clone, Debug, Deserialize, Serialize)]
#[serde(from = "String", into = "String")]
pub struct ServerName {
    written: String,
    folded: String,
}

impl PartialEq for ServerName {
    fn eq(&self, other: &Self) -> bool {
        self.folded == other.folded
    }
}

impl Eq for ServerName {}

impl PartialOrd for ServerName {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl Ord for ServerName {
    fn cmp(&self, other: &Self) -> Ordering {
        self.folded.cmp(&other.folded)
    }
}

impl From<String> for ServerName {
    fn from(written: String) -> Self {
        Self {
            folded: written.to_lowercase(),
            written,
        }
    }
}

impl From<&str> for ServerName {
    fn from(written: &str) -> Self {
        written.to_owned().into()
    }
}

impl From<ServerName> for String {
    fn from(name: ServerName) -> Self {
        name.written
    }
}

impl fmt::Display for ServerName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.written)
    }
}

/// The servers whose quorum acknowledges commits, from Patroni's `/sync` key.
///
/// At every step of a change, Patroni maintains `number in synchronous_standby_names + quorum >= size of
/// (voters and synchronous names together)`. A commit that `leader` acknowledged is therefore missing on at
/// most `quorum` of the voters.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Electorate {
    /// The primary that wrote the key.
    pub leader: ServerName,
    /// The standbys that may vote.
    pub voters: BTreeSet<ServerName>,
    /// How many other voters a candidate needs votes from.
    pub quorum: usize,
}

impl Electorate {
    /// The leader and the voters.
    #[must_use]
    pub fn members(&self) -> BTreeSet<ServerName> {
        let mut members = self.voters.clone();
        members.insert(self.leader.clone());
        members
    }

    /// If there are no voters, treats all other `servers` as voters. Patroni removes standbys that are not
    /// streaming, and with `synchronous_mode_strict` the primary then acknowledges a commit once any one
    /// server has it.
    pub(crate) fn with_fallback_voters<'a>(mut self, servers: impl Iterator<Item = &'a ServerName>) -> Self {
        if self.voters.is_empty() {
            self.voters = servers.filter(|name| **name != self.leader).cloned().collect();
            self.quorum = self.voters.len().saturating_sub(1);
        }
        self
    }
}

/// The etcd paths of Patroni's keys.
#[derive(Clone, Debug)]
pub(crate) struct PatroniPaths {
    pub(crate) prefix: String,
    pub(crate) leader: String,
    pub(crate) sync: String,
    pub(crate) config: String,
}

impl PatroniPaths {
    pub(crate) fn new(scope: &str) -> Self {
        let prefix = format!("/service/{scope}/");
        Self {
            leader: format!("{prefix}leader"),
            sync: format!("{prefix}sync"),
            config: format!("{prefix}config"),
            prefix,
        }
    }
}

/// All of Patroni's keys.
#[derive(Clone, Debug)]
pub(crate) struct KeySnapshot {
    rows: BTreeMap<String, KeyValue>,
}

impl KeySnapshot {
    pub(crate) fn from_response(response: RangeResponse) -> Self {
        let rows = response.kvs.into_iter();
        let rows = rows.map(|row| (String::from_utf8_lossy(&row.key).into_owned(), row));
        Self { rows: rows.collect() }
    }

    pub(crate) fn get(&self, key: &str) -> Option<&KeyValue> {
        self.rows.get(key)
    }

    /// The keys under `prefix`, each with the member name that follows the prefix.
    pub(crate) fn entries_under(&self, prefix: &str) -> impl Iterator<Item = (ServerName, &KeyValue)> {
        let rows = self.rows.iter();
        rows.filter_map(move |(key, row)| Some((key.strip_prefix(prefix)?.into(), row)))
    }

    /// The member that holds the leader key.
    pub(crate) fn leader(&self, paths: &PatroniPaths) -> Option<ServerName> {
        let row = self.get(&paths.leader)?;
        Some(String::from_utf8_lossy(&row.value).into_owned().into())
    }

    /// The electorate, or `None` if no leader has written one yet.
    pub(crate) fn electorate(&self, paths: &PatroniPaths) -> Result<Option<Electorate>, SentinelError> {
        let Some(row) = self.get(&paths.sync) else {
            return Ok(None);
        };
        let sync: SyncValue = parse_value(&paths.sync, row)?;
        let Some(leader) = sync.leader.filter(|name| !name.is_empty()) else {
            return Ok(None);
        };
        let standbys = sync.sync_standby.unwrap_or_default();
        let names = standbys.split(',').map(str::trim).filter(|name| !name.is_empty());
        let leader = ServerName::from(leader);
        Ok(Some(Electorate {
            voters: names
                .map(ServerName::from)
                .filter(|name| *name != leader)
                .collect(),
            leader,
            quorum: sync.quorum.unwrap_or(0),
        }))
    }

    /// Patroni's settings for the whole cluster.
    pub(crate) fn config(&self, paths: &PatroniPaths) -> Result<PatroniConfig, SentinelError> {
        match self.get(&paths.config) {
            Some(row) => parse_value(&paths.config, row),
            None => Err(SentinelError::UnexpectedValue {
                key: paths.config.clone(),
                reason: "the key is missing".into(),
            }),
        }
    }
}

/// The value of Patroni's `/sync` key.
#[derive(Deserialize)]
struct SyncValue {
    leader: Option<String>,
    sync_standby: Option<String>,
    quorum: Option<usize>,
}

/// The fields of `/config` that we use. The key holds whatever a `PATCH` supplied, so values are parsed by
/// Patroni's own rules.
#[derive(Clone, Debug, Default, Deserialize)]
pub(crate) struct PatroniConfig {
    #[serde(default)]
    synchronous_mode: Value,
    #[serde(default, deserialize_with = "patroni_bool")]
    synchronous_mode_strict: bool,
    /// Maintenance mode: Patroni makes no automatic changes.
    #[serde(default, deserialize_with = "patroni_bool")]
    pub(crate) pause: bool,
    /// The primary keeps running without etcd as long as all members agree.
    #[serde(default, deserialize_with = "patroni_bool")]
    pub(crate) failsafe_mode: bool,
}

impl PatroniConfig {
    /// Whether commits wait for a quorum of standbys.
    pub(crate) fn is_quorum(&self) -> bool {
        let mode = self.synchronous_mode.as_str();
        mode.is_some_and(|mode| mode.eq_ignore_ascii_case("quorum"))
    }

    /// Whether commits wait for a standby even when none is available.
    pub(crate) fn is_strict(&self) -> bool {
        self.is_quorum() && self.synchronous_mode_strict
    }
}

/// Parses a boolean like Patroni's `parse_bool`. Anything unrecognized, including null, is false.
fn patroni_bool<'de, D: Deserializer<'de>>(deserializer: D) -> Result<bool, D::Error> {
    let text = match Value::deserialize(deserializer)? {
        Value::String(text) => text,
        value => value.to_string(),
    };
    Ok(["on", "true", "yes", "1"].contains(&text.to_lowercase().as_str()))
}

pub(crate) fn parse_value<'a, T: Deserialize<'a>>(key: &str, row: &'a KeyValue) -> Result<T, SentinelError> {
    serde_json::from_slice(&row.value).map_err(|error| SentinelError::UnexpectedValue {
        key: key.to_owned(),
        reason: error.to_string(),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn snapshot(sync: &str) -> KeySnapshot {
        let row = |key: &str, value: &str| KeyValue {
            key: key.into(),
            value: value.into(),
            ..KeyValue::default()
        };
        KeySnapshot::from_response(RangeResponse {
            kvs: vec![row("/service/c/sync", sync), row("/service/c/leader", "H2")],
            ..RangeResponse::default()
        })
    }

    #[test]
    fn the_electorate_is_read_as_patroni_writes_it() {
        let paths = PatroniPaths::new("c");
        let keys = snapshot(r#"{"leader":"h1","quorum":1,"sync_standby":"h2, H3,"}"#);
        let electorate = keys.electorate(&paths).unwrap().unwrap();
        assert_eq!(electorate.leader, "H1".into());
        assert_eq!(electorate.voters, ["h2".into(), "h3".into()].into());
        assert_eq!(electorate.quorum, 1);
        assert_eq!(keys.leader(&paths), Some("h2".into()));
    }

    #[test]
    fn without_voters_any_other_server_may_have_the_only_copy() {
        let paths = PatroniPaths::new("c");
        let servers = ["h1".into(), "h2".into(), "h3".into()];
        let electorate_of = |sync| {
            let electorate = snapshot(sync).electorate(&paths).unwrap().unwrap();
            electorate.with_fallback_voters(servers.iter())
        };
        let no_voters = electorate_of(r#"{"leader":"h1","quorum":0,"sync_standby":""}"#);
        assert_eq!(
            (no_voters.voters, no_voters.quorum),
            (["h2".into(), "h3".into()].into(), 1)
        );
        let one_voter = electorate_of(r#"{"leader":"h1","quorum":0,"sync_standby":"h3"}"#);
        assert_eq!((one_voter.voters, one_voter.quorum), (["h3".into()].into(), 0));
    }

    #[test]
    fn an_empty_or_missing_electorate_is_none_and_a_malformed_one_names_its_key() {
        let paths = PatroniPaths::new("c");
        let empty = r#"{"leader":null,"quorum":0,"sync_standby":null}"#;
        assert_eq!(snapshot(empty).electorate(&paths).unwrap(), None);
        let error = snapshot("{").electorate(&paths).unwrap_err();
        assert!(error.to_string().contains("/service/c/sync"), "{error}");
    }
    #[test]
    fn switches_and_modes_are_read_by_patronis_own_rules() {
        let config = |text: &str| -> PatroniConfig { serde_json::from_str(text).unwrap() };
        for on in [
            "true",
            "1",
            r#""on""#,
            r#""ON""#,
            r#""True""#,
            r#""yes""#,
            r#""1""#,
        ] {
            let parsed = config(&format!(
                r#"{{"synchronous_mode":"Quorum","synchronous_mode_strict":{on},"pause":{on},"failsafe_mode":{on}}}"#
            ));
            assert!(parsed.is_strict() && parsed.pause && parsed.failsafe_mode, "{on}");
        }
        for off in [
            "false", "0", "null", "1.0", "2", "[]", "{}", r#""off""#, r#""No""#, r#"" on""#, r#""""#,
        ] {
            let parsed = config(&format!(
                r#"{{"synchronous_mode":"QUORUM","synchronous_mode_strict":{off},"pause":{off},"failsafe_mode":{off}}}"#
            ));
            assert!(parsed.is_quorum() && !parsed.is_strict(), "{off}");
            assert!(!parsed.pause && !parsed.failsafe_mode, "{off}");
        }
        for mode in ["true", "null", r#""on""#, r#""off""#] {
            let parsed = config(&format!(r#"{{"synchronous_mode":{mode}}}"#));
            assert!(!parsed.is_quorum(), "{mode}");
        }
    }

    #[test]
    fn names_compare_case_insensitively_and_keep_their_spelling() {
        let (upper, lower) = (ServerName::from("PG1"), ServerName::from("pg1"));
        assert_eq!(upper, lower);
        assert_eq!(BTreeSet::from([upper.clone(), lower]).len(), 1);
        assert_eq!(serde_json::to_string(&upper).unwrap(), r#""PG1""#);
        assert_eq!(upper.to_string(), "PG1");
    }
}
