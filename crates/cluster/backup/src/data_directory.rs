//! Checks whether a data directory holds a ledger, for CLI commands. This module never modifies the
//! directory.

use anyhow::{Context, Result, bail};
use node::{DataLayout, NodeOptions};
use std::io::ErrorKind;
use std::path::{Path, PathBuf};

/// Returns the absolute path for messages, which makes a mistyped directory obvious.
pub fn absolute_path(directory: &Path) -> PathBuf {
    std::path::absolute(directory).unwrap_or_else(|_| directory.to_owned())
}

/// Whether a directory has any entries. A missing directory has none.
pub fn has_entries(directory: &Path) -> Result<bool> {
    Ok(!list_entries(directory)?.is_empty())
}

/// The paths in a directory, without the `lost+found` of a mount point. A missing directory has none.
pub fn list_entries(directory: &Path) -> Result<Vec<PathBuf>> {
    let listed = match std::fs::read_dir(directory) {
        Err(error) if error.kind() == ErrorKind::NotFound => return Ok(Vec::new()),
        listed => listed.and_then(|entries| entries.map(|entry| Ok(entry?.path())).collect()),
    };
    let mut paths: Vec<PathBuf> =
        listed.with_context(|| format!("cannot list {}", absolute_path(directory).display()))?;
    paths.retain(|path| !path.ends_with("lost+found"));
    Ok(paths)
}

/// Whether a data directory has a journal. An unfinished `restore` or `migrate` is an error.
pub fn holds_ledger(directory: &Path) -> Result<bool> {
    let layout = DataLayout::new(&NodeOptions::new(directory));
    layout.require_complete()?;
    has_entries(&layout.journal)
}

/// Fails if the directory has no ledger. For read-only commands.
pub fn require_ledger(directory: &Path) -> Result<()> {
    if holds_ledger(directory)? {
        return Ok(());
    }
    let path = absolute_path(directory);
    let path = path.display();
    match directory.exists() {
        true => bail!("there is no ledger in {path}"),
        false => bail!("there is no ledger in {path}: that directory does not exist"),
    }
}

/// The number of the shard whose journal a data directory holds. It is 0 if that cannot be read.
pub fn shard_of(directory: &Path) -> u32 {
    let journal = DataLayout::new(&NodeOptions::new(directory)).journal;
    journal::shard_of(&storage::ReadOnlyFileSystem, &journal).map_or(0, |shard| shard.0)
}

/// The numbers and data directories of the added shards that run in the process of this directory's node.
pub fn embedded_shards(directory: &Path) -> Vec<(u32, PathBuf)> {
    let all =
        (1..shards::SHARDS_MAX as u32).map(|shard| (shard, DataLayout::shard_directory(directory, shard)));
    all.filter(|(_, path)| path.exists()).collect()
}
