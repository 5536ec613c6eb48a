//! Opens the journal of a standalone node, in a data directory or in PostgreSQL, and replays it.

use crate::compaction::RepairedSegments;
use crate::config::Config;
use crate::lost_blocks::{self, KnownHeads};
use anyhow::Result;
use backup::data_directory;
use backup::lost_history::VisibleBlocks;
use backup::repair::JournalRepair;
use indicatif::{ProgressBar, ProgressStyle};
use journal::{AppendError, BlockReader, Journal, JournalError, LocalReader};
use journal_postgres::{PostgresJournal, PostgresOptions, PostgresReader};
use ledger::Height;
use node::{DataLayout, Node, NodeError, RecoverySource};
use runtime::tasks::{BackgroundTask, NextRun, Shutdown, TaskRunner};
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;
use storage::{DataKey, DirectoryLock, FileSystem, KeyId, KeyRing};

/// The pause between two attempts to become the writer while the database's disk is full.
const PROMOTION_RETRY_DELAY: Duration = Duration::from_secs(1);

/// Whether the journal of a standalone node has no block yet.
pub(crate) fn is_empty(config: &Config) -> Result<bool> {
    let Some(options) = config.postgres_options()? else {
        return Ok(!data_directory::holds_ledger(&config.node.directory)?);
    };
    Ok(PostgresReader::open(options.connect, options.shard, placeholder_keys())?.is_empty()?)
}

/// Keys for a reader that only reads a journal's height and so decrypts nothing.
fn placeholder_keys() -> KeyRing {
    KeyRing::new(DataKey::new(KeyId(1), [0; 32]))
}

/// Opens the node as the writer, with its schedule paused. Sealed segments that prevent this are repaired first.
pub(crate) fn open(
    config: &Config,
    heads: &KnownHeads,
    repaired: &RepairedSegments,
    tasks: &mut TaskRunner,
) -> Result<Node> {
    loop {
        let error = match open_once(config, heads, tasks) {
            Ok(node) => return Ok(node),
            Err(error) => error,
        };
        match repair(config, &error) {
            Ok(count @ 1..) => repaired.0.fetch_add(count, Ordering::Relaxed),
            _ => return Err(error),
        };
    }
}

/// Returns the number of segments that were replaced.
fn repair(config: &Config, error: &anyhow::Error) -> Result<u64> {
    let damage = error.chain().find_map(|it| it.downcast_ref::<JournalError>());
    let (Some(damage), Some(archive), None) = (damage, &config.archive, &config.journal.postgres) else {
        return Ok(0);
    };
    let _lock = DirectoryLock::acquire(&config.node.directory)?;
    let (layout, shard) = (DataLayout::new(&config.node_options()), config.shard_number());
    let keys = KeyRing::read_file(&FileSystem, &layout.key_file)?;
    let journal = LocalReader::of_sealed_segments(
        Arc::new(FileSystem),
        &layout.journal,
        keys.clone(),
        journal::ShardId(shard),
    )?;
    journal.note_error(damage);
    let repair = JournalRepair {
        journal,
        archive: Some(archive.clone()),
        keys,
        shard,
    };
    let mut outcome = repair.run();
    // A segment cannot be verified before the next one is intact, and the first pass has marked that one.
    outcome.repaired_segments += repair.run().repaired_segments;
    if let Some(error) = outcome.damage.filter(|_| outcome.repaired_segments == 0) {
        tracing::warn!(error, "cannot repair the journal from the archive");
    }
    Ok(outcome.repaired_segments)
}

/// Shows a progress bar for a long replay.
fn open_once(config: &Config, heads: &KnownHeads, tasks: &mut TaskRunner) -> Result<Node> {
    let require_complete = |blocks: Arc<dyn journal::BlockReader>, keys: &KeyRing| {
        if let Some(backup) = config.backup_settings()? {
            let blocks = blocks.clone();
            heads.ask_archive(&backup, keys, move || Ok(blocks));
        }
        lost_blocks::require_complete(&*blocks, heads.newest())
    };
    let options = node::NodeOptions {
        pauses_schedule: true,
        ..config.node_options()
    };
    with_progress(|progress| match config.postgres_options()? {
        None => Node::open_checked(
            &options,
            |source| require_complete(source.journal_reader.clone(), &source.keys),
            progress,
        ),
        Some(postgres) => {
            let keys = read_or_create_keys(&DataLayout::new(&options).key_file, |temporary_keys| {
                let connect = postgres.connect.clone();
                Ok(PostgresReader::open(connect, postgres.shard, temporary_keys)?)
            })?;
            let journal = PostgresJournal::open(postgres.clone(), keys.clone())?;
            require_complete(Arc::new(VisibleBlocks::new(journal.postgres_reader())?), &keys)?;
            let source = RecoverySource::from_reader(journal.reader(), keys.clone())?;
            let node = Node::follow(&options, &source, Arc::new(|| ()), progress)?;
            match node.promote(Box::new(journal)) {
                Err(NodeError::Append(AppendError::Full(reason))) => {
                    tracing::warn!(%reason, "the journal is out of disk space; serving reads and retrying");
                    tasks.spawn(PromotionTask {
                        node: node.clone(),
                        postgres,
                        keys,
                    })?;
                }
                result => {
                    result?;
                }
            }
            Ok(node)
        }
    })
}

/// Makes the node the writer once the database has free space again. Until then the node serves reads and
/// rejects writes.
struct PromotionTask {
    node: Node,
    postgres: PostgresOptions,
    keys: KeyRing,
}

impl PromotionTask {
    fn promote(&self) -> Result<()> {
        let journal = PostgresJournal::open(self.postgres.clone(), self.keys.clone())?;
        match self.node.promote(Box::new(journal)) {
            Err(error) if !error.is_transient() => {
                tracing::error!(%error, "the node cannot become the writer; exiting");
                std::process::exit(1);
            }
            result => Ok(result.map(|_| ())?),
        }
    }
}

impl BackgroundTask for PromotionTask {
    const NAME: &'static str = "promotion";

    fn run_once(&mut self, _: &Shutdown) -> NextRun {
        if self.node.is_stopping() {
            return NextRun::Done;
        }
        match self.node.can_write().then(|| self.promote()) {
            Some(Ok(())) => return NextRun::Done,
            Some(Err(error)) => tracing::warn!(%error, "the node cannot become the writer yet"),
            None => {}
        }
        NextRun::Retry(PROMOTION_RETRY_DELAY)
    }
}

/// Reads the keys of a PostgreSQL ledger. Missing keys are generated only if the journal returned by `open_reader`
/// is empty.
pub fn read_or_create_keys(
    path: &Path,
    open_reader: impl FnOnce(KeyRing) -> Result<PostgresReader>,
) -> Result<KeyRing> {
    if path.exists() {
        return Ok(KeyRing::read_file(&FileSystem, path)?);
    }
    let reader = open_reader(placeholder_keys())?;
    match reader.head() {
        // An added shard shares the keys of shard 0.
        Height(0) if reader.shard() == journal::ShardId(0) => Ok(KeyRing::read_or_create(&FileSystem, path)?),
        _ => Ok(KeyRing::read_file(&FileSystem, path)?),
    }
}

/// Runs `work` with a progress bar. Its callback takes the current height and the head.
pub fn with_progress<T>(work: impl FnOnce(&mut dyn FnMut(Height, Height)) -> Result<T>) -> Result<T> {
    let style = ProgressStyle::with_template("replaying {bar:40} {human_pos}/{human_len} blocks {eta}")?;
    let bar = ProgressBar::new(0).with_style(style);
    let result = work(&mut |height: Height, head: Height| {
        bar.set_length(head.0);
        bar.set_position(height.0);
    });
    bar.finish_and_clear();
    result
}
