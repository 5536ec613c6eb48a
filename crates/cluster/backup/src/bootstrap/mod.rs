//! Fills a data directory from a base backup, so that its node replays only the later blocks.
//!
//! Nothing leaves the staging directory before all of it was authenticated and its blocks were found in the chain.

mod node_start;
pub(crate) mod tiles;

pub use node_start::{ArchivedCheckpoints, FULL_REPLAY_MARKER};

use anyhow::{Context, Result};
use archive::{ArchiveError, BaseBackup, Chain, Store};
use journal::BlockReader;
use ledger::Height;
use node::{DataLayout, NodeOptions, StagedCheckpoint, StagedSnapshot};
use std::io::ErrorKind;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use storage::{FileSystem, KeyRing, Storage};

/// Holds a download within the data directory.
pub(crate) const STAGING_DIRECTORY: &str = "base-backup.tmp";

/// The base backups of a ledger, and the chain to which a usable one belongs.
pub(crate) struct BaseBackups<'a> {
    store: &'a Store,
    ledger: &'a str,
    blocks: &'a dyn BlockReader,
    keys: &'a KeyRing,
    /// Oldest first.
    pub listed: Vec<BaseBackup>,
}

/// A checked backup in a staging directory.
pub(crate) struct Download {
    path: PathBuf,
    /// The block of its snapshot.
    pub height: Height,
}

impl<'a> BaseBackups<'a> {
    /// Lists the backups up to the block `last`.
    pub fn of_chain(chain: &'a Chain, keys: &'a KeyRing, last: Height) -> Result<Self> {
        let (store, ledger) = (chain.store(), &chain.timeline().ledger);
        let (mut listed, _) = store.read_base_backups(ledger)?;
        listed.retain(|backup| backup.height <= last);
        Ok(Self {
            store,
            ledger,
            blocks: chain,
            keys,
            listed,
        })
    }

    pub fn is_in_chain(&self, backup: &BaseBackup) -> bool {
        backup.height <= self.blocks.head()
            && self
                .blocks
                .read(backup.height)
                .is_ok_and(|it| backup.is_at_block(it.hash))
    }

    fn newest_first(&self) -> impl Iterator<Item = &BaseBackup> {
        self.listed.iter().rev().filter(|it| self.is_in_chain(it))
    }

    /// Downloads a backup to `path`, and authenticates it.
    pub fn open(
        &self,
        backup: &BaseBackup,
        storage: &Arc<dyn Storage>,
        path: &Path,
    ) -> Result<StagedCheckpoint> {
        self.store
            .download_base_backup(self.ledger, backup, "", &**storage, path)?;
        tiles::assemble(path, self.keys).context("the audit tiles")?;
        Ok(StagedCheckpoint::open(storage, path, self.keys, self.blocks)?)
    }

    /// Loads the newest usable snapshot, without its index.
    pub fn newest_snapshot(&self) -> Option<StagedSnapshot> {
        self.newest_first().find_map(|backup| {
            let scratch = tempfile::tempdir().ok()?;
            self.store
                .download_base_backup(self.ledger, backup, "snapshots/", &FileSystem, scratch.path())
                .ok()?;
            StagedSnapshot::load(scratch.path(), self.keys, self.blocks).ok()
        })
    }

    /// Stages the newest usable backup in a data directory. `warn` learns why each newer one was skipped.
    pub fn download_newest(
        &self,
        directory: &Path,
        mut warn: impl FnMut(String),
    ) -> Result<Option<Download>> {
        let storage: Arc<dyn Storage> = Arc::new(FileSystem);
        let staging = directory.join(STAGING_DIRECTORY);
        for backup in self.newest_first() {
            let path = staging.join(backup.made.as_millisecond().to_string());
            // Only a download of the same backup can be continued.
            if !path.exists() {
                remove_directory(&staging)?;
            }
            match self.open(backup, &storage, &path) {
                Ok(checkpoint) => {
                    return Ok(Some(Download {
                        path,
                        height: checkpoint.snapshot.height,
                    }));
                }
                Err(error) => {
                    warn(format!(
                        "skipping the base backup at block {}: {error:#}",
                        backup.height
                    ));
                    if is_outage(&error) {
                        break;
                    }
                }
            }
        }
        Ok(None)
    }
}

impl Download {
    /// Moves the files into a locked data directory. The index comes last, because it makes the others count.
    pub fn install(&self, directory: &Path, keys: &KeyRing) -> Result<()> {
        let (new_tiles, own_tiles) = (self.path.join(tiles::DIRECTORY), directory.join(tiles::DIRECTORY));
        if new_tiles.exists() {
            remove_directory(&own_tiles)?;
            FileSystem.rename(&new_tiles, &own_tiles)?;
        }
        Ok(StagedCheckpoint::install(&self.path, directory, keys)?)
    }
}

/// Whether the store or the local disk failed, rather than one backup.
pub(crate) fn is_outage(error: &anyhow::Error) -> bool {
    error
        .downcast_ref::<ArchiveError>()
        .is_some_and(|it| !it.is_damage())
}

/// The directories that an installation fills.
pub(crate) fn installed_directories(directory: &Path) -> [PathBuf; 3] {
    let layout = DataLayout::new(&NodeOptions::new(directory));
    [layout.history, layout.snapshots, directory.join(tiles::DIRECTORY)]
}

/// Removes a directory with its contents, if it exists.
pub(crate) fn remove_directory(path: &Path) -> Result<()> {
    match std::fs::remove_dir_all(path) {
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(()),
        removed => removed.with_context(|| format!("cannot remove {}", path.display())),
    }
}
