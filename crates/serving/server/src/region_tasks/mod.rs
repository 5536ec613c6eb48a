//! The background tasks of a cluster with regions. Most of them rejoin a deposed region.
//! See docs/design/regions.md.
//!
//! 1. [`salvage`]: the home's writers store the lost blocks in the archive, and carry their restrictions over.
//! 2. [`deposed`]: the deposed region's nodes pause Patroni, and set their own data aside.
//! 3. [`postgres`]: each maintenance process sets its server's data aside. The nodes then let Patroni copy the home.

mod announcement;
pub(crate) mod deposed;
pub(crate) mod postgres;
mod salvage;
mod stores;
#[cfg(test)]
mod tests;

use crate::config::{ClusterConfig, Config};
use anyhow::Result;
use member::{PatroniKeys, RecordStore, RegionOptions};
use node::Node;
use runtime::tasks::{NextRun, TaskRunner};
use std::path::{Path, PathBuf};
use std::time::Duration;
use tokio::runtime::{Builder, Runtime};

const POLL_INTERVAL: Duration = Duration::from_secs(2);

/// Starts the tasks of a recovered node.
pub(crate) fn spawn(
    config: &Config,
    cluster: &ClusterConfig,
    node: &Node,
    tasks: &mut TaskRunner,
) -> Result<()> {
    let Some(options) = cluster.region_options()?.filter(|_| !cluster.only_reads) else {
        return Ok(());
    };
    if let Some(backup) = config.backup_settings()? {
        tasks.spawn(salvage::TailTask {
            etcd: Etcds::new(options.clone())?,
            node: node.clone(),
            backup,
            is_automatic: cluster.regions.as_ref().is_some_and(|it| it.automatic_rejoin),
            failures: FailureLog::default(),
        })?;
    }
    if config.shard_number() == 0 {
        tasks.spawn(announcement::AnnouncementTask {
            etcd: Etcds::new(options.clone())?,
            node: node.clone(),
            settled_epoch: None,
            failures: FailureLog::default(),
        })?;
        tasks.spawn(stores::StoresTask {
            etcd: Etcds::new(options)?,
            node: node.clone(),
            backup: config.backup_settings()?,
        })?;
    }
    Ok(())
}

/// One task's clients of the global etcd and of its region's own.
struct Etcds {
    options: RegionOptions,
    global: RecordStore,
    patroni: PatroniKeys,
    runtime: Runtime,
}

impl Etcds {
    fn new(options: RegionOptions) -> Result<Self> {
        let runtime = new_runtime()?;
        let context = runtime.enter();
        let global = RecordStore::new(&options.global_etcd, &options.tls, &options.ledger)?;
        let patroni = PatroniKeys::new(&options.local_etcd, &options.tls, &options.scope)?;
        drop(context);
        Ok(Self {
            options,
            global,
            patroni,
            runtime,
        })
    }
}

/// Its worker keeps the connections alive between two runs of a task.
fn new_runtime() -> std::io::Result<Runtime> {
    Builder::new_multi_thread()
        .worker_threads(1)
        .thread_name("region-io")
        .enable_all()
        .build()
}

/// Logs a repeated failure only once.
#[derive(Default)]
struct FailureLog(Option<String>);

impl FailureLog {
    fn note(&mut self, result: Result<()>) -> NextRun {
        let failure = result.err().map(|error| format!("{error:#}"));
        if let Some(error) = failure.as_ref().filter(|_| failure != self.0) {
            tracing::warn!(code = "REG-0130", %error, "cannot check for a rejoin, or continue it; will retry");
        }
        self.0 = failure;
        NextRun::polling(POLL_INTERVAL, self.0.is_some())
    }
}

/// The entries of a directory that may be a mount point, or may not exist.
fn entries_of(directory: &Path) -> Result<Vec<PathBuf>> {
    let mut entries = Vec::new();
    if directory.try_exists()? {
        for entry in std::fs::read_dir(directory)? {
            entries.push(entry?.path());
        }
    }
    entries.retain(|path| !path.ends_with("lost+found"));
    Ok(entries)
}
