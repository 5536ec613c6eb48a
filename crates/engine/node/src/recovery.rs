//! Startup recovery: opens the journal, the history index and a snapshot, then replays the remaining blocks.
//!
//! The journal is the source of truth. History and snapshots are derived data: they are used only if their
//! height and hash match the journal, and are rebuilt otherwise. Replay must reproduce the results recorded
//! with the commands; a mismatch stops the node and reports the height.

use crate::background::BackgroundWorker;
use crate::rebuild::{Rebuild, is_index_disk_full};
use crate::snapshots::SnapshotMark;
use crate::{NodeError, NodeOptions, snapshots};
use history::{Position, Reader, Writer};
use journal::{
    Block, BlockHash, BlockReader, Head, Journal, JournalError, LocalJournal, LocalOptions, SegmentPreparer,
};
use ledger::{Height, Outcome};
use state::{ReplayError, State};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::mpsc::sync_channel;
use std::time::{Duration, Instant};
use storage::{KeyRing, Storage};

/// Blocks decoded ahead of the replay.
const PREFETCH_BLOCKS: usize = 64;
/// How often a long replay logs its progress.
const PROGRESS_INTERVAL: Duration = Duration::from_secs(10);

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
    /// The snapshot that was loaded, or the last that replay took.
    pub last_snapshot: SnapshotMark,
    /// The number of blocks after the snapshot that was loaded.
    pub replayed_blocks: u64,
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
    match attempt() {
        Err(error) if error.is_damaged_index() => {
            discard_damaged_index(&*storage, options, &error);
            attempt()
        }
        result => result,
    }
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
) -> Result<Recovered, NodeError> {
    let layout = DataLayout::new(options);
    for directory in [&options.directory, &layout.history, &layout.snapshots] {
        storage
            .create_directory(directory)
            .map_err(|source| file_error(directory, source))?;
    }
    snapshots::remove_unfinished(&**storage, &layout.snapshots)?;
    let RecoverySource {
        journal_reader: blocks,
        keys,
        ..
    } = source;
    let (writer, reader) = open_history(storage, &layout.history, keys, history_options, &**blocks)?;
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
    let (snapshot_height, state) = match snapshot {
        Some((position, state)) => (position.height, state),
        None => (Height(0), State::with_hash_seed(hash_seed)),
    };
    let worker = BackgroundWorker {
        storage: storage.clone(),
        snapshot_directory: layout.snapshots,
        keys: keys.clone(),
    };
    let rebuild = Rebuild::new(writer, worker, options, SnapshotMark::of(&state, snapshot_height));
    replay_tail(source, read_mode, state, rebuild, reader, progress)
}

/// Applies every block after the snapshot, and compares the results.
fn replay_tail(
    source: &RecoverySource,
    read_mode: ReadMode,
    mut state: State,
    mut rebuild: Rebuild,
    reader: Reader,
    progress: &mut impl FnMut(Height, Height),
) -> Result<Recovered, NodeError> {
    let from = Height(rebuild.last_snapshot().height.0 + 1);
    let mut outcomes = Vec::new();
    let mut replayed_blocks = 0;
    let mut logged_at = Instant::now();
    for_each_block(&*source.journal_reader, from, read_mode, |block| {
        apply_block(&mut state, &reader, block, &mut outcomes)?;
        tolerate_full_disk(rebuild.index_block(block, &outcomes))?;
        state.ledger_mut().forget_archived(reader.archived_below());
        if rebuild.is_snapshot_due(&state, block.height) {
            tolerate_full_disk(rebuild.save(&mut state, block))?;
        }
        replayed_blocks += 1;
        progress(block.height, source.head.height);
        if logged_at.elapsed() >= PROGRESS_INTERVAL {
            logged_at = Instant::now();
            tracing::info!(
                height = block.height.0,
                head = source.head.height.0,
                "replaying the journal"
            );
        }
        Ok(())
    })?;
    if reader.published_position().next_row != state.ledger().rows() {
        return Err(NodeError::HistoryBehind {
            history_next_row: reader.published_position().next_row,
            ledger_next_row: state.ledger().rows(),
        });
    }
    state.ledger_mut().forget_archived(reader.archived_below());
    Ok(Recovered {
        head: match source.journal_reader.head() {
            height if height == source.head.height => source.head,
            // History proved a block final that the journal had not yet shown as final.
            height => Head::from_block(&source.journal_reader.read(height)?),
        },
        state,
        last_snapshot: rebuild.last_snapshot(),
        replayed_blocks,
        history_writer: rebuild.writer,
        history_reader: reader,
    })
}

/// A node with a full disk must still start and serve reads.
fn tolerate_full_disk(result: Result<(), NodeError>) -> Result<(), NodeError> {
    match result {
        Err(error) if is_index_disk_full(&error) => Ok(()),
        result => result,
    }
}

fn for_each_block(
    blocks: &dyn BlockReader,
    from: Height,
    read_mode: ReadMode,
    mut on_block: impl FnMut(&Block) -> Result<(), NodeError>,
) -> Result<(), NodeError> {
    let mut replay_block = |block: Result<Block, JournalError>| on_block(&block?);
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
/// [`NodeError::ReplayDiffers`], [`NodeError::UnknownRules`], or a failed lookup in `history`.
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
