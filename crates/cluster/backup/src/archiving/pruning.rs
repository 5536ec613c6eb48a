//! Drops old partitions of a journal in PostgreSQL.
//!
//! Invariant: a partition is dropped only directly after both archives returned all of its blocks, and only if
//! this node can restart without them.

use super::{ArchivingState, lock};
use anyhow::{Context, Result, ensure};
use archive::Chain;
use journal::BlockHash;
use journal_postgres::{PostgresOptions, Pruner};
use ledger::Height;
use node::{Checkpoint, NodeOptions};
use runtime::tasks::{BackgroundTask, NextRun, Shutdown};
use std::ops::RangeInclusive;
use std::sync::Arc;
use std::time::{Duration, Instant};
use storage::{FileSystem, Storage};

const POLL_INTERVAL_MAX: Duration = Duration::from_secs(60);
/// A retry downloads the partition again, so it waits this many times as long as the failed run took.
const RETRY_PAUSE_FACTOR: u32 = 4;
const RETRY_PAUSE_MAX: Duration = Duration::from_hours(6);

pub(super) struct PruneTask {
    pub archives: [Arc<ArchivingState>; 2],
    pub postgres: PostgresOptions,
    pub node_options: NodeOptions,
    pub age: Duration,
}

impl BackgroundTask for PruneTask {
    const NAME: &'static str = "journal-prune";
    const STUCK_AFTER: Duration = runtime::tasks::LONG_RUN_STUCK_AFTER;

    fn start(&mut self) {
        node::run_at_low_priority();
    }

    fn run_once(&mut self, _: &Shutdown) -> NextRun {
        let (started_at, pause) = (Instant::now(), self.age.min(POLL_INTERVAL_MAX));
        match self.prune() {
            Ok(()) => NextRun::After(pause),
            Err(error) => {
                tracing::warn!(code = "ARC-0020", error = %format!("{error:#}"), "the journal was not pruned; will retry");
                NextRun::Retry((RETRY_PAUSE_FACTOR * started_at.elapsed()).clamp(pause, RETRY_PAUSE_MAX))
            }
        }
    }
}

impl PruneTask {
    fn prune(&self) -> Result<()> {
        let shared = &self.archives[0];
        if !shared.is_writing() {
            return Ok(());
        }
        let mut pruner = Pruner::open(&self.postgres)?;
        while shared.is_writing()
            && let Some(heights) = pruner.next_partition(self.age)?
            && *heights.end() < self.first_needed_height()?
        {
            // A mount or a link may have changed since the node started.
            shared.config.check()?;
            let last_hash = shared.node.journal_reader().read(*heights.end())?.hash;
            let mut kept_heights = Vec::new();
            for archive in &self.archives {
                kept_heights = read_back(archive, &heights, last_hash)?;
            }
            pruner.drop_partition(last_hash, &kept_heights)?;
            tracing::info!(until = %heights.end(), "pruned a partition of the journal");
        }
        Ok(())
    }

    /// The lowest block that an upload or a restart of this node reads, or that a region failover could discard.
    fn first_needed_height(&self) -> Result<Height> {
        let storage: Arc<dyn Storage> = Arc::new(FileSystem);
        let checkpoint = Checkpoint::open(&storage, &self.node_options, self.archives[0].node.keys())?;
        let mut needed = checkpoint.map_or(Height(0), |checkpoint| checkpoint.snapshot_height);
        for archive in &self.archives {
            let uploaded = lock(&archive.last_uploaded);
            needed = needed.min(uploaded.as_ref().map_or(Height(0), |(_, height)| *height));
        }
        Ok(needed.min(self.archives[0].node.publishable_height()))
    }
}

/// Reads blocks as a restore would. Returns those that payments need: each block with a sanctions list in force,
/// and the next one, which bounds the search for it.
fn read_back(
    archive: &ArchivingState,
    heights: &RangeInclusive<Height>,
    last_hash: BlockHash,
) -> Result<Vec<Height>> {
    // A restore cannot get past a gap, so the blocks after it are no usable copy.
    ensure!(
        lock(&archive.metrics.first_gap).is_none(),
        "{} has a gap that is not repaired yet",
        archive.config.place.url
    );
    let uploaded = lock(&archive.last_uploaded).clone();
    let (timeline, _) = uploaded.context("this node is no longer the writer")?;
    let chain = Chain::open(archive.store()?, archive.node.keys().clone(), &timeline)?;
    let controls = archive.node.controls();
    let lists = &controls.compliance().screening().lists;
    let (mut kept_heights, mut hash) = (Vec::new(), None);
    for block in chain.blocks(*heights.start(), *heights.end()) {
        let block = block?;
        let times = block.timestamp.0..=block.last_event_timestamp().0;
        if lists.values().any(|list| times.contains(&list.imported.at)) {
            kept_heights.extend([block.height, Height(block.height.0 + 1)]);
        }
        hash = Some(block.hash);
    }
    // The hash chain extends this one comparison to the earlier blocks.
    ensure!(
        hash == Some(last_hash),
        "{} does not hold the journal's block {}",
        archive.config.place.url,
        heights.end()
    );
    Ok(kept_heights)
}
