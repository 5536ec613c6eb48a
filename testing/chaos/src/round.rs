//! Runs one round: starts the load, injects one fault at a random time, heals it, and checks the recorded
//! history.

use crate::detection::DetectionTimer;
use crate::faults::{Expectation, Fault, HostRoles};
use crate::gaps::{Gap, RequestKind, ResponseMark, longest_gap};
use crate::history::describe_violations;
use crate::history::{
    CallOutcome, Checkpoint, ClientTime, NamedState, POSITION_QUERY, ProjectedState, Violation, check,
    check_clock, check_projected, check_reads, check_states, check_timeouts, export_query,
};
use crate::load::{
    Clients, History, IdSpace, Recorder, THINK_TIME, TIMEOUT_S_MAX, resolve_unknown, write_history,
};
use crate::state_reader::{StateReader, View};
use crate::test_cluster::TestCluster;
use anyhow::{Context, Result, bail, ensure};
use client::Client;
use ledger::{CreateAccountResult, TimestampNs};
use local_cluster::Status;
use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};
use std::collections::HashSet;
use std::ops::Range;
use std::path::Path;
use std::sync::Arc;
use std::time::{Duration, Instant};
use tokio::task::{JoinSet, block_in_place};

/// Think time for long-held faults, because the whole history is kept in memory.
const LONG_THINK_TIME: Range<Duration> = Duration::from_millis(50)..Duration::from_millis(150);
/// The number of responses required before a fault is injected.
const WARM_UP_RESPONSES: usize = 200;
/// How long the warm-up may take.
const WARM_UP_TIMEOUT: Duration = Duration::from_secs(60);
/// The delay between the warm-up and the injection.
const INJECTION_DELAY_MS: std::ops::Range<u64> = 200..1_500;
/// The minimum duration of a fault.
const HOLD_MS: std::ops::Range<u64> = 1_500..4_000;
/// The duration of a fault that must outlast the writer's 5 s lease.
const HOLD_LEASE_EXPIRY_MS: std::ops::Range<u64> = 8_000..15_000;
/// The minimum duration of a fault that must outlast Patroni's leader key, which has a TTL of 20 s.
const HOLD_FAILOVER_MS: std::ops::Range<u64> = 23_000..30_000;
/// How long writes may take to resume during a fault. Patroni alone needs 20 s to detect a lost host.
const RECOVERY_TIMEOUT: Duration = Duration::from_secs(45);
/// Writes count as flowing while the last one is more recent than this.
const LAST_WRITE_AGE_MAX: Duration = Duration::from_millis(300);
/// How long writes must keep flowing to count as recovered.
const STABLE_PERIOD: Duration = Duration::from_millis(1_500);
/// How long the cluster may take to become healthy after a fault is healed.
const HEALTH_TIMEOUT: Duration = Duration::from_secs(240);
/// How long the nodes may take to converge.
const CONVERGENCE_TIMEOUT: Duration = Duration::from_secs(20);
/// How long the SQL projection may take to catch up with the writer.
const PROJECTION_TIMEOUT: Duration = Duration::from_secs(60);
/// The most unexpected errors of a round that are reported.
const REPORTED_ERRORS_MAX: usize = 8;

/// The parameters of a round.
#[derive(Clone, Copy, Debug)]
pub struct Plan {
    /// The 1-based round number.
    pub number: u32,
    /// Seeds the load and the fault's timing, duration and target.
    pub seed: u64,
    pub fault: Fault,
    /// A fixed duration for the fault instead of a random one. Also selects a longer think time.
    pub fault_duration: Option<Duration>,
    /// The clients' minimum think time; the maximum is three times this. `None` for the default.
    pub think_time: Option<Duration>,
}

/// The results of a round.
#[derive(Clone, Debug)]
pub struct Outcome {
    /// The round's parameters.
    pub plan: Plan,
    /// A description of the injected fault.
    pub injection: String,
    /// How long the fault lasted.
    pub fault_duration: Duration,
    /// Whether writes resumed before the fault was healed.
    pub recovered: bool,
    /// The time until the cluster status reported a problem, if it did.
    pub detected_after: Option<Duration>,
    /// The longest gaps between responses to writes.
    pub write_gap: Gap,
    /// The time from injecting the fault until the round's load ended.
    pub observed: Duration,
    /// The part of that time in which writes had stopped.
    pub downtime: Duration,
    /// The longest gaps between responses to linearizable reads.
    pub linearizable_gap: Gap,
    /// The same for reads with bounded staleness.
    pub bounded_read_gap: Gap,
    /// The same for reads with unbounded staleness.
    pub unbounded_read_gap: Gap,
    /// The writer epochs and PostgreSQL timelines started during the fault.
    pub leader_changes: LeaderChanges,
    /// The time from healing the fault until the cluster was healthy.
    pub healthy_after: Duration,
    /// Transfers that received a response.
    pub answered: usize,
    /// Attempts whose outcome their client did not learn.
    pub unknown_outcomes: usize,
    /// Attempts that were refused without an effect.
    pub refused: usize,
    /// Reads checked.
    pub reads_checked: usize,
    /// History rows.
    pub rows_checked: usize,
    /// The problems found. Empty if the round passed.
    pub problems: Vec<String>,
}

/// How often the ledger's writer and PostgreSQL's primary changed.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct LeaderChanges {
    /// New epochs, including those claimed but not completed.
    pub epochs: u64,
    pub timelines: u64,
}

/// A round's final history, which is rechecked after later rounds.
pub struct RoundCheckpoint {
    /// The round's id space.
    pub id_space: IdSpace,
    /// The history at the end of the round.
    pub checkpoint: Checkpoint,
}

/// Lets only one cluster on the machine be under load and fault at a time, so that clusters do not distort
/// each other's measurements. Their checks run concurrently.
pub type LoadLock = tokio::sync::Mutex<()>;

/// Runs a round. Its history is saved in `folder` if the round fails or `keep_record` is set.
///
/// # Errors
/// If the cluster did not become healthy or could not be inspected. It must not be used for further rounds.
pub async fn run(
    cluster: &TestCluster,
    plan: Plan,
    id_space: IdSpace,
    load_lock: &LoadLock,
    folder: &Path,
    keep_record: bool,
) -> Result<(Outcome, RoundCheckpoint)> {
    let mut random = StdRng::seed_from_u64(plan.seed);
    block_in_place(|| cluster.wait_until_healthy(HEALTH_TIMEOUT)).context("before the round")?;
    if plan.fault.can_move_the_primary() {
        cluster.end_sentinel_cooldown().await?;
    }
    let panics_before = block_in_place(|| cluster.count_panics())?;
    let guard = load_lock.lock().await;
    create_accounts(cluster, id_space).await?;
    let recorder = Arc::new(Recorder::default());
    let mut clients = {
        let default_think = plan.fault_duration.map_or(THINK_TIME, |_| LONG_THINK_TIME);
        let think_time = plan
            .think_time
            .map_or(default_think, |minimum| minimum..3 * minimum);
        Clients::start(&recorder, &cluster.addresses(), id_space, plan.seed, think_time).await?
    };
    warm_up(&recorder, &mut clients).await?;
    let delay_ms = random.random_range(INJECTION_DELAY_MS);
    tokio::time::sleep(Duration::from_millis(delay_ms)).await;

    let injected = inject_and_hold(cluster, plan, &recorder, &mut random).await;
    let healed_at = recorder.now();
    // Heal the fault even if the injection failed.
    block_in_place(|| cluster.nemesis().heal())?;
    let healthy_after = block_in_place(|| cluster.wait_until_healthy(HEALTH_TIMEOUT));
    let injected = injected?;
    let writes_resumed = wait_for_writes(&recorder, STABLE_PERIOD, RECOVERY_TIMEOUT).await;
    // Undoing a clock shift restarts two nodes at once, and that outage is not part of the fault.
    let measured_until = match plan.fault {
        Fault::ClockAhead | Fault::ClockBehind => healed_at,
        _ => recorder.now(),
    };
    recorder.stop();
    clients.join().await?;
    drop(guard);
    // The retries below must not count towards the measured gaps.
    let marks = recorder.history().marks;
    let unresolved = resolve_unknown(&recorder, &cluster.addresses()[0]).await?;
    if plan.fault_duration.is_some() {
        // Reading this many rows takes longer than the interval between expiries, so two reads would never
        // agree.
        tokio::time::sleep(Duration::from_secs(TIMEOUT_S_MAX.into())).await;
    }
    let history = recorder.history();
    let (mut problems, checkpoint) = check_round(cluster, id_space, plan.number, &history)
        .await
        .inspect_err(|_| {
            // The state could not be read, so the client history is the only evidence.
            let _ = write_history(&folder.join("record.jsonl"), &history);
        })?;
    let clock_violations = check_clock(&history.calls, recorder.wall_clock_start());
    problems.extend(describe_violations(&clock_violations, &history.calls));
    if unresolved > 0 {
        problems.push(format!("{unresolved} requests have no outcome after healing"));
    }
    if matches!(plan.fault.expect(), Expectation::Recovery | Expectation::Failover) && !injected.recovered {
        problems.push("writes did not resume while the fault lasted".to_owned());
    }
    if !writes_resumed {
        problems.push("no writes after healing".to_owned());
    }
    let new_panics = block_in_place(|| cluster.count_panics())?.saturating_sub(panics_before);
    if new_panics > 0 {
        problems.push(format!("nodes or projections logged {new_panics} panics"));
    }
    if !problems.is_empty() || keep_record {
        write_history(&folder.join("record.jsonl"), &history)?;
    }
    let InjectedFault {
        injection,
        injected_at,
        fault_duration,
        recovered,
        detected_after,
        leader_changes,
    } = injected;
    let outcome = Outcome {
        injection,
        fault_duration,
        recovered,
        detected_after,
        leader_changes,
        healthy_after: healthy_after.context("after healing")?,
        problems,
        rows_checked: checkpoint.checkpoint.len(),
        ..outcome_from_history(plan, &history, &marks, injected_at, measured_until)
    };
    Ok((outcome, checkpoint))
}

fn outcome_from_history(
    plan: Plan,
    history: &History,
    marks: &[ResponseMark],
    from: ClientTime,
    to: ClientTime,
) -> Outcome {
    let gap = |kind| longest_gap(marks, kind, from, to);
    let count_outcomes = |predicate: fn(&CallOutcome) -> bool| {
        history
            .calls
            .iter()
            .filter(|call| predicate(&call.outcome))
            .count()
    };
    Outcome {
        plan,
        injection: String::new(),
        fault_duration: Duration::ZERO,
        recovered: false,
        detected_after: None,
        leader_changes: LeaderChanges::default(),
        write_gap: gap(RequestKind::Write),
        observed: Duration::from_nanos(to.0.saturating_sub(from.0)),
        downtime: crate::gaps::write_downtime(marks, from, to, crate::report::OUTAGE_MIN),
        linearizable_gap: gap(RequestKind::Linearizable),
        bounded_read_gap: gap(RequestKind::Bounded),
        unbounded_read_gap: gap(RequestKind::Any),
        healthy_after: Duration::ZERO,
        answered: count_outcomes(|outcome| matches!(outcome, CallOutcome::Reply(_))),
        unknown_outcomes: count_outcomes(|outcome| matches!(outcome, CallOutcome::Unknown)),
        refused: count_outcomes(|outcome| matches!(outcome, CallOutcome::NotDone)),
        reads_checked: history.reads.len(),
        rows_checked: 0,
        problems: Vec::new(),
    }
}

async fn create_accounts(cluster: &TestCluster, id_space: IdSpace) -> Result<()> {
    let client = Client::connect_with(
        &format!("http://{}", cluster.addresses()[0]),
        crate::test_cluster::client_options(),
    )
    .await?;
    let client = client.with_timeout(Duration::from_secs(30));
    let replies = client.submit_accounts(id_space.accounts()).await?;
    let is_created = |result| matches!(result, CreateAccountResult::Created | CreateAccountResult::Exists);
    ensure!(
        replies.iter().all(|reply| is_created(reply.result)),
        "the accounts were not created: {replies:?}"
    );
    Ok(())
}

async fn warm_up(recorder: &Recorder, clients: &mut Clients) -> Result<()> {
    let deadline = Instant::now() + WARM_UP_TIMEOUT;
    loop {
        clients.ensure_running()?;
        let marks = recorder.history().marks;
        let has_kind = |kind| marks.iter().any(|mark| mark.kind == kind);
        let kinds = [
            RequestKind::Write,
            RequestKind::Linearizable,
            RequestKind::Bounded,
            RequestKind::Any,
        ];
        if marks.len() >= WARM_UP_RESPONSES && kinds.into_iter().all(has_kind) {
            return Ok(());
        }
        let missing: Vec<RequestKind> = kinds.into_iter().filter(|kind| !has_kind(*kind)).collect();
        if Instant::now() >= deadline {
            bail!(
                "the warm-up timed out with {} responses; missing kinds: {missing:?}",
                marks.len()
            );
        }
        tokio::time::sleep(Duration::from_millis(50)).await;
    }
}

/// The description, timing and effects of an injected fault.
struct InjectedFault {
    injection: String,
    injected_at: ClientTime,
    fault_duration: Duration,
    recovered: bool,
    detected_after: Option<Duration>,
    leader_changes: LeaderChanges,
}

/// Injects the fault and holds it.
async fn inject_and_hold(
    cluster: &TestCluster,
    plan: Plan,
    recorder: &Recorder,
    random: &mut StdRng,
) -> Result<InjectedFault> {
    let (nemesis, fault) = (cluster.nemesis(), plan.fault);
    let status_before = block_in_place(|| nemesis.status())?;
    let roles = HostRoles::from_status(nemesis.local(), &status_before)?;
    let hold_range_ms = match fault.expect() {
        Expectation::Failover => HOLD_FAILOVER_MS,
        Expectation::LeaseExpiry => HOLD_LEASE_EXPIRY_MS,
        Expectation::Recovery | Expectation::PossibleOutage => HOLD_MS,
    };
    let random_hold = Duration::from_millis(random.random_range(hold_range_ms));
    let hold = plan.fault_duration.unwrap_or(random_hold);
    let (started, injected_at) = (Instant::now(), recorder.now());
    // Skip status polling for long-held faults, so that it does not add load.
    let timer = plan
        .fault_duration
        .is_none()
        .then(|| DetectionTimer::start(nemesis.local()));
    let injection = block_in_place(|| nemesis.inject(fault, &roles, random))?;
    tokio::time::sleep(hold.saturating_sub(started.elapsed())).await;
    let recovered = match fault.expect() {
        Expectation::Recovery | Expectation::Failover => {
            wait_for_writes(recorder, STABLE_PERIOD, RECOVERY_TIMEOUT).await
        }
        Expectation::PossibleOutage | Expectation::LeaseExpiry => {
            wait_for_writes(recorder, Duration::ZERO, Duration::ZERO).await
        }
    };
    let detected_after = block_in_place(|| timer.and_then(DetectionTimer::finish));
    let status_after = block_in_place(|| nemesis.status())?;
    Ok(InjectedFault {
        injection,
        injected_at,
        fault_duration: started.elapsed(),
        recovered,
        detected_after,
        leader_changes: LeaderChanges::between(&status_before, &status_after),
    })
}

impl LeaderChanges {
    fn between(before: &Status, after: &Status) -> Self {
        let timeline = |status: &Status| {
            let servers = status.hosts.iter().filter_map(|host| host.postgres.as_ref());
            servers.filter_map(|server| server.timeline).max().unwrap_or(0)
        };
        let epoch = |status: &Status| {
            let nodes = status.hosts.iter().filter_map(|host| host.node.as_ref());
            nodes.map(|node| node.epoch).max().unwrap_or(0)
        };
        Self {
            epochs: epoch(after).saturating_sub(epoch(before)),
            timelines: timeline(after).saturating_sub(timeline(before)),
        }
    }
}

/// Whether writes flow continuously for `stable_period` before the timeout expires.
async fn wait_for_writes(recorder: &Recorder, stable_period: Duration, timeout: Duration) -> bool {
    let started = Instant::now();
    let mut flowing_since: Option<Instant> = None;
    loop {
        let age = recorder
            .last_write_at()
            .map(|at| Duration::from_nanos(recorder.now().0.saturating_sub(at.0)));
        let now = Instant::now();
        flowing_since = match age {
            Some(age) if age < LAST_WRITE_AGE_MAX => flowing_since.or(Some(now)),
            _ => None,
        };
        if flowing_since.is_some_and(|flowing_since| now - flowing_since >= stable_period) {
            return true;
        }
        if started.elapsed() >= timeout {
            return false;
        }
        tokio::time::sleep(Duration::from_millis(50)).await;
    }
}

/// Runs all checkers on the history. Returns the problems and a checkpoint of the final state.
async fn check_round(
    cluster: &TestCluster,
    id_space: IdSpace,
    round: u32,
    history: &History,
) -> Result<(Vec<String>, RoundCheckpoint)> {
    let (mut states, mut violations) = converged_states(cluster, id_space).await?;
    let observed = states.swap_remove(0).observed;
    violations.extend(check(&history.calls, &observed));
    violations.extend(check_reads(&history.calls, &history.reads, &observed));
    violations.extend(wait_for_projection(cluster, id_space).await?);
    let unanswered = history
        .calls
        .iter()
        .filter(|call| call.outcome.result().is_none());
    let unknown_outcome_ids: HashSet<_> = unanswered.map(|call| call.transfer.id).collect();
    let checkpoint = Checkpoint::new(round, &observed, unknown_outcome_ids);
    let mut problems = history.unexpected_errors.clone();
    problems.truncate(REPORTED_ERRORS_MAX);
    problems.extend(describe_violations(&violations, &history.calls));
    Ok((problems, RoundCheckpoint { id_space, checkpoint }))
}

/// Returns the writer's state followed by each node's local state, and the violations among them. Waits for
/// lagging nodes and overdue expiries, and reports a violation if they do not arrive in time.
///
/// A follower exposes a block only once the next block follows it, so each attempt starts with a no-op write.
async fn converged_states(
    cluster: &TestCluster,
    id_space: IdSpace,
) -> Result<(Vec<NamedState>, Vec<Violation>)> {
    let mut deadline = Instant::now() + CONVERGENCE_TIMEOUT;
    let mut previous_rows = None;
    loop {
        let is_last_attempt = Instant::now() >= deadline;
        create_accounts(cluster, id_space).await?;
        match read_all_states(cluster, id_space).await {
            Ok((ledger_time, states)) => {
                let mut violations = check_states(id_space.ledger(), &states);
                violations.extend(check_timeouts(&states[0].observed, ledger_time));
                // Views differ if a hold expires between their reads. The load has stopped, so that ends.
                let rows = states[0].observed.rows.len();
                let is_changing = previous_rows.replace(rows).is_some_and(|it| it < rows);
                if is_last_attempt && !is_changing || violations.is_empty() {
                    return Ok((states, violations));
                }
                if is_changing {
                    deadline = Instant::now() + CONVERGENCE_TIMEOUT;
                }
            }
            Err(error) if is_last_attempt => return Err(error),
            Err(_) => {}
        }
        tokio::time::sleep(Duration::from_millis(200)).await;
    }
}

/// Reads all views concurrently, because each read is slow and uses one core. Also returns the ledger time
/// before the reads.
async fn read_all_states(cluster: &TestCluster, id_space: IdSpace) -> Result<(TimestampNs, Vec<NamedState>)> {
    let writer = StateReader::connect(&cluster.addresses()[0], View::Linearizable).await?;
    let ledger_time = writer.ledger_time(id_space).await?;
    let mut views = vec![(
        "the writer".to_owned(),
        cluster.addresses()[0].clone(),
        View::Linearizable,
    )];
    let nodes = cluster.nodes().into_iter();
    views.extend(nodes.map(|(name, address)| (name, address, View::Local)));
    let mut reads = JoinSet::new();
    for (index, (name, address, view)) in views.into_iter().enumerate() {
        let reader = StateReader::connect(&address, view).await?;
        reads.spawn(async move { (index, reader.read_named_state(&name, id_space).await) });
    }
    let mut states = reads.join_all().await;
    states.sort_by_key(|(index, _)| *index);
    let states = states.into_iter().map(|(_, state)| state);
    Ok((ledger_time, states.collect::<Result<_>>()?))
}

/// Compares the SQL projection with the writer's state. Reports a violation if they do not converge in time.
async fn wait_for_projection(cluster: &TestCluster, id_space: IdSpace) -> Result<Vec<Violation>> {
    let deadline = Instant::now() + PROJECTION_TIMEOUT;
    let mut height = None;
    loop {
        let is_last_attempt = Instant::now() >= deadline;
        match compare_projection(cluster, id_space, &mut height).await {
            Ok(violations) if is_last_attempt || violations.is_empty() => return Ok(violations),
            Err(error) if is_last_attempt => return Err(error.context("reading the SQL projection")),
            _ => tokio::time::sleep(Duration::from_millis(200)).await,
        }
    }
}

/// Compares the projection with the writer once. It reads the writer's state only after the tables have
/// caught up, and on every attempt, because the read is slow and transfers expire meanwhile. The target
/// height is fixed by the first attempt, because the monitor's probe never stops writing.
async fn compare_projection(
    cluster: &TestCluster,
    id_space: IdSpace,
    target_height: &mut Option<u64>,
) -> Result<Vec<Violation>> {
    let Some((writer_height, output)) = block_in_place(|| cluster.query_projection(POSITION_QUERY))? else {
        return Ok(Vec::new());
    };
    let height = *target_height.get_or_insert(writer_height);
    let projected = ProjectedState::parse(&output).map_err(anyhow::Error::msg)?;
    if let Some(violation) = projected.check_height(height) {
        return Ok(vec![violation]);
    }
    let writer = StateReader::connect(&cluster.addresses()[0], View::Linearizable).await?;
    let writer_state = writer.observe(id_space).await?;
    let output = block_in_place(|| cluster.query_projection(&export_query(id_space.ledger())))?;
    let (_, output) = output.context("the cluster no longer has a projection")?;
    let projected = ProjectedState::parse(&output).map_err(anyhow::Error::msg)?;
    Ok(check_projected(
        id_space.ledger(),
        height,
        &writer_state,
        &projected,
    ))
}

/// Checks that an earlier round's history is unchanged, and that its overdue pending transfers have expired.
///
/// # Errors
/// If the writer does not respond.
pub async fn verify_checkpoint(cluster: &TestCluster, round: &RoundCheckpoint) -> Result<Option<Violation>> {
    let reader = StateReader::connect(&cluster.addresses()[0], View::Linearizable).await?;
    // Transfers that became due only recently may not have expired yet.
    let ledger_time = reader.ledger_time(round.id_space).await?.0 - CONVERGENCE_TIMEOUT.as_nanos() as u64;
    let observed = reader.observe(round.id_space).await?;
    let overdue = || {
        check_timeouts(&observed, TimestampNs(ledger_time))
            .into_iter()
            .next()
    };
    Ok(round.checkpoint.check(&observed).or_else(overdue))
}
