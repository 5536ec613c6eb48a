//! The background tasks with which the writer maintains its archive. No request ever waits for them.

pub mod base_backups;
mod config;
mod metrics;
mod pruning;
mod scrub_position;
mod scrubbing;
mod second;
mod succession;
mod uploading;

pub use self::config::ArchiveConfig;
use self::metrics::ArchiveMetrics;
pub use self::succession::reclaim;
pub use self::uploading::is_confirmed_writer;
use crate::settings::BackupSettings;
use anyhow::{Context, Result, bail, ensure};
use archive::{ArchiveError, ArchiveLocation, BaseBackup, Store, Timeline};
use ledger::{Height, TimestampNs};
use node::{Clock as _, ClusterView, Node, TEST_RESTORE_MARKER};
use runtime::tasks::{TaskRunner, lock};
use std::path::Path;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::sync::{Arc, Mutex, OnceLock, Weak, mpsc};

/// A file in the data directory of a ledger that must not start without an archive.
pub const ARCHIVED_MARKER: &str = "was-archived";

/// Archives what a node writes, for as long as it is the writer.
#[derive(Clone)]
pub struct Archiving {
    shared: Arc<ArchivingState>,
}

/// What the writer knows of its archive without asking the store.
#[derive(Clone, Debug)]
pub struct ArchiveStatus {
    /// The last block up to which the archive has no known gap.
    pub height: Height,
    /// The age of the oldest block that is missing or damaged.
    pub lag_s: f64,
    /// The number of data keys that the newest recovery bundle lacks.
    pub bundle_missing_keys: u64,
    /// Oldest first.
    pub base_backups: Vec<BaseBackup>,
}

/// State shared by the archiving threads.
struct ArchivingState {
    config: ArchiveConfig,
    node: Node,
    store: OnceLock<Arc<Store>>,
    metrics: Arc<ArchiveMetrics>,
    /// The timeline that this node writes, and its last uploaded block.
    last_uploaded: Mutex<Option<(Timeline, Height)>>,
    /// A time up to which every request is final, for the next completeness record.
    settled_time: Mutex<Option<TimestampNs>>,
    /// Requests a scrub ahead of schedule.
    needs_scrub: AtomicBool,
    /// The base backups at the last hourly check, and any stored since.
    base_backups: Mutex<Vec<BaseBackup>>,
    candidate: Mutex<Option<succession::Candidate>>,
    /// The other archive, if there are two.
    other: OnceLock<Weak<ArchivingState>>,
}

impl ArchivingState {
    fn new(config: ArchiveConfig, node: &Node) -> Self {
        Self {
            config,
            node: node.clone(),
            store: OnceLock::new(),
            metrics: Arc::default(),
            last_uploaded: Mutex::default(),
            settled_time: Mutex::default(),
            needs_scrub: AtomicBool::new(false),
            base_backups: Mutex::default(),
            candidate: Mutex::default(),
            other: OnceLock::new(),
        }
    }

    /// Opens the store on first use, because its disk may be mounted after the node starts.
    fn store(&self) -> Result<Arc<Store>, ArchiveError> {
        if let Some(store) = self.store.get() {
            return Ok(store.clone());
        }
        let store = Arc::new(self.open_store()?);
        Ok(self.store.get_or_init(|| store).clone())
    }

    fn open_store(&self) -> Result<Store, ArchiveError> {
        Store::open_shard(&self.config.place, self.node.shard().0)
    }

    fn is_writing(&self) -> bool {
        !self.node.is_stopping()
            && !self.node.status().is_follower
            && !self.node.problems().has(&node::problems::SUPERSEDED)
    }
}

impl Archiving {
    /// Starts the archive's tasks. `members` is the node's cluster, if it has one.
    pub fn start(
        settings: &BackupSettings,
        node: &Node,
        members: Option<Arc<dyn ClusterView>>,
        tasks: &mut TaskRunner,
    ) -> Result<Self> {
        let shared = Arc::new(ArchivingState::new(settings.archive.clone(), node));
        succession::SuccessionTask::start(&shared, tasks)?;
        let (merge_sender, merge_receiver) = mpsc::channel();
        // A weak reference lets the member be dropped on the main thread.
        let members = members.as_ref().map(Arc::downgrade);
        second::start(settings, &shared, members.clone(), tasks)?;
        tasks.spawn(uploading::SettledTimeTask::new(shared.clone(), members))?;
        tasks.spawn(scrubbing::ScrubTask::new(shared.clone(), "scrub-position"))?;
        tasks.spawn(base_backups::BaseBackupTask::new(
            shared.clone(),
            settings.node_options.clone(),
        ))?;
        tasks.spawn(uploading::MergeTask::new(shared.clone(), merge_receiver))?;
        tasks.spawn(uploading::UploadTask::new(shared.clone(), merge_sender))?;
        if node.shard() == node::ShardId::FIRST {
            crate::key_store_copy::KeyStoreCopies::new(settings, node).maintain(
                node,
                settings.is_self_contained,
                tasks,
            )?;
        }
        Ok(Self { shared })
    }

    /// Returns the collector for `/metrics`.
    pub fn collector(&self) -> Arc<dyn ::metrics::Collector> {
        self.shared.metrics.clone()
    }

    pub fn status(&self) -> ArchiveStatus {
        let (height, _, lag_s) = self.shared.metrics.recovery_point();
        ArchiveStatus {
            height: Height(height),
            lag_s,
            bundle_missing_keys: self.shared.metrics.most_missing_keys(),
            base_backups: lock(&self.shared.base_backups).clone(),
        }
    }

    /// Call this after the last upload. Fails if that has left blocks unarchived.
    pub fn require_caught_up(&self) -> Result<()> {
        let node = &self.shared.node;
        let (archived, head) = (
            self.shared.metrics.uploaded_height.load(Relaxed),
            node.journal_reader().head().0,
        );
        ensure!(
            archived >= head || !node.problems().has(&node::problems::ARCHIVE_FAILING),
            "the archive may lack blocks {} to {head} of shard {}, so a restore would lose them. Keep the data directory, repair the \
             archive, and then start the node again or run `shanraq backup create`",
            archived + 1,
            node.shard()
        );
        Ok(())
    }

    /// Lets the last upload record that the archive is complete up to now.
    ///
    /// Call this only after the node has stopped, and only if no other node can have written since.
    pub fn mark_complete(&self) {
        *lock(&self.shared.settled_time) = Some(self.shared.node.clock().now());
    }
}

/// Refuses to start a node that would write the wrong ledger to its archive: a test restore, or an empty
/// ledger whose archive already holds another.
///
/// An empty ledger also cannot start while the store is unreachable, because it could accept transfers that
/// belong to the archived ledger.
pub fn require_own_archive(settings: &BackupSettings, is_empty: impl Fn() -> Result<bool>) -> Result<()> {
    let archive = &settings.archive;
    require_no_test_restore(&settings.node_options.directory).context("archive")?;
    if archive.allow_other_ledgers || !is_empty()? {
        return Ok(());
    }
    match archive.locations().try_for_each(require_empty_archive) {
        // Another member may have started the ledger meanwhile.
        Err(_) if !is_empty()? => Ok(()),
        Err(error @ ArchiveError::OtherLedger { .. }) => Err(error).context("archive"),
        checked => checked.context(
            "archive: the ledger is empty and the node cannot verify that the archive is empty too; set archive.allow_other_ledgers = true to skip this check",
        ),
    }
}

/// Fails if `restore --test` created this data directory.
pub fn require_no_test_restore(directory: &Path) -> Result<()> {
    let marker = directory.join(TEST_RESTORE_MARKER);
    if marker.exists() {
        bail!(
            "this ledger is a test restore and must not be archived; remove {} if it is now the production ledger",
            marker.display()
        );
    }
    Ok(())
}

fn require_empty_archive(location: &ArchiveLocation) -> Result<(), ArchiveError> {
    Store::open(location)?.require_no_other_ledger(None)
}
