//! The leadership thread: promotes the node when it is elected and steps down when it loses leadership.

use crate::MemberExit;
use crate::clocks::{ClockMonitor, ClockRejection};
use crate::member::is_new_error;
use crate::region::Region;
use crate::region::permit::{self, PermitTask};
use crate::reporter::{Reporter, Takeover};
use crate::reports::ReportStore;
use election::{ElectionError, Elector, TermRevision};
use journal_postgres::{
    AbortHandle, PostgresError, PostgresJournal, PostgresOptions, SettingsWatch, writable_server,
};
use node::problems::DATABASE_REFUSES;
use node::{Node, NodeError};
use regions::{PERMIT_DURATION, Record, WriterAddress};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicI64, Ordering};
use std::time::{Duration, Instant};
use storage::KeyRing;

/// The source under which a failed takeover reports its problem.
pub(crate) const TAKEOVER: &str = "takeover";

/// How long the thread waits for a change of term before it checks its other conditions.
const TERM_WAIT_MAX: Duration = Duration::from_millis(50);
/// How often leadership is checked during a takeover. A check only reads the clock.
const POLL_INTERVAL: Duration = Duration::from_millis(5);
/// The delay after a failed attempt to take over the journal.
const RETRY_DELAY: Duration = Duration::from_millis(100);
/// How long a member retries the takeover before it resigns in favor of others, who may reach a server that
/// it cannot. This is longer than a PostgreSQL failover, which affects all members alike.
const TAKEOVER_TIMEOUT: Duration = Duration::from_secs(5);
/// The timeout for beginning a term. It is long because each abandoned attempt leaves a session waiting for a
/// standby.
const BEGIN_TERM_TIMEOUT: Duration = Duration::from_secs(15);
/// After this long without success, wait for every server's response before choosing one: the primary may be
/// the most distant. This applies only once some primary has responded, or a lost host would delay its successor.
const WAIT_FOR_ALL_SERVERS_AFTER: Duration = Duration::from_secs(2);
/// How long one attempt waits for a primary, in ms.
const PRIMARY_WAIT_MS: u32 = WAIT_FOR_ALL_SERVERS_AFTER.as_millis() as u32;
/// How long an append waits for the next primary before the writer steps down for a member that may reach one.
const RESUME_TIMEOUT: Duration = Duration::from_secs(5);
/// How long at a time a node that cannot write stays out of the election.
const ELECTION_BACKOFF: Duration = Duration::from_millis(500);
/// How long an append may continue during shutdown.
const SHUTDOWN_TIMEOUT: Duration = Duration::from_secs(5);

/// An append or takeover that lasts this long counts as stuck.
const STUCK_AFTER: Duration = Duration::from_millis(500);
/// How often to check for a stuck append or takeover.
const PRIMARY_CHECK_INTERVAL: Duration = Duration::from_millis(100);

/// How long a writer with a full disk or a lagging index waits before it steps down for a member that can
/// write. Under load the index lags occasionally, but not continuously and with no block committed.
const WRITE_STALL_TIMEOUT: Duration = Duration::from_secs(2);

/// How often a writer checks the durability settings, even when idle.
const SETTINGS_CHECK_INTERVAL: Duration = Duration::from_secs(5);

/// How often the writer's time is compared with the members' clocks.
const CLOCK_CHECK_INTERVAL: Duration = Duration::from_millis(100);
/// The timeout of one leadership confirmation.
const CONFIRM_TIMEOUT: Duration = Duration::from_secs(1);

/// The state of the leadership thread.
pub(crate) struct LeadershipTask {
    pub(crate) node: Node,
    pub(crate) elector: Arc<Elector>,
    pub(crate) postgres: PostgresOptions,
    pub(crate) keys: KeyRing,
    /// The process is shutting down, so nothing new is started.
    pub(crate) stopping: Arc<AtomicBool>,
    /// The node has answered all requests, so no append is in flight that could need aborting.
    pub(crate) requests_drained: Arc<AtomicBool>,
    /// The election revision under which this node writes; 0 until it does.
    pub(crate) writer_revision: Arc<AtomicI64>,
    /// The last takeover attempt failed because the primary's data is damaged.
    pub(crate) primary_damaged: Arc<AtomicBool>,
    pub(crate) clocks: Arc<ClockMonitor>,
    pub(crate) reports: Arc<ReportStore>,
    pub(crate) region: Option<Arc<Region>>,
    /// Where other regions reach this node.
    pub(crate) address: WriterAddress,
    /// The writer can never get another permit to respond.
    pub(crate) permit_has_ended: Arc<AtomicBool>,
    pub(crate) term_guard: Arc<dyn crate::TermGuard>,
}

/// Why the takeover of the journal failed.
enum TakeoverError {
    /// The next attempt may succeed.
    Retryable(Box<dyn std::error::Error>),
    /// The node cannot continue.
    Fatal(NodeError),
}

impl From<NodeError> for TakeoverError {
    fn from(error: NodeError) -> Self {
        match error.is_transient() {
            true => Self::Retryable(Box::new(error)),
            false => Self::Fatal(error),
        }
    }
}

impl LeadershipTask {
    /// Waits until this member is elected, takes over the journal, and monitors leadership until it is lost
    /// or `stopping` is set.
    pub(crate) fn run(&self) -> MemberExit {
        let mut last_error = String::new();
        let mut has_reached_primary = false;
        let mut current_election: Option<(TermRevision, Instant)> = None;
        let mut epoch = 0;
        while !self.is_stopping() {
            // Another member has begun a term.
            let newest_epoch = self.node.last_received_head().epoch;
            if std::mem::replace(&mut epoch, newest_epoch) != newest_epoch {
                self.report_database(None);
            }
            let Some(revision) = self.elector.term_now() else {
                self.primary_damaged.store(false, Ordering::Relaxed);
                if !self.node.can_write() || !self.region_may_elect() {
                    self.elector.suspend_campaign(ELECTION_BACKOFF);
                    std::thread::sleep(RETRY_DELAY);
                }
                self.elector.wait_for_term_change(None, TERM_WAIT_MAX);
                continue;
            };
            if !self.region_may_elect() {
                self.elector.resign_before_exit(CONFIRM_TIMEOUT);
                continue;
            }
            let attempt_started_at = Instant::now();
            let elected_at = match current_election {
                Some((known_revision, elected_at)) if known_revision == revision => elected_at,
                _ => attempt_started_at,
            };
            current_election = Some((revision, elected_at));
            if !self.clock_allows_term(revision, elected_at) || !self.can_write_or_resign() {
                continue;
            }
            let previous_head = self.node.last_received_head();
            let waits_for_all_servers =
                has_reached_primary && elected_at.elapsed() >= WAIT_FOR_ALL_SERVERS_AFTER;
            match self.take_over(revision, waits_for_all_servers) {
                Ok((abort, record)) => {
                    self.report_database(None);
                    let takeover = Takeover::capture(revision, &self.node, previous_head, attempt_started_at);
                    if !self.is_still_elected(revision) || !self.obtain_permit(revision, record) {
                        abort.abort();
                        return MemberExit::LostLeadership;
                    }
                    self.writer_revision.store(revision.0, Ordering::SeqCst);
                    tracing::info!(%revision, took_ms = attempt_started_at.elapsed().as_millis() as u64, "this node is the writer");
                    self.start_failover_report(takeover);
                    let settings = SettingsWatch::start(self.postgres.clone(), SETTINGS_CHECK_INTERVAL);
                    let _settings = settings.inspect_err(|error| {
                        tracing::warn!(%error, "cannot start the settings watch; settings are checked only on append");
                    });
                    return self.monitor_leadership(revision, &abort);
                }
                // The node stays a follower, and the next attempt begins a new term.
                Err(TakeoverError::Retryable(error)) => {
                    has_reached_primary = !matches!(
                        error.downcast_ref::<PostgresError>(),
                        Some(
                            PostgresError::NotPrimary { .. }
                                | PostgresError::Connect { .. }
                                | PostgresError::ConnectionLost { .. }
                        )
                    );
                    if error.is::<PostgresError>()
                        || error.is::<NodeError>()
                            && attempt_started_at.elapsed() < WAIT_FOR_ALL_SERVERS_AFTER
                    {
                        self.report_database(Some(error.to_string()));
                    }
                    // Log each distinct error once.
                    if is_new_error(&mut last_error, &*error) {
                        tracing::warn!(code = "MEM-0102", %error, "the journal cannot be taken over yet");
                    }
                    self.wait_or_resign(elected_at);
                }
                Err(TakeoverError::Fatal(error)) => return MemberExit::Fatal(error.into()),
            }
        }
        MemberExit::Stopped
    }

    fn report_database(&self, cause: Option<String>) {
        self.node.problems().set_for(&DATABASE_REFUSES, TAKEOVER, cause);
    }

    fn region_may_elect(&self) -> bool {
        self.region.as_ref().is_none_or(|region| region.may_elect())
    }

    /// Starts the thread that keeps the permit to respond, and waits for the first one. `record` is the one that
    /// allowed the term; without regions there is none, and no permit is needed.
    fn obtain_permit(&self, revision: TermRevision, record: Option<Record>) -> bool {
        let (Some(region), Some(record)) = (self.region.clone(), record) else {
            return true;
        };
        let task = PermitTask {
            region,
            node: self.node.clone(),
            postgres: self.postgres.clone(),
            address: self.address.clone(),
            record,
            stopping: self.stopping.clone(),
            requests_drained: self.requests_drained.clone(),
            has_ended: self.permit_has_ended.clone(),
        };
        let (builder, started) = (
            std::thread::Builder::new().name("permit".to_owned()),
            Instant::now(),
        );
        if builder.spawn(move || task.run()).is_err() {
            return false;
        }
        while !self.has_permit() {
            let has_ended = self.permit_has_ended.load(Ordering::Relaxed);
            if has_ended || started.elapsed() > PERMIT_DURATION || !self.is_leader_at(revision) {
                return false;
            }
            std::thread::sleep(POLL_INTERVAL);
        }
        true
    }

    fn has_permit(&self) -> bool {
        self.node.release_gate().is_none_or(node::ReleaseGate::has_permit)
    }

    /// Reads the regions' record, and checks that it allows a term on this journal.
    fn check_region(
        &self,
        journal: &mut PostgresJournal,
    ) -> Result<Option<Record>, Box<dyn std::error::Error>> {
        let Some(region) = &self.region else {
            return Ok(None);
        };
        let mut record = permit::read_record(region)?.for_shard(region.shard);
        record.check_shard(region.shard)?;
        self.node.writer_gate().set_generation(record.generation);
        record.primary = journal.server().map(|server| server.address().to_owned());
        record.check_candidate(&region.options.own, journal.postgres_reader().visible_height()?.0)?;
        journal.skip_epochs_through(record.epoch);
        Ok(Some(record))
    }

    /// Waits before the next attempt, or resigns if the takeover has been failing for too long.
    fn wait_or_resign(&self, elected_at: Instant) {
        if elected_at.elapsed() < TAKEOVER_TIMEOUT {
            return std::thread::sleep(RETRY_DELAY);
        }
        tracing::warn!(
            code = "MEM-0115",
            "no term could be begun for {} s; resigning so that another member can try",
            TAKEOVER_TIMEOUT.as_secs()
        );
        self.elector.resign_before_exit(CONFIRM_TIMEOUT);
    }

    /// Starts the failover report on a background thread.
    fn start_failover_report(&self, takeover: Takeover) {
        let reporter = Reporter {
            node: self.node.clone(),
            elector: self.elector.clone(),
            clocks: self.clocks.clone(),
            reports: self.reports.clone(),
            postgres: self.postgres.clone(),
            stopping: self.stopping.clone(),
        };
        let builder = std::thread::Builder::new().name("report".to_owned());
        if let Err(error) = builder.spawn(move || reporter.run(&takeover)) {
            tracing::error!(code = "MEM-0110", %error, "cannot start the failover report");
        }
    }

    /// Whether this node's clock allows it to begin a term. Resigns if not, or if that stays unknown for too
    /// long.
    fn clock_allows_term(&self, revision: TermRevision, elected_at: Instant) -> bool {
        let result = self
            .clocks
            .check_before_term(|| self.is_leader_at(revision) && !self.is_stopping());
        match result {
            Ok(()) => true,
            Err(ClockRejection::Ahead) => {
                self.elector.resign_before_exit(CONFIRM_TIMEOUT);
                false
            }
            Err(ClockRejection::Unknown) => {
                tracing::warn!(
                    code = "MEM-0109",
                    "no other clock can be read to check this node's clock against; retrying"
                );
                self.wait_or_resign(elected_at);
                false
            }
        }
    }

    /// Whether the local disk and index allow this node to write. Resigns if not.
    fn can_write_or_resign(&self) -> bool {
        let can_write = self.node.can_write();
        if !can_write {
            tracing::warn!(
                code = "MEM-0116",
                "this node's disk is full or its index is behind; resigning so that another member can write"
            );
            self.elector.resign_before_exit(CONFIRM_TIMEOUT);
        }
        can_write
    }

    /// Opens the journal and promotes the node. Aborts as soon as leadership is lost.
    fn take_over(
        &self,
        revision: TermRevision,
        waits_for_all_servers: bool,
    ) -> Result<(AbortHandle, Option<Record>), TakeoverError> {
        let (abort, attempt_finished) = (AbortHandle::default(), Arc::new(AtomicBool::new(false)));
        let record = std::thread::scope(|scope| {
            scope.spawn(|| {
                while !attempt_finished.load(Ordering::Relaxed) {
                    let is_stuck = abort
                        .begin_term_elapsed()
                        .is_some_and(|time| time >= BEGIN_TERM_TIMEOUT);
                    if abort
                        .begin_term_elapsed()
                        .is_some_and(|time| time >= WAIT_FOR_ALL_SERVERS_AFTER)
                    {
                        self.report_database(Some(
                            "PostgreSQL does not complete a commit; it may have lost its standbys".to_owned(),
                        ));
                    }
                    if is_stuck || !self.is_leader_at(revision) || self.is_stopping() {
                        abort.abort();
                    }
                    std::thread::sleep(POLL_INTERVAL);
                }
            });
            let promoted = self.open_and_promote(waits_for_all_servers, &abort, &attempt_finished);
            attempt_finished.store(true, Ordering::Relaxed);
            self.primary_damaged
                .store(abort.has_seen_damage(), Ordering::Relaxed);
            promoted
        })?;
        Ok((abort, record))
    }

    fn open_and_promote(
        &self,
        waits_for_all_servers: bool,
        abort: &AbortHandle,
        attempt_finished: &Arc<AtomicBool>,
    ) -> Result<Option<Record>, TakeoverError> {
        let mut options = self.postgres.clone();
        options.connect.hears_all_out = waits_for_all_servers;
        options.connect.primary_within_ms = PRIMARY_WAIT_MS;
        let opened = PostgresJournal::open_abortable(options, self.keys.clone(), abort.clone());
        let mut journal = opened.map_err(|error| TakeoverError::Retryable(Box::new(error)))?;
        let record = self
            .check_region(&mut journal)
            .map_err(TakeoverError::Retryable)?;
        // A deposed primary that does not know it yet accepts the claim, and then waits forever for a
        // standby.
        let abort_handle = abort.clone();
        self.spawn_primary_watch(abort, attempt_finished, move || abort_handle.begin_term_elapsed())?;
        self.term_guard
            .prepare(&self.node, &mut journal, record.as_ref())
            .map_err(TakeoverError::Retryable)?;
        // With regions, a term's permit names the primary, so another primary needs another term.
        if self.region.is_none() {
            journal.resume_appends_within(RESUME_TIMEOUT);
        }
        self.node.promote(Box::new(journal))?;
        let node = self.node.clone();
        self.spawn_primary_watch(abort, &self.requests_drained, move || node.append_in_flight_for())?;
        Ok(record)
    }

    /// Until `should_stop` is set, interrupts an operation that runs too long on a server that is no longer the
    /// primary, because a frozen server never closes its connections. `operation_elapsed` gives the age of
    /// the operation in flight. The watch runs on its own thread, since querying frozen servers is slow.
    fn spawn_primary_watch(
        &self,
        abort: &AbortHandle,
        should_stop: &Arc<AtomicBool>,
        operation_elapsed: impl Fn() -> Option<Duration> + Send + 'static,
    ) -> Result<(), NodeError> {
        let (abort, should_stop, mut connect_options) =
            (abort.clone(), should_stop.clone(), self.postgres.connect.clone());
        // Poll the standbys while the lost server is silent, to see a promotion at once.
        connect_options.primary_within_ms = PRIMARY_WAIT_MS;
        let watch = move || {
            let mut has_reached_primary = false;
            while !should_stop.load(Ordering::Relaxed) {
                std::thread::sleep(PRIMARY_CHECK_INTERVAL);
                let Some(elapsed) =
                    operation_elapsed().filter(|elapsed| *elapsed >= STUCK_AFTER && abort.has_server())
                else {
                    continue;
                };
                connect_options.hears_all_out = has_reached_primary && elapsed >= WAIT_FOR_ALL_SERVERS_AFTER;
                let found = writable_server(&connect_options);
                has_reached_primary = found.is_ok();
                match found {
                    Ok(_) if should_stop.load(Ordering::Relaxed) => {}
                    Ok(current_primary) => {
                        if let Some(server) = abort.interrupt_if_replaced_by(&current_primary) {
                            tracing::warn!(
                                code = "MEM-0104",
                                server = server.name,
                                other = current_primary.name,
                                "an operation is stuck on a server that is no longer the primary; aborting it"
                            );
                        }
                    }
                    Err(error) => {
                        tracing::debug!(%error, "an operation is stuck and no primary can be found")
                    }
                }
            }
        };
        let builder = std::thread::Builder::new().name("primary".to_owned());
        builder.spawn(watch).map(drop).map_err(NodeError::Thread)
    }

    /// Confirms with an etcd majority that this node still holds the key; no request is served before that.
    /// Otherwise terms could begin in the journal in a different order than in etcd, and a node that had
    /// unknowingly lost its key would write after one elected later.
    fn is_still_elected(&self, revision: TermRevision) -> bool {
        while self.is_leader_at(revision) && !self.is_stopping() {
            match self.elector.confirm_leadership_within(CONFIRM_TIMEOUT) {
                Ok(confirmed) => return confirmed == revision,
                Err(ElectionError::Unreachable { .. }) => std::thread::sleep(RETRY_DELAY),
                Err(_) => return false,
            }
        }
        false
    }

    /// Monitors leadership until the node has answered all requests. Ending when shutdown starts would let a
    /// stuck append block it forever.
    fn monitor_leadership(&self, revision: TermRevision, abort: &AbortHandle) -> MemberExit {
        let mut checked_at = Instant::now();
        let mut stopping_since = None;
        let mut stall = WriteStall::default();
        while !self.requests_drained.load(Ordering::Relaxed) {
            if self.is_stopping()
                && stopping_since.get_or_insert_with(Instant::now).elapsed() > SHUTDOWN_TIMEOUT
            {
                abort.abort();
            }
            if checked_at.elapsed() > CLOCK_CHECK_INTERVAL {
                checked_at = Instant::now();
                if let Some(resumption) = abort.take_resumption() {
                    self.start_failover_report(Takeover::from_resumption(revision, &self.node, &resumption));
                }
                let has_lost_permit = !self.has_permit() && !self.is_stopping();
                if has_lost_permit {
                    tracing::warn!(code = "REG-0108", "the permit to write has ended; stepping down");
                }
                if has_lost_permit
                    || self.clocks.ahead_of_majority().is_some()
                    || self.should_step_down_for_stall(&mut stall, checked_at)
                {
                    abort.abort();
                    self.elector.resign_before_exit(CONFIRM_TIMEOUT);
                    return MemberExit::LostLeadership;
                }
            }
            if !self.is_leader_at(revision) {
                // Abort any append in flight. The next writer settles its outcome.
                abort.abort();
                return if self.is_stopping() {
                    MemberExit::Stopped
                } else {
                    MemberExit::LostLeadership
                };
            }
            self.elector.wait_for_term_change(Some(revision), TERM_WAIT_MAX);
        }
        MemberExit::Stopped
    }

    /// Whether to step down because this node has long been unable to write while another member can. Logs
    /// the decision.
    fn should_step_down_for_stall(&self, stall: &mut WriteStall, now: Instant) -> bool {
        let is_stalled = stall.is_too_long(self.node.can_write(), self.node.last_append_at(), now);
        let should_step_down = is_stalled && !self.is_stopping() && self.clocks.is_any_peer_writable();
        if should_step_down {
            tracing::warn!(
                code = "MEM-0117",
                "this node's disk is full or its index cannot keep up; stepping down for another member"
            );
        }
        should_step_down
    }

    fn is_leader_at(&self, revision: TermRevision) -> bool {
        self.elector.term_now() == Some(revision)
    }

    fn is_stopping(&self) -> bool {
        self.stopping.load(Ordering::Relaxed)
    }
}

/// Tracks how long a local problem has kept the writer from writing. Pure.
#[derive(Default)]
struct WriteStall {
    stalled_since: Option<Instant>,
}

impl WriteStall {
    /// Whether the stall has lasted long enough, with no block committed in between.
    fn is_too_long(&mut self, can_write: bool, last_block_at: Option<Instant>, now: Instant) -> bool {
        if can_write {
            self.stalled_since = None;
            return false;
        }
        let stalled_since = self.stalled_since.get_or_insert(now);
        *stalled_since = (*stalled_since).max(last_block_at.unwrap_or(*stalled_since));
        now.saturating_duration_since(*stalled_since) >= WRITE_STALL_TIMEOUT
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn stall_counts_after_two_seconds_without_recovery_or_a_block() {
        let (mut stall, start) = (WriteStall::default(), Instant::now());
        let at = |ms| start + Duration::from_millis(ms);
        let mut is_too_long =
            |can_write, block: Option<u64>, ms| stall.is_too_long(can_write, block.map(at), at(ms));
        assert!(!is_too_long(false, None, 0));
        assert!(!is_too_long(false, None, 1_900));
        assert!(!is_too_long(true, None, 1_950), "a recovery resets the timer");
        assert!(!is_too_long(false, None, 2_000));
        assert!(
            !is_too_long(false, Some(3_500), 4_000),
            "a block resets the timer"
        );
        assert!(!is_too_long(false, Some(3_500), 5_400));
        assert!(is_too_long(false, Some(3_500), 5_500));
    }
}
