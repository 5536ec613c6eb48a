//! The format of a Prometheus rule file, shared by alert rules and recording rules.

use super::yaml;
use serde::Serialize;
use serde_json::{Value, json};

/// Rules that Prometheus evaluates in order, once per interval.
#[derive(Serialize)]
pub struct Group {
    name: &'static str,
    interval: String,
    rules: Vec<Value>,
}

pub fn group(name: &'static str, interval: &str, rules: Vec<Value>) -> Group {
    let interval = interval.to_owned();
    Group {
        name,
        interval,
        rules,
    }
}

/// A recording rule, optionally with one label.
pub fn record(name: &str, label: Option<(&str, &str)>, expression: &str) -> Value {
    let mut rule = json!({ "record": name, "expr": expression });
    if let Some((label, value)) = label {
        rule["labels"] = json!({ label: value });
    }
    rule
}

/// The text of a rule file. Groups without rules are omitted.
pub fn render(groups: impl IntoIterator<Item = Group>) -> String {
    yaml::file(&document(groups))
}

/// The contents of a rule file.
pub fn document(groups: impl IntoIterator<Item = Group>) -> Value {
    let groups: Vec<Group> = groups
        .into_iter()
        .filter(|group| !group.rules.is_empty())
        .collect();
    json!({ "groups": groups })
}
