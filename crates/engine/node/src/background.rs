//! Background work off the request path: low-priority index flushes, merges and snapshots, preallocation of
//! the next journal segment, and monitoring of free disk space.

use crate::clock_doubt::DoubtFile;
use crate::inbox::StorageArea;
use crate::indexer::IndexerMessage;
use crate::journal_loss::LossMonitor;
use crate::priority::Priority;
use crate::shared::SharedState;
use crate::snapshots::{self, SnapshotPosition};
use crate::throttle::BacklogThrottle;
use crate::{NodeError, SystemClock};
use crossbeam_channel::{Receiver, Sender};
use history::{HistoryError, Job, Position, Throttle};
use journal::{JournalError, PrepareStatus, SegmentPreparer};
use state::Snapshot;
use std::io;
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;
use storage::{KeyRing, Storage};

/// How often segment preallocation and free space are checked.
const DISK_POLL_INTERVAL: Duration = Duration::from_millis(25);
/// The interval while the next segment is being preallocated. Small, frequent steps keep concurrent commits
/// from waiting long.
const PREALLOCATION_POLL_INTERVAL: Duration = Duration::from_millis(4);

/// A job for the background threads.
pub enum BackgroundJob {
    /// A flush or merge of the index.
    Index(Job),
    /// A snapshot to write, and the position up to which history was durable when it was taken.
    Snapshot(SnapshotPosition, Box<Snapshot>, Position),
}

/// The queues of the background threads. Merges are slow but not urgent, so they have their own queue. A
/// delayed flush uses up memory, and a delayed snapshot lengthens the replay at the next start.
pub struct BackgroundQueues {
    /// Flushes of the index, and snapshots.
    pub flushes: Sender<BackgroundJob>,
    /// Merges of the index.
    pub merges: Sender<BackgroundJob>,
}

impl BackgroundQueues {
    /// Queues a job for the appropriate thread.
    pub fn enqueue(&self, background_job: BackgroundJob) {
        let queue = match &background_job {
            BackgroundJob::Index(job) if !job.is_flush() => &self.merges,
            _ => &self.flushes,
        };
        queue
            .send(background_job)
            .expect("the background threads outlive the indexer");
    }
}

/// Runs background jobs at low priority, so that they never delay a request.
#[derive(Clone)]
pub struct BackgroundWorker {
    /// Access to the file system.
    pub storage: Arc<dyn Storage>,
    /// The snapshot directory.
    pub snapshot_directory: PathBuf,
    pub keys: KeyRing,
}

impl BackgroundWorker {
    /// Runs jobs until the queue is closed. `new_throttle` creates the throttle for each job.
    pub fn run<'r>(
        &self,
        priority: Priority,
        jobs: &Receiver<BackgroundJob>,
        indexer: &Sender<IndexerMessage>,
        new_throttle: impl Fn() -> BacklogThrottle<'r>,
    ) -> Result<(), NodeError> {
        priority.apply();
        for background_job in jobs {
            // The indexer may already have stopped; the job is then redone after the next start.
            if let Some(message) = self.run_one(background_job, &new_throttle())? {
                let _ = indexer.send(message);
            }
        }
        Ok(())
    }

    /// Runs one job and returns the message for the indexer, if any.
    pub fn run_one(
        &self,
        job: BackgroundJob,
        throttle: &dyn Throttle,
    ) -> Result<Option<IndexerMessage>, NodeError> {
        match job {
            BackgroundJob::Index(job) => run_index_job(job, throttle).map(Some),
            BackgroundJob::Snapshot(position, snapshot, history_position) => self
                .write_snapshot(position, &snapshot, history_position)
                .map(|()| None),
        }
    }

    /// Writes a snapshot, unless the disk is full, and removes obsolete ones.
    pub(crate) fn write_snapshot(
        &self,
        position: SnapshotPosition,
        snapshot: &Snapshot,
        history_position: Position,
    ) -> Result<(), NodeError> {
        let (storage, directory, keys) = (&*self.storage, &self.snapshot_directory, &self.keys);
        match snapshots::write(storage, directory, keys, position, snapshot) {
            Err(NodeError::File { source, .. }) if source.kind() == io::ErrorKind::StorageFull => {
                tracing::warn!(
                    code = "NOD-0018",
                    "not enough disk space for a snapshot; the next scheduled snapshot will try again"
                );
                Ok(())
            }
            result => result
                .and_then(|()| snapshots::prune(storage, directory, keys, position.height, history_position)),
        }
    }
}

fn run_index_job(job: Job, throttle: &dyn Throttle) -> Result<IndexerMessage, NodeError> {
    let job_id = job.id();
    match job.run(throttle) {
        Ok(completed_job) => Ok(IndexerMessage::JobDone(completed_job)),
        Err(HistoryError::Io { source, .. }) if source.kind() == io::ErrorKind::StorageFull => {
            Ok(IndexerMessage::DiskFull(job_id))
        }
        Err(error) => Err(error.into()),
    }
}

/// Preallocates the journal's next segments, and rejects writes before the disk is completely full.
pub struct DiskMonitor {
    /// Access to the file system.
    pub storage: Arc<dyn Storage>,
    /// The data directory.
    pub directory: PathBuf,
    /// Preallocates the next segment, if the journal uses segments.
    pub preparer: Option<SegmentPreparer>,
    /// The disk space that must remain free, in bytes.
    pub reserve_bytes: u64,
}

impl DiskMonitor {
    /// Watches the disk, the journal and the clock until `stop` is closed.
    pub(crate) fn run(
        &self,
        shared: &SharedState,
        clock: &SystemClock,
        mut journal: Option<LossMonitor>,
        stop: &Receiver<()>,
    ) -> Result<(), NodeError> {
        Priority::Indexing.apply();
        let mut is_journal_lost = || journal.as_mut().is_some_and(|it| it.check(shared));
        let (mut steps, mut doubt_file) = (0, DoubtFile::read(&self.directory));
        loop {
            clock.confirm_if_synchronized();
            doubt_file.update(clock);
            // The sequencer sleeps until its next work is due by the clock.
            let steps_now = clock.steps();
            if std::mem::replace(&mut steps, steps_now) != steps_now {
                shared.inbox.wake();
            }
            let interval = match (!is_journal_lost()).then(|| self.step(shared)) {
                Some(Ok(Some(PrepareStatus::InProgress))) => PREALLOCATION_POLL_INTERVAL,
                Some(Err(error)) if !is_journal_lost() => return Err(error),
                _ => DISK_POLL_INTERVAL,
            };
            if stop
                .recv_timeout(interval)
                .is_err_and(|error| error.is_disconnected())
            {
                if let Some(journal) = journal {
                    journal.finish(shared);
                }
                return Ok(());
            }
        }
    }

    /// Runs one check. Returns the state of the next segment, or `None` if the disk is full.
    pub fn step(&self, shared: &SharedState) -> Result<Option<PrepareStatus>, NodeError> {
        let available_bytes = self.storage.available_bytes(&self.directory);
        let available_bytes = available_bytes.map_err(|source| NodeError::File {
            path: self.directory.clone(),
            source,
        })?;
        // Detect a lack of space before a block needs the segment, because reads would wait for that block.
        let missing_bytes = self.preparer.as_ref().map_or(0, SegmentPreparer::missing_bytes);
        let has_space = available_bytes >= self.reserve_bytes.saturating_add(missing_bytes);
        let index_needs_space = shared.index_waits_for_disk_space.load(Ordering::Relaxed);
        let prepare_status = match has_space && !index_needs_space {
            true => self.preallocate_step()?,
            false => None,
        };
        shared
            .inbox
            .set_full(StorageArea::OwnDisk, prepare_status.is_none());
        Ok(prepare_status)
    }

    /// Performs the next step of preallocating the segment; returns `None` if the disk is full.
    fn preallocate_step(&self) -> Result<Option<PrepareStatus>, NodeError> {
        let Some(preparer) = &self.preparer else {
            return Ok(Some(PrepareStatus::AlreadyReady));
        };
        match preparer.step() {
            Ok(prepare_status) => Ok(Some(prepare_status)),
            Err(JournalError::Io { source, .. }) if source.kind() == io::ErrorKind::StorageFull => Ok(None),
            Err(error) => Err(error.into()),
        }
    }
}
