//! The projector: applies the next blocks to the tables step by step, and retries after failures.
//!
//! Invariant: the tables and their height change together, and only along the journal that they were built
//! from.

use crate::burst::{self, JournalSample};
use crate::check::{CheckResult, Pass};
use crate::lineage::{check_lineage, is_same_ledger, journal_mismatch};
use crate::metrics::now_ns;
use crate::pace::PartitionPace;
use crate::pruner::BackgroundPruner;
use crate::replica::Replica;
use crate::retention;
use crate::rows::TableChanges;
use crate::target::{CandidateSession, TableWriter, position, reset};
use crate::throttle::WalThrottle;
use crate::{BlockSource, ConnectOptions, Metrics, Position, ProjectionError, ProjectorOptions};
use journal::Block;
use ledger::{Height, TimestampNs};
use std::cell::Cell;
use std::sync::Arc;
use std::time::{Duration, Instant};
use storage::hex;

/// Updates the tables of one database from one journal. After an error the state of the tables is unknown:
/// drop the projector and open a new one.
pub struct Projector {
    source: Box<dyn BlockSource>,
    target: TableWriter,
    replica: Replica,
    position: Position,
    changes: TableChanges,
    metrics: Arc<Metrics>,
    /// Whether the tables are on a server of their own, whose WAL does not delay the journal's.
    is_separate: bool,
    /// Whether the journal's block at the tables' height was checked against their hash since startup.
    is_lineage_checked: bool,
    throttle: WalThrottle,
    check_pass: Pass,
    pace: PartitionPace,
    /// Only on a separate server.
    pruner: Option<BackgroundPruner>,
}

/// The result of one step.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct StepResult {
    /// The position of the tables after the step.
    pub position: Position,
    /// The last final block, as far as is known.
    pub head: Height,
    /// The number of blocks applied.
    pub blocks: u64,
    /// Whether [`run`] has yet to remove transfers that have left the retention window.
    pub has_expired_rows: bool,
}

impl StepResult {
    /// Whether the tables hold every final block. Only a step that applied nothing has also checked for the
    /// newest blocks.
    #[must_use]
    pub fn is_caught_up(&self) -> bool {
        self.position.height >= self.head && self.blocks == 0
    }
}

impl Projector {
    /// Connects and loads the position and state of the tables.
    ///
    /// # Errors
    /// [`ProjectionError`].
    pub fn open(
        source: Box<dyn BlockSource>,
        target: &ConnectOptions,
        options: &ProjectorOptions,
        metrics: Arc<Metrics>,
    ) -> Result<Self, ProjectionError> {
        let candidate = CandidateSession::open(target, options.region.as_deref())?;
        Self::from_candidate(source, candidate, target, options, metrics)
    }

    fn from_candidate(
        mut source: Box<dyn BlockSource>,
        candidate: CandidateSession,
        connect_options: &ConnectOptions,
        options: &ProjectorOptions,
        metrics: Arc<Metrics>,
    ) -> Result<Self, ProjectionError> {
        let is_separate = options.has_separate_tables;
        let target = TableWriter::open(candidate, is_separate, options.retention)?;
        target.check_lock_table()?;
        let (position, replica) = target.load()?;
        metrics.record_position(&position);
        let throttle = WalThrottle::new(!is_separate && source.wal_status()?.is_some());
        Ok(Self {
            pace: PartitionPace::new(target.partition_ns()),
            pruner: is_separate.then(|| BackgroundPruner::new(connect_options.clone())),
            source,
            target,
            replica,
            position,
            changes: TableChanges::default(),
            metrics,
            is_separate,
            is_lineage_checked: false,
            throttle,
            check_pass: Pass::default(),
        })
    }

    /// The position of the tables.
    #[must_use]
    pub fn position(&self) -> Position {
        self.position
    }

    /// Applies the available final blocks, up to about `rows_max` rows, in one transaction. Pauses while the
    /// journal's standbys lag, because the writer's commits queue behind this WAL. On a separate server, a step that creates
    /// a partition continues to the end of it.
    ///
    /// # Errors
    /// [`ProjectionError::JournalMismatch`] if the tables were built from a different journal, or any other
    /// [`ProjectionError`].
    pub fn step(&mut self, rows_max: usize) -> Result<StepResult, ProjectionError> {
        let result = self.interruptible_step(rows_max, &mut || true)?;
        Ok(result.expect("nothing interrupts the step"))
    }

    /// Returns `None` if `may_continue` has stopped a long step. The projector must then be dropped, which rolls it back.
    fn interruptible_step(
        &mut self,
        rows_max: usize,
        may_continue: &mut dyn FnMut() -> bool,
    ) -> Result<Option<StepResult>, ProjectionError> {
        let started = Instant::now();
        let rows_max = rows_max.min(self.throttle.step_rows()) as u64;
        let (head, newest) = self.find_final_blocks()?;
        let accounts_before = self.replica.account_count();
        let Some(blocks) = self.apply_blocks(head, newest, rows_max, may_continue)? else {
            return Ok(None);
        };
        if blocks > 0 {
            self.commit(accounts_before, started)?;
        }
        let position = self.position;
        match self.is_lineage_checked {
            true => self
                .metrics
                .record_step(&position, head, blocks, started.elapsed()),
            false => self.metrics.record_unverified(),
        }
        if self.target.stages_partitions() {
            self.metrics.record_pace(&position, self.pace.planned_lag());
        }
        Ok(Some(StepResult {
            position,
            head,
            blocks,
            has_expired_rows: false,
        }))
    }

    /// Returns the last final height. If the reader has nothing new, also returns the blocks up to it.
    fn find_final_blocks(&mut self) -> Result<(Height, Vec<Block>), ProjectionError> {
        let (head, height) = (self.source.refresh()?, self.position.height);
        // Later blocks are checked through the hash chain.
        self.is_lineage_checked =
            self.is_lineage_checked || check_lineage(&mut *self.source, &self.position)?;
        if head > height {
            // The step may be long, and the tables are behind until it ends.
            self.metrics.record_step(&self.position, head, 0, Duration::ZERO);
            return Ok((head, Vec::new()));
        }
        let newest = self.source.newest_final_blocks(height)?;
        Ok((newest.last().map_or(height, |it| it.height), newest))
    }

    /// Applies the blocks of one step, and returns their number, or `None` if `may_continue` has stopped it. The rows of a staged
    /// partition are written as they accumulate.
    fn apply_blocks(
        &mut self,
        head: Height,
        newest: Vec<Block>,
        rows_max: u64,
        may_continue: &mut dyn FnMut() -> bool,
    ) -> Result<Option<u64>, ProjectionError> {
        self.changes.clear();
        let (accounts_before, is_staging) = (self.replica.account_count(), self.target.stages_partitions());
        let next_height = Height(self.position.height.0 + 1);
        let scanned =
            (next_height <= head && newest.is_empty()).then(|| self.source.reader().scan(next_height));
        let (mut applied_blocks, mut last_time) = (0, self.position.timestamp);
        for block in scanned.into_iter().flatten().chain(newest.into_iter().map(Ok)) {
            let block = block?;
            let time = block.last_event_timestamp();
            let begins_partition = self.pace.partition_of(time) > self.pace.partition_of(last_time);
            if is_staging && begins_partition && self.ends_before_partition(time, applied_blocks, rows_max) {
                break;
            }
            apply_block(
                &mut self.replica,
                &mut self.changes,
                &self.position,
                accounts_before,
                self.target.partition_ns(),
                &block,
            )?;
            (applied_blocks, last_time) = (applied_blocks + 1, time);
            let has_many_partitions = is_staging && self.changes.partitions.len() > STAGED_PARTITIONS_MAX;
            if self.changes.transfers.row_count() < rows_max && !has_many_partitions {
                continue;
            }
            if !is_staging {
                break;
            }
            self.target
                .write_transfers(&self.position, &mut self.changes, &mut |rows| {
                    Ok(unthrottled_batch(rows, &self.metrics))
                })?;
            if !(1..=STAGED_PARTITIONS_MAX).contains(&self.target.staged_count())
                || self.changes.transfer_count() >= STAGED_ROWS_MAX
            {
                break;
            }
            if !may_continue() {
                return Ok(None);
            }
        }
        Ok(Some(applied_blocks))
    }

    /// Whether a step that stages partitions leaves the one of `time` to a later step.
    fn ends_before_partition(&self, time: TimestampNs, applied_blocks: u64, rows_max: u64) -> bool {
        let now = TimestampNs(now_ns());
        let is_full =
            self.changes.transfer_count() >= rows_max || self.target.staged_count() >= STAGED_PARTITIONS_MAX;
        // The pace can judge a span only once its last step is recorded.
        let is_current = self.pace.partition_of(time) >= self.pace.partition_of(now);
        applied_blocks > 0 && (is_full || is_current) || self.pace.should_wait(time, now)
    }

    fn commit(&mut self, accounts_before: u32, started: Instant) -> Result<(), ProjectionError> {
        self.changes.finish(&self.replica, accounts_before);
        let (source, throttle, metrics) = (&mut *self.source, &mut self.throttle, &*self.metrics);
        let mut reserve_rows = |wanted_rows: usize| match self.is_separate {
            true => Ok(unthrottled_batch(wanted_rows, metrics)),
            false => wait_for_capacity(wanted_rows, source, throttle, metrics),
        };
        self.target
            .write_transfers(&self.position, &mut self.changes, &mut reserve_rows)?;
        let was_staged = self.target.staged_count() > 0;
        metrics.set_watchdog(if was_staged { LOAD_TIMEOUT } else { STEP_TIMEOUT });
        self.target.attach_staged()?;
        self.position =
            self.target
                .commit(&self.position, &self.changes, &self.replica, &mut reserve_rows)?;
        self.is_lineage_checked = true;
        self.pace
            .record_step(self.position.timestamp, started.elapsed(), was_staged);
        Ok(())
    }

    /// Removes up to `rows_max` transfers that are more than `window` older than the last projected event. Their
    /// rows disappear a partition at a time. On a separate server, this only starts the work, and a later call completes it.
    ///
    /// # Errors
    /// [`ProjectionError`].
    pub fn prune(&mut self, window: Duration, rows_max: usize) -> Result<(), ProjectionError> {
        // Tables that were built from another journal must stay as they are.
        if !self.is_lineage_checked {
            return Ok(());
        }
        if let Some(pruner) = &mut self.pruner {
            return pruner.advance(&self.target.session, window, rows_max);
        }
        let (source, throttle, metrics) = (&mut *self.source, &mut self.throttle, &*self.metrics);
        let mut reserve_rows = |wanted_rows| wait_for_capacity(wanted_rows, source, throttle, metrics);
        retention::prune(&self.target.session, window, rows_max, &mut reserve_rows)
    }

    /// Compares up to `rows_max` further rows of the tables with the ledger. Returns the outcome after the last row;
    /// the next call then starts a new pass.
    ///
    /// # Errors
    /// [`ProjectionError`].
    pub fn check(&mut self, rows_max: usize) -> Result<Option<CheckResult>, ProjectionError> {
        let result = self
            .check_pass
            .advance(&self.target, (&self.position, &self.replica), rows_max)?;
        if let Some(result) = &result {
            self.check_pass = Pass::default();
            self.metrics.record_check(*result != CheckResult::Equal);
        }
        if let Some(CheckResult::Differs(difference)) = &result {
            tracing::error!(
                code = "CMP-0005",
                difference,
                "the SQL tables differ from the ledger; rebuild them"
            );
        }
        Ok(result)
    }

    /// One step of [`run`], with its pruning, its check and the wait for the next. Returns whether to continue.
    fn run_cycle(
        &mut self,
        options: &ProjectorOptions,
        check_due_at: &mut Instant,
        wait: &mut impl FnMut(Duration) -> bool,
        on_step: &mut impl FnMut(&StepResult),
    ) -> Result<bool, ProjectionError> {
        self.metrics.set_watchdog(STEP_TIMEOUT + options.interval);
        let started = Instant::now();
        let rows_before = self.position.transfers;
        let Some(mut step) = self.interruptible_step(options.step_rows_max, &mut || wait(Duration::ZERO))?
        else {
            return Ok(false);
        };
        let is_behind = step.position.height < step.head;
        // Pruning and the check must gain on the new rows, or they would never finish.
        let new_rows = (step.position.transfers - rows_before) as usize;
        if let Some(window) = options.retention {
            self.prune(window, PRUNE_ROWS_PER_STEP + new_rows)?;
            step.has_expired_rows =
                self.is_lineage_checked && retention::has_rows_to_drop(&self.target.session, window)?;
        }
        let postponement = if is_behind { CHECK_INTERVAL } else { Duration::ZERO };
        let mut rows_to_check = CHECK_ROWS_PER_STEP + new_rows;
        while rows_to_check > 0 && started >= *check_due_at + postponement {
            let page_rows = rows_to_check.min(CHECK_PAGE_ROWS_MAX);
            rows_to_check -= page_rows;
            self.metrics.set_watchdog(LOAD_TIMEOUT);
            if self.check(page_rows)?.is_some() {
                *check_due_at = Instant::now() + CHECK_INTERVAL;
            }
        }
        on_step(&step);
        // A step that is behind and has applied nothing waits for a partition to end.
        match is_behind && step.blocks > 0 {
            true => self.wait_out_burst(&step, started, wait),
            false => Ok(wait(options.interval.saturating_sub(started.elapsed()))),
        }
    }

    /// Pauses while the writer outruns the step that began at `started`. Returns whether to continue.
    fn wait_out_burst(
        &mut self,
        step: &StepResult,
        started: Instant,
        wait: &mut impl FnMut(Duration) -> bool,
    ) -> Result<bool, ProjectionError> {
        let step_blocks_per_s = step.blocks as f64 / started.elapsed().as_secs_f64();
        // The step's own WAL hides the writer's, so the heights alone decide on the first pause.
        let mut earlier = JournalSample {
            at: started,
            head: step.head,
            wal_bytes: 0,
        };
        while !self.is_separate
            && let Some(wal) = self.source.wal_status()?
        {
            let later = JournalSample {
                head: self.source.refresh()?,
                at: Instant::now(),
                wal_bytes: wal.inserted,
            };
            self.metrics
                .record_step(&self.position, later.head, 0, Duration::ZERO);
            if !burst::should_pause(earlier, later, step_blocks_per_s, self.metrics.lag_s()) {
                break;
            }
            self.metrics.set_watchdog(STEP_TIMEOUT);
            if !wait(burst::PAUSE) {
                return Ok(false);
            }
            earlier = later;
        }
        Ok(wait(Duration::ZERO))
    }

    /// Empties the tables if `failure` means that their ledger has lost history. Returns any other failure.
    fn discard_lost_history(self, failure: ProjectionError) -> Result<(), ProjectionError> {
        let ProjectionError::JournalMismatch { height, .. } = failure else {
            return Err(failure);
        };
        self.metrics.record_unverified();
        self.metrics.set_watchdog(LOAD_TIMEOUT);
        if !is_same_ledger(&*self.source, &self.position, &self.replica)? {
            return Err(failure);
        }
        tracing::warn!(
            code = failure.code(),
            height = height.0,
            "the tables hold history that the ledger has lost; rebuilding them"
        );
        self.target.reset()
    }
}

/// Waits until the throttle allows the next batch, and returns how many of `wanted_rows` it may write. The
/// wait is bounded, because without enough standbys there are no commits to protect.
fn wait_for_capacity(
    wanted_rows: usize,
    source: &mut dyn BlockSource,
    throttle: &mut WalThrottle,
    metrics: &Metrics,
) -> Result<usize, ProjectionError> {
    let started_at = Instant::now();
    let mut pause = THROTTLE_POLL_MIN;
    metrics.set_watchdog(STEP_TIMEOUT);
    while let Some(wal) = source.wal_status()? {
        let now = Instant::now();
        if throttle.is_ready(now, wal) || now - started_at > THROTTLE_WAIT_MAX {
            return Ok(throttle.grant(wanted_rows, now, wal));
        }
        if pause == THROTTLE_POLL_MIN && wal.flushed < wal.inserted {
            source.flush_wal();
        }
        std::thread::sleep(pause);
        pause = (2 * pause).min(THROTTLE_POLL_MAX);
    }
    Ok(unthrottled_batch(wanted_rows, metrics))
}

/// Returns how many of `wanted_rows` the next batch writes, and gives it time to do so.
fn unthrottled_batch(wanted_rows: usize, metrics: &Metrics) -> usize {
    metrics.set_watchdog(STEP_TIMEOUT);
    wanted_rows.min(BATCH_ROWS_MAX)
}

/// Applies a block after checking that it is the next one in the chain.
fn apply_block(
    replica: &mut Replica,
    changes: &mut TableChanges,
    position: &Position,
    accounts_before: u32,
    partition_ns: u64,
    block: &Block,
) -> Result<(), ProjectionError> {
    let (previous_height, previous_hash) = match changes.height {
        Height(0) => (position.height, position.hash),
        height => (height, changes.hash),
    };
    if position.height > Height(0) && block.shard != position.shard
        || block.height.0 != previous_height.0 + 1
        || block.previous_hash != previous_hash
    {
        return Err(journal_mismatch(
            position,
            format!("block {} after {}", block.height, hex(&block.previous_hash.0)),
        ));
    }
    replica.apply(block, |outcome| {
        changes.record_outcome(outcome, accounts_before, partition_ns)
    })?;
    changes.block(block);
    Ok(())
}

const FIRST_CHECK_DELAY: Duration = Duration::from_secs(60);
/// The pause between two passes of the check.
const CHECK_INTERVAL: Duration = Duration::from_secs(3_600);
const CHECK_ROWS_PER_STEP: usize = 20_000;
const CHECK_PAGE_ROWS_MAX: usize = 200_000;
/// Bound the locks that a step holds, and the work that a failure repeats.
const STAGED_PARTITIONS_MAX: usize = 16;
const STAGED_ROWS_MAX: u64 = 50_000_000;
/// Without throttling, a batch still has to end well before the watchdog's deadline.
const BATCH_ROWS_MAX: usize = 131_072;
/// Fewer than the check reads, so that pruning does not overtake a pass and restart it.
const PRUNE_ROWS_PER_STEP: usize = CHECK_ROWS_PER_STEP / 2;
/// The longest wait before another attempt.
const BACKOFF_MAX: Duration = Duration::from_secs(5);
const BACKOFF_MIN: Duration = Duration::from_millis(200);
/// The interval between attempts to take the projector lock, which bounds the takeover delay.
const LOCK_POLL_INTERVAL: Duration = Duration::from_secs(1);
/// The initial interval between polls of the replication status.
const THROTTLE_POLL_MIN: Duration = Duration::from_micros(250);
const THROTTLE_POLL_MAX: Duration = Duration::from_millis(20);
/// After this long the batch is written regardless of replication lag.
const THROTTLE_WAIT_MAX: Duration = Duration::from_secs(10);
/// A batch or query that takes longer than this is assumed to be stuck on a frozen server.
const STEP_TIMEOUT: Duration = Duration::from_secs(30);
/// Loading reads every account, however many there are, and building a partition's indexes reads all of its rows.
const LOAD_TIMEOUT: Duration = Duration::from_secs(900);

/// Keeps the tables up to date with a journal until stopped, retrying after transient errors. `open_source`
/// opens the journal, `wait` sleeps for the given time and returns whether to continue, and `on_step` is
/// called after every step.
///
/// # Errors
/// A [`ProjectionError`] that is not transient.
pub fn run(
    mut open_source: impl FnMut() -> Result<Box<dyn BlockSource>, ProjectionError>,
    target: &ConnectOptions,
    options: &ProjectorOptions,
    metrics: &Arc<Metrics>,
    mut wait: impl FnMut(Duration) -> bool,
    mut on_step: impl FnMut(&StepResult),
) -> Result<(), ProjectionError> {
    let (mut backoff, mut check_due_at) = (BACKOFF_MIN, Instant::now() + FIRST_CHECK_DELAY);
    loop {
        metrics.set_watchdog(STEP_TIMEOUT);
        let opened = match open_candidate(target, options, metrics, &mut wait) {
            Ok(None) => return Ok(()),
            Ok(Some(candidate)) => {
                metrics.set_watchdog(LOAD_TIMEOUT);
                open_source().and_then(|source| {
                    Projector::from_candidate(source, candidate, target, options, metrics.clone())
                })
            }
            Err(error) => Err(error),
        };
        metrics.set_active(opened.is_ok());
        let result = match opened {
            Ok(mut projector) => loop {
                match projector.run_cycle(options, &mut check_due_at, &mut wait, &mut on_step) {
                    Ok(true) => backoff = BACKOFF_MIN,
                    Ok(false) => return Ok(()),
                    Err(error) if options.rebuilds_automatically => {
                        break projector.discard_lost_history(error);
                    }
                    Err(error) => break Err(error),
                }
            },
            Err(error) => Err(error),
        };
        metrics.set_active(false);
        metrics.set_watchdog(STEP_TIMEOUT);
        let Err(failure) = result else { continue };
        metrics.record_failure();
        // The concurrent change may have been a rebuild, so reload the tables and compare them with the
        // journal.
        if !failure.is_transient() && !matches!(failure, ProjectionError::ConcurrentChange { .. }) {
            return Err(failure);
        }
        tracing::warn!(code = failure.code(), error = %failure, "the projection failed; retrying");
        if !wait(backoff) {
            return Ok(());
        }
        backoff = (backoff * 2).min(BACKOFF_MAX);
    }
}

/// How long a rebuild waits for a last block that is not yet known to be on a standby. The projection's own
/// WAL, which the server flushes lazily, may delay that confirmation.
const LAST_BLOCK_WAIT: Duration = Duration::from_secs(2);

/// Empties the tables and refills them up to the journal's head as of the start. Later blocks are left to the
/// regular projector. `progress` receives the tables' height and that head.
///
/// # Errors
/// A [`ProjectionError`] that is not transient. The tables are not emptied if the journal is unreadable.
pub fn rebuild(
    mut open_source: impl FnMut() -> Result<Box<dyn BlockSource>, ProjectionError>,
    target: &ConnectOptions,
    options: &ProjectorOptions,
    mut progress: impl FnMut(Height, Height),
) -> Result<(), ProjectionError> {
    let head = open_source()?.refresh()?;
    // Another region's tables must stay as they are.
    CandidateSession::open(target, options.region.as_deref())?;
    reset(target)?;
    let (last_height, caught_up_since) = (Cell::new(None), Cell::new(None::<Instant>));
    let wait = |delay| {
        // Another projector may win every step and fill the tables alone; in that case read their height.
        let height = last_height
            .take()
            .or_else(|| position(target).ok().map(|current| current.height));
        if let Some(height) = height {
            progress(height, head);
        }
        // The last block may not have been known to be final, but it is included once a block above `head`
        // is.
        let is_past_head = height > Some(head);
        let has_waited_enough = caught_up_since
            .get()
            .is_some_and(|since| since.elapsed() >= LAST_BLOCK_WAIT);
        if is_past_head || has_waited_enough {
            return false;
        }
        std::thread::sleep(delay);
        true
    };
    let on_step = |step_result: &StepResult| {
        last_height.set(Some(step_result.position.height));
        let since = caught_up_since.get().unwrap_or_else(Instant::now);
        caught_up_since.set(step_result.is_caught_up().then_some(since));
    };
    // Do not wait for the lock: the regular projector keeps running and may hold it.
    let options = ProjectorOptions {
        waits_for_lock: false,
        ..options.clone()
    };
    run(open_source, target, &options, &Arc::default(), wait, on_step)
}

/// Opens a session and, if configured, waits for the projector lock. Returns `None` if stopped while waiting.
fn open_candidate(
    target: &ConnectOptions,
    options: &ProjectorOptions,
    metrics: &Metrics,
    wait: &mut impl FnMut(Duration) -> bool,
) -> Result<Option<CandidateSession>, ProjectionError> {
    let candidate = CandidateSession::open(target, options.region.as_deref())?;
    while options.waits_for_lock && !candidate.try_lock()? {
        metrics.record_standby();
        metrics.set_watchdog(STEP_TIMEOUT);
        if !wait(LOCK_POLL_INTERVAL) {
            return Ok(None);
        }
    }
    Ok(Some(candidate))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::WalStatus;
    use journal::BlockReader;

    /// Standbys that advance a little with each poll.
    struct SlowStandbys(WalStatus);

    impl BlockSource for SlowStandbys {
        fn refresh(&mut self) -> Result<Height, ProjectionError> {
            unreachable!("no block is requested")
        }

        fn reader(&self) -> &dyn BlockReader {
            unreachable!("no block is requested")
        }

        fn newest_final_blocks(&mut self, _: Height) -> Result<Vec<Block>, ProjectionError> {
            unreachable!("no block is requested")
        }

        fn wal_status(&mut self) -> Result<Option<WalStatus>, ProjectionError> {
            self.0.replicated += 10 << 10;
            Ok(Some(self.0))
        }
    }

    #[test]
    fn batch_waits_until_the_standbys_have_the_previous_one() {
        let mut standbys = SlowStandbys(WalStatus {
            inserted: 1 << 20,
            flushed: 1 << 20,
            replicated: 0,
            checkpoints: 0,
        });
        let (mut throttle, metrics) = (WalThrottle::new(true), Metrics::default());
        let mut next_batch_rows = |standbys: &mut SlowStandbys| {
            wait_for_capacity(1_000_000, standbys, &mut throttle, &metrics).unwrap()
        };
        let rows = next_batch_rows(&mut standbys);
        assert!((8..1_000_000).contains(&rows), "{rows}");
        standbys.0.inserted += 64 << 10;
        standbys.0.flushed = standbys.0.inserted;
        let _ = next_batch_rows(&mut standbys);
        assert!(standbys.0.replicated >= standbys.0.inserted, "{:?}", standbys.0);
    }
}
