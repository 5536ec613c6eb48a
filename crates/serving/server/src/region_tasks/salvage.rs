//! The home's part of a rejoin. Each shard's writer copies its lost blocks from the deposed region into the archive. The
//! writer of shard 0 reads all of them back, carries their restrictions over, and then lets the region empty itself.

use super::{Etcds, FailureLog};
use anyhow::{Context, Result, ensure};
use archive::{LostTail, Store};
use backup::lost_history::salvage::SalvageTask;
use backup::lost_history::{ArchivedLoss, VisibleBlocks};
use backup::settings::BackupSettings;
use journal::{Block, BlockReader as _};
use journal_postgres::{ConnectOptions, PostgresReader};
use ledger::Height;
use node::{Node, SystemClock};
use regions::{Failover, Rejoin, RejoinStage, Salvage};
use runtime::tasks::{BackgroundTask, NextRun, Shutdown};
use std::collections::BTreeSet;
use std::sync::Arc;
use storage::{FileSystem, Storage as _};

/// A login takes about eight round trips between the regions.
const CONNECT_TIMEOUT_MS: u32 = 5_000;

pub(super) struct TailTask {
    pub etcd: Etcds,
    pub node: Node,
    pub backup: BackupSettings,
    /// Whether a rejoin begins without an operator.
    pub is_automatic: bool,
    pub failures: FailureLog,
}

/// The journal on one server of the deposed region.
struct ServerJournal {
    reader: Arc<PostgresReader>,
    last: Block,
}

impl TailTask {
    fn step(&self) -> Result<()> {
        if self.node.status().is_follower {
            return Ok(());
        }
        let Etcds {
            global,
            runtime,
            options,
            ..
        } = &self.etcd;
        let record = runtime.block_on(global.read())?.map(|(record, _)| record);
        let Some(record) = record.filter(|it| it.home == options.own && !it.deposed.is_empty()) else {
            return Ok(());
        };
        let stored = runtime.block_on(global.read_rejoin())?;
        let shard = self.backup.node_options.shard;
        let due = Rejoin::automatic(stored.rejoin.as_ref(), &record, SystemClock::wall_clock_now().0);
        if let Some(due) = due.filter(|_| self.is_automatic && shard == 0) {
            runtime.block_on(global.swap_rejoin(&stored, &due))?;
            return Ok(());
        }
        let Some(mut rejoin) = stored
            .rejoin
            .clone()
            .filter(|it| it.is_at(RejoinStage::Salvaging, &record))
        else {
            return Ok(());
        };
        let failover = record
            .unsalvaged_failover(&rejoin.region)
            .context("no gap is left to salvage")?;
        let store = Arc::new(self.backup.open_store()?);
        // A shard that was added after the failover has lost nothing.
        if let Some(surviving) = failover.surviving(shard)
            && !LostTail::list(&store)?.contains(&failover.archive_name())
        {
            self.upload_tail(store.clone(), failover, Height(surviving.height.max(1)))?;
        }
        if shard == 0 {
            rejoin.salvage = Some(self.carry_over(&store, failover, &rejoin.leave_out)?);
            rejoin.stage = RejoinStage::Emptying;
            runtime.block_on(global.swap_rejoin(&stored, &rejoin))?;
        }
        Ok(())
    }

    fn upload_tail(&self, store: Arc<Store>, failover: &Failover, surviving: Height) -> Result<()> {
        let ServerJournal { reader, last } = self.longest_journal(&failover.from)?;
        // The last blocks may have been acknowledged, although no later one proves them final.
        ensure!(
            reader.contains_final_block(last.height, last.hash)?,
            "the deposed region's journal has changed"
        );
        // The partner may have received blocks that a later primary of the deposed region lacks.
        let own = self.node.journal_reader();
        let mut common = surviving.min(last.height);
        while reader.read(common)?.hash != own.read(common)?.hash {
            ensure!(
                common.0 > 1 && common.0 > copied_height(failover, last.shard.0),
                "the deposed region holds another history"
            );
            common.0 -= 1;
        }
        let next = Height(common.0 + 1);
        ensure!(
            last.height < next || reader.read(next)?.hash != own.read(next)?.hash,
            "the deposed region has already been copied from the home; use --without-salvage"
        );
        ensure!(
            common.0 >= copied_height(failover, last.shard.0).min(surviving.0),
            "the deposed region has lost blocks"
        );
        let shards: BTreeSet<u32> = failover.shards.keys().copied().chain([0]).collect();
        let name = failover.archive_name();
        Ok(LostTail::upload(
            store,
            self.node.keys(),
            &name,
            Vec::from_iter(shards),
            &*reader,
            common,
        )?)
    }

    /// Reads every server, since the rejoin needs all of them anyway.
    fn longest_journal(&self, region: &str) -> Result<ServerJournal> {
        let postgres = self
            .backup
            .postgres
            .as_ref()
            .context("journal.postgres: is missing")?;
        let site = self.etcd.options.sites.iter().find(|site| site.name == region);
        let connect = ConnectOptions {
            hosts: site
                .context("the deposed region is not configured")?
                .postgres
                .clone(),
            connect_timeout_ms: CONNECT_TIMEOUT_MS,
            ..postgres.connect.clone()
        };
        let servers: Vec<ConnectOptions> = connect
            .hosts
            .iter()
            .map(|server| ConnectOptions {
                hosts: vec![server.clone()],
                ..connect.clone()
            })
            .collect();
        // A standby that has just started does not show all the WAL that it holds.
        ensure!(
            servers
                .iter()
                .any(|server| journal_postgres::writable_server(server).is_ok()),
            "{region} has no PostgreSQL primary that responds"
        );
        let mut journals = Vec::new();
        for server in servers {
            let reader = PostgresReader::open(server, postgres.shard, self.node.keys().clone())?;
            let reader = Arc::new(reader.with_archives(postgres.archives.clone()));
            let blocks = VisibleBlocks::new(reader.clone())?;
            journals.push(ServerJournal {
                reader,
                last: blocks.read(blocks.head())?,
            });
        }
        journals
            .into_iter()
            .max_by_key(|it| (it.last.epoch, it.last.height))
            .context("the region has no server")
    }

    fn carry_over(&self, store: &Store, failover: &Failover, leave_out: &[String]) -> Result<Salvage> {
        let keys = self.node.keys();
        let archived = ArchivedLoss::read(store, keys, &failover.archive_name(), leave_out)?;
        let blocks = archived.block_count();
        if blocks > 0 {
            let report = SalvageTask(self.node.clone()).apply(&archived.loss)?;
            // The report names accounts and users, so it does not belong in the log.
            let file = self
                .node
                .directory()
                .join(format!("salvage-{}.txt", failover.generation));
            if !file.exists() {
                FileSystem.replace(&file, report.join("\n").as_bytes())?;
            }
        }
        let transfers = archived.count_transfers()?;
        tracing::info!(
            blocks,
            transfers,
            "the archive holds the deposed region's lost writes"
        );
        Ok(Salvage { blocks, transfers })
    }
}

/// The height up to which both regions are known to have held the same blocks.
fn copied_height(failover: &Failover, shard: u32) -> u64 {
    failover
        .shards
        .get(&shard)
        .map_or(failover.copied_height, |it| it.copied_height)
}

impl BackgroundTask for TailTask {
    const NAME: &'static str = "rejoin-salvage";

    fn run_once(&mut self, _: &Shutdown) -> NextRun {
        let result = self.step();
        self.failures.note(result)
    }
}
