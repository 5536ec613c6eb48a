//! Keeps a standalone ledger that was archived from starting without an archive.

use crate::config::Config;
use anyhow::{Context, Result, ensure};
use std::path::PathBuf;

/// An empty file in the data directory of a node that has run with an archive.
const MARKER_FILE: &str = "was-archived";

/// `None` for a node whose archive is that of its cluster or of shard 0.
fn marker(config: &Config) -> Option<PathBuf> {
    let is_embedded = config.shard.as_ref().is_some_and(|it| it.embedded_in.is_some());
    (config.cluster.is_none() && !is_embedded).then(|| config.node.directory.join(MARKER_FILE))
}

pub(crate) fn require_archive(config: &Config) -> Result<()> {
    if let Some(marker) = marker(config) {
        ensure!(
            config.archive.is_some() || !marker.exists(),
            "archive: this ledger has been archived, and its backups would stop. Add `[archive]` to the configuration, or pass \
             `--archive` to `up`. To run without backups, delete {}",
            marker.display()
        );
    }
    Ok(())
}

/// Call this while the data directory is locked.
pub(crate) fn record(config: &Config) -> Result<()> {
    match marker(config).filter(|it| config.archive.is_some() && !it.exists()) {
        Some(marker) => {
            std::fs::write(&marker, "").with_context(|| format!("cannot write {}", marker.display()))
        }
        None => Ok(()),
    }
}
