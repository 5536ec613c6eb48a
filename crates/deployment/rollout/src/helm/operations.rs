//! The operations that a release's values ask for, and how far a cluster has come with them. Performs no I/O.
//!
//! A value that is applied again, or reverted, never repeats or undoes an operation.
//! See docs/design/deployment.md.

use super::keys::Entries;
use crate::ClusterError;
use crate::apply::ProgressCallback;
use crate::data_keys::PodKeys;
use serde::{Deserialize, Serialize};
use serde_json::Value;
use std::collections::BTreeMap;
use std::path::Path;
use storage::{KeyFile, KeyState};
use topology::{KEYS_FILE, Role, Topology};

/// Settings whose loss nobody would notice when a cluster's description is rewritten as values.
const GUARDED_SETTINGS: [&str; 4] = ["archive", "privacy", "webhooks", "public_url"];

/// What the chart's values ask for besides the topology.
#[derive(Debug, Default, Deserialize)]
#[serde(default, deny_unknown_fields, rename_all = "camelCase")]
pub struct Operations {
    pub origin: Option<Origin>,
    pub rotation: Rotation,
    /// The key store that the release may replace or remove.
    pub previous_key_store: Option<String>,
    /// Whether the operator has set `limits.postgres_connections`, which the chart otherwise derives.
    pub states_connections: bool,
    /// A message about each value that has no effect, and is probably a mistake.
    pub ineffective_values: Vec<String>,
}

/// Where a new cluster gets its ledger from.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "camelCase")]
pub enum Origin {
    Archive(ArchivePoint),
    /// The PostgreSQL servers of another release.
    Release,
}

/// The options of `shanraq cluster restore`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize, Serialize)]
#[serde(default)]
pub struct ArchivePoint {
    pub at: Option<String>,
    pub ledger: Option<String>,
    pub timeline: Option<String>,
}

/// Each counter causes one rotation when it exceeds the last one that did.
#[derive(Clone, Copy, Debug, Default, Deserialize)]
#[serde(default, deny_unknown_fields, rename_all = "camelCase")]
pub struct Rotation {
    pub passwords: u32,
    pub data_key: u32,
    /// Whether the new data key is only distributed, and does not encrypt yet.
    pub stage_only: bool,
}

/// The procedures of crates that depend on this one. Each path is a topology file with `secrets` next to it.
pub trait Procedures {
    /// Begins or continues a rotation of the data key.
    fn rotate_data_key(
        &self,
        pods: &PodKeys<'_>,
        stops_when_staged: bool,
        progress: ProgressCallback<'_>,
    ) -> Result<(), ClusterError>;

    /// Returns the number of the restored ledger's last shard.
    fn restore(&self, target: &Path, point: &ArchivePoint) -> Result<u8, ClusterError>;

    /// Copies the runtime settings and the journal while the source's nodes write.
    fn copy_ahead(&self, source: &Path, target: &Path) -> Result<(), ClusterError>;

    /// Copies the last blocks, once the source's nodes are locked out.
    fn finish_copy(&self, source: &Path, target: &Path) -> Result<(), ClusterError>;
}

/// The part of the record that lets the next job continue an operation.
#[derive(Default, Deserialize, Serialize)]
#[serde(default)]
pub struct OperationState {
    pub origin: Option<Origin>,
    /// Until the ledger has arrived from its origin, only etcd and PostgreSQL may run.
    pub awaits_ledger: bool,
    pub is_copied_ahead: bool,
    /// The runtime settings from the recovery bundle.
    pub bundled_settings: Option<String>,
    /// The guarded settings of the cluster that the first release takes over.
    pub inherited_settings: Vec<String>,
    pub password_counter: u32,
    /// Passwords that PostgreSQL may have already, by file name.
    pub next_passwords: BTreeMap<String, String>,
    /// Whether some pods may still have the former passwords.
    pub is_changing_passwords: bool,
    pub data_key_counter: u32,
    pub key_rotation: Option<KeyRotation>,
    /// The names of the ineffective values that the cluster may keep. `None` if its chart did not check them.
    pub tolerated_values: Option<Vec<String>>,
}

/// A rotation of the data key that has begun.
#[derive(Clone, Copy, Deserialize, Serialize)]
pub struct KeyRotation {
    pub counter: u32,
    /// The id of the key that it replaces.
    pub previous_key: u32,
}

impl OperationState {
    /// The state of a cluster that has no keys yet.
    pub fn new(wanted: &Operations) -> Self {
        Self {
            origin: wanted.origin.clone(),
            awaits_ledger: wanted.origin.is_some(),
            password_counter: wanted.rotation.passwords,
            data_key_counter: wanted.rotation.data_key,
            tolerated_values: Some(Vec::new()),
            ..Self::default()
        }
    }

    /// Explains why a cluster in this state cannot do what a release asks.
    pub fn refusal(&self, wanted: &Operations, topology: &Topology) -> Option<String> {
        let settings = guarded_settings(topology);
        if let Some(name) = self.inherited_settings.iter().find(|it| !settings.contains(it)) {
            return Some(format!(
                "the ledger's previous cluster has the setting `{name}`, but the values lack it; add it"
            ));
        }
        if let Some(tolerated) = &self.tolerated_values
            && let Some(message) = wanted
                .ineffective_values
                .iter()
                .find(|it| !tolerated.contains(&value_name(it)))
        {
            return Some(message.clone());
        }
        let activates_key = wanted.rotation.data_key > self.data_key_counter && !wanted.rotation.stage_only;
        if activates_key && topology.archive.is_some() && self.key_rotation.is_none() {
            let problem = "rotation.dataKey: no recovery bundle would have the new key; upgrade with rotation.stageOnly, \
                           upload a bundle, and then unset it";
            return Some(problem.to_owned());
        }
        let has_own_postgres = topology.hosts_with(Role::Postgres).next().is_some();
        if !has_own_postgres && wanted.rotation.passwords > self.password_counter {
            return Some("rotation.passwords: needs the chart's own PostgreSQL".to_owned());
        }
        let kind = |origin: &Option<Origin>| origin.as_ref().map(std::mem::discriminant);
        let problem = if self.awaits_ledger && kind(&wanted.origin) != kind(&self.origin) {
            "the ledger has not arrived yet; set the value again, or delete the namespace"
        } else if !self.awaits_ledger && wanted.origin.is_some() && wanted.origin != self.origin {
            "this cluster has a ledger already; install a release in a new namespace"
        } else {
            return None;
        };
        Some(format!("restore, moveFrom: {problem}"))
    }

    pub fn note_ineffective_values(&mut self, wanted: &Operations) {
        let names = wanted.ineffective_values.iter().map(|it| value_name(it));
        self.tolerated_values.get_or_insert_with(|| names.collect());
    }

    /// Lets a site whose first keys include a staged one take part in that rotation.
    pub(super) fn join_rotation(&mut self, secrets: &Entries) {
        let text = secrets
            .0
            .get(KEYS_FILE)
            .map(|bytes| String::from_utf8_lossy(bytes));
        let file = text.and_then(|text| KeyFile::parse(&text).ok());
        let file = file.filter(|it| it.keys_in(KeyState::Staged).next().is_some());
        if let Some((file, earlier_counter)) = file.zip(self.data_key_counter.checked_sub(1)) {
            self.key_rotation = Some(KeyRotation {
                counter: self.data_key_counter,
                previous_key: file.current().id.0,
            });
            self.data_key_counter = earlier_counter;
        }
    }

    /// Counts the rotation as done if its key has become current.
    pub fn note_current_key(&mut self, id: u32) {
        if let Some(done) = self.key_rotation.take_if(|it| it.previous_key != id) {
            self.data_key_counter = done.counter;
        }
    }
}

fn value_name(message: &str) -> String {
    message.split(':').next().unwrap_or_default().to_owned()
}

pub fn guarded_settings(topology: &Topology) -> Vec<String> {
    let fields: Value = serde_json::to_value(topology).expect("a topology is JSON");
    let present = GUARDED_SETTINGS
        .into_iter()
        .filter(|name| !fields[*name].is_null());
    present.map(str::to_owned).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::helm::adoption::tests::chart_topology;

    #[test]
    fn restore_is_neither_abandoned_halfway_nor_repeated() {
        let values = [
            r#"{"origin":{"archive":{"at":"2026-01-31T14:03:07Z"}}}"#,
            r#"{"origin":{"archive":{}}}"#,
            r#"{"origin":"release"}"#,
            r#"{"rotation":{"dataKey":1,"stageOnly":true}}"#,
        ]
        .map(|text| serde_json::from_str::<Operations>(text).unwrap());
        let topology = chart_topology();
        let admitted =
            |state: &OperationState| values.each_ref().map(|it| state.refusal(it, &topology).is_none());
        let mut state = OperationState::new(&values[0]);
        assert_eq!(admitted(&state), [true, true, false, false]);
        state.awaits_ledger = false;
        assert_eq!(admitted(&state), [true, false, false, true]);
        assert_eq!(admitted(&OperationState::default()), [false, false, false, true]);
        state.inherited_settings.push("privacy".to_owned());
        assert_eq!(admitted(&state), [false; 4]);
    }

    #[test]
    fn key_rotation_counts_once_its_key_is_current() {
        let mut state = OperationState {
            key_rotation: Some(KeyRotation {
                counter: 7,
                previous_key: 1,
            }),
            ..OperationState::default()
        };
        state.note_current_key(1);
        assert_eq!(state.data_key_counter, 0);
        state.note_current_key(2);
        assert_eq!(state.data_key_counter, 7);
        assert!(state.key_rotation.is_none());
    }

    #[test]
    fn data_key_is_staged_first_with_an_archive() {
        let mut topology = chart_topology();
        let mut state = OperationState::default();
        let [direct, staged] = [
            r#"{"rotation":{"dataKey":1}}"#,
            r#"{"rotation":{"dataKey":1,"stageOnly":true}}"#,
        ]
        .map(|text| serde_json::from_str::<Operations>(text).unwrap());
        assert_eq!(state.refusal(&direct, &topology), None);
        topology.archive = serde_json::from_str(r#"{"url":"s3://bank/main"}"#).unwrap();
        assert!(state.refusal(&direct, &topology).is_some());
        assert_eq!(state.refusal(&staged, &topology), None);
        state.key_rotation = Some(KeyRotation {
            counter: 1,
            previous_key: 1,
        });
        assert_eq!(state.refusal(&direct, &topology), None);
    }

    #[test]
    fn only_a_cluster_from_an_earlier_chart_keeps_its_ineffective_values() {
        let topology = chart_topology();
        let [kept, added] = [
            r#"{"ineffectiveValues":["a: b"]}"#,
            r#"{"ineffectiveValues":["c: b"]}"#,
        ]
        .map(|text| serde_json::from_str::<Operations>(text).unwrap());
        assert!(OperationState::new(&kept).refusal(&kept, &topology).is_some());
        let mut state = OperationState::default();
        assert_eq!(state.refusal(&kept, &topology), None);
        state.note_ineffective_values(&kept);
        assert_eq!(state.refusal(&kept, &topology), None);
        assert!(state.refusal(&added, &topology).is_some());
    }
}
