//! Builds the index and snapshots during a replay, for recovery and for `verify`.
//!
//! Merging as it goes keeps id lookups fast and open files few. A snapshot is written only after the index is durable
//! up to its block, so an interrupted replay resumes there.

use crate::background::BackgroundWorker;
use crate::snapshots::{SnapshotMark, SnapshotPolicy, SnapshotPosition};
use crate::{NodeError, NodeOptions};
use history::{HistoryError, Writer};
use journal::Block;
use ledger::{Height, Outcome};
use state::State;

pub struct Rebuild {
    pub writer: Writer,
    policy: SnapshotPolicy,
    /// Writes the snapshots, if any are wanted.
    worker: Option<BackgroundWorker>,
    /// The rows and accounts replayed so far. No larger merge is run, so a short replay never waits for a long merge.
    replayed_records: u64,
    /// A job ran out of disk space. Only flushes are tried from then on.
    was_disk_full: bool,
}

impl Rebuild {
    pub fn new(writer: Writer, worker: BackgroundWorker, options: &NodeOptions, start: SnapshotMark) -> Self {
        Self {
            policy: SnapshotPolicy::new(options, start),
            worker: Some(worker),
            ..Self::without_snapshots(writer)
        }
    }

    /// For a replay that need not resume.
    pub fn without_snapshots(writer: Writer) -> Self {
        Self {
            writer,
            policy: SnapshotPolicy::default(),
            worker: None,
            replayed_records: 0,
            was_disk_full: false,
        }
    }

    pub fn last_snapshot(&self) -> SnapshotMark {
        self.policy.last
    }

    /// Adds a block's outcomes to the index, unless they are already there. After a full disk, the replay may go on:
    /// the rows stay in memory.
    pub fn index_block(&mut self, block: &Block, outcomes: &[Outcome]) -> Result<(), NodeError> {
        for outcome in outcomes {
            self.writer.append(outcome)?;
            self.replayed_records += (outcome.rows.len() + outcome.new_accounts.len()) as u64;
        }
        self.writer.commit(block.height, block.hash.0)?;
        self.flush_and_merge()
    }

    pub fn is_snapshot_due(&self, state: &State, height: Height) -> bool {
        self.worker.is_some() && !self.was_disk_full && self.policy.is_due_in_replay(state, height)
    }

    /// Makes the index and the state durable as of `block`, which was indexed last.
    pub fn save(&mut self, state: &mut State, block: &Block) -> Result<(), NodeError> {
        self.writer.freeze();
        self.flush_and_merge()?;
        self.policy.last = SnapshotMark::of(state, block.height);
        let position = SnapshotPosition {
            height: block.height,
            hash: block.hash.0,
            next_row: state.ledger().rows(),
        };
        let worker = self.worker.as_ref().expect("a snapshot was due");
        worker.write_snapshot(position, &state.snapshot(), self.writer.durable_position())
    }

    fn flush_and_merge(&mut self) -> Result<(), NodeError> {
        if self.writer.flush_backlog() == 0 {
            return Ok(());
        }
        let merge_records_max = if self.was_disk_full {
            0
        } else {
            self.replayed_records
        };
        let result = run_jobs(&mut self.writer, merge_records_max).map_err(NodeError::from);
        self.was_disk_full |= result.as_ref().is_err_and(is_index_disk_full);
        result
    }
}

pub fn is_index_disk_full(error: &NodeError) -> bool {
    matches!(error, NodeError::History(HistoryError::Io { source, .. })
        if source.kind() == std::io::ErrorKind::StorageFull)
}

/// Flushes the index on the calling thread. Merges are skipped so that they do not delay a shutdown.
///
/// # Errors
/// The index's error. Data that could not be flushed stays in memory.
pub fn run_flushes(writer: &mut Writer) -> Result<(), HistoryError> {
    run_jobs(writer, 0)
}

fn run_jobs(writer: &mut Writer, merge_records_max: u64) -> Result<(), HistoryError> {
    while let Some(job) = writer.next_job_within(merge_records_max) {
        let job_id = job.id();
        let result = job
            .run(&history::Unthrottled)
            .and_then(|job_result| writer.install(job_result));
        if result.is_err() {
            writer.job_failed(job_id);
            return result;
        }
    }
    Ok(())
}
