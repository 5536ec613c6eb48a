//! Gathers the facts of the controls report, and keeps its last statuses for `/metrics`.
//!
//! Gathering reads a file and walks all users and cases, so a scrape never does it: the writer checks on a timer.

use crate::error::ApiError;
use crate::service::monitoring::Backups;
use crate::service::role_conflicts::role_conflicts;
use crate::service::state::ApiState;
use connect::tls::Listener;
use controls_report::facts::{Archive, Drill, Facts, Transport};
use controls_report::{CONTROLS, Failure, Report, Status};
use metrics::Exposition;
use runtime::tasks::{AsyncTasks, Schedule};
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

const CHECK_INTERVAL: Duration = Duration::from_secs(30);
/// Older statuses are exported as `unknown`.
const STATUS_AGE_MAX: Duration = Duration::from_mins(2);

/// What the checks keep between runs.
pub(crate) struct ControlChecks {
    /// Whether the listeners are bound to a loopback address.
    is_loopback: bool,
    /// When the last check started, and its statuses in the order of [`CONTROLS`].
    last: Mutex<Option<(Instant, Vec<Status>)>>,
}

impl ControlChecks {
    pub fn new(is_loopback: bool) -> Self {
        Self {
            is_loopback,
            last: Mutex::default(),
        }
    }

    fn last(&self) -> MutexGuard<'_, Option<(Instant, Vec<Status>)>> {
        self.last.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl ApiState {
    /// Checks every control now.
    pub async fn check_controls(&self) -> Result<Report, ApiError> {
        let (started, state) = (Instant::now(), self.clone());
        let backups = self.config.monitoring.backups().await;
        self.gateway.controls.find_monitored_ledgers().await;
        let report = tokio::task::spawn_blocking(move || controls_report::evaluate(&state.facts(backups)));
        let report = report.await.or(Err(ApiError::Internal))?;
        let mut last = self.control_checks.last();
        if last.as_ref().is_none_or(|(at, _)| *at <= started) {
            *last = Some((started, report.controls.iter().map(|it| it.status).collect()));
        }
        Ok(report)
    }

    /// Keeps the metric current. After a failure, the statuses age and become `unknown`.
    pub(crate) fn start_control_checks(&self, tasks: &mut AsyncTasks) {
        tasks.spawn(
            Schedule::new("control-checks", CHECK_INTERVAL),
            self.clone(),
            |state| {
                Box::pin(async move {
                    if state.is_writer() {
                        state.check_controls().await?;
                    } else {
                        let backups = state.config.monitoring.backups().await;
                        state.note_failed_drill(&backups);
                    }
                    Ok(())
                })
            },
        );
    }

    /// Writes the last statuses. Only the writer has the evidence, so other nodes write nothing.
    pub fn write_control_metrics(&self, exposition: &mut Exposition) {
        if !self.is_writer() {
            return;
        }
        let last = self.control_checks.last().clone();
        let last = last.filter(|(at, _)| at.elapsed() <= STATUS_AGE_MAX);
        let mut family = exposition.gauge(
            "shanraq_control_status",
            "1 for the current status of each control in the controls report, and 0 for the others.",
        );
        for (index, control) in CONTROLS.iter().enumerate() {
            let current = last
                .as_ref()
                .map_or(Status::Unknown, |(_, statuses)| statuses[index]);
            for status in Status::ALL {
                let labels = [("control", control.id), ("status", status.name())];
                family.labelled(&labels, u8::from(status == current));
            }
        }
    }

    fn is_writer(&self) -> bool {
        !self.config.is_read_only && !self.gateway.status().is_follower
    }

    /// A drill's result is on one node only, so a failover would hide it.
    fn note_failed_drill(&self, backups: &Backups) {
        if let Some(drill) = backups.drills.first().filter(|drill| !drill.passed) {
            let ended_at = drill.time.0.saturating_add((drill.seconds * 1e9) as u64);
            self.gateway.note_failure(Failure::DRILL_FAILED, ended_at);
        }
    }

    fn facts(&self, backups: Backups) -> Facts {
        self.note_failed_drill(&backups);
        let (access, tls) = (self.gateway.access(), &self.config.tls);
        let needs_tls =
            |listener: &Option<Listener>| listener.as_ref().is_some_and(|it| !it.allows_plaintext());
        let conflicted = access
            .actors()
            .filter(|user| !user.is_disabled && role_conflicts(user).next().is_some());
        Facts {
            users_with_conflicting_roles: conflicted.count(),
            transport: Transport {
                is_loopback: self.control_checks.is_loopback,
                clients_need_tls: needs_tls(&tls.api),
                members_need_tls: (self.cluster.is_some())
                    .then(|| needs_tls(&tls.members) && tls.outbound.is_on()),
            },
            archive: backups.archive.map(|archive| Archive {
                height: archive.height.0,
                lag_s: archive.lag_seconds as u64,
                bundle_missing_keys: archive.bundle_missing_keys,
                last_drill: backups.drills.first().map(|drill| Drill {
                    started_ns: drill.time.0,
                    passed: drill.passed,
                    omits_shards: self.gateway.shard_count() > 1,
                }),
            }),
            ..self.gateway.controls.control_facts()
        }
    }
}
