//! A node's part in the rejoin of its own region. It runs before the node opens its data, and while it serves.

use super::{Etcds, FailureLog, POLL_INTERVAL, entries_of};
use crate::config::Config;
use anyhow::{Context, Result, ensure};
use member::EmptyingOrder;
use regions::RejoinStage;
use runtime::tasks::{BackgroundTask, NextRun, Shutdown, TaskRunner};
use std::path::Path;
use storage::{DirectoryLock, FileSystem, Storage as _};

/// Holds the id of the last rejoin for which this node has set its data aside.
const ID_FILE: &str = "rejoined";
const ASIDE_DIRECTORY: &str = "deposed";
/// What does not depend on the journal.
const KEPT: [&str; 6] = [
    "audit-spool",
    "reports",
    "instance",
    "lock",
    ID_FILE,
    ASIDE_DIRECTORY,
];

/// Waits while the region is being emptied, and sets aside data from before its last rejoin.
pub(crate) fn prepare(config: &Config, tasks: &mut TaskRunner) -> Result<()> {
    let Some(cluster) = &config.cluster else {
        return Ok(());
    };
    let Some(options) = cluster.region_options()? else {
        return Ok(());
    };
    let directory = &config.node.directory;
    let stored_id = std::fs::read_to_string(directory.join(ID_FILE)).ok();
    let mut task = DeposedTask::new(
        Etcds::new(options)?,
        !cluster.only_reads && config.shard_number() == 0,
    );
    task.data_id = stored_id.and_then(|it| it.parse().ok()).unwrap_or(0);
    // If etcd does not respond, the task finds the order later.
    task.order = task
        .etcd
        .runtime
        .block_on(task.etcd.patroni.emptying_order())
        .unwrap_or_default();
    if task.order.is_active {
        tracing::info!("waiting until every PostgreSQL server of this region has set its data aside");
    }
    while task.order.is_active {
        std::thread::sleep(POLL_INTERVAL);
        let result = task.step();
        task.failures.note(result);
    }
    if task.order.id > task.data_id {
        set_aside(config, task.order.id).context("cannot set the node's data aside")?;
        task.data_id = task.order.id;
    }
    Ok(tasks.spawn(task)?)
}

pub(super) fn set_aside(config: &Config, id: u64) -> Result<()> {
    let directory: &Path = &config.node.directory;
    let _lock = DirectoryLock::acquire(directory)?;
    let key_file = node::DataLayout::new(&config.node_options()).key_file;
    let aside = directory.join(ASIDE_DIRECTORY).join(id.to_string());
    for path in entries_of(directory)? {
        if path != key_file && !KEPT.iter().any(|name| path.ends_with(name)) {
            std::fs::create_dir_all(&aside)?;
            std::fs::rename(&path, aside.join(path.strip_prefix(directory)?))?;
        }
    }
    Ok(FileSystem.replace(&directory.join(ID_FILE), id.to_string().as_bytes())?)
}

pub(super) struct DeposedTask {
    etcd: Etcds,
    /// Whether this node gives and ends the order. Any number of nodes may.
    coordinates: bool,
    order: EmptyingOrder,
    /// The rejoin after which this node's data was built.
    data_id: u64,
    record_revision: Option<i64>,
    failures: FailureLog,
}

impl DeposedTask {
    pub fn new(etcd: Etcds, coordinates: bool) -> Self {
        Self {
            etcd,
            coordinates,
            order: EmptyingOrder::default(),
            data_id: 0,
            record_revision: None,
            failures: FailureLog::default(),
        }
    }

    pub fn step(&mut self) -> Result<()> {
        let Etcds {
            global,
            patroni,
            runtime,
            options,
        } = &self.etcd;
        self.order = runtime.block_on(patroni.emptying_order())?;
        if !self.coordinates {
            return Ok(());
        }
        if self.order.is_active {
            return runtime.block_on(self.finish_emptying());
        }
        let Some((record, revision)) = runtime.block_on(global.read())? else {
            return Ok(());
        };
        // While the home is silent, this region may hold the best remaining copy.
        let is_home_alive = self
            .record_revision
            .replace(revision)
            .is_some_and(|it| it != revision);
        if is_home_alive
            && record.deposed.contains(&options.own)
            && let Some(rejoin) = runtime.block_on(global.read_rejoin())?.rejoin
            && rejoin.region == options.own
            && rejoin.is_at(RejoinStage::Emptying, &record)
        {
            runtime.block_on(patroni.begin_emptying(rejoin.id))?;
        }
        Ok(())
    }

    async fn finish_emptying(&self) -> Result<()> {
        let Etcds {
            global,
            patroni,
            options,
            ..
        } = &self.etcd;
        let own = options
            .sites
            .iter()
            .find(|site| site.name == options.own)
            .context("this region is not configured")?;
        // Both are read before the servers, so that a slow node cannot readmit a region that was deposed again.
        let (seen, _) = global.read().await?.context("the regions have no record")?;
        let stored = global.read_rejoin().await?;
        ensure!(
            seen.home != own.name,
            "this region became the home while its data was being set aside"
        );
        if !patroni.are_all_empty(own.postgres.len()).await? {
            return Ok(());
        }
        let rejoin = stored.rejoin.clone().filter(|it| it.region == own.name);
        let salvage = rejoin.as_ref().and_then(|it| it.salvage);
        let record = global
            .change(|record| {
                if record.generation == seen.generation {
                    record.readmit(&own.name, salvage);
                }
                Ok(())
            })
            .await?;
        ensure!(record.generation == seen.generation, "the home has changed");
        if let Some(mut rejoin) = rejoin.filter(|it| it.stage != RejoinStage::Idle) {
            rejoin.stage = RejoinStage::Idle;
            if !global.swap_rejoin(&stored, &rejoin).await? {
                return Ok(());
            }
        }
        patroni.apply(&record, &own.name, &options.sites).await?;
        Ok(patroni.end_emptying(self.order.id).await?)
    }
}

impl BackgroundTask for DeposedTask {
    const NAME: &'static str = "rejoin";

    fn run_once(&mut self, _: &Shutdown) -> NextRun {
        let result = self.step();
        if self.order.id > self.data_id {
            tracing::warn!(
                code = "REG-0131",
                "this region is rejoining; restarting to set the node's data aside"
            );
            std::process::exit(node::STEPPED_DOWN_EXIT_CODE);
        }
        self.failures.note(result)
    }
}
