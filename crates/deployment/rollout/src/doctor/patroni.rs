//! Compares Patroni's dynamic configuration with the topology. `cluster diff` compares only files.

use super::samples::get_json;
use super::{Outcome, REQUEST_TIMEOUT, fail, pass};
use crate::http::Endpoint;
use serde_json::Value;
use std::collections::BTreeSet;
use topology::{Host, Topology};

pub(super) fn settings(topology: &Topology, host: &Host, endpoint: &Endpoint) -> Result<Outcome, String> {
    let live = get_json(endpoint, "/config", REQUEST_TIMEOUT)?;
    let drift = differences("", &topology::patroni_settings(topology, host), &live);
    Ok(if !drift.is_empty() {
        let remedy =
            "Run `patronictl edit-config`; see \"Older clusters\" in docs/reference/compatibility.md.";
        fail(drift.join("; "), remedy)
    } else if get_json(endpoint, "/patroni", REQUEST_TIMEOUT)?["pending_restart"] == true {
        fail(
            "a changed setting is not in effect yet",
            "Restart PostgreSQL; see docs/runbooks/restart.md.",
        )
    } else {
        pass("Patroni's settings match the topology")
    })
}

/// An expected `null` matches anything.
fn differences(prefix: &str, expected: &Value, live: &Value) -> Vec<String> {
    let objects = [expected, live].into_iter().filter_map(Value::as_object);
    let keys: BTreeSet<&str> = objects.flat_map(|it| it.keys()).map(String::as_str).collect();
    let mut found = Vec::new();
    for key in keys {
        let actual = &live[key];
        match expected.get(key) {
            // The value could hold a secret.
            None => found.push(format!("{prefix}{key} is set, but not by the topology")),
            Some(wanted) if wanted.is_object() => {
                found.extend(differences(&format!("{prefix}{key}."), wanted, actual))
            }
            Some(wanted) if wanted.is_null() || normalized(wanted) == normalized(actual) => {}
            Some(wanted) => found.push(format!("{prefix}{key} is {actual} instead of {wanted}")),
        }
    }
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
    use serde_json::json;

    #[test]
    fn changed_missing_and_added_settings_are_drift_but_spelling_is_not() {
        let expected = json!({ "ttl": 20, "slots": null, "pg": { "hints": "on", "senders": "16" } });
        let same = json!({ "ttl": 20, "slots": { "a": 1 }, "pg": { "hints": true, "senders": 16 } });
        assert!(differences("", &expected, &same).is_empty());
        let drifted = json!({ "ttl": 30, "pg": { "hints": "on", "fsync": "off" } });
        let found = differences("", &expected, &drifted);
        let keys: Vec<&str> = found.iter().filter_map(|it| it.split(' ').next()).collect();
        assert_eq!(keys, ["pg.fsync", "pg.senders", "ttl"]);
    }
}
