//! The sentinel: detects a dead PostgreSQL primary long before Patroni's lease expires, and ends that
//! primary's term.
//!
//! The sentinel probes the primary and shares its observations with the other nodes. It takes only four
//! actions on Patroni and PostgreSQL: it wakes Patroni when this host's primary has exited, deletes Patroni's
//! leader key in one transaction, stops a local PostgreSQL that accepts no sessions, and requests a
//! switchover when the primary responds but accepts no blocks. It never promotes a server (Patroni does) and
//! never revokes Patroni's lease (Patroni's member key is attached to it too). Failures that Patroni handles
//! on its own must not depend on the sentinel.

mod anti_affinity;
mod decide;
mod etcd_state;
mod options;
mod postmaster;
mod probe;
mod servers;
mod streak;
mod unfit;

pub use decide::{ClusterSnapshot, Decision, InactionReason, PeerReport, decide};
pub use options::SentinelOptions;
pub use postmaster::serve_postmaster_socket;
pub use servers::{ServerStatus, list_servers};
pub use streak::{FailureKind, ProbeResult, Streak, StreakTracker, Term};
pub use unfit::{UnfitReason, choose_successor};

use crate::{SentinelError, ServerName};
use anti_affinity::AntiAffinity;
use connect::postgres;
use etcd::proto::{KeyValue, RequestOp, TxnRequest};
use etcd::{
    Client, LeaseId, compare_absent, compare_modified, compare_value, delete, key_range, prefix_range, put,
};
use etcd_state::{Addresses, EtcdRead, Observation, SentinelPaths};
use rustix::process::Pid;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex};
use std::thread::JoinHandle;
use std::time::{Duration, Instant};
use tokio::sync::watch;
use tokio::time::timeout;
use unfit::UnfitTracker;

/// The TTL of a node's published observation, in seconds; longer than etcd's minimum lease.
const OBSERVATION_TTL_S: u32 = 3;
/// How long a lease is reused before a new one is granted, so that no observation is attached to a lease
/// about to expire.
const LEASE_REUSE_PERIOD: Duration = Duration::from_secs(1);
/// How often to check whether the local PostgreSQL is running. A check reads two small files.
const POSTMASTER_POLL_INTERVAL: Duration = Duration::from_millis(25);
/// The cooldown after a key removal or a switchover request, during which neither happens again, in seconds.
const COOLDOWN_S: u32 = 30;

/// What this node knows about journal appends, in addition to the sentinel's own probes.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct AppendStatus {
    /// When the last append was acknowledged, as far as this node knows. A follower may report when it last
    /// received a new block.
    pub last_acknowledged_at: Option<Instant>,
    /// Why the primary accepts no blocks although it responds. Only the writer knows this.
    pub unfit_reason: Option<UnfitReason>,
}

impl From<Option<Instant>> for AppendStatus {
    fn from(last_acknowledged_at: Option<Instant>) -> Self {
        Self {
            last_acknowledged_at,
            unfit_reason: None,
        }
    }
}

/// The sentinel's action counters and current observations.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct WatchReport {
    /// How often this node removed the leader key.
    pub keys_removed: u64,
    /// How often this node stopped its PostgreSQL.
    pub servers_stopped: u64,
    /// How often this node requested a switchover because the primary accepted no blocks.
    pub switchovers: u64,
    /// How often this node moved etcd's leadership off the primary's host.
    pub etcd_leader_moves: u64,
    /// The primary's current failure, if any, and how long it has lasted.
    pub current_failure: Option<(FailureKind, Duration)>,
    /// How long the primary has refused new sessions from this node, regardless of other signs of life.
    pub refused_for: Option<Duration>,
    /// Why the sentinel is not acting; `None` before the first round and after an action.
    pub inaction_reason: Option<InactionReason>,
    /// Why etcd could not be read in the last round.
    pub last_error: Option<String>,
}

/// A running sentinel. Dropping it stops the sentinel.
#[derive(Debug)]
pub struct Sentinel {
    stop_sender: watch::Sender<bool>,
    thread: Option<JoinHandle<()>>,
    report: Arc<Mutex<WatchReport>>,
}

impl Sentinel {
    /// Starts the sentinel on a dedicated thread with its own runtime, so that a busy server cannot delay it.
    /// `append_status` returns what this node knows about journal appends.
    ///
    /// # Errors
    /// Fails if an option is invalid or the thread cannot be started.
    pub fn start<A: Into<AppendStatus>>(
        options: SentinelOptions,
        append_status: impl Fn() -> A + Send + 'static,
    ) -> Result<Self, SentinelError> {
        options.check()?;
        let system_error = |action| move |source| SentinelError::System { action, source };
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
        let runtime = runtime.map_err(system_error("start an event loop"))?;
        let report = Arc::new(Mutex::new(WatchReport::default()));
        let mut watcher = {
            let _entered = runtime.enter();
            Watcher::new(options, Box::new(move || append_status().into()), report.clone())?
        };
        let (stop_sender, mut stop_receiver) = watch::channel(false);
        let thread = std::thread::Builder::new()
            .name("sentinel".into())
            .spawn(move || {
                runtime.block_on(async move {
                    tokio::select! {
                        never = watcher.run() => match never {},
                        _ = stop_receiver.changed() => {}
                    }
                });
            });
        Ok(Self {
            stop_sender,
            thread: Some(thread.map_err(system_error("start a thread"))?),
            report,
        })
    }

    /// Returns the current counters and observations.
    ///
    /// # Panics
    /// If the sentinel's thread has panicked.
    #[must_use]
    pub fn report(&self) -> WatchReport {
        self.report
            .lock()
            .expect("the sentinel thread has not panicked")
            .clone()
    }
}

impl Drop for Sentinel {
    fn drop(&mut self) {
        let _ = self.stop_sender.send(true);
        if let Some(thread) = self.thread.take() {
            let _ = thread.join();
        }
    }
}

struct Watcher {
    options: SentinelOptions,
    append_status: Box<dyn Fn() -> AppendStatus + Send>,
    report: Arc<Mutex<WatchReport>>,
    etcd: Client,
    paths: SentinelPaths,
    streak_tracker: StreakTracker,
    /// When the primary started refusing new sessions.
    refused_since: Option<Instant>,
    etcd_read: Option<EtcdRead>,
    /// When the last read of the other nodes' observations started.
    observations_read_at: Option<Instant>,
    /// For each node, the revision of its published observation and what the observation proves.
    peer_reports: BTreeMap<ServerName, (i64, PeerReport)>,
    lease: Option<(LeaseId, Instant)>,
    has_published: bool,
    last_veto_at: Option<Instant>,
    anti_affinity: AntiAffinity,
    unfit_tracker: UnfitTracker,
    /// The local postmaster's pid at the last check.
    postmaster: Option<Pid>,
}

impl Watcher {
    fn new(
        options: SentinelOptions,
        append_status: Box<dyn Fn() -> AppendStatus + Send>,
        report: Arc<Mutex<WatchReport>>,
    ) -> Result<Self, SentinelError> {
        Ok(Self {
            etcd: Client::with_tls(&options.etcd, options.etcd_timeout(), &options.tls)?,
            paths: SentinelPaths::new(&options.scope),
            streak_tracker: StreakTracker::default(),
            refused_since: None,
            etcd_read: None,
            observations_read_at: None,
            peer_reports: BTreeMap::new(),
            lease: None,
            has_published: false,
            last_veto_at: None,
            anti_affinity: AntiAffinity::default(),
            unfit_tracker: UnfitTracker::default(),
            postmaster: None,
            options,
            append_status,
            report,
        })
    }

    async fn run(&mut self) -> std::convert::Infallible {
        loop {
            let started = Instant::now();
            let result = self.run_round().await;
            let round_error = result.err().map(|error| error.to_string());
            self.update_report(round_error);
            self.sleep_until_next_round(self.options.probe_interval().saturating_sub(started.elapsed()))
                .await;
        }
    }

    /// Sleeps until the next round is due or the local PostgreSQL has exited.
    async fn sleep_until_next_round(&mut self, duration: Duration) {
        let started = Instant::now();
        while started.elapsed() < duration {
            tokio::time::sleep(POSTMASTER_POLL_INTERVAL.min(duration.saturating_sub(started.elapsed())))
                .await;
            let Ok(current_pid) = postmaster::pid(&self.options).await else {
                continue;
            };
            let previous_pid = std::mem::replace(&mut self.postmaster, current_pid);
            if previous_pid.is_none() || previous_pid == current_pid {
                continue;
            }
            if let Err(error) = self.wake_patroni().await {
                tracing::debug!(%error, "the local PostgreSQL has exited, but waking Patroni failed");
            }
            return;
        }
    }

    /// Wakes Patroni so that it notices that this host's primary has exited.
    async fn wake_patroni(&self) -> Result<(), SentinelError> {
        let Some(etcd_read) = &self.etcd_read else {
            return Ok(());
        };
        let term = etcd_read.snapshot.term.as_ref();
        let is_local_leader = term.is_some_and(|term| term.leader == self.options.name);
        let (Some(config), true, false) = (
            &etcd_read.config,
            is_local_leader,
            etcd_read.snapshot.is_sentinel_off,
        ) else {
            return Ok(());
        };
        let request = TxnRequest {
            compare: vec![compare_modified(&self.paths.patroni.config, config.mod_revision)],
            success: vec![self.wake_operation(config)],
        };
        self.etcd.txn("wake Patroni", request).await?;
        Ok(())
    }

    /// An operation that wakes Patroni, which otherwise polls once a second. Any change to its configuration
    /// does that, even toggling a trailing newline.
    fn wake_operation(&self, config: &KeyValue) -> RequestOp {
        let value = match config.value.strip_suffix(b"\n") {
            Some(without_newline) => without_newline.to_vec(),
            None => [&config.value[..], b"\n"].concat(),
        };
        put(&self.paths.patroni.config, value, None)
    }

    fn update_report(&self, error: Option<String>) {
        let mut report = self.report.lock().expect("the lock is not poisoned");
        if error.is_some() && report.last_error.is_none() {
            tracing::warn!(trouble = error, "the sentinel's monitoring round failed");
        }
        report.last_error = error;
        report.refused_for = self.refused_since.map(|since| since.elapsed());
        report.current_failure = self
            .streak_tracker
            .streak()
            .map(|streak| (streak.condition, streak.duration()));
    }

    /// Probes the leader from the last etcd read, publishes the result, and then reads the other nodes'
    /// observations. In this order the term is always known before the probe, and the observations are as
    /// fresh as possible.
    async fn run_round(&mut self) -> Result<(), SentinelError> {
        match self.probe_primary().await {
            Some(probe_result) => {
                self.refused_since =
                    (!probe_result.responded).then(|| self.refused_since.unwrap_or(probe_result.started_at));
                self.streak_tracker
                    .record(probe_result, self.options.max_probe_gap());
            }
            None => (self.streak_tracker, self.refused_since) = (StreakTracker::default(), None),
        }
        self.publish_observation().await?;
        if self.is_quiet().await? {
            return Ok(());
        }
        let etcd_read = self.read_etcd().await?;
        let previous_read_at = self.observations_read_at.replace(etcd_read.started_at);
        self.update_peer_reports(&etcd_read, previous_read_at);
        self.etcd_read = Some(etcd_read);
        self.act().await?;
        self.replace_unfit_primary().await?;
        self.move_etcd_leader_away().await;
        Ok(())
    }

    /// Whether the rest of a round can be skipped: the primary is healthy, Patroni's keys were read recently, and
    /// no node reports a failure. The last condition is checked in every round, so that a veto is never late.
    async fn is_quiet(&mut self) -> Result<bool, SentinelError> {
        let Some(etcd_read) = &self.etcd_read else {
            return Ok(false);
        };
        let is_healthy = etcd_read.snapshot.term.is_some()
            && etcd_read.observations.is_empty()
            && self.refused_since.is_none()
            && (self.append_status)().unfit_reason.is_none();
        if !is_healthy || etcd_read.started_at.elapsed() >= self.options.window() {
            return Ok(false);
        }
        let (started, keys) = (Instant::now(), prefix_range(&self.paths.prefix));
        let is_quiet = self
            .etcd
            .range("read the sentinel's keys", &keys)
            .await?
            .kvs
            .is_empty();
        if is_quiet {
            self.observations_read_at = Some(started);
        }
        Ok(is_quiet)
    }

    /// Moves etcd's leader off this host if the primary is here and healthy.
    async fn move_etcd_leader_away(&mut self) {
        let Some(member) = &self.options.local_etcd else {
            return;
        };
        let snapshot = self.etcd_read.as_ref().map(|etcd_read| &etcd_read.snapshot);
        let is_healthy_primary_here = snapshot.is_some_and(|snapshot| {
            let is_local_leader = snapshot
                .term
                .as_ref()
                .is_some_and(|term| term.leader == self.options.name);
            is_local_leader && !snapshot.is_sentinel_off && self.streak_tracker.streak().is_none()
        });
        if !self.anti_affinity.is_due(is_healthy_primary_here, Instant::now()) {
            return;
        }
        match self.etcd.move_leader_from(member).await {
            Ok(true) => {
                tracing::info!("etcd's leadership was moved off the primary's host");
                self.report
                    .lock()
                    .expect("the lock is not poisoned")
                    .etcd_leader_moves += 1;
            }
            Ok(false) => {}
            Err(error) => tracing::debug!(%error, "cannot tell whether etcd's leader is on this host"),
        }
    }

    async fn probe_primary(&self) -> Option<ProbeResult> {
        let etcd_read = self.etcd_read.as_ref()?;
        let term = etcd_read.snapshot.term.clone()?;
        let member = etcd_read.members.get(&term.leader)?;
        let probe_timeout = self.options.probe_timeout();
        let started = Instant::now();
        let mut probe = std::pin::pin!(postgres::answers(&member.postgres, probe_timeout));
        let ask_patroni = || probe::reports_primary(&member.patroni, probe_timeout, &self.options.tls);
        // Patroni's view matters only if PostgreSQL does not respond, which a healthy one does at once.
        let head_start = match self.refused_since {
            None => probe_timeout / 8,
            Some(_) => Duration::ZERO,
        };
        let (responded, reported_as_primary) = match timeout(head_start, &mut probe).await {
            Ok(true) => (true, true),
            Ok(false) => (false, ask_patroni().await),
            Err(_) => tokio::join!(probe, ask_patroni()),
        };
        Some(ProbeResult {
            term,
            started_at: started,
            ended_at: Instant::now(),
            responded,
            reported_as_primary,
            last_acknowledged_at: (self.append_status)().last_acknowledged_at,
        })
    }

    async fn read_etcd(&self) -> Result<EtcdRead, SentinelError> {
        let started = Instant::now();
        let patroni_keys = self
            .etcd
            .range("read Patroni's keys", &prefix_range(&self.paths.patroni.prefix))
            .await?;
        let sentinel_keys = self
            .etcd
            .range("read the sentinel's keys", &prefix_range(&self.paths.prefix))
            .await?;
        let mut etcd_read = EtcdRead::new(&self.paths, started, patroni_keys, sentinel_keys)?;
        if self.options.local_postgres.is_none() {
            etcd_read.members.values_mut().for_each(Addresses::bypass_relay);
        }
        // Keep probing a known member even after its member key has disappeared.
        if let Some(previous_read) = &self.etcd_read {
            for (name, member) in &previous_read.members {
                etcd_read
                    .members
                    .entry(name.clone())
                    .or_insert_with(|| member.clone());
            }
        }
        Ok(etcd_read)
    }

    /// Converts the other nodes' observations to the local clock. Each streak gets the latest possible start
    /// (now, minus its reported duration) and the earliest possible end (the start of the previous read, which
    /// did not contain it yet). A failure can therefore appear shorter than it was, but never longer.
    fn update_peer_reports(&mut self, etcd_read: &EtcdRead, previous_read_at: Option<Instant>) {
        let now = Instant::now();
        let Some(previous_read_at) = previous_read_at else {
            return;
        };
        self.peer_reports
            .retain(|name, _| etcd_read.observations.contains_key(name));
        for (name, (revision, observation)) in &etcd_read.observations {
            if self
                .peer_reports
                .get(name)
                .is_some_and(|(known_revision, _)| known_revision == revision)
            {
                continue;
            }
            let since = now
                .checked_sub(Duration::from_millis(observation.for_ms))
                .unwrap_or(now);
            let streak = Streak {
                term: observation.term(),
                condition: observation.condition,
                since,
                until: previous_read_at.max(since),
                // Observations carry no probe count; only this node's own count is checked.
                probe_count: 0,
            };
            self.peer_reports
                .insert(name.clone(), (*revision, PeerReport { streak }));
        }
        let max_age = self.options.window() + self.options.max_probe_gap();
        self.peer_reports
            .retain(|_, (_, peer)| now.saturating_duration_since(peer.streak.until) < max_age);
    }

    /// Publishes this node's observation, withdraws it when the failure is over, and vetoes observations that
    /// it knows to be wrong.
    async fn publish_observation(&mut self) -> Result<(), SentinelError> {
        let path = self.paths.observation(&self.options.name);
        let streak = self
            .streak_tracker
            .streak()
            .filter(|streak| streak.duration() >= self.options.publish_after());
        match streak.map(Observation::from_streak) {
            Some(observation) => {
                let value = serde_json::to_vec(&observation).expect("strings and numbers always serialize");
                self.has_published = true;
                let lease = self.observation_lease().await?;
                self.apply_operations("publish an observation", vec![put(&path, value, Some(lease))])
                    .await?;
            }
            None if self.has_published => {
                self.apply_operations("withdraw an observation", vec![delete(&path)])
                    .await?;
                self.has_published = false;
            }
            None => {}
        }
        let is_veto_due = self
            .last_veto_at
            .is_none_or(|at| at.elapsed() >= LEASE_REUSE_PERIOD);
        if is_veto_due && self.can_refute_peers() {
            let lease = self.observation_lease().await?;
            let veto = put(
                &self.paths.veto,
                self.options.name.to_string().into(),
                Some(lease),
            );
            self.apply_operations("veto", vec![veto]).await?;
            self.last_veto_at = Some(Instant::now());
        }
        Ok(())
    }

    /// Whether an append was acknowledged while another node considered the primary dead. Only an append
    /// acknowledged after the peer's failure streak began counts: a primary that has just crashed also has a
    /// recent append.
    fn can_refute_peers(&self) -> bool {
        let Some(acknowledged_at) = (self.append_status)().last_acknowledged_at else {
            return false;
        };
        let mut others = self
            .peer_reports
            .iter()
            .filter(|(name, _)| **name != self.options.name);
        acknowledged_at.elapsed() < self.options.window()
            && others.any(|(_, (_, peer))| acknowledged_at >= peer.streak.since)
    }

    async fn apply_operations(
        &self,
        action: &'static str,
        operations: Vec<RequestOp>,
    ) -> Result<(), SentinelError> {
        let request = TxnRequest {
            compare: Vec::new(),
            success: operations,
        };
        self.etcd.txn(action, request).await?;
        Ok(())
    }

    async fn observation_lease(&mut self) -> Result<LeaseId, SentinelError> {
        if let Some((lease, granted_at)) = self.lease
            && granted_at.elapsed() < LEASE_REUSE_PERIOD
        {
            return Ok(lease);
        }
        let granted_at = Instant::now();
        let (lease, _) = self.etcd.grant(OBSERVATION_TTL_S).await?;
        self.lease = Some((lease, granted_at));
        Ok(lease)
    }

    fn decide(&self, etcd_read: &EtcdRead, voters: Option<&BTreeSet<ServerName>>) -> Decision {
        let others: BTreeMap<_, _> = self
            .peer_reports
            .iter()
            .map(|(name, (_, peer))| (name.clone(), peer.clone()))
            .collect();
        let SentinelOptions { name, nodes, .. } = &self.options;
        decide(
            name,
            nodes,
            self.streak_tracker.streak(),
            &others,
            &etcd_read.snapshot,
            voters,
            self.options.window(),
        )
    }

    async fn act(&mut self) -> Result<(), SentinelError> {
        let Some(etcd_read) = &self.etcd_read else {
            return Ok(());
        };
        let mut decision = self.decide(etcd_read, None);
        if decision == Decision::CheckVoters {
            let voters = self.running_voters(etcd_read, &etcd_read.snapshot).await;
            decision = self.decide(etcd_read, Some(&voters));
        }
        let why = match decision {
            Decision::NoAction(why) => Some(why),
            _ => None,
        };
        self.record_inaction(why);
        match decision {
            Decision::RemoveKey => {
                let removed = self.remove_leader_key(etcd_read).await?;
                self.streak_tracker = StreakTracker::default();
                self.report.lock().expect("the lock is not poisoned").keys_removed += u64::from(removed);
            }
            Decision::StopPostgres => self.stop_postgres().await?,
            Decision::NoAction(_) | Decision::CheckVoters => {}
        }
        Ok(())
    }

    /// Records why no action is taken, and logs it when it changes, so that an outage investigation shows
    /// what the sentinel waited for.
    fn record_inaction(&self, why: Option<InactionReason>) {
        let mut report = self.report.lock().expect("the lock is not poisoned");
        if why != report.inaction_reason
            && let Some(why) = why.filter(|why| *why != InactionReason::NoConfirmedFailure)
        {
            tracing::info!(why = %why.log_label(), "the primary is failing, but the sentinel is not acting yet");
        }
        report.inaction_reason = why;
    }

    async fn running_voters(&self, etcd_read: &EtcdRead, snapshot: &ClusterSnapshot) -> BTreeSet<ServerName> {
        let mut running = BTreeSet::new();
        let probe_timeout = self.options.probe_timeout();
        let electorate = snapshot.electorate.iter();
        for name in electorate.flat_map(|it| &it.voters) {
            if let Some(member) = etcd_read.members.get(name)
                && probe::reports_standby(&member.patroni, probe_timeout, &self.options.tls).await
            {
                running.insert(name.clone());
            }
        }
        running
    }

    async fn remove_leader_key(&self, etcd_read: &EtcdRead) -> Result<bool, SentinelError> {
        let leader = &self.paths.patroni.leader;
        let removed = self
            .apply_with_cooldown("remove Patroni's leader key", etcd_read, vec![delete(leader)])
            .await?;
        if removed {
            let term = etcd_read.snapshot.term.as_ref();
            let leader = term.map(|term| &term.leader);
            tracing::warn!(?leader, "the primary is dead: its key in etcd was removed");
        }
        Ok(removed)
    }

    /// Requests a switchover from a primary with a full disk, damaged data or no connected standby. Such a
    /// primary still responds, so Patroni leaves it alone, but a standby may do better.
    async fn replace_unfit_primary(&mut self) -> Result<(), SentinelError> {
        let Some(etcd_read) = &self.etcd_read else {
            return Ok(());
        };
        let unfit = match (self.append_status)().unfit_reason {
            None if self.has_no_streaming_standby(etcd_read).await => Some(UnfitReason::NoStreamingStandby),
            unfit => unfit,
        };
        let term = etcd_read.snapshot.term.as_ref();
        let unfit_for = self.unfit_tracker.record(term, unfit.is_some(), Instant::now());
        let (Some(term), Some(why), Some(unfit_for)) = (term, unfit, unfit_for) else {
            return Ok(());
        };
        if unfit_for < self.options.window() * why.required_windows() {
            return Ok(());
        }
        let mut snapshot = etcd_read.snapshot.clone();
        let mut switchover = serde_json::json!({ "leader": term.leader });
        if why == UnfitReason::NoStreamingStandby {
            // The primary has removed all voters. Patroni promotes a non-voter only if the request names no
            // leader; the fence then ensures that no other server is ahead.
            snapshot.electorate = snapshot
                .electorate
                .map(|it| it.with_fallback_voters(etcd_read.members.keys()));
            switchover = serde_json::json!({});
        }
        let running = self.running_voters(etcd_read, &snapshot).await;
        let next = match choose_successor(term, &snapshot, &running) {
            Ok(next) => next,
            Err(why) => {
                self.record_inaction(Some(why));
                return Ok(());
            }
        };
        // Like Patroni's own command, spell the name exactly as in the member key.
        let next = etcd_read
            .members
            .get_key_value(&next)
            .map_or(next, |(member_name, _)| member_name.clone());
        switchover["member"] = serde_json::json!(next);
        let switchover = put(&self.paths.failover, switchover.to_string().into(), None);
        let wake_operations = etcd_read.config.iter().map(|config| self.wake_operation(config));
        let changes = wake_operations.chain([switchover]).collect();
        if self
            .apply_with_cooldown("request a switchover", etcd_read, changes)
            .await?
        {
            tracing::warn!(from = %term.leader, to = %next, %why, "the primary accepts no blocks; requested a switchover from Patroni");
            self.report.lock().expect("the lock is not poisoned").switchovers += 1;
        }
        Ok(())
    }

    /// Whether the primary has removed all voters because no standby streams from it.
    async fn has_no_streaming_standby(&self, etcd_read: &EtcdRead) -> bool {
        let snapshot = &etcd_read.snapshot;
        let has_no_voters = snapshot
            .electorate
            .as_ref()
            .is_some_and(|it| it.voters.is_empty());
        let leader = snapshot
            .term
            .as_ref()
            .and_then(|term| etcd_read.members.get(&term.leader));
        match leader {
            Some(leader) if snapshot.is_strict && has_no_voters => {
                let probe_timeout = self.options.probe_timeout();
                probe::reports_primary_without_standbys(&leader.patroni, probe_timeout, &self.options.tls)
                    .await
            }
            _ => false,
        }
    }

    /// Applies `changes` in one transaction, only if nothing has changed since `etcd_read`, and starts the
    /// 30-second cooldown. If two sentinels race, only one succeeds.
    async fn apply_with_cooldown(
        &self,
        action: &'static str,
        etcd_read: &EtcdRead,
        mut changes: Vec<RequestOp>,
    ) -> Result<bool, SentinelError> {
        let (cooldown_lease, _) = self.etcd.grant(COOLDOWN_S).await?;
        let patroni = &self.paths.patroni;
        let revision = |row: &Option<KeyValue>| row.as_ref().map_or(0, |row| row.mod_revision);
        let leader = etcd_read.leader.clone().unwrap_or_default();
        changes.push(put(
            &self.paths.cooldown,
            self.options.name.to_string().into(),
            Some(cooldown_lease),
        ));
        let request = TxnRequest {
            compare: vec![
                compare_value(&patroni.leader, &leader.value),
                compare_modified(&patroni.leader, leader.mod_revision),
                compare_modified(&patroni.sync, revision(&etcd_read.sync)),
                compare_modified(&patroni.config, revision(&etcd_read.config)),
                compare_modified(&self.paths.failover, revision(&etcd_read.failover)),
                compare_absent(&self.paths.cooldown),
                compare_absent(&self.paths.veto),
                compare_absent(&self.paths.off_switch),
            ],
            success: changes,
        };
        let mut succeeded = self.etcd.txn(action, request).await?.succeeded;
        if !succeeded {
            // The response may have been lost and the request retried. A key attached to our lease proves
            // that we succeeded.
            let key = key_range(&self.paths.cooldown);
            let response = self.etcd.range("read the cooldown key", &key).await?;
            succeeded = response.kvs.iter().any(|row| row.lease == cooldown_lease.0);
        }
        if !succeeded {
            // Another sentinel acted, or a key changed. If revoking fails, the empty lease expires on its
            // own.
            let _ = timeout(self.options.etcd_timeout(), self.etcd.revoke(cooldown_lease)).await;
        }
        Ok(succeeded)
    }

    async fn stop_postgres(&mut self) -> Result<(), SentinelError> {
        self.streak_tracker = StreakTracker::default();
        let Some(data_dir) = &self.options.local_postgres else {
            tracing::error!(
                "the local PostgreSQL accepts no sessions, but cannot be stopped: its data directory is unknown"
            );
            return Ok(());
        };
        if postmaster::stop(&self.options, data_dir).await? {
            tracing::warn!("the local PostgreSQL refused sessions from a majority of nodes and was stopped");
            self.report
                .lock()
                .expect("the lock is not poisoned")
                .servers_stopped += 1;
        }
        Ok(())
    }
}
