//! Compares Patroni's dynamic configuration in etcd with the topology, and corrects it.

use crate::ClusterError;
use crate::etcd_access::EtcdAccess;
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use serde_json::{Map, Value, json};
use std::collections::BTreeSet;
use std::path::Path;
use topology::{Host, Role, Secrets, Topology};

/// The keys with which an operator, a region's takeover or its rejoin controls Patroni. Changing one could promote a
/// standby region, end a rejoin halfway, or drop another tool's replication slot.
const CONTROL_KEYS: [&str; 5] = [
    "pause",
    "standby_cluster",
    "ignore_slots",
    "shanraq_region",
    "shanraq_rejoin",
];

/// What happens to the differences.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Mode {
    Preview,
    Correct,
}

/// The result for all PostgreSQL clusters of a topology.
#[derive(Default)]
pub(crate) struct Comparison {
    /// One line for each difference.
    pub differences: Vec<String>,
    /// One line for each cluster whose etcd is down. A change of files must be possible all the same.
    pub skipped: Vec<String>,
}

pub(crate) fn reconcile(
    topology: &Topology,
    secrets_dir: &Path,
    secrets: &Secrets,
    mode: Mode,
) -> Result<Comparison, ClusterError> {
    let mut comparison = Comparison::default();
    for host in topology.hosts_with(Role::Postgres) {
        let site = topology.site_of(host);
        if site
            .hosts_with(Role::Postgres)
            .next()
            .is_some_and(|first| first.name == host.name)
        {
            let etcd = EtcdAccess::open(&site, secrets_dir, secrets.etcd.as_ref());
            let drift = match etcd.and_then(|etcd| reconcile_cluster(&etcd, &site, host, mode)) {
                Err(error @ ClusterError::Endpoint { .. }) => {
                    let line = format!("Patroni's settings for {} were not compared: {error}", host.name);
                    comparison.skipped.push(line);
                    continue;
                }
                result => result?,
            };
            comparison.differences.extend(
                drift
                    .iter()
                    .map(|it| format!("Patroni's settings for {}: {it}", host.name)),
            );
        }
    }
    Ok(comparison)
}

fn reconcile_cluster(
    etcd: &EtcdAccess<'_>,
    site: &Topology,
    host: &Host,
    mode: Mode,
) -> Result<Vec<String>, ClusterError> {
    let key = STANDARD.encode(patroni_key(site, "config"));
    loop {
        let stored = etcd.request("kv/range", &json!({ "key": key }))?["kvs"][0].take();
        let bytes = stored["value"].as_str().and_then(|it| STANDARD.decode(it).ok());
        // Patroni has not created the cluster yet, and will take the settings from its file.
        let Some(mut live) = bytes.and_then(|it| serde_json::from_slice(&it).ok()) else {
            return Ok(Vec::new());
        };
        let drift = correct(&mut live, &topology::patroni_settings(site.whole(), host));
        if drift.is_empty() || mode == Mode::Preview {
            return Ok(drift);
        }
        // A node may change a control key at the same moment.
        let change = json!({
            "compare": [{ "key": key, "target": "MOD", "mod_revision": stored["mod_revision"] }],
            "success": [{ "request_put": { "key": key, "value": STANDARD.encode(live.to_string()) } }],
        });
        if etcd.request("kv/txn", &change)?["succeeded"] == true {
            return Ok(drift);
        }
    }
}

/// The name of one of Patroni's keys in a site's etcd.
pub(crate) fn patroni_key(site: &Topology, name: &str) -> String {
    format!("/service/{}/{name}", site.name)
}

pub(crate) fn is_paused(live: &Value) -> bool {
    normalized(&live["pause"]) == "on"
}

/// Changes `live` to match `expected`, and describes each difference. An expected `null` matches anything.
pub(crate) fn correct(live: &mut Value, expected: &Value) -> Vec<String> {
    let mut expected = expected.clone();
    for key in CONTROL_KEYS {
        expected[key] = Value::Null;
    }
    correct_object("", live, &expected)
}

fn correct_object(prefix: &str, live: &mut Value, expected: &Value) -> Vec<String> {
    let mut fields = live.as_object().cloned().unwrap_or_else(Map::new);
    let expected_keys = expected.as_object().into_iter().flat_map(Map::keys);
    let keys: BTreeSet<String> = expected_keys.chain(fields.keys()).cloned().collect();
    let mut found = Vec::new();
    for key in keys {
        match expected.get(&key) {
            None => {
                // The value could hold a secret.
                found.push(format!("{prefix}{key} is set, but not by the topology"));
                fields.remove(&key);
            }
            Some(Value::Null) => {}
            Some(wanted) => {
                let actual = fields.entry(&key).or_insert(Value::Null);
                if wanted.is_object() {
                    found.extend(correct_object(&format!("{prefix}{key}."), actual, wanted));
                } else if normalized(wanted) != normalized(actual) {
                    found.push(format!("{prefix}{key} is {actual} instead of {wanted}"));
                    actual.clone_from(wanted);
                }
            }
        }
    }
    *live = fields.into();
    found
}

/// `patronictl` stores `on` as a boolean, and digits as a number.
fn normalized(value: &Value) -> String {
    match value {
        Value::Bool(true) => "on".to_owned(),
        Value::Bool(false) => "off".to_owned(),
        Value::String(text) => text.clone(),
        other => other.to_string(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn changed_missing_and_added_settings_are_corrected_but_spelling_is_not() {
        let expected = json!({ "ttl": 20, "slots": null, "pg": { "hints": "on", "senders": "16" } });
        let mut same = json!({ "ttl": 20, "slots": { "a": 1 }, "pg": { "hints": true, "senders": 16 } });
        assert!(correct(&mut same, &expected).is_empty());
        let mut drifted = json!({ "ttl": 30, "pg": { "hints": "on", "fsync": "off" } });
        let found = correct(&mut drifted, &expected);
        let keys: Vec<&str> = found.iter().filter_map(|it| it.split(' ').next()).collect();
        assert_eq!(keys, ["pg.fsync", "pg.senders", "ttl"]);
        assert_eq!(
            drifted,
            json!({ "ttl": 20, "pg": { "hints": "on", "senders": "16" } })
        );
    }

    #[test]
    fn control_keys_are_neither_added_nor_removed() {
        let controls = json!({ "pause": true, "ignore_slots": [{ "name": "a" }], "standby_cluster": { "port": 1 }, "shanraq_rejoin": { "id": 2 }, "shanraq_region": {} });
        for (mut live, expected) in [(controls.clone(), json!({})), (json!({}), controls)] {
            let before = live.clone();
            assert!(correct(&mut live, &expected).is_empty());
            assert_eq!(live, before);
        }
    }
}
