//! Startup recovery: opens the journal, the history index and a snapshot, then replays the remaining blocks.
//!
//! The journal is the source of truth. History and snapshots are derived data: they are used only if their
//! height and hash match the journal, and are rebuilt otherwise. Replay must reproduce the results recorded
//! with the commands; a mismatch stops the node and reports the height.

use crate::{NodeError, NodeOptions, snapshots};
use history::{HistoryError, Position, Reader, Writer};
use journal::{
    Block, BlockHash, BlockReader, Head, Journal, JournalError, LocalJournal, LocalOptions, SegmentPreparer,
};
use ledger::{Height, Outcome, RowNumber};
use state::{ReplayError, State};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::mpsc::sync_channel;
use storage::{KeyRing, Storage};

/// Blocks decoded ahead of the replay.
const PREFETCH_BLOCKS: usize = 64;

/// The paths inside a node's data directory.
#[derive(Clone, Debug)]
pub struct DataLayout {
    /// Segments of the journal.
    pub journal: PathBuf,
    /// The journal while `restore` or `migrate` writes it. It is renamed to `journal` when it is complete.
    pub unfinished_journal: PathBuf,
    /// The history index.
    pub history: PathBuf,
    /// Snapshots of the state.
    pub snapshots: PathBuf,
    /// The data key.
    pub key_file: PathBuf,
}

impl DataLayout {
    /// Derives the paths from the node's options.
    #[must_use]
    pub fn new(options: &NodeOptions) -> Self {
        let directory = &options.directory;
        Self {
            journal: directory.join("journal"),
            unfinished_journal: directory.join("journal.migrating"),
            history: directory.join("history"),
            snapshots: directory.join("snapshots"),
            key_file: options.key_file.clone().unwrap_or_else(|| directory.join("keys")),
        }
    }

    /// The data directory of an added shard that runs in the process of shard 0.
    #[must_use]
    pub fn shard_directory(first_shard: &Path, number: u32) -> PathBuf {
        first_shard.join("shards").join(number.to_string())
    }

    /// Rejects a directory in which `restore` or `migrate` has not finished.
    ///
    /// # Errors
    /// [`NodeError::Incomplete`].
    pub fn require_complete(&self) -> Result<(), NodeError> {
        match self.unfinished_journal.exists() {
            true => Err(NodeError::Incomplete {
                path: self.unfinished_journal.clone(),
            }),
            false => Ok(()),
        }
    }
}

/// The opened local journal.
pub struct OpenJournal {
    /// Ready to append.
    pub journal: Box<dyn Journal>,
    /// Prepares segments.
    pub preparer: SegmentPreparer,
    /// The keys that encrypt the journal, history and snapshots.
    pub keys: KeyRing,
}

/// The journal, local or remote, from which a node recovers.
#[derive(Clone)]
pub struct RecoverySource {
    /// Reads final blocks.
    pub journal_reader: Arc<dyn BlockReader>,
    /// The last block known to be final. History and snapshots may prove a later one final.
    pub head: Head,
    /// The keys that encrypt blocks, history and snapshots.
    pub keys: KeyRing,
}

impl RecoverySource {
    /// Covers every block that is currently final.
    ///
    /// # Errors
    /// [`NodeError::Journal`] when the last block cannot be read.
    pub fn from_reader(journal_reader: Arc<dyn BlockReader>, keys: KeyRing) -> Result<Self, NodeError> {
        let head = match journal_reader.head() {
            Height(0) => Head::default(),
            height => Head::from_block(&journal_reader.read(height)?),
        };
        Ok(Self {
            journal_reader,
            head,
            keys,
        })
    }
}

impl OpenJournal {
    /// Opens the journal in the data directory and truncates any torn tail.
    ///
    /// # Errors
    /// [`NodeError`]; corruption is reported, never repaired.
    pub fn local(storage: &Arc<dyn Storage>, options: &NodeOptions) -> Result<Self, NodeError> {
        let layout = DataLayout::new(options);
        for directory in [&options.directory, &layout.journal] {
            storage
                .create_directory(directory)
                .map_err(|source| file_error(directory, source))?;
        }
        // An earlier process may have crashed after creating a directory but before syncing its parent.
        storage
            .sync_directory(&options.directory)
            .map_err(|source| file_error(&options.directory, source))?;
        let has_segments = journal::has_segments(&**storage, &layout.journal)
            .map_err(|source| file_error(&layout.journal, source))?;
        // An added shard shares the keys of shard 0.
        let keys = match has_segments || options.shard > 0 {
            true => KeyRing::read_file(&**storage, &layout.key_file)?,
            false => KeyRing::read_or_create(&**storage, &layout.key_file)?,
        };
        let journal_options = LocalOptions {
            shard: journal::ShardId(options.shard),
            segment_bytes: options.segment_bytes,
        };
        let (journal, open_report) =
            LocalJournal::open(storage.clone(), &layout.journal, keys.clone(), journal_options)?;
        if let Some(torn_tail) = &open_report.torn_tail {
            tracing::warn!(
                code = "NOD-0015",
                cut = ?torn_tail,
                "truncated a torn tail of the journal; that write was never acknowledged"
            );
        }
        Ok(Self {
            preparer: journal.preparer(),
            journal: Box::new(journal),
            keys,
        })
    }

    /// The recovery source for this journal.
    #[must_use]
    pub fn source(&self) -> RecoverySource {
        RecoverySource {
            journal_reader: self.journal.reader(),
            head: self.journal.head(),
            keys: self.keys.clone(),
        }
    }
}

/// The result of recovery.
pub struct Recovered {
    /// The last block that was applied.
    pub head: Head,
    /// The state after that block.
    pub state: State,
    /// The row count of the snapshot from which replay started.
    pub snapshot_rows: RowNumber,
    /// The index, up to that block.
    pub history_writer: Writer,
    pub history_reader: Reader,
}

/// How replay reads its blocks.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ReadMode {
    /// From a thread that reads, decrypts and checks ahead of the replay.
    Prefetch,
    /// On the replay thread itself: slower, but the order of disk accesses is deterministic.
    Inline,
}

/// Opens history and a snapshot, and replays the rest of the journal. `progress` receives the current and the
/// target height. If replay finds a corrupt history page, history is rebuilt.
///
/// # Errors
/// [`NodeError`]; a corrupt journal is reported, never repaired.
pub fn recover(
    storage: Arc<dyn Storage>,
    options: &NodeOptions,
    source: &RecoverySource,
    history_options: history::Options,
    hash_seed: u64,
    read_mode: ReadMode,
    mut progress: impl FnMut(Height, Height),
) -> Result<Recovered, NodeError> {
    let mut attempt = || {
        recover_state(
            &storage,
            options,
            source,
            history_options,
            hash_seed,
            read_mode,
            &mut progress,
        )
    };
    let (state, snapshot_rows, writer, reader) = match attempt() {
        Err(error) if error.is_damaged_index() => {
            discard_damaged_index(&*storage, options, &error);
            attempt()
        }
        result => result,
    }?;
    Ok(Recovered {
        head: match source.journal_reader.head() {
            height if height == source.head.height => source.head,
            // History proved a block final that the journal had not yet shown as final.
            height => Head::from_block(&source.journal_reader.read(height)?),
        },
        state,
        snapshot_rows,
        history_writer: writer,
        history_reader: reader,
    })
}

/// Adds a block's outcomes to the index, unless they are already there.
fn index_block(writer: &mut Writer, block: &Block, outcomes: &[Outcome]) -> Result<(), NodeError> {
    for outcome in outcomes {
        writer.append(outcome)?;
    }
    if block.height > writer.published_position().height {
        writer.commit(block.height, block.hash.0)?;
    }
    flush_unless_disk_full(writer)?;
    Ok(())
}

/// Deletes the history index if `error` shows that it is corrupt, so that the next start rebuilds it from the
/// journal. Otherwise a rarely read page would stop the node again and again. Other errors are ignored.
pub fn discard_damaged_index(storage: &dyn Storage, options: &NodeOptions, error: &NodeError) {
    if !error.is_damaged_index() {
        return;
    }
    tracing::error!(code = "NOD-0017", %error, "the history index is damaged; it will be rebuilt from the journal");
    if let Err(error) = Writer::reset(storage, &DataLayout::new(options).history) {
        tracing::error!(code = "NOD-0022", %error, "the damaged history index cannot be removed; delete it");
    }
}

fn recover_state(
    storage: &Arc<dyn Storage>,
    options: &NodeOptions,
    source: &RecoverySource,
    history_options: history::Options,
    hash_seed: u64,
    read_mode: ReadMode,
    progress: &mut impl FnMut(Height, Height),
) -> Result<(State, RowNumber, Writer, Reader), NodeError> {
    let layout = DataLayout::new(options);
    for directory in [&options.directory, &layout.history, &layout.snapshots] {
        storage
            .create_directory(directory)
            .map_err(|source| file_error(directory, source))?;
    }
    snapshots::remove_unfinished(&**storage, &layout.snapshots)?;
    let RecoverySource {
        journal_reader: blocks,
        head,
        keys,
    } = source;
    let (mut writer, reader) = open_history(storage, &layout.history, keys, history_options, &**blocks)?;
    snapshots::remove_contradicted(&**storage, &layout.snapshots, |position| {
        contradicts_journal(&**blocks, position.height, position.hash)
    })?;
    let history_position = writer.durable_position();
    let is_usable = |position: snapshots::SnapshotPosition| {
        let matches_journal = || is_in_journal(&**blocks, position.height, position.hash);
        position.is_within(history_position) && matches_journal().unwrap_or_else(|error| {
            tracing::warn!(%error, height = %position.height, "cannot check a snapshot against the journal");
            false
        })
    };
    let snapshot = snapshots::load_newest(&**storage, &layout.snapshots, keys, hash_seed, is_usable)?;
    if let (None, Some(checkpoints)) = (&snapshot, &options.checkpoint_source) {
        drop((writer, reader));
        checkpoints.install(options, source);
        let options = &NodeOptions {
            checkpoint_source: None,
            ..options.clone()
        };
        return recover_state(
            storage,
            options,
            source,
            history_options,
            hash_seed,
            read_mode,
            progress,
        );
    }
    let (snapshot_height, mut state) = match snapshot {
        Some((position, state)) => (position.height, state),
        None => (Height(0), State::with_hash_seed(hash_seed)),
    };
    let (replay_from, snapshot_rows) = (Height(snapshot_height.0 + 1), state.ledger().rows());
    replay(
        &**blocks,
        replay_from,
        read_mode,
        &mut state,
        &reader,
        |block, outcomes| {
            index_block(&mut writer, block, outcomes)?;
            progress(block.height, head.height);
            Ok(())
        },
    )?;
    if reader.published_position().next_row != state.ledger().rows() {
        return Err(NodeError::HistoryBehind {
            history_next_row: reader.published_position().next_row,
            ledger_next_row: state.ledger().rows(),
        });
    }
    state.ledger_mut().forget_archived(reader.archived_below());
    Ok((state, snapshot_rows, writer, reader))
}

/// Applies every block from `from` to the head and compares the results. `on_block` receives each block and
/// its outcomes.
///
/// # Errors
/// [`NodeError::ReplayDiffers`], [`NodeError::UnknownRules`], and errors from the journal or from `on_block`.
pub fn replay(
    blocks: &dyn BlockReader,
    from: Height,
    read_mode: ReadMode,
    state: &mut State,
    history: &Reader,
    mut on_block: impl FnMut(&Block, &mut Vec<Outcome>) -> Result<(), NodeError>,
) -> Result<(), NodeError> {
    let mut outcomes: Vec<Outcome> = Vec::new();
    let mut replay_block = |block: Result<Block, JournalError>| {
        let block = block?;
        apply_block(state, history, &block, &mut outcomes)?;
        on_block(&block, &mut outcomes)?;
        state.ledger_mut().forget_archived(history.archived_below());
        Ok(())
    };
    if read_mode == ReadMode::Inline {
        return blocks.scan(from).try_for_each(replay_block);
    }
    std::thread::scope(|scope| {
        let (sender, receiver) = sync_channel(PREFETCH_BLOCKS);
        // Read, decrypt and verify hashes in parallel with the replay.
        std::thread::Builder::new()
            .name("replay-read".to_owned())
            .spawn_scoped(scope, move || {
                for block in blocks.scan(from) {
                    if sender.send(block).is_err() {
                        return;
                    }
                }
            })
            .map_err(NodeError::Thread)?;
        receiver.into_iter().try_for_each(&mut replay_block)
    })
}

/// Applies one block and compares its results. `outcomes` holds one per entry afterwards.
///
/// # Errors
/// As [`replay`].
pub fn apply_block<A: ledger::Archive>(
    state: &mut State,
    history: &A,
    block: &Block,
    outcomes: &mut Vec<Outcome>,
) -> Result<(), NodeError> {
    if !state.can_activate_rules(block.rules_version) {
        return Err(NodeError::UnknownRules {
            height: block.height,
            found: block.rules_version,
            supported: ledger::RULES_VERSION,
        });
    }
    state.activate_rules(block.rules_version);
    outcomes.resize_with(block.entries.len(), Outcome::default);
    for (index, (entry, outcome)) in block.entries.iter().zip(outcomes.iter_mut()).enumerate() {
        let replayed = state.replay(history, entry.timestamp, &entry.command, &entry.results, outcome);
        replayed.map_err(|error| match error {
            ReplayError::Archive(error) => error.into(),
            ReplayError::Diverged(detail) => NodeError::ReplayDiffers {
                height: block.height,
                entry: index,
                detail,
            },
        })?;
    }
    Ok(())
}

/// Flushes the index on the calling thread. Merges are skipped so that they delay neither startup nor
/// shutdown.
///
/// # Errors
/// The index's error. Data that could not be flushed stays in memory.
pub fn run_flushes(writer: &mut Writer) -> Result<(), HistoryError> {
    while let Some(job) = writer.next_flush_job() {
        let job_id = job.id();
        let result = job
            .run(&history::Unthrottled)
            .and_then(|job_result| writer.install(job_result));
        if result.is_err() {
            writer.job_failed(job_id);
            return result;
        }
    }
    Ok(())
}

/// Runs all pending index jobs on the calling thread.
///
/// # Errors
/// The index's error.
pub fn run_jobs(writer: &mut Writer) -> Result<(), HistoryError> {
    while let Some(job) = writer.next_job() {
        writer.install(job.run(&history::Unthrottled)?)?;
    }
    Ok(())
}

/// Flushes the index, but leaves data in memory if the disk is full, so that the node can still start and
/// serve reads.
fn flush_unless_disk_full(writer: &mut Writer) -> Result<(), HistoryError> {
    match run_flushes(writer) {
        Err(HistoryError::Io { source, .. }) if source.kind() == std::io::ErrorKind::StorageFull => Ok(()),
        result => result,
    }
}

fn open_history(
    storage: &Arc<dyn Storage>,
    directory: &Path,
    keys: &KeyRing,
    options: history::Options,
    blocks: &dyn BlockReader,
) -> Result<(Writer, Reader), NodeError> {
    match Writer::open(storage.clone(), directory, keys, options) {
        Ok((writer, reader)) => {
            let Position { height, hash, .. } = writer.durable_position();
            if is_in_journal(blocks, height, hash)? {
                return Ok((writer, reader));
            }
            tracing::warn!(code = "NOD-0016", %height, "the history index does not match the journal; rebuilding it");
        }
        Err(error) if error.needs_rebuild() => {
            tracing::error!(code = "NOD-0017", %error, "the history index is damaged; rebuilding it from the journal");
        }
        Err(error) => return Err(error.into()),
    }
    Writer::reset(&**storage, directory)?;
    Ok(Writer::open(storage.clone(), directory, keys, options)?)
}

/// Whether the journal contains the block at which some derived data was taken. Height 0 always matches. An
/// unreadable block counts as a mismatch, so that the derived data is rebuilt.
fn is_in_journal(blocks: &dyn BlockReader, height: Height, hash: [u8; 32]) -> Result<bool, NodeError> {
    match blocks.contains_final_block(height, BlockHash(hash)) {
        _ if height == Height(0) => Ok(true),
        // The journal is temporarily unreachable, or shows fewer blocks than it did before.
        Err(error @ JournalError::Io { .. }) => Err(error.into()),
        is_contained => Ok(is_contained.unwrap_or(false)),
    }
}

/// Whether the journal definitely has a different block, or none, at that height. False if it is corrupt or
/// unreachable.
fn contradicts_journal(blocks: &dyn BlockReader, height: Height, hash: [u8; 32]) -> bool {
    match blocks.contains_final_block(height, BlockHash(hash)) {
        Ok(is_contained) => !is_contained,
        Err(error) => matches!(error, JournalError::NoBlock { .. }),
    }
}

fn file_error(path: &Path, source: std::io::Error) -> NodeError {
    NodeError::File {
        path: path.to_owned(),
        source,
    }
}
