//! Runs one drill: restores the ledger from its archive, verifies it and compares it with the live one. Its
//! scratch directory is always removed.

use super::incremental::IncrementalDrill;
use super::live_chain::LiveChain;
use super::unsynced::UnsyncedStorage;
use super::{DrillHistory, DrillRecord, chown_to_parent_owner};
use crate::bootstrap::BaseBackups;
use crate::copying::{Cut, copy_blocks, required_bytes};
use crate::settings::BackupSettings;
use crate::verification::verify;
use anyhow::{Context, Error, Result, bail};
use archive::{ArchiveError, Chain};
use jiff::Timestamp;
use journal::{BlockReader as _, Head, LocalJournal, LocalOptions};
use ledger::{Height, TimestampNs};
use node::{DataLayout, NodeOptions};
use runtime::causes::format_chain;
use runtime::signals::remove_on_stop_signal;
use std::io::ErrorKind;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Instant;
use storage::{DirectoryLock, FileSystem, KeyRing, Storage};

/// The name of a drill's scratch directory.
const SCRATCH_DIRECTORY_NAME: &str = "shanraq-drill.tmp";
/// Space for two preallocated segments: the current one and the next.
const SEGMENTS_BYTES: u64 = 128 << 20;
/// While it is merged, the index takes up to this many times the size of all blocks.
pub(super) const INDEX_GROWTH: u64 = 3;

/// A drill's scratch directory, removed on drop.
struct ScratchDirectory {
    directory: PathBuf,
    _lock: DirectoryLock,
}

impl ScratchDirectory {
    /// Creates the directory, replacing anything that an interrupted drill left.
    fn create(settings: &BackupSettings) -> Result<Self> {
        let directory = scratch_path(settings);
        let parent = directory.parent().unwrap_or(Path::new("."));
        if !parent.is_dir() {
            bail!(
                "archive.drill.directory or node.directory: {} does not exist",
                parent.display()
            );
        }
        let lock = DirectoryLock::acquire(&directory);
        if lock
            .as_ref()
            .is_err_and(|error| error.kind() == ErrorKind::WouldBlock)
        {
            bail!("another drill is running in {}", directory.display());
        }
        let lock = lock.with_context(|| format!("cannot use {}", directory.display()))?;
        for path in [&directory, lock.path()] {
            chown_to_parent_owner(path).with_context(|| format!("cannot use {}", path.display()))?;
        }
        let scratch = Self {
            directory,
            _lock: lock,
        };
        let ledger_directory = scratch.ledger_directory();
        if ledger_directory.exists() {
            std::fs::remove_dir_all(&ledger_directory)
                .with_context(|| format!("cannot remove {}", ledger_directory.display()))?;
        }
        Ok(scratch)
    }

    /// The data directory of the restored ledger.
    fn ledger_directory(&self) -> PathBuf {
        self.directory.join("ledger")
    }
}

impl Drop for ScratchDirectory {
    fn drop(&mut self) {
        if let Err(error) = std::fs::remove_dir_all(&self.directory) {
            eprintln!("shanraq: cannot remove {}: {error}", self.directory.display());
        }
    }
}

fn scratch_path(settings: &BackupSettings) -> PathBuf {
    let plan = settings.archive.drill.as_ref();
    let parent = plan.and_then(|plan| plan.directory.as_ref());
    let path = parent
        .unwrap_or(&settings.node_options.directory)
        .join(SCRATCH_DIRECTORY_NAME);
    match settings.node_options.shard {
        0 => path,
        shard => path.with_added_extension(shard.to_string()),
    }
}

/// Whether a drill is running.
pub fn is_running(settings: &BackupSettings) -> bool {
    let directory = scratch_path(settings);
    let lock = directory.exists().then(|| DirectoryLock::acquire(&directory));
    lock.is_some_and(|lock| lock.is_err_and(|error| error.kind() == ErrorKind::WouldBlock))
}

/// Removes what an interrupted drill left. A running drill keeps its directory.
pub fn remove_stale_scratch(settings: &BackupSettings) {
    if scratch_path(settings).exists() {
        let _ = ScratchDirectory::create(settings);
    }
}

/// Runs a drill and records it. Problems with the restored ledger are in the record; an error means that the
/// drill could not run.
pub fn run(settings: &BackupSettings, full_replay: bool) -> Result<DrillRecord> {
    let scratch = ScratchDirectory::create(settings)?;
    let _cleanup = remove_on_stop_signal(&scratch.directory)?;
    let started_at = Instant::now();
    let mut record = DrillRecord::new(Timestamp::now());
    let outcome = restore_and_verify(settings, &scratch, full_replay, &mut record);
    record.seconds = started_at.elapsed().as_secs_f64();
    record.ok = matches!(outcome, Ok(None));
    record.problem = match &outcome {
        Ok(problem) => problem.clone(),
        Err(error) => Some(format_chain(error)),
    };
    DrillHistory::new(&settings.node_options.directory).add(record.clone())?;
    match outcome {
        Err(error) if !is_damage(&error) => Err(error),
        _ => Ok(record),
    }
}

/// Whether the archive was reachable but is damaged or incomplete.
fn is_damage(error: &Error) -> bool {
    error
        .chain()
        .filter_map(|cause| cause.downcast_ref())
        .any(ArchiveError::is_damage)
}

/// Restores and checks the ledger. Returns the problem with it, if any.
fn restore_and_verify(
    settings: &BackupSettings,
    scratch: &ScratchDirectory,
    full_replay: bool,
    record: &mut DrillRecord,
) -> Result<Option<String>> {
    let key_file = DataLayout::new(&settings.node_options).key_file;
    let keys = KeyRing::read_file(&FileSystem, &key_file)?;
    let live_chain = LiveChain::open(settings, &keys).context("the live ledger")?;
    // Read this before the archive, so that blocks written in between do not count as missing.
    let live_height = live_chain.height().context("the live ledger")?;
    let store = Arc::new(settings.open_store()?);
    let timeline = live_chain.timeline(&store)?;
    let chain = Chain::open(store, keys.clone(), &timeline)?;
    let last_block = chain.block(chain.head())?;
    let archive_head = Head::from_block(&last_block);
    record_missing_blocks(&live_chain, live_height, archive_head.height, record)?;
    let mut backups = BaseBackups::of_chain(&chain, &keys, chain.head())?;
    backups.listed = backups
        .listed
        .iter()
        .filter(|it| !full_replay && backups.is_in_chain(it))
        .cloned()
        .collect();
    let problem = if backups.listed.is_empty() {
        verify_full_copy(settings, scratch, &chain, keys.clone(), record)?
    } else {
        let drill = IncrementalDrill {
            settings,
            chain: &chain,
            keys: &keys,
            backups,
            scratch: &scratch.ledger_directory(),
        };
        drill.run(record)?
    };
    if problem.is_some() {
        return Ok(problem);
    }
    let height = archive_head.height;
    let is_in_live_chain = live_chain
        .contains_block(&archive_head)
        .context("the live ledger")?;
    Ok(
        (!is_in_live_chain)
            .then(|| format!("block {height} differs between the live ledger and the archive")),
    )
}

/// Copies all blocks into a journal, and verifies it.
fn verify_full_copy(
    settings: &BackupSettings,
    scratch: &ScratchDirectory,
    chain: &Chain,
    keys: KeyRing,
    record: &mut DrillRecord,
) -> Result<Option<String>> {
    let key_file = DataLayout::new(&settings.node_options).key_file;
    let last_block = chain.block(chain.head())?;
    let bytes = required_bytes(chain) + INDEX_GROWTH * chain.scan_bytes_max() + SEGMENTS_BYTES;
    require_disk_space(settings, &scratch.directory, bytes)?;

    let journal_directory = DataLayout::new(&NodeOptions::new(scratch.ledger_directory())).journal;
    let storage: Arc<dyn Storage> = Arc::new(UnsyncedStorage);
    storage.create_directory(&journal_directory)?;
    let (mut journal, _) = LocalJournal::open(
        storage.clone(),
        &journal_directory,
        keys,
        LocalOptions {
            shard: last_block.shard,
            ..LocalOptions::default()
        },
    )?;
    copy_blocks(chain, &Cut::after_block(&last_block), &mut journal, |_| ())?;
    drop(journal);

    let report = verify(&storage, &scratch.ledger_directory(), Some(key_file))?;
    record.height = Some(report.height.0.to_string());
    if let Some(problem) = report.problems.first() {
        let count = report.problem_count;
        return Ok(Some(format!(
            "the restored ledger does not verify: {count} problems, the first: {problem}"
        )));
    }
    let Head { height, hash, .. } = Head::from_block(&last_block);
    if (report.height, report.hash) != (height, hash.0) {
        return Ok(Some(format!(
            "the restored ledger ends at block {}, but the archive ends at {height}",
            report.height
        )));
    }
    Ok(None)
}

fn record_missing_blocks(
    live_chain: &LiveChain,
    live_height: Height,
    archive_height: Height,
    record: &mut DrillRecord,
) -> Result<()> {
    record.missing_blocks = Some(live_height.0.saturating_sub(archive_height.0));
    record.missing_seconds = Some(0.0);
    if live_height > archive_height {
        let TimestampNs(oldest_missing_ns) = live_chain
            .block_timestamp(Height(archive_height.0 + 1))
            .context("the live ledger")?;
        let now = u64::try_from(Timestamp::now().as_nanosecond())?;
        record.missing_seconds = Some(now.saturating_sub(oldest_missing_ns) as f64 / 1e9);
    }
    Ok(())
}

/// A drill must not fill the live ledger's disk.
pub(super) fn require_disk_space(settings: &BackupSettings, directory: &Path, bytes: u64) -> Result<()> {
    let needed_bytes = bytes + settings.node_options.disk_reserve_bytes;
    let available_bytes = FileSystem.available_bytes(directory)?;
    if available_bytes < needed_bytes {
        bail!(
            "a drill needs {} MiB, but the disk of {} has {} MiB free; set archive.drill.directory to another disk",
            needed_bytes >> 20,
            directory.display(),
            available_bytes >> 20
        );
    }
    Ok(())
}
