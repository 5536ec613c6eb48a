//! Gives a starting node a base backup. After any failure, the node replays its whole journal instead.

use super::{BaseBackups, STAGING_DIRECTORY, remove_directory};
use crate::archiving::base_backups::CHECK_LOG_FILE;
use anyhow::{Context, Result};
use archive::{ArchiveLocation, Store};
use ledger::Height;
use node::{CheckpointSource, NodeOptions, RecoverySource};
use std::sync::{Arc, mpsc};
use std::time::Duration;

/// A node uses no base backup while this file is in its data directory, and removes the file once it has started.
pub const FULL_REPLAY_MARKER: &str = "full-replay";

/// The wait for the list of backups grows by a millisecond per block, because a short journal is soon replayed.
const LIST_TIMEOUT_MS_MIN: u64 = 2_000;
const LIST_TIMEOUT_MS_MAX: u64 = 60_000;

/// The base backups in a node's archives, which are tried in order.
#[derive(Debug)]
pub struct ArchivedCheckpoints(pub Vec<ArchiveLocation>);

impl CheckpointSource for ArchivedCheckpoints {
    fn install(&self, options: &NodeOptions, journal: &RecoverySource) {
        if journal.head.height > Height(0) && !options.directory.join(FULL_REPLAY_MARKER).exists() {
            for location in &self.0 {
                match Self::try_install(location, options, journal) {
                    Ok(true) => break,
                    Ok(false) => {}
                    Err(error) => tracing::warn!(error = format!("{error:#}"), "cannot use a base backup"),
                }
            }
        }
        if let Err(error) = remove_directory(&options.directory.join(STAGING_DIRECTORY)) {
            tracing::warn!(%error, "a downloaded base backup remains on the disk");
        }
    }
}

impl ArchivedCheckpoints {
    /// Returns false if the archive has no usable backup.
    fn try_install(
        location: &ArchiveLocation,
        options: &NodeOptions,
        journal: &RecoverySource,
    ) -> Result<bool> {
        let store = Arc::new(Store::open_shard(location, options.shard)?);
        let ledger = archive::ledger_name(&*journal.journal_reader)?;
        let (sender, receiver) = mpsc::channel();
        std::thread::Builder::new().spawn({
            let (store, ledger) = (store.clone(), ledger.clone());
            move || {
                let _ = sender.send(store.base_backups(&ledger));
            }
        })?;
        let timeout_ms = (LIST_TIMEOUT_MS_MIN + journal.head.height.0).min(LIST_TIMEOUT_MS_MAX);
        let listed = receiver
            .recv_timeout(Duration::from_millis(timeout_ms))
            .context("the archive does not respond")?;
        let backups = BaseBackups {
            store: &store,
            ledger: &ledger,
            blocks: &*journal.journal_reader,
            keys: &journal.keys,
            listed: listed?,
        };
        if !backups.listed.is_empty() {
            tracing::info!("there is no usable snapshot; downloading a base backup");
        }
        let warn = |error: String| {
            tracing::warn!(%error, "a base backup is unusable");
            // As the writer, this node then reads the files back, and replaces the damaged ones.
            let _ = std::fs::remove_file(options.directory.join(CHECK_LOG_FILE));
        };
        if let Some(download) = backups.download_newest(&options.directory, warn)? {
            download.install(&options.directory, &journal.keys)?;
            tracing::info!(height = %download.height, "starting from a base backup");
            return Ok(true);
        }
        Ok(false)
    }
}
