//! Uploads new blocks and completeness records. Merges run on a separate thread, so they never delay a new
//! block.

use super::{ArchivingState, lock};
use archive::{ArchiveError, Archiver, Merge};
use jiff::Timestamp;
use journal::JournalError;
use node::ClusterView;
use node::problems::{ARCHIVE_FAILING, JOURNAL_LOST, SEGMENT_DAMAGED, UNRECOVERABLE};
use runtime::tasks::{BackgroundTask, NextRun, OnShutdown, Shutdown};
use std::sync::atomic::Ordering::Relaxed;
use std::sync::mpsc::{Receiver, Sender};
use std::sync::{Arc, Weak};
use std::time::{Duration, Instant};

/// The lag is measured at least this often, whatever the upload interval.
const TICK: Duration = Duration::from_millis(500);
const PAUSE_AFTER_FAILURE: Duration = Duration::from_secs(2);
const COMPLETENESS_RECORD_INTERVAL: Duration = Duration::from_secs(10);
const CONFIRM_TIMEOUT: Duration = Duration::from_secs(5);

/// Uploads new blocks at the configured interval, and once more at shutdown.
pub struct UploadTask {
    shared: Arc<ArchivingState>,
    merge_sender: Sender<Merge>,
    archiver: Option<Archiver>,
    /// The code of the last failure, if the last upload failed.
    last_error_code: Option<String>,
    next_upload_at: Instant,
}

impl UploadTask {
    pub fn new(shared: Arc<ArchivingState>, merge_sender: Sender<Merge>) -> Self {
        Self {
            shared,
            merge_sender,
            archiver: None,
            last_error_code: None,
            next_upload_at: Instant::now(),
        }
    }

    fn upload_if_due(&mut self) {
        let (shared, metrics) = (&self.shared, &self.shared.metrics);
        if shared.node.status().is_follower {
            // After a promotion, the end of the archive must be looked up again.
            self.archiver = None;
            *lock(&shared.last_uploaded) = None;
            *lock(&metrics.behind_since) = None;
            metrics.uploaded_at.store(0, Relaxed);
            shared
                .node
                .problems()
                .set_for(&ARCHIVE_FAILING, &shared.config.place.url, None);
            return;
        }
        if shared.node.journal_reader().head().0 > metrics.uploaded_height.load(Relaxed) {
            lock(&metrics.behind_since).get_or_insert_with(Instant::now);
        }
        // The blocks of a lost journal exist only as long as this process does.
        let is_urgent = shared.node.problems().has(&JOURNAL_LOST);
        if Instant::now() < self.next_upload_at && !is_urgent {
            return;
        }
        let result = upload(shared, &mut self.archiver, &self.merge_sender);
        self.next_upload_at = Instant::now()
            + result
                .as_ref()
                .map_or(PAUSE_AFTER_FAILURE, |()| shared.config.interval);
        if result.is_err() {
            // The next attempt then has to reach the store, even if there is no new block.
            self.archiver = None;
            lock(&metrics.behind_since).get_or_insert_with(Instant::now);
        }
        shared.node.problems().set_for(
            &ARCHIVE_FAILING,
            &shared.config.place.url,
            result.as_ref().err().map(ToString::to_string),
        );
        report_unreadable_block(shared, &result);
        report_upload_result(shared, result, &mut self.last_error_code);
    }
}

impl BackgroundTask for UploadTask {
    const NAME: &'static str = "archive";
    const ON_SHUTDOWN: OnShutdown = OnShutdown::Wait;

    fn run_once(&mut self, _: &Shutdown) -> NextRun {
        self.upload_if_due();
        let wait = self.next_upload_at.checked_duration_since(Instant::now());
        let is_failing = self.last_error_code.is_some() && !self.shared.node.status().is_follower;
        NextRun::polling(wait.map_or(TICK, |wait| wait.min(TICK)), is_failing)
    }

    fn finish(&mut self) {
        self.next_upload_at = Instant::now();
        self.upload_if_due();
    }
}

fn upload(
    shared: &ArchivingState,
    archiver: &mut Option<Archiver>,
    merge_sender: &Sender<Merge>,
) -> Result<(), ArchiveError> {
    let (store, metrics) = (shared.store()?, &shared.metrics);
    let archiver = archiver.get_or_insert_with(|| {
        let last_uploaded = lock(&shared.last_uploaded).clone();
        Archiver::new(store)
            .refusing_other_ledgers(!shared.config.allow_other_ledgers)
            .with_earlier_timeline(last_uploaded.map(|(timeline, _)| timeline))
    });
    // Both are taken before the upload, which then covers everything up to them.
    let (settled_time, started_at) = (lock(&shared.settled_time).take(), Timestamp::now());
    let durable_height = shared.node.status().height;
    let uploaded = archiver.upload(&*shared.node.journal_reader())?;
    super::succession::claim_if_used(shared, uploaded.height)?;
    metrics.uploaded_height.store(uploaded.height.0, Relaxed);
    metrics.objects.fetch_add(uploaded.objects, Relaxed);
    metrics.bytes.fetch_add(uploaded.bytes, Relaxed);
    *lock(&shared.last_uploaded) = archiver
        .timeline()
        .map(|timeline| (timeline.clone(), uploaded.height));
    for merge in archiver.take_merges() {
        let _ = merge_sender.send(merge);
    }
    let settled_time = settled_time.filter(|_| uploaded.height >= durable_height);
    if let Some(complete_until) = settled_time
        && !archiver.record_completeness(complete_until)?
    {
        shared.needs_scrub.store(true, Relaxed);
    }
    // Only a response from the store proves that it is still reachable.
    if settled_time.is_some() || uploaded.objects > 0 {
        metrics.uploaded_at.store(started_at.as_second(), Relaxed);
    }
    *lock(&metrics.behind_since) = None;
    Ok(())
}

/// The archive cannot pass a block that a local journal has lost, so no later payment could be restored.
fn report_unreadable_block(shared: &ArchivingState, result: &Result<(), ArchiveError>) {
    let problems = shared.node.problems();
    let cause = match result {
        Ok(()) => None,
        Err(ArchiveError::Journal(error))
            if shared.node.journal_reader().as_local().is_some()
                && (matches!(error, JournalError::Damaged { .. }) || problems.has(&SEGMENT_DAMAGED)) =>
        {
            Some(error.to_string())
        }
        Err(_) if problems.has(&SEGMENT_DAMAGED) => return,
        Err(_) => None,
    };
    problems.set_for(&UNRECOVERABLE, &shared.config.place.url, cause);
}

/// Logs a failure once per run of identical error codes.
fn report_upload_result(
    shared: &ArchivingState,
    result: Result<(), ArchiveError>,
    last_error_code: &mut Option<String>,
) {
    let Err(error) = result else {
        if last_error_code.take().is_some() {
            tracing::info!("uploads to the archive have recovered");
            // The store may have come back without its data.
            shared.needs_scrub.store(true, Relaxed);
        }
        return;
    };
    shared.metrics.failures.fetch_add(1, Relaxed);
    let code = error.to_string().split(':').next().map(str::to_owned);
    if std::mem::replace(last_error_code, code) != *last_error_code {
        tracing::warn!(%error, "uploads to the archive are failing; blocks stay in the journal and writes continue");
    }
}

/// Merges small objects into larger ones when the uploader asks for it.
pub struct MergeTask {
    shared: Arc<ArchivingState>,
    merge_receiver: Receiver<Merge>,
}

impl MergeTask {
    pub fn new(shared: Arc<ArchivingState>, merge_receiver: Receiver<Merge>) -> Self {
        Self {
            shared,
            merge_receiver,
        }
    }

    fn merge(&self, merge: Merge) {
        let shared = &self.shared;
        match shared
            .store()
            .and_then(|store| merge.run(&store, &*shared.node.journal_reader()))
        {
            Ok(object_sizes) => object_sizes
                .into_iter()
                .for_each(|bytes| shared.metrics.count_object(bytes)),
            Err(error) => {
                shared.metrics.failures.fetch_add(1, Relaxed);
                tracing::warn!(%error, "failed to merge small archive objects; no block is affected");
            }
        }
    }
}

impl BackgroundTask for MergeTask {
    const NAME: &'static str = "archive-merge";
    const ON_SHUTDOWN: OnShutdown = OnShutdown::Wait;

    fn run_once(&mut self, _: &Shutdown) -> NextRun {
        self.merge_receiver.try_iter().for_each(|merge| self.merge(merge));
        NextRun::After(TICK)
    }

    /// The channel closes when the uploader has finished.
    fn finish(&mut self) {
        self.merge_receiver.iter().for_each(|merge| self.merge(merge));
    }
}

/// Establishes a time up to which every request is final. It is a task of its own, because a stalled journal
/// blocks it.
pub struct SettledTimeTask {
    shared: Arc<ArchivingState>,
    members: Option<Weak<dyn ClusterView>>,
}

impl SettledTimeTask {
    pub fn new(shared: Arc<ArchivingState>, members: Option<Weak<dyn ClusterView>>) -> Self {
        Self { shared, members }
    }
}

impl BackgroundTask for SettledTimeTask {
    const NAME: &'static str = "archive-settle";

    fn run_once(&mut self, _: &Shutdown) -> NextRun {
        let shared = &self.shared;
        let time = shared
            .is_writing()
            .then(|| shared.node.wait_for_final_time().ok())
            .flatten();
        // A deposed writer does not know what its successor has committed.
        let Some(time) = time.filter(|_| self.members.as_ref().is_none_or(is_confirmed_writer)) else {
            return NextRun::After(TICK);
        };
        let mut settled_time = lock(&shared.settled_time);
        *settled_time = settled_time.max(Some(time));
        NextRun::After(COMPLETENESS_RECORD_INTERVAL)
    }
}

/// Whether the cluster confirms, after this call began, that this node is its writer. Blocks for a few seconds at most.
pub fn is_confirmed_writer(members: &Weak<dyn ClusterView>) -> bool {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
    let (Some(members), Ok(runtime)) = (members.upgrade(), runtime) else {
        return false;
    };
    runtime
        .block_on(async { tokio::time::timeout(CONFIRM_TIMEOUT, members.confirm_writer()).await == Ok(true) })
}
