//! Asks nodes and projections which key file they have loaded, and waits until all have loaded a given one.

use crate::ClusterError;
use crate::apply::ProgressCallback;
use crate::health_check::HealthChecker;
use crate::http::{self, Endpoint};
use crate::polling::poll_until;
use connect::Tls;
use std::collections::BTreeMap;
use std::path::Path;
use std::time::{Duration, Instant};
use storage::{KeyFile, KeyId, KeyState, KeyStatus, StoredKey};
use topology::{Host, ProcessKind, Role, Topology};

const REQUEST_TIMEOUT: Duration = Duration::from_secs(5);
const POLL_INTERVAL: Duration = Duration::from_millis(100);

/// A process that reads the key file.
#[derive(Clone, Debug)]
pub struct KeyHolder {
    /// Its name in messages, such as `h1/node`.
    pub name: String,
    /// Where it serves `/metrics`.
    pub endpoint: Endpoint,
}

/// What a process reports about its keys.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct KeyReport {
    /// The [`KeyFile::revision`] that it has loaded.
    pub revision: String,
    pub keys: Vec<KeyStatus>,
    /// Whether its last attempt to load the key file failed.
    pub is_reload_failing: bool,
    /// Whether two-person approval is on, and the staged key does not have it.
    pub awaits_approval: bool,
    /// How many keys the newest recovery bundle lacks. Only a writer with an archive counts them.
    pub keys_missing_from_bundle: u64,
    /// The Unix time of the newest base backup. The writer reports it only after it has counted those keys.
    pub base_backup_at: i64,
    /// From a standalone node, the revision of each shard in another process. It is empty if that does not report.
    pub shard_revisions: BTreeMap<u32, String>,
}

/// Why a process gave no report.
#[derive(Clone, Debug, thiserror::Error)]
pub enum ReportError {
    #[error("does not respond ({0})")]
    Unreachable(String),
    #[error("does not accept this key file as proof of membership (HTTP {0})")]
    Rejected(u16),
    #[error("does not report its data keys; upgrade it first")]
    Unsupported,
}

impl KeyHolder {
    /// Reads the process's metrics.
    pub fn report(&self) -> Result<KeyReport, ReportError> {
        let response = http::get(&self.endpoint, "/metrics", REQUEST_TIMEOUT);
        let response = response.map_err(|error| ReportError::Unreachable(error.to_string()))?;
        match response.status {
            200 => KeyReport::parse(&String::from_utf8_lossy(&response.body)).ok_or(ReportError::Unsupported),
            status @ (401 | 403) => Err(ReportError::Rejected(status)),
            status => Err(ReportError::Unreachable(format!("HTTP {status}"))),
        }
    }
}

impl KeyReport {
    fn parse(metrics: &str) -> Option<Self> {
        let mut report = Self::default();
        for (series, value) in metrics.lines().filter_map(|line| line.rsplit_once(' ')) {
            let (name, labels) = series.split_once('{').unwrap_or((series, ""));
            let label = |name: &str| {
                let value_of = |pair| str::strip_prefix(pair, name)?.strip_prefix("=\"");
                labels.split(',').find_map(value_of)?.split('"').next()
            };
            match name {
                "shanraq_data_key_file_info" => report.revision = label("revision")?.to_owned(),
                "shanraq_data_key_info" => report.keys.push(KeyStatus {
                    id: KeyId(label("id")?.parse().ok()?),
                    state: KeyState::from_name(label("state")?)?,
                    fingerprint: label("fingerprint")?.to_owned(),
                }),
                "shanraq_shard_key_file_info" => {
                    let revision = label("revision").unwrap_or_default().to_owned();
                    report
                        .shard_revisions
                        .insert(label("peer")?.parse().ok()?, revision);
                }
                "shanraq_data_key_awaits_approval" => report.awaits_approval = value != "0",
                "shanraq_data_key_reload_failed" => report.is_reload_failing = value != "0",
                "shanraq_archive_point_timestamp_seconds" => {
                    report.base_backup_at = value.parse().unwrap_or(0)
                }
                "shanraq_archive_bundle_missing_keys" => {
                    report.keys_missing_from_bundle = value.parse().ok()?
                }
                _ => {}
            }
        }
        (!report.revision.is_empty()).then_some(report)
    }

    /// The state in which the process holds the key with this fingerprint.
    #[must_use]
    pub fn state_of(&self, fingerprint: &str) -> Option<KeyState> {
        let key = self.keys.iter().find(|key| key.fingerprint == fingerprint);
        key.map(|key| key.state)
    }

    /// How the process differs from one that has loaded `file`, if it does.
    #[must_use]
    pub fn problem(&self, file: &KeyFile) -> Option<String> {
        match (self.is_reload_failing, self.revision == file.revision()) {
            (true, _) => Some("cannot load its key file; its log says why".to_owned()),
            (false, false) => Some("has not loaded this version of the key file".to_owned()),
            (false, true) => self.shard_problem(file),
        }
    }

    /// Names the other shards that are not known to have loaded `file`, if there are any.
    #[must_use]
    pub fn shard_problem(&self, file: &KeyFile) -> Option<String> {
        let mut lagging = Vec::new();
        for (shard, revision) in &self.shard_revisions {
            if revision.is_empty() {
                lagging.push(format!("shard {shard} (it does not report its data keys; start or upgrade it, with this key file)"));
            } else if *revision != file.revision() {
                lagging.push(format!("shard {shard} (copy this version of the key file to it)"));
            }
        }
        (!lagging.is_empty()).then(|| format!("waits for {}", lagging.join(" and ")))
    }
}

/// The nodes and projections on a cluster's machines. Pods are left out, because they load the key file when
/// the setup job replaces them.
///
/// # Errors
/// The operator's certificate cannot be read.
pub fn key_holders(topology: &Topology, secrets_dir: &Path) -> Result<Vec<KeyHolder>, ClusterError> {
    let (checker, tls) = HealthChecker::open(topology, secrets_dir)?;
    Ok(checker.key_holders(&tls))
}

/// The pods of a Helm release, which load a key file when the setup job replaces them.
pub struct PodKeys<'a> {
    pub topology: &'a Topology,
    pub secrets_dir: &'a Path,
    /// How long each step may take.
    pub timeout: Duration,
    /// The key file in which the first region has staged the next key. `None` if this release generates it.
    pub shared_keys: Option<KeyFile>,
    pub replace_pods: &'a dyn Fn(ProgressCallback<'_>) -> Result<(), ClusterError>,
}

impl PodKeys<'_> {
    /// This release's nodes that may write. They report whether a staged key awaits approval.
    ///
    /// # Errors
    /// The operator's certificate cannot be read.
    pub fn nodes(&self) -> Result<Vec<KeyHolder>, ClusterError> {
        let (checker, tls) = HealthChecker::open(self.topology, self.secrets_dir)?;
        let nodes = self
            .topology
            .hosts_with(Role::Node)
            .filter(|host| !host.has(Role::Reader) && self.is_own(host));
        Ok(nodes
            .filter_map(|host| checker.key_holder(host, ProcessKind::Node, &tls))
            .collect())
    }

    /// Waits until the other region's processes hold a key in one of these states. Its own job takes them there.
    ///
    /// # Errors
    /// They do not in time.
    pub fn await_other_region(
        &self,
        key: &StoredKey,
        states: &[KeyState],
        progress: ProgressCallback<'_>,
    ) -> Result<(), ClusterError> {
        let (checker, tls) = HealthChecker::open(self.topology, self.secrets_dir)?;
        let wanted = format!(
            "data key {} to be {} in the other region",
            key.id.0,
            states[0].as_str()
        );
        if self.topology.has_regions() {
            progress(&format!("waiting for {wanted}"));
        }
        let is_behind = |host: &&Host| {
            let holders = self.topology.processes(host).into_iter();
            let mut holders = holders.filter_map(|kind| checker.key_holder(host, kind, &tls));
            holders.any(|holder| match holder.report() {
                Ok(report) => !report
                    .state_of(&key.fingerprint)
                    .is_some_and(|it| states.contains(&it)),
                // A reader that the autoscaler has stopped will start with its region's newest keys.
                Err(ReportError::Unreachable(_)) => !host.has(Role::Reader),
                Err(_) => true,
            })
        };
        poll_until(self.timeout, || {
            let mut others = self.topology.hosts.iter().filter(|host| !self.is_own(host));
            Ok(others.find(is_behind).map_or(Ok(()), |host| {
                Err(format!("rotation.dataKey: still waiting for {wanted}, on {}; upgrade both regions with the same values", host.name))
            }))
        })
    }

    fn is_own(&self, host: &Host) -> bool {
        host.region.as_ref() == self.topology.release_region().map(|it| &it.name)
    }
}

impl HealthChecker<'_> {
    pub(crate) fn key_holders(&self, tls: &Tls) -> Vec<KeyHolder> {
        let on_host = |host| {
            let kinds = self.topology.processes(host).into_iter();
            kinds.filter_map(move |kind| self.key_holder(host, kind, tls))
        };
        self.topology.machines().flat_map(on_host).collect()
    }

    /// `None` if this kind of service does not read the key file.
    pub(crate) fn key_holder(&self, host: &Host, kind: ProcessKind, tls: &Tls) -> Option<KeyHolder> {
        let port = match kind {
            ProcessKind::Node => self.topology.ports.node,
            ProcessKind::Projection => self.topology.ports.projection,
            _ => return None,
        };
        Some(KeyHolder {
            name: format!("{}/{kind}", host.name),
            endpoint: self.endpoint(host, port, tls),
        })
    }
}

/// Waits until every process has loaded `file`.
///
/// # Errors
/// [`ClusterError::KeysNotLoaded`], which names the processes that have not.
pub fn wait_until_loaded(
    holders: &[KeyHolder],
    file: &KeyFile,
    timeout: Duration,
) -> Result<(), ClusterError> {
    let started = Instant::now();
    let mut waiting: Vec<&KeyHolder> = holders.iter().collect();
    loop {
        let mut problems = Vec::new();
        waiting.retain(|holder| {
            let problem = match holder.report() {
                Ok(report) => report.problem(file),
                Err(error) => Some(error.to_string()),
            };
            problems.extend(problem.iter().map(|problem| format!("{} {problem}", holder.name)));
            problem.is_some()
        });
        if problems.is_empty() {
            return Ok(());
        }
        if started.elapsed() >= timeout {
            return Err(ClusterError::KeysNotLoaded {
                seconds: timeout.as_secs(),
                problems: problems.join("; "),
            });
        }
        std::thread::sleep(POLL_INTERVAL);
    }
}
