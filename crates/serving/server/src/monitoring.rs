//! Reports a node's cluster, archive, live settings and monitoring hosts to its API. This module only reads,
//! except that it can ask for a restore drill.

use crate::config::{ClusterConfig, Config};
use crate::monitor_client::MonitorClient;
use anyhow::{Context, Result};
use api::monitoring::{
    ArchiveState, Backups, ClusterMap, DrillResult, MapNode, MapPostgres, Monitoring, Pending,
    SettingsHistory, SettingsVersion, StoredBaseBackup,
};
use api::{ApiError, Uint64};
use archive::BaseBackup;
use backup::archiving::Archiving;
use backup::drill::{DrillControl, DrillRecord};
use live_settings::{Document, SETTINGS};
use member::Member;
use node::{ClusterView as _, WriterLocation};
use std::fmt;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

/// The timeout for one etcd endpoint, after which the next is tried.
const ETCD_ATTEMPT_TIMEOUT: Duration = Duration::from_millis(500);
/// A person is waiting, and would rather see the other parts.
const PART_TIMEOUT: Duration = Duration::from_secs(2);

/// The components of a node's process. Each is absent unless it is configured.
#[derive(Default)]
pub(crate) struct Components {
    pub cluster: Option<Cluster>,
    pub backup: Option<(Archiving, DrillControl)>,
}

pub(crate) struct Cluster {
    member: Arc<Member>,
    config: ClusterConfig,
    /// The PostgreSQL servers that should exist, by their names in Patroni.
    servers: Vec<String>,
    /// Created on first use, because it belongs to the API's runtime.
    etcd: OnceLock<Arc<etcd::Client>>,
    monitors: Arc<MonitorClient>,
}

impl fmt::Debug for Components {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.debug_struct("Components").finish_non_exhaustive()
    }
}

impl Monitoring for Components {
    fn cluster_map(&self) -> Pending<'_, Option<ClusterMap>> {
        Box::pin(async {
            let cluster = self.cluster.as_ref()?;
            let postgres = within_timeout(cluster.postgres_servers()).await;
            Some(ClusterMap {
                standalone: false,
                nodes: cluster.nodes(),
                postgres_problem: postgres.as_ref().err().cloned(),
                postgres: postgres.unwrap_or_default(),
            })
        })
    }

    fn has_monitor(&self) -> bool {
        self.cluster
            .as_ref()
            .is_some_and(|it| !it.config.monitors.is_empty())
    }

    fn has_live_settings(&self) -> bool {
        self.cluster.is_some()
    }

    fn region_map(&self) -> api::region_map::RegionMap {
        self.cluster
            .as_ref()
            .map(|it| crate::region_report::map(&it.member))
            .unwrap_or_default()
    }

    fn backups(&self) -> Pending<'_, Backups> {
        Box::pin(async {
            let Some((archiving, drills)) = &self.backup else {
                return Backups::default();
            };
            // A drill counts as running until its result is stored, so this order never misses one.
            let (drill_running, history) = (drills.is_running(), drills.history());
            let records =
                within_timeout(async { tokio::task::spawn_blocking(move || history.read()).await? }).await;
            let status = archiving.status();
            Backups {
                archive: Some(ArchiveState {
                    height: Uint64(status.height.0),
                    lag_seconds: status.lag_s,
                    bundle_missing_keys: status.bundle_missing_keys.try_into().unwrap_or(u32::MAX),
                }),
                base_backups: status.base_backups.into_iter().rev().map(base_backup).collect(),
                drills_problem: records.as_ref().err().cloned(),
                drills: records.into_iter().flatten().rev().map(drill_result).collect(),
                drill_running,
            }
        })
    }

    fn start_drill(&self) -> Result<(), ApiError> {
        let (_, drills) = self.backup.as_ref().ok_or(ApiError::NO_ARCHIVE)?;
        match drills.request() {
            true => Ok(()),
            false => Err(ApiError::DrillRefused("another drill is running")),
        }
    }

    fn settings_history(&self) -> Pending<'_, Result<SettingsHistory, ApiError>> {
        Box::pin(async {
            let Some(cluster) = &self.cluster else {
                return Ok(SettingsHistory::default());
            };
            let history = within_timeout(cluster.settings_history()).await;
            history.map_err(ApiError::SettingsUnreadable)
        })
    }

    fn ask_monitor(
        &self,
        path_and_query: String,
        body: Option<String>,
    ) -> Pending<'_, Result<Vec<u8>, ApiError>> {
        Box::pin(async {
            let cluster = self.cluster.as_ref().ok_or(ApiError::NO_MONITOR)?;
            cluster.monitors.clone().ask(path_and_query, body).await
        })
    }
}

impl Cluster {
    pub(crate) fn new(config: &Config, cluster: &ClusterConfig, member: &Arc<Member>) -> Result<Self> {
        let postgres = config.journal.postgres.as_ref();
        Ok(Self {
            member: member.clone(),
            config: cluster.clone(),
            servers: postgres.map(|it| it.standbys.clone()).unwrap_or_default(),
            etcd: OnceLock::new(),
            monitors: Arc::new(MonitorClient::new(&cluster.monitors, &cluster.tls)?),
        })
    }

    fn etcd(&self) -> Result<Arc<etcd::Client>> {
        if let Some(client) = self.etcd.get() {
            return Ok(client.clone());
        }
        let client = etcd::Client::with_tls(&self.config.etcd, ETCD_ATTEMPT_TIMEOUT, &self.config.tls)?;
        Ok(self.etcd.get_or_init(|| Arc::new(client)).clone())
    }

    fn nodes(&self) -> Vec<MapNode> {
        let writer = match self.member.writer() {
            WriterLocation::Local => Some(self.config.name.clone()),
            WriterLocation::Remote(writer) => Some(writer.name),
            WriterLocation::NoWriter => None,
        };
        let nodes = self.member.members().into_iter().map(|member| {
            let is_reader = member.is_reader || (self.config.only_reads && member.name == self.config.name);
            MapNode {
                role: match (writer.as_ref() == Some(&member.name), is_reader) {
                    (true, _) => "writer",
                    (false, false) => "standby",
                    (false, true) => "reader",
                },
                name: member.name,
                reachable: member.is_reachable,
                height: member.height.map(|height| Uint64(height.0)),
            }
        });
        nodes.collect()
    }

    async fn postgres_servers(&self) -> Result<Vec<MapPostgres>> {
        let Some(sentinel) = &self.config.sentinel else {
            return Ok(Vec::new());
        };
        let etcd = self.etcd()?;
        let servers = postgres_failover::watch::list_servers(&etcd, &sentinel.scope, &self.servers).await?;
        let servers = servers.into_iter().map(|server| MapPostgres {
            name: server.name.into(),
            role: if server.is_primary { "primary" } else { "replica" },
            reachable: server.is_running,
            lag_bytes: server.lag_bytes.map(Uint64),
        });
        Ok(servers.collect())
    }

    async fn settings_history(&self) -> Result<SettingsHistory> {
        let store = live_settings::Store::new(self.etcd()?, &self.config.ledger)?;
        let documents = store.history().await?.into_iter().rev();
        let versions = documents.filter_map(|(_, document)| document.ok().map(settings_version));
        Ok(SettingsHistory {
            versions: versions.collect(),
        })
    }
}

/// Runs one part of a report, and returns its error as text.
async fn within_timeout<T>(part: impl Future<Output = Result<T>>) -> Result<T, String> {
    let result = tokio::time::timeout(PART_TIMEOUT, part).await;
    let result = result
        .context("there was no answer in time")
        .and_then(|result| result);
    result.map_err(|error| error.to_string())
}

fn nanoseconds(time: jiff::Timestamp) -> Uint64 {
    Uint64(time.as_nanosecond().max(0).try_into().unwrap_or(u64::MAX))
}

fn base_backup(backup: BaseBackup) -> StoredBaseBackup {
    StoredBaseBackup {
        time: nanoseconds(backup.made),
        height: Uint64(backup.height.0),
        bytes: Uint64(backup.total_bytes()),
        names: backup.names,
    }
}

fn drill_result(record: DrillRecord) -> DrillResult {
    DrillResult {
        time: nanoseconds(record.started),
        seconds: record.seconds,
        passed: record.ok,
        height: record.height.and_then(|height| height.parse().ok()).map(Uint64),
        problem: record.problem,
    }
}

fn settings_version(document: Document) -> SettingsVersion {
    let settings = SETTINGS.iter().filter_map(|setting| {
        let value = setting.get(&document.settings)?;
        let text = value.as_str().map_or_else(|| value.to_string(), str::to_owned);
        Some((setting.name.to_owned(), text))
    });
    let version = document.version.0;
    SettingsVersion {
        version: Uint64(version),
        time: Uint64(document.change.timestamp_ms.saturating_mul(1_000_000)),
        settings: settings.collect(),
        author: document.change.author,
        reason: document.change.reason,
        rollback_command: format!("shanraq cluster config rollback {version} --reason REASON"),
    }
}
