//! The background task that checks, repairs and compacts the sealed segments of a local journal.

use crate::config::Config;
use backup::repair::JournalRepair;
use journal::{CompactStatus, JournalError, SegmentCompactor, ShardId};
use metrics::{Collector, Exposition};
use node::problems::{JOURNAL_LOST, SEGMENT_DAMAGED, UNRECOVERABLE};
use node::{DataLayout, Node, Priority};
use runtime::tasks::{BackgroundTask, NextRun, OnShutdown, Shutdown};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::time::{Duration, Instant};
use storage::FileSystem;

const IDLE_PAUSE_MIN: Duration = Duration::from_secs(1);
const IDLE_PAUSE_MAX: Duration = Duration::from_secs(60);
/// An idle step lists the directory. Pausing this many times as long keeps that cheap in a large journal.
const IDLE_PAUSE_FACTOR: u32 = 100;
const REPAIR_PAUSE_FACTOR: u32 = 10;
const RETRY_PAUSE: Duration = Duration::from_secs(10);

/// How many segments this process has replaced.
#[derive(Debug, Default)]
pub(crate) struct RepairedSegments(pub AtomicU64);

impl Collector for RepairedSegments {
    fn write(&self, exposition: &mut Exposition) {
        exposition
            .counter(
                "shanraq_journal_repaired_segments_total",
                "Damaged or missing segments that were replaced from the archive.",
            )
            .value(self.0.load(Relaxed));
    }
}

pub(crate) struct CompactionTask {
    node: Node,
    compactor: SegmentCompactor,
    repair: JournalRepair,
    repaired: Arc<RepairedSegments>,
    next_repair_at: Instant,
}

impl CompactionTask {
    /// Returns `None` unless the journal is local.
    pub(crate) fn new(config: &Config, node: &Node, repaired: Arc<RepairedSegments>) -> Option<Self> {
        let directory = DataLayout::new(&config.node_options()).journal;
        let (keys, shard) = (node.keys().clone(), config.shard_number());
        Some(Self {
            node: node.clone(),
            compactor: SegmentCompactor::new(Arc::new(FileSystem), &directory, keys.clone(), ShardId(shard)),
            repair: JournalRepair {
                journal: node.journal_reader().as_local()?.clone(),
                archive: config.archive.clone(),
                keys,
                shard,
            },
            repaired,
            next_repair_at: Instant::now(),
        })
    }

    fn repair_if_due(&mut self) {
        let started = Instant::now();
        if started < self.next_repair_at {
            return;
        }
        let outcome = self.repair.run();
        self.repaired.0.fetch_add(outcome.repaired_segments, Relaxed);
        // A journal that is being deleted lacks segments too.
        let damage = outcome
            .damage
            .filter(|_| !self.node.problems().has(&JOURNAL_LOST));
        self.node
            .problems()
            .set(&UNRECOVERABLE, damage.clone().filter(|_| outcome.prevents_start));
        self.node.problems().set(&SEGMENT_DAMAGED, damage);
        self.next_repair_at =
            Instant::now() + (started.elapsed() * REPAIR_PAUSE_FACTOR).clamp(IDLE_PAUSE_MIN, IDLE_PAUSE_MAX);
    }
}

impl BackgroundTask for CompactionTask {
    const NAME: &'static str = "compaction";
    const ON_SHUTDOWN: OnShutdown = OnShutdown::Wait;

    fn start(&mut self) {
        Priority::Background.apply();
    }

    fn run_once(&mut self, _: &Shutdown) -> NextRun {
        // Whatever now has the journal's path is not this node's to change.
        if self.node.problems().has(&JOURNAL_LOST) {
            return NextRun::After(IDLE_PAUSE_MIN);
        }
        self.repair_if_due();
        let started = Instant::now();
        let pause = match self
            .compactor
            .step()
            .inspect_err(|error| self.repair.journal.note_error(error))
        {
            Ok(CompactStatus::Idle) => {
                (started.elapsed() * IDLE_PAUSE_FACTOR).clamp(IDLE_PAUSE_MIN, IDLE_PAUSE_MAX)
            }
            Ok(CompactStatus::Unchanged | CompactStatus::Compacted) => started.elapsed(),
            Err(error @ JournalError::Io { .. }) => {
                tracing::warn!(%error, "cannot compact the journal; retrying");
                self.next_repair_at = Instant::now();
                self.repair_if_due();
                return NextRun::Retry(RETRY_PAUSE);
            }
            Err(error) => {
                tracing::warn!(%error, "a sealed segment is damaged, and is not compacted");
                IDLE_PAUSE_MIN
            }
        };
        NextRun::polling(pause, self.node.problems().has(&SEGMENT_DAMAGED))
    }
}
