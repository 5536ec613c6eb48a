//! Daily maintenance on the writer: base backups, expiry, and the recovery bundle check.

use super::ArchivingState;
use anyhow::Result;
use archive::{ArchiveError, BackupChecker, BaseBackup, Store, ledger_name};
use jiff::{SignedDuration, Timestamp};
use journal::{BlockHash, BlockReader};
use ledger::Height;
use node::{Checkpoint, NodeOptions};
use runtime::tasks::{BackgroundTask, NextRun, Shutdown};
use std::sync::atomic::Ordering::Relaxed;
use std::sync::{Arc, Weak};
use std::time::{Duration, Instant};
use storage::{KeyRing, ReadOnlyFileSystem, Storage};

/// The file in the data directory for [`Store::with_check_log`].
pub(crate) const CHECK_LOG_FILE: &str = "base-backup-checks";

const BACKUP_INTERVAL: SignedDuration = SignedDuration::from_hours(24);
/// How often the newest base backup and bundle are checked, and how long the node waits after a failure.
const CHECK_INTERVAL: Duration = Duration::from_hours(1);
/// How often the node polls for a new bundle and for its first snapshot.
const POLL_INTERVAL: Duration = Duration::from_secs(60);
const TICK: Duration = Duration::from_millis(200);

/// Stores a base backup of a data directory. Returns `None` if it has no snapshot yet.
///
/// `is_archived` may wait for the snapshot's block, because a backup that is ahead of the archive would look
/// like evidence of lost blocks.
pub fn store_base_backup(
    store: &Store,
    blocks: &dyn BlockReader,
    options: &NodeOptions,
    keys: &KeyRing,
    is_archived: impl Fn(Height) -> bool,
) -> Result<Option<BaseBackup>> {
    let storage: Arc<dyn Storage> = Arc::new(ReadOnlyFileSystem);
    let checkpoint = Checkpoint::open(&storage, options, keys)?;
    let Some(mut checkpoint) = checkpoint.filter(|checkpoint| is_archived(checkpoint.height)) else {
        return Ok(None);
    };
    crate::bootstrap::tiles::add_to(&mut checkpoint, &options.directory, keys)?;
    let block = (checkpoint.height, BlockHash(checkpoint.hash));
    Ok(Some(store.upload_base_backup(
        &ledger_name(blocks)?,
        block,
        &checkpoint.files,
    )?))
}

/// Stores and expires base backups, and checks the recovery bundle. Its schedule restarts with each term as
/// the writer.
pub(super) struct BaseBackupTask {
    shared: Arc<ArchivingState>,
    node_options: NodeOptions,
    /// A separate connection, so that base backups have their own bandwidth limit.
    store: Option<Store>,
    next_poll_at: Instant,
    next_backup_check_at: Instant,
    last_run_failed: bool,
    /// The time of the base backup whose files were last verified in full.
    verified_backup_time: Option<Timestamp>,
    /// The bundle that was last checked, and when.
    last_bundle_check: Option<(Option<u64>, Instant)>,
    /// The generation of the keys at the last run.
    key_generation: u64,
    /// Whether a legal hold covered the whole ledger at the last run.
    is_held: bool,
    is_hold_recorded: bool,
}

impl BackgroundTask for BaseBackupTask {
    const NAME: &'static str = "archive-backup";
    const STUCK_AFTER: Duration = runtime::tasks::LONG_RUN_STUCK_AFTER;

    fn start(&mut self) {
        node::run_at_low_priority();
    }

    fn run_once(&mut self, _: &Shutdown) -> NextRun {
        if self.shared.node.is_stopping() {
            return NextRun::Done;
        }
        if super::lock(&self.shared.last_uploaded).is_some() {
            self.run_if_due();
        } else {
            *self = Self::new(self.shared.clone(), self.node_options.clone());
            self.shared.metrics.base_backup_at.store(0, Relaxed);
            self.shared.metrics.bundle_missing_keys.store(0, Relaxed);
        }
        NextRun::polling(TICK, self.last_run_failed)
    }
}

impl BaseBackupTask {
    pub(super) fn new(shared: Arc<ArchivingState>, node_options: NodeOptions) -> Self {
        let now = Instant::now();
        Self {
            key_generation: shared.node.keys().generation(),
            shared,
            node_options,
            store: None,
            next_poll_at: now,
            next_backup_check_at: now,
            last_run_failed: false,
            verified_backup_time: None,
            last_bundle_check: None,
            is_held: false,
            is_hold_recorded: false,
        }
    }

    fn run_if_due(&mut self) {
        let key_generation = self.shared.node.keys().generation();
        if std::mem::replace(&mut self.key_generation, key_generation) != key_generation {
            // The recovery bundle may lack a new key.
            (self.next_poll_at, self.last_bundle_check) = (Instant::now(), None);
        }
        let is_held = self.shared.node.controls().privacy().holds_everything();
        if std::mem::replace(&mut self.is_held, is_held) != is_held {
            (self.next_poll_at, self.is_hold_recorded) = (Instant::now(), false);
        }
        if Instant::now() < self.next_poll_at {
            return;
        }
        self.next_poll_at = Instant::now() + POLL_INTERVAL;
        let result = self.run_maintenance();
        if let Err(error) = &result
            && !self.last_run_failed
        {
            tracing::warn!(%error, "failed to store or check a base backup; will retry");
        }
        self.last_run_failed = result.is_err();
    }

    fn run_maintenance(&mut self) -> Result<()> {
        let store = self.store.take().map_or_else(|| self.shared.open_store(), Ok)?;
        let store = store.with_check_log(self.node_options.directory.join(CHECK_LOG_FILE));
        let ledger = ledger_name(&*self.shared.node.journal_reader())?;
        if !self.is_hold_recorded && self.shared.is_writing() {
            store.record_legal_hold(&ledger, self.is_held)?;
            self.is_hold_recorded = true;
        }
        // One bundle serves all shards.
        if store.shard().0 == 0 {
            self.check_bundle(&store, &ledger)?;
        }
        // A backup is named by its date, and expires others by theirs.
        if self.next_backup_check_at <= Instant::now()
            && self.shared.is_writing()
            && !self.shared.node.clock().is_in_doubt()
        {
            self.next_backup_check_at = Instant::now() + CHECK_INTERVAL;
            self.back_up_if_due(&store, &ledger)?;
        }
        self.store = Some(store);
        Ok(())
    }

    fn check_bundle(&mut self, store: &Store, ledger: &str) -> Result<(), ArchiveError> {
        if let Some(other) = self.shared.other.get().and_then(Weak::upgrade)
            && let Err(error) = other
                .store()
                .and_then(|source| store.copy_bundle_from(&source, ledger))
        {
            tracing::info!(%error, "cannot copy the recovery bundle from the other archive");
        }
        let newest_bundle = store.newest_bundle_time_ms(ledger)?;
        if self
            .last_bundle_check
            .is_some_and(|(checked_bundle, checked_at)| {
                checked_bundle == newest_bundle && checked_at.elapsed() < CHECK_INTERVAL
            })
        {
            return Ok(());
        }
        let state = store.bundle_state(ledger, self.shared.node.keys())?;
        self.shared
            .metrics
            .bundle_missing_keys
            .store(state.missing_keys.len() as u64, Relaxed);
        // The index of a new bundle may not be written yet, so that bundle is checked again.
        let is_new = state.created_at.is_some_and(|created_at| {
            Timestamp::now().duration_since(created_at).unsigned_abs() < POLL_INTERVAL
        });
        self.last_bundle_check = (!is_new).then(|| (newest_bundle, Instant::now()));
        Ok(())
    }

    fn back_up_if_due(&mut self, store: &Store, ledger: &str) -> Result<()> {
        let shared = self.shared.clone();
        let newest_backup_at = self.newest_intact_backup_time(store, ledger)?;
        shared
            .metrics
            .base_backup_at
            .store(newest_backup_at.map_or(0, Timestamp::as_second), Relaxed);
        if let Some(Ok(wait)) = newest_backup_at.map(|created_at| {
            Duration::try_from(Timestamp::now().duration_until(created_at + BACKUP_INTERVAL))
        }) {
            self.next_backup_check_at = self.next_backup_check_at.min(Instant::now() + wait);
            return Ok(());
        }
        let is_archived = |height: Height| shared.metrics.uploaded_height.load(Relaxed) >= height.0;
        let wait_until_archived = |height| {
            while !is_archived(height) && shared.is_writing() {
                std::thread::sleep(TICK);
            }
            is_archived(height)
        };
        let Some(backup) = store_base_backup(
            store,
            &*shared.node.journal_reader(),
            &self.node_options,
            shared.node.keys(),
            wait_until_archived,
        )?
        else {
            self.next_backup_check_at = Instant::now();
            return Ok(());
        };
        shared
            .metrics
            .base_backup_at
            .store(backup.made.as_second(), Relaxed);
        tracing::info!(height = %backup.height, bytes = backup.total_bytes(), "stored a base backup in the archive");
        super::lock(&shared.base_backups).push(backup);
        if shared.node.controls().privacy().holds_everything() {
            return Ok(());
        }
        match store.expire(ledger, shared.config.retention) {
            Ok(expired) => expired
                .damage
                .iter()
                .for_each(|damage| tracing::warn!(%damage, "objects were kept past their expiry")),
            Err(error) => {
                tracing::info!(%error, "this node cannot expire archive objects; run `shanraq backup expire` with other credentials")
            }
        }
        Ok(())
    }

    /// Returns the creation time of the newest base backup, unless it is damaged or on another timeline. Its
    /// files are downloaded only once.
    fn newest_intact_backup_time(&mut self, store: &Store, ledger: &str) -> Result<Option<Timestamp>> {
        let blocks = self.shared.node.journal_reader();
        let mut backups = store.base_backups(ledger)?;
        super::lock(&self.shared.base_backups).clone_from(&backups);
        // One that a wrong clock has dated would put off all others.
        backups.retain(|it| it.made < Timestamp::now() + BACKUP_INTERVAL);
        let Some(backup) = backups.pop().filter(|backup| backup.height <= blocks.head()) else {
            return Ok(None);
        };
        if !backup.is_at_block(blocks.read(backup.height)?.hash) {
            return Ok(None);
        }
        let mut checker = BackupChecker::new(store, ledger)?;
        let damage = match self.verified_backup_time == Some(backup.made) {
            true => checker.check_sizes(&backup),
            false => checker.check(&backup)?,
        };
        if let Some(error) = damage {
            tracing::warn!(%error, "the newest base backup is damaged; storing a new one");
            return Ok(None);
        }
        self.verified_backup_time = Some(backup.made);
        Ok(self.verified_backup_time)
    }
}
