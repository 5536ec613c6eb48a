//! Keeps a standalone ledger that was archived from starting without its archive.
//!
//! Once an archive in a directory has files, the marker holds that archive's URL.

use crate::config::Config;
use anyhow::{Context, Result, ensure};
use backup::archiving::ARCHIVED_MARKER;
use runtime::tasks::{BackgroundTask, NextRun, Shutdown, TaskRunner};
use std::fs;
use std::path::{Path, PathBuf};
use std::time::Duration;

const POLL_INTERVAL: Duration = Duration::from_millis(100);

/// `None` for a node whose archive is that of its cluster or of shard 0.
fn marker(config: &Config) -> Option<PathBuf> {
    let is_embedded = config.shard.as_ref().is_some_and(|it| it.embedded_in.is_some());
    (config.cluster.is_none() && !is_embedded).then(|| config.node.directory.join(ARCHIVED_MARKER))
}

/// `None` unless the archive is a directory that can be read.
fn has_files(url: &str) -> Option<bool> {
    Some(fs::read_dir(url.strip_prefix("file://")?).ok()?.next().is_some())
}

pub(crate) fn require_archive(config: &Config) -> Result<()> {
    let Some(marker) = marker(config).filter(|it| it.exists()) else {
        return Ok(());
    };
    let path = marker.display();
    let archive = config.archive.as_ref().with_context(|| {
        format!(
            "archive: this ledger has been archived, and its backups would stop. Add `[archive]` to the configuration, or pass \
             `--archive` to `up`. To run without backups, delete {path}"
        )
    })?;
    let url = &archive.place.url;
    ensure!(
        has_files(url) != Some(false) || !names(&marker, url),
        "archive: {url} held this ledger's backups, but is empty now. Mount its volume. To begin a new archive there, delete {path}"
    );
    Ok(())
}

fn names(marker: &Path, url: &str) -> bool {
    fs::read_to_string(marker).is_ok_and(|it| it == url)
}

/// Call this while the data directory is locked.
pub(crate) fn record(config: &Config, tasks: &mut TaskRunner) -> Result<()> {
    let Some((marker, archive)) = marker(config).zip(config.archive.as_ref()) else {
        return Ok(());
    };
    let url = archive.place.url.clone();
    if !marker.exists() {
        fs::write(&marker, "").with_context(|| format!("cannot write {}", marker.display()))?;
    }
    if url.starts_with("file://") && !names(&marker, &url) {
        tasks.spawn(RecordUrl { marker, url })?;
    }
    Ok(())
}

/// Waits for the first upload.
struct RecordUrl {
    marker: PathBuf,
    url: String,
}

impl BackgroundTask for RecordUrl {
    const NAME: &'static str = "archive-marker";

    fn run_once(&mut self, _: &Shutdown) -> NextRun {
        match has_files(&self.url) == Some(true) && fs::write(&self.marker, &self.url).is_ok() {
            true => NextRun::Done,
            false => NextRun::After(POLL_INTERVAL),
        }
    }
}
