//! Readiness and deep health checks, as reported by `/readyz`, `/healthz/deep` and the gRPC health service.

use crate::service::state::ApiState;
use node::WriterLocation;
use node::problems::{self, Problem};
use runtime::tasks::{AsyncTasks, Schedule};
use std::time::{Duration, Instant};

/// The role that a readiness check asks about.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ReadinessRole {
    /// The node can serve or forward any request.
    Any,
    Writer,
    /// The node can serve reads from its own state, which needs no writer.
    Reader,
}

/// Whether the node is currently ready for `role`.
pub fn is_ready(state: &ApiState, role: ReadinessRole) -> bool {
    let writer = state.cluster.as_ref().map(|cluster| cluster.members.writer());
    let is_ready = match (role, writer) {
        (ReadinessRole::Reader, _) | (ReadinessRole::Any, Some(WriterLocation::Remote(_))) => {
            !state.gateway.is_stopping()
        }
        (ReadinessRole::Any | ReadinessRole::Writer, None | Some(WriterLocation::Local)) => {
            state.gateway.status().writable
        }
        (ReadinessRole::Any | ReadinessRole::Writer, _) => false,
    };
    let is_isolated = state.cluster.as_ref().is_some_and(|it| it.members.is_isolated());
    is_ready && !is_isolated && !state.gateway.has_stopped_writing() && !*state.stopping.borrow()
}

/// How long results are cached, so that frequent checks cause no extra disk I/O.
const CACHE_TTL: Duration = Duration::from_secs(1);
/// A follower whose state may be older than this counts as lagging.
const LAG_MAX: Duration = Duration::from_secs(10);

/// How often a healthy node probes its disk, its journal and its key file without being asked.
const PROBE_INTERVAL: Duration = Duration::from_secs(15);

/// Probes, unless the last result is recent: within [`CACHE_TTL`] if it was a failure, and otherwise within `age_max`.
async fn probe(state: &ApiState, age_max: Duration) {
    let mut last = state.health_cache.0.lock().await;
    if last.is_none_or(|(at, has_passed)| at.elapsed() >= if has_passed { age_max } else { CACHE_TTL }) {
        let gateway = state.gateway.clone();
        let has_passed = tokio::task::spawn_blocking(move || gateway.probe_health()).await;
        *last = Some((Instant::now(), has_passed.unwrap_or(false)));
    }
}

/// Includes the problems within their grace period.
fn all_problems(state: &ApiState) -> Vec<Problem> {
    let list = state.gateway.refreshed_problems();
    let members = state.cluster.as_ref().map(|cluster| &cluster.members);
    let follower = members.filter(|members| members.writer() != WriterLocation::Local);
    list.set(&problems::BLOCKS_LOST, follower.and_then(|it| it.term_refusal()));
    let lag = follower.and_then(|it| match it.staleness() {
        Some(age) if age <= LAG_MAX => None,
        Some(age) => Some(format!("this node is {} s behind the writer", age.as_secs())),
        None => Some("this node's lag behind the writer is unknown".to_owned()),
    });
    list.set_for(&problems::LAGGING, "writer", lag);
    let awaits_upgrade = !state.config.is_read_only && state.gateway.controls.awaits_upgrade();
    list.set(
        &problems::RULES_OUTDATED,
        awaits_upgrade.then(|| {
            format!(
                "rules version {} is not active on every shard",
                ledger::RULES_VERSION
            )
        }),
    );
    let lacks_key_store = state.cluster.is_some() && !awaits_upgrade && !state.gateway.has_key_store();
    list.set(
        &problems::NO_KEY_STORE,
        lacks_key_store.then(|| "the cluster has no store for account keys".to_owned()),
    );
    let is_undecided = state.gateway.controls.lacks_structuring_decision();
    list.set(
        &problems::STRUCTURING_UNDECIDED,
        is_undecided.then(|| "the monitoring rules have no decision for a ledger".to_owned()),
    );
    let failing = state
        .deliveries
        .logs()
        .values()
        .filter(|it| it.problem.is_some())
        .count();
    list.set(
        &problems::WEBHOOK_FAILING,
        (failing > 0).then(|| format!("deliveries fail for {failing} of the webhooks")),
    );
    let failures = state.config.tasks.failures(Instant::now());
    list.set(
        &problems::TASK_FAILING,
        (!failures.is_empty()).then(|| failures.join("; ")),
    );
    list.all()
}

/// What `/status` and the metrics list. It never waits for I/O.
pub fn active_problems(state: &ApiState) -> Vec<Problem> {
    all_problems(state)
        .into_iter()
        .filter(Problem::is_listed)
        .collect()
}

/// The failed health checks, each as `component: reason`.
pub async fn failed_health_checks(state: &ApiState) -> Vec<String> {
    probe(state, CACHE_TTL).await;
    let describe = |it: &Problem| {
        Some(format!(
            "{}: {} ({}: {})",
            it.check()?,
            it.cause,
            it.kind.code,
            it.kind.remedy
        ))
    };
    all_problems(state).iter().filter_map(describe).collect()
}

/// Keeps the list current, and so the log, even if nobody asks for it.
pub(crate) fn start_watching_problems(state: &ApiState, tasks: &mut AsyncTasks) {
    tasks.spawn(Schedule::new("health", CACHE_TTL), state.clone(), |state| {
        Box::pin(async {
            all_problems(state);
            probe(state, PROBE_INTERVAL).await;
            Ok(())
        })
    });
}
