//! Schedules the scrubs of a writing node and limits their rate.

use super::scrub_position::ScrubPosition;
use super::{ArchivingState, lock};
use archive::{ArchiveError, ScrubEvent, Scrubber, Timeline};
use jiff::Timestamp;
use ledger::Height;
use runtime::tasks::{BackgroundTask, NextRun, Shutdown};
use std::ops::ControlFlow;
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::time::{Duration, Instant};

const TICK: Duration = Duration::from_millis(200);
/// Each request counts as at least this many bytes, which also limits the rate of requests.
const REQUEST_COST_BYTES_MIN: u64 = 64 << 10;
/// Stores charge for requests and downloads, so the pause after a pass is this many times as long as the
/// pass, within the bounds below.
const PAUSE_FACTOR: u32 = 20;
const PAUSE_MIN: Duration = Duration::from_secs(10);
const PAUSE_MAX: Duration = Duration::from_hours(24);
const PAUSE_AFTER_FAILURE_MAX: Duration = Duration::from_mins(10);

/// Reads the archive back in passes, and repairs what is missing or damaged.
pub struct ScrubTask {
    shared: Arc<ArchivingState>,
    position_file: PathBuf,
    next_pass_at: Instant,
    last_pass_failed: bool,
}

impl ScrubTask {
    /// `position_file` is a name in the data directory.
    pub fn new(shared: Arc<ArchivingState>, position_file: &str) -> Self {
        Self {
            position_file: shared.node.directory().join(position_file),
            shared,
            next_pass_at: Instant::now(),
            last_pass_failed: false,
        }
    }

    fn scrub(&mut self, timeline: &Timeline, last_height: Height) {
        let started_at = Instant::now();
        let subject = format!("{} {}", self.shared.config.place.url, timeline.name);
        let mut position = ScrubPosition::new(self.position_file.clone(), subject);
        if self.shared.needs_scrub.swap(false, Relaxed) {
            position.reset();
        }
        let result = scrub_pass(&self.shared, timeline, last_height, &mut position);
        let pause_max = if result.is_ok() {
            PAUSE_MAX
        } else {
            PAUSE_AFTER_FAILURE_MAX
        };
        self.next_pass_at =
            Instant::now() + (PAUSE_FACTOR * started_at.elapsed()).clamp(PAUSE_MIN, pause_max);
        if let Err(error) = &result {
            self.shared.metrics.failures.fetch_add(1, Relaxed);
            if !self.last_pass_failed {
                tracing::warn!(%error, "failed to check or repair the archive; will retry");
            }
        }
        self.last_pass_failed = result.is_err();
    }
}

impl BackgroundTask for ScrubTask {
    const NAME: &'static str = "archive-scrub";
    const STUCK_AFTER: Duration = runtime::tasks::LONG_RUN_STUCK_AFTER;

    fn start(&mut self) {
        node::run_at_low_priority();
    }

    fn run_once(&mut self, _: &Shutdown) -> NextRun {
        if self.shared.node.is_stopping() {
            return NextRun::Done;
        }
        let uploaded = lock(&self.shared.last_uploaded).clone();
        match uploaded {
            None => {
                *lock(&self.shared.metrics.first_gap) = None;
                self.next_pass_at = Instant::now();
                self.last_pass_failed = false;
            }
            Some((timeline, last_height))
                if self.shared.needs_scrub.load(Relaxed) || self.next_pass_at <= Instant::now() =>
            {
                self.scrub(&timeline, last_height);
            }
            Some(_) => {}
        }
        NextRun::polling(TICK, self.last_pass_failed)
    }
}

fn scrub_pass(
    shared: &ArchivingState,
    timeline: &Timeline,
    last_height: Height,
    position: &mut ScrubPosition,
) -> Result<(), ArchiveError> {
    let first_height = position.load();
    let (store, blocks) = (shared.store()?, shared.node.journal_reader());
    let mut other_ledger_error = None;
    let observer = &mut |event: ScrubEvent<'_>| {
        if let ScrubEvent::Reached(height) = event {
            position.advance(height, Instant::now());
        }
        handle_scrub_event(shared, &event)?;
        // A disk that was mounted after the node started may hold the real ledger.
        if matches!(event, ScrubEvent::GapFound(Height(1))) && !shared.config.allow_other_ledgers {
            other_ledger_error = store.require_only_ledger(&timeline.ledger).err();
        }
        match other_ledger_error {
            Some(_) => ControlFlow::Break(()),
            None => ControlFlow::Continue(()),
        }
    };
    let mut scrubber = Scrubber {
        store: &store,
        timeline,
        blocks: &*blocks,
        keys: shared.node.keys(),
        observer,
    };
    if scrubber.resume(first_height, last_height)? {
        position.reset();
        *lock(&shared.metrics.first_gap) = None;
        shared
            .metrics
            .scrubbed_at
            .store(Timestamp::now().as_second(), Relaxed);
    }
    other_ledger_error.map_or(Ok(()), Err)
}

fn handle_scrub_event(shared: &ArchivingState, event: &ScrubEvent<'_>) -> ControlFlow<()> {
    let metrics = &shared.metrics;
    let limit_rate = |bytes: u64| {
        let rate = shared.config.scrub_bytes_per_second.get();
        std::thread::sleep(Duration::from_secs_f64(
            bytes.max(REQUEST_COST_BYTES_MIN) as f64 / rate as f64,
        ));
    };
    match *event {
        ScrubEvent::ObjectRead(bytes) => limit_rate(bytes),
        ScrubEvent::Damaged(error) => tracing::warn!(%error, "an object in the archive is damaged"),
        ScrubEvent::GapFound(height) => {
            let block_timestamp = shared
                .node
                .journal_reader()
                .read(height)
                .map(|block| block.timestamp);
            if lock(&metrics.first_gap)
                .replace((height, block_timestamp.unwrap_or_default()))
                .is_none()
            {
                tracing::warn!(code = "ARC-0015", %height, "blocks are missing or damaged in the archive; uploading them again");
            }
        }
        ScrubEvent::Repaired { blocks, bytes } => {
            metrics.count_object(bytes);
            metrics.repaired_blocks.fetch_add(blocks, Relaxed);
        }
        ScrubEvent::Reached(_) => {}
        ScrubEvent::GapClosed => *lock(&metrics.first_gap) = None,
    }
    // A requested scrub starts over, because this pass may already be past the lost objects.
    let is_superseded = matches!(event, ScrubEvent::ObjectRead(_)) && shared.needs_scrub.load(Relaxed);
    match shared.is_writing() && !is_superseded {
        true => ControlFlow::Continue(()),
        false => ControlFlow::Break(()),
    }
}
