//! Checks a copy of another node's [`crate::Checkpoint`], and moves it into a data directory.
//!
//! The index's manifest is removed first and installed last. Recovery uses no snapshot without an index, so after a
//! crash in between it starts over.

use crate::{DataLayout, NodeError, NodeOptions, RecoverySource, snapshots};
use history::{Reader, Writer};
use journal::BlockReader;
use ledger::Height;
use state::State;
use std::io;
use std::path::Path;
use std::sync::Arc;
use storage::{FileSystem, KeyRing, Storage};

/// Supplies a checkpoint to a node that would otherwise replay its whole journal.
pub trait CheckpointSource: std::fmt::Debug + Send + Sync {
    /// Installs a checkpoint of this journal, if it can. The data directory is locked, and its index is closed.
    fn install(&self, options: &NodeOptions, journal: &RecoverySource);
}

/// An authentic snapshot of a block in the chain.
pub struct StagedSnapshot {
    pub height: Height,
    pub state: State,
}

impl StagedSnapshot {
    /// Loads the snapshot of the checkpoint in `directory`.
    ///
    /// # Errors
    /// [`NodeError`] if it is damaged, or its block is not among `blocks`.
    pub fn load(directory: &Path, keys: &KeyRing, blocks: &dyn BlockReader) -> Result<Self, NodeError> {
        let folder = layout_of(directory).snapshots;
        let loaded = snapshots::load_newest(&FileSystem, &folder, keys, crate::node::random_u64(), |_| true)?;
        let (position, state) = loaded.ok_or_else(|| unusable(&folder, "no snapshot can be loaded"))?;
        if blocks.read(position.height)?.hash.0 != position.hash {
            return Err(unusable(&folder, "the snapshot belongs to another history"));
        }
        Ok(Self {
            height: position.height,
            state,
        })
    }
}

/// An authentic snapshot and an index that covers it, both of blocks in the chain.
pub struct StagedCheckpoint {
    pub snapshot: StagedSnapshot,
    pub(crate) writer: Writer,
    pub(crate) reader: Reader,
}

impl StagedCheckpoint {
    /// Opens the checkpoint in `directory`, and authenticates all of it.
    ///
    /// # Errors
    /// [`NodeError`] if it is damaged, or its blocks are not among `blocks`.
    pub fn open(
        storage: &Arc<dyn Storage>,
        directory: &Path,
        keys: &KeyRing,
        blocks: &dyn BlockReader,
    ) -> Result<Self, NodeError> {
        let snapshot = StagedSnapshot::load(directory, keys, blocks)?;
        let folder = layout_of(directory).history;
        let (writer, reader) = Writer::open(storage.clone(), &folder, keys, history::Options::default())?;
        let position = writer.durable_position();
        if position.height < snapshot.height || blocks.read(position.height)?.hash.0 != position.hash {
            return Err(unusable(
                &folder,
                "the index is behind the snapshot, or belongs to another history",
            ));
        }
        reader.check_files()?;
        Ok(Self {
            snapshot,
            writer,
            reader,
        })
    }

    /// Moves the synced files of a checkpoint that passed [`Self::open`] into a data directory, in place of its index.
    ///
    /// # Errors
    /// [`NodeError`]. The data directory may be left without an index.
    pub fn install(staged: &Path, directory: &Path, keys: &KeyRing) -> Result<(), NodeError> {
        let (from, to) = (layout_of(staged), layout_of(directory));
        let listed = Writer::list_files(Arc::new(FileSystem), &from.history, keys)?;
        let (_, names) = listed.ok_or_else(|| unusable(&from.history, "the index is missing"))?;
        let (pages, manifest) = names.split_at(names.len() - 1);
        Writer::reset(&FileSystem, &to.history)?;
        FileSystem
            .list(&from.snapshots)
            .and_then(|names| move_files(&names, &from.snapshots, &to.snapshots))
            .and_then(|()| move_files(pages, &from.history, &to.history))
            .and_then(|()| move_files(manifest, &from.history, &to.history))
            .map_err(|source| NodeError::File {
                path: directory.to_owned(),
                source,
            })
    }
}

fn move_files(names: &[String], from: &Path, to: &Path) -> io::Result<()> {
    FileSystem.create_directory(to)?;
    for name in names {
        FileSystem.rename(&from.join(name), &to.join(name))?;
    }
    FileSystem.sync_directory(to)
}

fn layout_of(directory: &Path) -> DataLayout {
    DataLayout::new(&NodeOptions::new(directory))
}

fn unusable(path: &Path, reason: &str) -> NodeError {
    NodeError::File {
        path: path.to_owned(),
        source: io::Error::other(reason),
    }
}
