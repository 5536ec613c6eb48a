//! The fence, which Patroni's `pre_promote` hook runs on a candidate that holds the leader key but is not
//! promoted yet.
//!
//! The fence polls every server that has or could still acknowledge a commit. It points the standbys at the
//! candidate, and the candidate at any server that is ahead of it. It allows the promotion once no
//! acknowledged commit can be lost. It never promotes a server, never modifies Patroni's keys, and never
//! treats missing information as safe.

mod options;
mod server;
mod verdict;

pub use options::{FenceOptions, FenceServer};
pub use verdict::{FenceVerdict, ServerState, WaitReason, WalPosition, evaluate};

use crate::keys::{KeySnapshot, PatroniPaths, parse_value};
use crate::{Electorate, SentinelError, ServerName};
use connect::{Secret, Tls};
use etcd::proto::TxnRequest;
use etcd::{Client, compare_modified, prefix_range, put};
use serde::{Deserialize, Serialize};
use server::{ReplayWait, ServerConnection};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Mutex;
use std::time::{Duration, Instant};

/// The interval between polls.
const POLL_INTERVAL: Duration = Duration::from_millis(10);
/// The timeout for one etcd endpoint.
const ETCD_TIMEOUT: Duration = Duration::from_millis(700);
/// A standby is repointed only if our leader key was confirmed within this time.
const LEADER_CONFIRMATION_MAX_AGE: Duration = Duration::from_millis(500);
/// How long to wait for a repointed standby to connect before repointing it again.
const REPOINT_INTERVAL: Duration = Duration::from_secs(1);

/// The report of a fence run that allowed the promotion.
#[derive(Clone, Debug)]
pub struct FenceReport {
    /// How long the fence ran.
    pub duration: Duration,
    /// The standbys that the fence itself had to repoint.
    pub repointed: BTreeSet<ServerName>,
}

/// The candidates that passed the fence under one [`Electorate`]. They may become the primary and acknowledge
/// commits before they write their own electorate to `/sync`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
struct PassRecord {
    /// `mod_revision` of `/sync`.
    sync_revision: i64,
    /// The candidates, in the order in which they passed.
    passed: Vec<ServerName>,
}

/// The state read from etcd that one verdict is based on.
struct EtcdState {
    leader_revision: i64,
    sync_revision: i64,
    record_revision: i64,
    electorate: Electorate,
    /// Every server that may have acknowledged commits as primary under this electorate.
    primaries: BTreeSet<ServerName>,
    passed_candidates: Vec<ServerName>,
}

/// State shared by the polling tasks.
#[derive(Default)]
struct Shared {
    states: BTreeMap<ServerName, ServerState>,
    candidate_position: Option<WalPosition>,
    /// The start time of the last etcd read that confirmed that we hold the leader key.
    leader_confirmed_at: Option<Instant>,
    members: BTreeSet<ServerName>,
    repointed: BTreeSet<ServerName>,
    /// A server that has WAL that the candidate lacks.
    server_ahead: Option<ServerName>,
}

/// Waits until the promotion may proceed. `report` receives a message whenever the reason for waiting
/// changes.
///
/// # Errors
/// The promotion must not proceed: another server is ahead, we have lost the leader key, or the fence timed
/// out.
pub async fn run(options: &FenceOptions, report: &mut dyn FnMut(&str)) -> Result<FenceReport, SentinelError> {
    let password = Secret::from_file(&options.password_file)?;
    let tls = match &options.tls {
        Some(table) => Tls::On(table.read().map_err(|error| SentinelError::InvalidOption {
            field: "tls",
            reason: match std::error::Error::source(&error) {
                Some(source) => format!("{error}: {source}"),
                None => error.to_string(),
            },
        })?),
        None => Tls::Off,
    };
    let shared = Mutex::new(Shared::default());
    let pollers = options.servers.iter();
    let pollers = pollers.map(|target| {
        poll_server(
            options,
            ServerConnection::new(options, &password, &tls, target),
            target,
            &shared,
        )
    });
    let fence = Fence {
        options,
        etcd: Client::with_tls(&options.etcd, ETCD_TIMEOUT, &tls)?,
        paths: PatroniPaths::new(&options.scope),
        record_key: format!("/shanraq/{}/fence", options.scope),
        shared: &shared,
    };
    tokio::select! {
        result = fence.wait_until_safe(report) => result,
        never = drive_all(pollers) => match never {},
    }
}

/// Drives all the futures on the current task.
async fn drive_all(
    tasks: impl Iterator<Item = impl Future<Output = std::convert::Infallible>>,
) -> std::convert::Infallible {
    let mut tasks: Vec<_> = tasks.map(Box::pin).collect();
    std::future::poll_fn(move |context| {
        for task in &mut tasks {
            if let std::task::Poll::Ready(never) = task.as_mut().poll(context) {
                match never {}
            }
        }
        std::task::Poll::Pending
    })
    .await
}

/// Polls one server continuously. Points a standby at the candidate if Patroni does not, and the candidate at
/// a server that is ahead of it.
async fn poll_server(
    options: &FenceOptions,
    mut server: ServerConnection<'_>,
    target: &FenceServer,
    shared: &Mutex<Shared>,
) -> std::convert::Infallible {
    let mut needs_repoint_since: Option<Instant> = None;
    let mut repoint_delay = options.repoint_delay();
    loop {
        let wait_reason = shared
            .lock()
            .expect("the lock is not poisoned")
            .replay_wait_reason(options, target);
        if let Some(wait_reason) = wait_reason {
            server.unblock_replay(wait_reason).await;
        }
        let state = server.poll().await;
        let source = shared
            .lock()
            .expect("the lock is not poisoned")
            .record_poll(options, target, state);
        match source {
            None => needs_repoint_since = None,
            Some(source)
                if needs_repoint_since.get_or_insert_with(Instant::now).elapsed() >= repoint_delay =>
            {
                // Changing `primary_conninfo` kills a WAL receiver that is about to connect, and its WAL is
                // sent again.
                let is_connecting =
                    repoint_delay < REPOINT_INTERVAL && server.is_configured_to_follow(source).await;
                if !is_connecting && server.stream_from(source).await.is_ok() {
                    shared
                        .lock()
                        .expect("the lock is not poisoned")
                        .repointed
                        .insert(target.name.clone());
                }
                needs_repoint_since = None;
                repoint_delay = REPOINT_INTERVAL;
            }
            Some(_) => {}
        }
        tokio::time::sleep(POLL_INTERVAL).await;
    }
}

impl Shared {
    /// Why the fence is waiting for this server's replay, based on the last poll.
    fn replay_wait_reason(&self, options: &FenceOptions, target: &FenceServer) -> Option<ReplayWait> {
        if target.name == options.name {
            return Some(ReplayWait::Promotion);
        }
        let follows_another = matches!(
            self.states.get(&target.name),
            Some(ServerState::Standby {
                follows_candidate: false,
                ..
            })
        );
        (follows_another && self.members.contains(&target.name) && self.is_leader_confirmed())
            .then_some(ReplayWait::Following)
    }

    /// Whether etcd has recently confirmed that we hold the leader key.
    fn is_leader_confirmed(&self) -> bool {
        self.leader_confirmed_at
            .is_some_and(|at| at.elapsed() < LEADER_CONFIRMATION_MAX_AGE)
    }

    /// Records a poll result, and returns the server that this one should stream from instead, if any. No
    /// change is proposed without a recent confirmation that we hold the leader key.
    fn record_poll<'a>(
        &mut self,
        options: &'a FenceOptions,
        target: &FenceServer,
        state: ServerState,
    ) -> Option<&'a FenceServer> {
        let is_candidate = target.name == options.name;
        let mut source = None;
        if let ServerState::Standby {
            position,
            follows_candidate,
        } = &state
        {
            if is_candidate {
                self.candidate_position = *position;
                let ahead = self.server_ahead.as_ref();
                source = options.servers.iter().find(|server| Some(&server.name) == ahead);
            } else if !follows_candidate && self.members.contains(&target.name) {
                source = Some(options.own_server());
            }
        }
        let state = match (state, self.states.get(&target.name)) {
            // A standby that was ahead of the candidate is still ahead after it stops responding.
            (ServerState::Unknown(_), Some(ServerState::Standby { position, .. }))
                if *position > self.candidate_position =>
            {
                ServerState::Standby {
                    position: *position,
                    follows_candidate: false,
                }
            }
            (state, _) => state,
        };
        self.states.insert(target.name.clone(), state);
        source.filter(|_| self.is_leader_confirmed())
    }
}

struct Fence<'a> {
    options: &'a FenceOptions,
    etcd: Client,
    paths: PatroniPaths,
    record_key: String,
    shared: &'a Mutex<Shared>,
}

impl Fence<'_> {
    async fn wait_until_safe(&self, report: &mut dyn FnMut(&str)) -> Result<FenceReport, SentinelError> {
        let started = Instant::now();
        let mut leader_revision = None;
        let mut ahead_since: Option<Instant> = None;
        let mut last_reported = String::new();
        loop {
            let why = match self.evaluate_once(&mut leader_revision).await {
                Ok(FenceVerdict::Pass) => {
                    let repointed = self
                        .shared
                        .lock()
                        .expect("the lock is not poisoned")
                        .repointed
                        .clone();
                    let duration = started.elapsed();
                    return Ok(FenceReport { duration, repointed });
                }
                Ok(FenceVerdict::Ahead(server_ahead)) => {
                    self.shared.lock().expect("the lock is not poisoned").server_ahead =
                        Some(server_ahead.clone());
                    let since = *ahead_since.get_or_insert_with(Instant::now);
                    if since.elapsed() >= self.options.ahead_grace_period() {
                        return Err(SentinelError::ServerAhead {
                            server: server_ahead.to_string(),
                            candidate: self.options.name.to_string(),
                        });
                    }
                    format!("{server_ahead} is ahead")
                }
                Ok(FenceVerdict::Wait(reason)) => {
                    ahead_since = None;
                    self.shared.lock().expect("the lock is not poisoned").server_ahead = None;
                    self.describe_wait(&reason)
                }
                Err(error @ SentinelError::Superseded { .. }) => return Err(error),
                Err(error) => error.to_string(),
            };
            if started.elapsed() >= self.options.give_up_after() {
                let waited_s = started.elapsed().as_secs();
                return Err(SentinelError::TimedOut {
                    waited_s,
                    reason: why,
                });
            }
            if why != last_reported {
                report(&why);
                last_reported = why;
            }
            tokio::time::sleep(POLL_INTERVAL).await;
        }
    }

    /// Evaluates the promotion once. A pass is recorded in etcd, and counts only if the keys it was based on
    /// are unchanged.
    async fn evaluate_once(&self, leader_revision: &mut Option<i64>) -> Result<FenceVerdict, SentinelError> {
        let etcd_state = self.read_etcd_state(*leader_revision).await?;
        *leader_revision = Some(etcd_state.leader_revision);
        let verdict = {
            let shared = self.shared.lock().expect("the lock is not poisoned");
            if shared.states.get(&self.options.name) == Some(&ServerState::Primary) {
                let reason = "it is already a primary".to_owned();
                return Err(SentinelError::CandidateNotReady(reason));
            }
            let candidate_position = shared
                .candidate_position
                .ok_or_else(|| SentinelError::CandidateNotReady("it has not responded yet".into()))?;
            let states = &shared.states;
            // The verdict never waits for a non-voting standby, so poll each at least once: it may be ahead.
            let is_unpolled =
                |name: &ServerName| !states.contains_key(name) && !etcd_state.primaries.contains(name);
            let mut names = self.options.servers.iter().map(|server| &server.name);
            if let Some(name) = names.find(|name| is_unpolled(name)) {
                return Err(SentinelError::CandidateNotReady(format!(
                    "{name} has not been polled yet"
                )));
            }
            evaluate(
                &self.options.name,
                candidate_position,
                &etcd_state.electorate,
                &etcd_state.primaries,
                states,
            )
        };
        if verdict == FenceVerdict::Pass && !self.record_pass(&etcd_state).await? {
            // A key changed in the meantime, so evaluate again.
            return Box::pin(self.evaluate_once(leader_revision)).await;
        }
        Ok(verdict)
    }

    /// Reads the current state from etcd. Fails if we no longer hold the leader key.
    async fn read_etcd_state(
        &self,
        expected_leader_revision: Option<i64>,
    ) -> Result<EtcdState, SentinelError> {
        let requested_at = Instant::now();
        let response = self
            .etcd
            .range("read Patroni's keys", &prefix_range(&self.paths.prefix))
            .await?;
        let patroni_keys = KeySnapshot::from_response(response);
        let leader_revision = patroni_keys
            .get(&self.paths.leader)
            .map_or(0, |row| row.create_revision);
        let is_ours = patroni_keys.leader(&self.paths).as_ref() == Some(&self.options.name);
        if !is_ours || expected_leader_revision.is_some_and(|known| known != leader_revision) {
            return Err(SentinelError::Superseded {
                candidate: self.options.name.to_string(),
            });
        }
        let key_error = |key: &str, reason: &str| SentinelError::UnexpectedValue {
            key: key.to_owned(),
            reason: reason.to_owned(),
        };
        let config = patroni_keys.config(&self.paths)?;
        if !config.is_quorum() {
            return Err(key_error(
                &self.paths.config,
                "`synchronous_mode` is not `quorum`",
            ));
        }
        let sync_key = &self.paths.sync;
        let electorate = patroni_keys
            .electorate(&self.paths)?
            .or_else(|| self.region_electorate());
        let mut electorate = electorate.ok_or_else(|| key_error(sync_key, "no leader is named"))?;
        // The electorate's own leader has every commit, so it needs no extra voters.
        if config.is_strict() && electorate.leader != self.options.name {
            electorate =
                electorate.with_fallback_voters(self.options.servers.iter().map(|server| &server.name));
        }
        let sync_revision = patroni_keys.get(sync_key).map_or(0, |row| row.mod_revision);
        let (record_revision, record) = self.read_record().await?;
        let passed_candidates = if record.sync_revision == sync_revision {
            record.passed
        } else {
            Vec::new()
        };
        let mut primaries: BTreeSet<ServerName> = passed_candidates.iter().cloned().collect();
        primaries.insert(electorate.leader.clone());
        let mut shared = self.shared.lock().expect("the lock is not poisoned");
        shared.leader_confirmed_at = Some(requested_at);
        shared.members = electorate.members();
        shared.members.extend(passed_candidates.iter().cloned());
        drop(shared);
        Ok(EtcdState {
            leader_revision,
            sync_revision,
            record_revision,
            electorate,
            primaries,
            passed_candidates,
        })
    }

    /// The electorate of a standby cluster that is being promoted: the other region has acknowledged commits with
    /// this region's servers as its voters.
    fn region_electorate(&self) -> Option<Electorate> {
        let servers = &self.options.servers;
        Some(Electorate {
            leader: "the other region".into(),
            voters: servers.iter().map(|server| server.name.clone()).collect(),
            quorum: servers.len().saturating_sub(self.options.region_copies?),
        })
    }

    async fn read_record(&self) -> Result<(i64, PassRecord), SentinelError> {
        let response = self
            .etcd
            .range("read the fence's key", &etcd::key_range(&self.record_key))
            .await?;
        match response.kvs.first() {
            Some(row) => Ok((row.mod_revision, parse_value(&self.record_key, row)?)),
            None => Ok((0, PassRecord::default())),
        }
    }

    async fn record_pass(&self, etcd_state: &EtcdState) -> Result<bool, SentinelError> {
        let mut passed = etcd_state.passed_candidates.clone();
        if passed.last() != Some(&self.options.name) {
            passed.push(self.options.name.clone());
        }
        let record = PassRecord {
            sync_revision: etcd_state.sync_revision,
            passed,
        };
        let value = serde_json::to_vec(&record).expect("names and a number always serialize");
        let request = TxnRequest {
            compare: vec![
                etcd::compare_created(&self.paths.leader, etcd_state.leader_revision),
                compare_modified(&self.paths.sync, etcd_state.sync_revision),
                compare_modified(&self.record_key, etcd_state.record_revision),
            ],
            success: vec![put(&self.record_key, value, None)],
        };
        let response = self.etcd.txn("record the allowed promotion", request).await?;
        Ok(response.succeeded)
    }

    fn describe_wait(&self, reason: &WaitReason) -> String {
        let shared = self.shared.lock().expect("the lock is not poisoned");
        let mut text = reason.to_string();
        for name in &reason.unconfirmed_servers {
            let description = match shared.states.get(name) {
                None => "not polled yet".to_owned(),
                Some(ServerState::Unknown(reason)) => reason.clone(),
                Some(ServerState::Primary) => "is a primary".to_owned(),
                Some(ServerState::Standby { position: None, .. }) => "is replaying its local WAL".to_owned(),
                Some(ServerState::Standby { .. }) => "does not follow the candidate yet".to_owned(),
            };
            text += &format!("; {name}: {description}");
        }
        text
    }
}
