//! Polls the other members' clocks and decides, with `node::check_clocks`, whether a term may begin or
//! continue.
//!
//! Every member polls every other one continuously, so an elected node knows its clock skew before its term
//! begins, even when there is no writer. Samples are anchored to the local monotonic clock, so they stay
//! valid when a peer stops responding.

use crate::peer_client::{connect_lazily, new_event_loop};
use crate::reports::ReportStore;
use crate::{MemberError, MemberStatus};
use connect::grpc::Channel;
use election::{BootTime, Elector, LiveMember};
use futures::future::join_all;
use journal_postgres::{ConnectOptions, primary_status};
use ledger::{Height, TimestampNs};
use node::{
    AHEAD_MAX, Clock, ClockOffset, ClockReference, ClockVerdict, Node, SystemClock, check_clocks,
    lag_behind_majority,
};
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;
use wire::members::members_client::MembersClient;
use wire::members::{ClockReply, ClockRequest, ReportsRequest};

/// How often the other members are polled.
const POLL_INTERVAL: Duration = Duration::from_millis(500);
/// The number of polling rounds between refreshes of the member list from etcd.
const ROUNDS_PER_MEMBER_REFRESH: u64 = 4;
/// The timeout of one request. Slower responses are too imprecise to be useful.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(1);
/// How long a sample stays valid, given that clocks drift.
const SAMPLE_LIFETIME: Duration = Duration::from_mins(10);
/// How long at a time a member with a skewed clock stays out of the election.
const ELECTION_BACKOFF: Duration = Duration::from_secs(2);
/// How long an elected member waits for clock samples from a majority.
const MAJORITY_TIMEOUT: Duration = Duration::from_secs(2);
/// The maximum age of a peer's report on its ability to write or its read rate. Peers are polled twice a
/// second.
const RECENT_MAX_AGE: Duration = Duration::from_secs(2);
/// A member that has not answered for this long is reported as unreachable. One round of polling can take 2.5 s.
const UNREACHABLE_AFTER: Duration = Duration::from_secs(3);
const RECHECK_INTERVAL: Duration = Duration::from_millis(20);
/// A peer's round-trip time is the minimum of this many samples, because a busy host is occasionally late.
const ROUND_TRIP_SAMPLES: usize = 8;

pub(crate) struct ClockMonitor {
    pub(crate) name: String,
    pub(crate) node: Node,
    pub(crate) elector: Arc<Elector>,
    pub(crate) postgres: ConnectOptions,
    pub(crate) stopping: Arc<AtomicBool>,
    pub(crate) reports: Arc<ReportStore>,
    peers: Mutex<PeerState>,
    /// The skew that was logged last, so that each change is logged once.
    logged_skew: Mutex<Option<LoggedSkew>>,
}

/// A clock sample: lower and upper bounds of the remote clock at local time `sampled_at`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct ClockSample {
    min_ns: u64,
    max_ns: u64,
    sampled_at: BootTime,
}

#[derive(Default)]
struct PeerState {
    /// The names of all known members.
    names: BTreeSet<String>,
    clocks: BTreeMap<String, ClockSample>,
    /// The latest round-trip times, in nanoseconds.
    round_trips: BTreeMap<String, VecDeque<u64>>,
    /// Each member's height, and when it was reported.
    heights: BTreeMap<String, (Height, BootTime)>,
    /// The same for read-only members.
    reader_heights: BTreeMap<String, (Height, BootTime)>,
    /// When each member last reported that it could write.
    writable_reported_at: BTreeMap<String, BootTime>,
    /// Each member's reads per second, including read-only members.
    read_rates: BTreeMap<String, (u32, BootTime)>,
    ledger_clock: Option<ClockSample>,
    /// The last known writer.
    last_writer: Option<String>,
    /// The last known PostgreSQL primary.
    last_primary: Option<String>,
    /// The version of each member's reports when they were last copied.
    copied_report_versions: BTreeMap<String, u64>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum LoggedSkew {
    Ahead,
    Behind,
}

/// Why a term cannot begin.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ClockRejection {
    /// This node's clock is ahead. The details have been logged.
    Ahead,
    /// No other clock can be read, and the ledger's time is unknown.
    Unknown,
}

impl ClockSample {
    /// A sample from a request that was sent at `sent_at` and answered at `received_at`; `clock_ns` was read
    /// in between.
    fn new(clock_ns: u64, sent_at: BootTime, received_at: BootTime) -> Self {
        Self {
            min_ns: clock_ns,
            max_ns: clock_ns.saturating_add(received_at.0.saturating_sub(sent_at.0)),
            sampled_at: received_at,
        }
    }

    fn age_ns(&self, now: BootTime) -> u64 {
        now.0.saturating_sub(self.sampled_at.0)
    }

    /// The remote clock's current offset from `time_ns`.
    fn offset_from(&self, time_ns: u64, now: BootTime) -> ClockOffset {
        let age_ns = i128::from(self.age_ns(now));
        ClockOffset {
            min_ns: i128::from(self.min_ns) + age_ns - i128::from(time_ns),
            max_ns: i128::from(self.max_ns) + age_ns - i128::from(time_ns),
        }
    }
}

fn is_recent(reported_at: BootTime, now: BootTime) -> bool {
    u128::from(now.0.saturating_sub(reported_at.0)) <= RECENT_MAX_AGE.as_nanos()
}

impl ClockMonitor {
    /// Creates the monitor for a member and its expected peers. Other members count once they have been seen.
    pub(crate) fn new(
        name: &str,
        expected_members: &BTreeSet<String>,
        node: Node,
        elector: Arc<Elector>,
        postgres: ConnectOptions,
        stopping: Arc<AtomicBool>,
        reports: Arc<ReportStore>,
    ) -> Self {
        let mut peers = PeerState::default();
        peers.names.extend(expected_members.iter().cloned());
        peers.names.insert(name.to_owned());
        Self {
            name: name.to_owned(),
            node,
            elector,
            postgres,
            stopping,
            reports,
            peers: Mutex::new(peers),
            logged_skew: Mutex::new(None),
        }
    }

    /// Polls until the process stops.
    ///
    /// # Errors
    /// [`MemberError::Thread`] if the event loop cannot be created.
    pub(crate) fn run(&self) -> Result<(), MemberError> {
        new_event_loop()?.block_on(async {
            let (mut live_members, mut channels) = (Vec::new(), BTreeMap::new());
            for round in 0_u64.. {
                if self.stopping.load(Ordering::Relaxed) {
                    break;
                }
                let needs_refresh = round % ROUNDS_PER_MEMBER_REFRESH == 0 || self.lock().clocks.is_empty();
                // If etcd is unreachable, poll the last known members.
                if needs_refresh
                    && let Ok(Ok(members)) =
                        tokio::time::timeout(REQUEST_TIMEOUT, self.elector.members()).await
                {
                    live_members = members;
                }
                let others = live_members
                    .iter()
                    .filter(|live_member| live_member.member.name.as_str() != self.name);
                join_all(
                    others.map(|peer| {
                        self.poll_member(peer, cached_channel(&mut channels, peer, &self.elector))
                    }),
                )
                .await;
                self.confirm_or_dispute_clock();
                self.check_own_clock();
                tokio::time::sleep(POLL_INTERVAL).await;
            }
        });
        Ok(())
    }

    async fn poll_member(&self, peer: &LiveMember, channel: Option<Channel>) {
        let name = peer.member.name.as_str();
        // Read-only members come and go, so they count neither for a majority nor in failover reports.
        let is_voter = peer.member.may_write;
        if is_voter {
            self.lock().names.insert(name.to_owned());
        }
        let Some(channel) = channel else {
            return;
        };
        let sent_at = BootTime::now();
        let mut client = MembersClient::new(channel);
        match tokio::time::timeout(REQUEST_TIMEOUT, client.clock(ClockRequest {})).await {
            Ok(Ok(reply)) => {
                let reply = reply.into_inner();
                if let Some(read_rate) = reply.reads.filter(|_| reply.name == name) {
                    self.lock()
                        .read_rates
                        .insert(name.to_owned(), (read_rate, BootTime::now()));
                }
                if !is_voter {
                    let height = (Height(reply.height), BootTime::now());
                    self.lock().reader_heights.insert(name.to_owned(), height);
                    return;
                }
                self.record_reply(name, &reply, sent_at, BootTime::now());
                if self.lock().copied_report_versions.get(name) != Some(&reply.reports) {
                    self.copy_reports(name, &mut client, reply.reports).await;
                }
            }
            Ok(Err(status)) => tracing::debug!(name, %status, "the clock request to a member failed"),
            Err(_) => tracing::debug!(name, "the clock request to a member timed out"),
        }
    }

    /// Copies a member's failover reports, so that whichever node writes next has them too.
    async fn copy_reports(&self, name: &str, client: &mut MembersClient<Channel>, version: u64) {
        match tokio::time::timeout(REQUEST_TIMEOUT, client.reports(ReportsRequest {})).await {
            Ok(Ok(reply)) => {
                let reply = reply.into_inner();
                if reply.name == name && self.reports.merge(name, &reply.reports) {
                    self.lock()
                        .copied_report_versions
                        .insert(name.to_owned(), version);
                }
            }
            Ok(Err(status)) => tracing::debug!(name, %status, "the reports request to a member failed"),
            Err(_) => tracing::debug!(name, "the reports request to a member timed out"),
        }
    }

    fn record_reply(&self, name: &str, reply: &ClockReply, sent_at: BootTime, received_at: BootTime) {
        if reply.name != name {
            return;
        }
        let mut peers = self.lock();
        let sample = ClockSample::new(reply.clock_ns, sent_at, received_at);
        peers.clocks.insert(name.to_owned(), sample);
        let round_trips = peers.round_trips.entry(name.to_owned()).or_default();
        round_trips.push_back(sample.max_ns - sample.min_ns);
        if round_trips.len() > ROUND_TRIP_SAMPLES {
            round_trips.pop_front();
        }
        let height = (Height(reply.height), received_at);
        peers.heights.insert(name.to_owned(), height);
        match reply.can_write {
            true => peers.writable_reported_at.insert(name.to_owned(), received_at),
            false => peers.writable_reported_at.remove(name),
        };
        if reply.ledger_ns > 0 {
            peers.ledger_clock = Some(ClockSample::new(reply.ledger_ns, sent_at, received_at));
            peers.last_writer = Some(name.to_owned());
            if !reply.primary.is_empty() {
                peers.last_primary = Some(reply.primary.clone());
            }
        }
    }

    /// All known clocks as offsets from `time`. While this node is the writer, the ledger's time is its own.
    fn readings(&self, time: TimestampNs, witness: Option<ClockSample>) -> node::ClockReadings {
        let (now, peers) = (BootTime::now(), self.lock());
        let is_valid = |sample: &&ClockSample| u128::from(sample.age_ns(now)) <= SAMPLE_LIFETIME.as_nanos();
        let own_offset_ns = i128::from(SystemClock::wall_clock_now().0) - i128::from(time.0);
        let mut member_clocks = vec![ClockOffset {
            min_ns: own_offset_ns,
            max_ns: own_offset_ns,
        }];
        let others = peers.clocks.values().filter(is_valid);
        member_clocks.extend(others.map(|sample| sample.offset_from(time.0, now)));
        node::ClockReadings {
            member_count: peers.names.len(),
            member_clocks,
            ledger_clock: peers.ledger_clock.map(|sample| sample.offset_from(time.0, now)),
            witness_clock: witness.map(|sample| sample.offset_from(time.0, now)),
        }
    }

    /// A step is followed only if every member has made it, because a majority's hosts may share a faulty time source.
    fn confirm_or_dispute_clock(&self) {
        let (clock, clocks) = (
            self.node.clock(),
            self.readings(SystemClock::wall_clock_now(), None),
        );
        clock.set_disputed(matches!(check_clocks(&clocks), ClockVerdict::Ahead { .. }));
        let agreeing = clocks
            .member_clocks
            .iter()
            .filter(|it| it.min_ns.unsigned_abs() <= AHEAD_MAX.as_nanos());
        if clock.is_in_doubt() && agreeing.count() >= clocks.member_count.max(2) {
            clock.confirm();
        }
    }

    /// Logs any skew of the local clock, and stays out of the election while it is ahead.
    fn check_own_clock(&self) {
        if self.elector.is_leading_now() {
            return;
        }
        let clocks = self.readings(SystemClock::wall_clock_now(), None);
        match check_clocks(&clocks) {
            ClockVerdict::Ahead {
                reference: clock_reference,
                ahead_by,
            } => {
                self.elector.suspend_campaign(ELECTION_BACKOFF);
                self.log_ahead(clock_reference, ahead_by);
            }
            ClockVerdict::Agrees {
                reference: ClockReference::Majority,
                ..
            } => self.log_behind(lag_behind_majority(&clocks)),
            ClockVerdict::Agrees { .. } | ClockVerdict::Unknown => {}
        }
    }

    /// Checks that this node's clock allows it to begin a term, and sets the node's time for that term.
    /// Blocks while it waits for a majority's clocks, as long as `is_leader` returns true.
    ///
    /// # Errors
    /// [`ClockRejection`]; the caller must resign.
    pub(crate) fn check_before_term(&self, is_leader: impl Fn() -> bool) -> Result<(), ClockRejection> {
        let (started_at, mut witness) = (BootTime::now(), None);
        loop {
            let wall = SystemClock::wall_clock_now();
            let verdict = check_clocks(&self.readings(wall, witness));
            let has_time_left = BootTime::now().0 - started_at.0 < MAJORITY_TIMEOUT.as_nanos() as u64;
            let should_wait = has_time_left && is_leader() && self.lock().names.len() > 1;
            match verdict {
                ClockVerdict::Ahead {
                    reference: clock_reference,
                    ahead_by,
                } => {
                    self.log_ahead(clock_reference, ahead_by);
                    self.elector.suspend_campaign(ELECTION_BACKOFF);
                    return Err(ClockRejection::Ahead);
                }
                ClockVerdict::Agrees {
                    reference: clock_reference,
                    start_earlier_ns,
                } if clock_reference == ClockReference::Majority || !should_wait => {
                    self.reset_node_clock(wall, start_earlier_ns, clock_reference);
                    return Ok(());
                }
                ClockVerdict::Unknown if !should_wait && witness.is_none() => {
                    witness = Some(self.sample_witness()?)
                }
                ClockVerdict::Unknown if !should_wait => return Err(ClockRejection::Unknown),
                ClockVerdict::Agrees { .. } | ClockVerdict::Unknown => std::thread::sleep(RECHECK_INTERVAL),
            }
        }
    }

    fn reset_node_clock(&self, wall: TimestampNs, start_earlier_ns: u64, clock_reference: ClockReference) {
        if start_earlier_ns > 0 {
            tracing::error!(
                code = "MEM-0107",
                behind_ms = start_earlier_ns / 1_000_000,
                ground = ?clock_reference,
                "the ledger's time is behind this node's clock; it continues from there and catches up gradually"
            );
        }
        let upper_bound = (start_earlier_ns > 0).then(|| TimestampNs(wall.0 - start_earlier_ns));
        self.node.clock().reset(upper_bound);
    }

    /// Samples PostgreSQL's clock.
    fn sample_witness(&self) -> Result<ClockSample, ClockRejection> {
        let sent_at = BootTime::now();
        let view = primary_status(&self.postgres).map_err(|error| {
            // No takeover is attempted without a clock, so none would report this. The next term ends the problem.
            let cause = format!("the primary's clock cannot be read: {error}");
            self.node.problems().set_for(
                &node::problems::DATABASE_REFUSES,
                crate::leadership::TAKEOVER,
                Some(cause),
            );
            ClockRejection::Unknown
        })?;
        Ok(ClockSample::new(view.clock.0, sent_at, BootTime::now()))
    }

    /// All members that can write, and the read-only ones that answer, ordered by name.
    pub(crate) fn members(&self) -> Vec<MemberStatus> {
        let own_height = self.node.status().height;
        let (now, peers) = (BootTime::now(), self.lock());
        let status = |name: &String, reported: Option<(Height, BootTime)>, is_reader| MemberStatus {
            name: name.clone(),
            is_reader,
            is_reachable: reported
                .is_some_and(|(_, at)| Duration::from_nanos(now.0.saturating_sub(at.0)) <= UNREACHABLE_AFTER),
            height: reported.map(|(height, _)| height),
        };
        let voters = peers.names.iter().map(|name| match *name == self.name {
            true => status(name, Some((own_height, now)), false),
            false => status(name, peers.heights.get(name).copied(), false),
        });
        let readers = peers.reader_heights.iter();
        let readers = readers.map(|(name, reported)| status(name, Some(*reported), true));
        let mut members: Vec<_> = voters.chain(readers.filter(|it| it.is_reachable)).collect();
        members.sort_by(|left, right| left.name.cmp(&right.name));
        members
    }

    /// Whether another member has recently reported that it could write.
    pub(crate) fn is_any_peer_writable(&self) -> bool {
        let (now, peers) = (BootTime::now(), self.lock());
        peers.writable_reported_at.values().any(|at| is_recent(*at, now))
    }

    /// The read rates, per second, that the other members have recently reported.
    pub(crate) fn peer_read_rates(&self) -> Vec<u32> {
        let (now, peers) = (BootTime::now(), self.lock());
        let recent = peers.read_rates.values().filter(|(_, at)| is_recent(*at, now));
        recent.map(|(reads, _)| *reads).collect()
    }

    /// How far this node's block timestamps are ahead of a majority's clocks, if so far that it must step
    /// down.
    pub(crate) fn ahead_of_majority(&self) -> Option<Duration> {
        let clocks = self.readings(self.node.clock().now(), None);
        match check_clocks(&clocks) {
            ClockVerdict::Ahead {
                reference: ClockReference::Majority,
                ahead_by,
            } => {
                tracing::error!(
                    code = "MEM-0106",
                    ahead_ms = ahead_by.as_millis() as u64,
                    "the ledger's time is ahead of the majority's clocks; this node stops writing"
                );
                Some(ahead_by)
            }
            _ => {
                self.log_behind(lag_behind_majority(&clocks));
                None
            }
        }
    }

    /// The other members' heights, each with the age of the report.
    pub(crate) fn peer_heights(&self) -> Vec<(String, Height, Duration)> {
        let now = BootTime::now();
        let age = |at: BootTime| Duration::from_nanos(now.0.saturating_sub(at.0));
        let peers = self.lock();
        let heights = peers.heights.iter();
        heights
            .map(|(name, (height, at))| (name.clone(), *height, age(*at)))
            .collect()
    }

    /// Each other member's minimum round-trip time over the last few polls.
    pub(crate) fn round_trips(&self) -> Vec<(String, Duration)> {
        let peers = self.lock();
        let min_round_trip = |(name, samples_ns): (&String, &VecDeque<u64>)| {
            let min_ns = samples_ns.iter().min()?;
            Some((name.clone(), Duration::from_nanos(*min_ns)))
        };
        peers.round_trips.iter().filter_map(min_round_trip).collect()
    }

    /// All members that were expected or seen, this one included.
    pub(crate) fn member_names(&self) -> BTreeSet<String> {
        self.lock().names.clone()
    }

    /// The last known writer and its PostgreSQL primary.
    pub(crate) fn last_writer_and_primary(&self) -> (Option<String>, Option<String>) {
        let peers = self.lock();
        (peers.last_writer.clone(), peers.last_primary.clone())
    }

    /// Records that this node is the writer and uses this primary.
    pub(crate) fn record_own_primary(&self, primary: &str) {
        let mut peers = self.lock();
        peers.last_writer = Some(self.name.clone());
        peers.last_primary = Some(primary.to_owned());
    }

    fn log_ahead(&self, clock_reference: ClockReference, ahead_by: Duration) {
        let mut logged = self
            .logged_skew
            .lock()
            .expect("the log state mutex is not poisoned");
        if *logged != Some(LoggedSkew::Ahead) {
            tracing::error!(
                code = "MEM-0105",
                ahead_ms = ahead_by.as_millis() as u64,
                ground = ?clock_reference,
                "this node's clock is ahead; the node cannot become the writer until the clock is corrected"
            );
        }
        *logged = Some(LoggedSkew::Ahead);
    }

    fn log_behind(&self, lag: Option<Duration>) {
        let mut logged = self
            .logged_skew
            .lock()
            .expect("the log state mutex is not poisoned");
        match lag {
            Some(lag) if *logged != Some(LoggedSkew::Behind) => {
                let behind_ms = lag.as_millis() as u64;
                tracing::warn!(
                    code = "MEM-0108",
                    behind_ms,
                    "this node's clock is behind the majority's"
                );
                *logged = Some(LoggedSkew::Behind);
            }
            None if logged.is_some() => {
                let within_ms = AHEAD_MAX.as_millis() as u64;
                tracing::info!(within_ms, "this node's clock agrees with the majority's again");
                *logged = None;
            }
            Some(_) | None => {}
        }
    }

    fn lock(&self) -> MutexGuard<'_, PeerState> {
        self.peers.lock().expect("the peer state mutex is not poisoned")
    }
}

/// The cached channel to a member, created on first use.
fn cached_channel(
    channels: &mut BTreeMap<String, Channel>,
    peer: &LiveMember,
    elector: &Elector,
) -> Option<Channel> {
    let address = peer.member.peer_address();
    if !channels.contains_key(address) {
        channels.insert(
            address.to_owned(),
            connect_lazily(address, REQUEST_TIMEOUT, elector)?,
        );
    }
    channels.get(address).cloned()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn sample_uncertainty_is_the_round_trip_and_it_advances_with_local_time() {
        let sample = ClockSample::new(1_000_000, BootTime(500), BootTime(900));
        assert_eq!(
            sample.offset_from(1_000_000, BootTime(900)),
            ClockOffset {
                min_ns: 0,
                max_ns: 400
            }
        );
        assert_eq!(
            sample.offset_from(1_000_100, BootTime(2_900)),
            ClockOffset {
                min_ns: 1_900,
                max_ns: 2_300
            }
        );
    }
}
