//! Starts drills on the writer, on schedule or on request, and exports their metrics.
//!
//! Each drill runs in a separate process, which isolates its memory and CPU use from the ledger.

use super::{DrillHistory, DrillRecord, is_running, remove_stale_scratch};
use crate::settings::BackupSettings;
use anyhow::{Context, Result};
use jiff::Timestamp;
use metrics::{Collector, Exposition};
use node::Node;
use runtime::tasks::{BackgroundTask, NextRun, OnShutdown, Shutdown};
use std::io::Read as _;
use std::os::unix::process::CommandExt as _;
use std::process::{Child, Command, Stdio};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};
use std::time::{Duration, SystemTime};
use topology::DrillPlan;

/// How often to check whether a drill is due or has finished.
const POLL_INTERVAL: Duration = Duration::from_millis(500);
/// A new writer is busy at first, so no drill starts for this many seconds.
const WRITER_WARM_UP_S: u64 = 300;
const DAY: u64 = 86_400;

/// Starts drills on request, and on schedule while the node is the writer. Shutdown kills a running drill.
pub struct DrillScheduler {
    schedule: Arc<DrillSchedule>,
    settings: BackupSettings,
    node: Node,
    /// When the history file had last changed at the previous poll.
    history_modified: Option<SystemTime>,
}

/// Asks a [`DrillScheduler`] for a drill, and finds the results.
pub struct DrillControl {
    schedule: Arc<DrillSchedule>,
    settings: BackupSettings,
}

impl DrillControl {
    /// Asks for a drill now. Returns false if one is already running.
    pub fn request(&self) -> bool {
        !is_running(&self.settings) && !self.schedule.is_active.swap(true, Ordering::SeqCst)
    }

    /// Whether the scheduler is running a drill, or is about to.
    pub fn is_running(&self) -> bool {
        self.schedule.is_active.load(Ordering::SeqCst)
    }

    pub fn history(&self) -> DrillHistory {
        DrillHistory::new(&self.settings.node_options.directory)
    }
}

#[derive(Debug)]
struct DrillSchedule {
    /// Without a plan, drills run only on request.
    plan: Option<DrillPlan>,
    /// Set from when a drill is requested or due until its result is recorded.
    is_active: AtomicBool,
    state: Mutex<ScheduleState>,
}

/// Past results, and the inputs for scheduling the next drill.
#[derive(Debug, Default)]
struct ScheduleState {
    last_drill: Option<DrillRecord>,
    last_success: Option<DrillRecord>,
    /// When this node became the writer, in seconds since 1970.
    writer_since_s: Option<u64>,
}

impl DrillScheduler {
    pub fn new(settings: &BackupSettings, node: &Node) -> Self {
        Self {
            schedule: Arc::new(DrillSchedule {
                plan: settings.archive.drill.clone(),
                is_active: AtomicBool::new(false),
                state: Mutex::default(),
            }),
            settings: settings.clone(),
            node: node.clone(),
            history_modified: None,
        }
    }

    /// Returns the collector for `/metrics`, which writes nothing unless drills are scheduled or one has run.
    pub fn collector(&self) -> Arc<dyn Collector> {
        self.schedule.clone()
    }

    pub fn control(&self) -> DrillControl {
        DrillControl {
            schedule: self.schedule.clone(),
            settings: self.settings.clone(),
        }
    }
}

impl BackgroundTask for DrillScheduler {
    const NAME: &'static str = "drills";
    const STUCK_AFTER: Duration = runtime::tasks::LONG_RUN_STUCK_AFTER;
    const ON_SHUTDOWN: OnShutdown = OnShutdown::Wait;

    fn start(&mut self) {
        remove_stale_scratch(&self.settings);
    }

    fn run_once(&mut self, shutdown: &Shutdown) -> NextRun {
        let (schedule, settings) = (&self.schedule, &self.settings);
        // An operator may have run a drill manually.
        let modified = DrillHistory::new(&settings.node_options.directory).modified_at();
        if std::mem::replace(&mut self.history_modified, modified) != modified {
            schedule.reload_history(settings);
        }
        let is_due = schedule.is_due(now_s(), !self.node.status().is_follower);
        if (is_due || schedule.is_active.load(Ordering::SeqCst)) && !is_running(settings) {
            schedule.is_active.store(true, Ordering::SeqCst);
            let started_at = Timestamp::now();
            let failure = match spawn_drill(settings) {
                Ok(child) => DrillSchedule::wait_for_drill(child, shutdown),
                Err(error) => Some(format!("{error:#}")),
            };
            if shutdown.is_requested() {
                remove_stale_scratch(settings);
                return NextRun::Done;
            }
            schedule.record_outcome(settings, started_at, failure);
            schedule.is_active.store(false, Ordering::SeqCst);
        }
        NextRun::After(POLL_INTERVAL)
    }
}

impl DrillSchedule {
    fn lock_state(&self) -> std::sync::MutexGuard<'_, ScheduleState> {
        self.state.lock().expect("mutex is not poisoned")
    }

    fn is_due(&self, now: u64, is_writer: bool) -> bool {
        let mut state = self.lock_state();
        state.writer_since_s = is_writer.then(|| state.writer_since_s.unwrap_or(now));
        let (Some(plan), Some(writer_since_s)) = (&self.plan, state.writer_since_s) else {
            return false;
        };
        now >= next_drill_time(plan, state.last_drill.as_ref().map(start_time), writer_since_s)
    }

    /// Waits for the drill process. Returns the reason if it failed.
    fn wait_for_drill(mut child: Child, shutdown: &Shutdown) -> Option<String> {
        let status = loop {
            if shutdown.is_requested() {
                // Kills only this child, by process id.
                let _ = child.kill();
            }
            match child.try_wait() {
                Ok(None) => std::thread::park_timeout(POLL_INTERVAL),
                Ok(Some(status)) => break status,
                Err(error) => return Some(error.to_string()),
            }
        };
        let mut stderr = String::new();
        if let Some(mut stderr_pipe) = child.stderr.take() {
            let _ = stderr_pipe.read_to_string(&mut stderr);
        }
        let stderr = stderr.trim().trim_start_matches("shanraq: ");
        (!status.success()).then(|| format!("{stderr} ({status})").trim().to_owned())
    }

    /// Logs the result. A drill that left no record was killed early, so a failure is recorded for it.
    fn record_outcome(&self, settings: &BackupSettings, started_at: Timestamp, failure: Option<String>) {
        self.reload_history(settings);
        let is_recorded = self
            .lock_state()
            .last_drill
            .as_ref()
            .is_some_and(|it| it.started >= started_at);
        if !is_recorded {
            let record = DrillRecord {
                problem: Some(
                    failure.unwrap_or_else(|| "the drill exited without recording a result".to_owned()),
                ),
                ..DrillRecord::new(started_at)
            };
            if let Err(error) = DrillHistory::new(&settings.node_options.directory).add(record.clone()) {
                tracing::warn!(
                    error = format!("{error:#}"),
                    "cannot record the result of a drill"
                );
            }
            self.lock_state().last_drill = Some(record);
        }
        let state = self.lock_state();
        let Some(last) = &state.last_drill else { return };
        match &last.problem {
            None => {
                let (height, seconds) = (last.height.as_deref(), last.seconds);
                tracing::info!(height, seconds, "a recovery drill succeeded");
            }
            Some(problem) => {
                tracing::error!(code = "DRL-0001", problem, "a recovery drill failed");
            }
        }
    }

    fn reload_history(&self, settings: &BackupSettings) {
        match DrillHistory::new(&settings.node_options.directory).read() {
            Ok(records) => {
                let mut state = self.lock_state();
                state.last_success = records.iter().rfind(|record| record.ok).cloned();
                state.last_drill = records.into_iter().next_back();
            }
            Err(error) => {
                tracing::warn!(error = format!("{error:#}"), "cannot read the drill history");
            }
        }
    }
}

/// Spawns the running binary, even if an upgrade has since replaced it on disk.
fn spawn_drill(settings: &BackupSettings) -> Result<Child> {
    let mut command = Command::new("/proc/self/exe");
    command
        .arg0("shanraq")
        .args(["node", "drill", "run", "--json", "--default-archive"])
        .arg(&settings.archive.place.url);
    if let Some(file) = &settings.config_file {
        command.arg("--config").arg(file);
    }
    let options = &settings.node_options;
    command
        .arg("--dir")
        .arg(settings.embedded_in.as_ref().unwrap_or(&options.directory));
    command.args(["--shard", &options.shard.to_string()]);
    let command_with_streams = command
        .stdin(Stdio::null())
        .stdout(Stdio::null())
        .stderr(Stdio::piped());
    command_with_streams
        .spawn()
        .context("cannot start the drill process")
}

fn now_s() -> u64 {
    unix_seconds(Timestamp::now())
}

fn unix_seconds(at: Timestamp) -> u64 {
    u64::try_from(at.as_second()).unwrap_or(0)
}

fn start_time(record: &DrillRecord) -> u64 {
    unix_seconds(record.started)
}

/// Returns when the next drill starts, in seconds since 1970. If a time of day is set, this is its last
/// occurrence within the interval.
fn next_drill_time(plan: &DrillPlan, last_started_s: Option<u64>, writer_since_s: u64) -> u64 {
    let interval_s = plan.every.0;
    let earliest = writer_since_s + interval_s.min(WRITER_WARM_UP_S);
    let time_of_day = plan.at.map(|at| at.0);
    // The last occurrence of the time of day at or before a timestamp.
    let last_occurrence =
        |timestamp: u64, time_of_day: u64| (timestamp + DAY - time_of_day) / DAY * DAY + time_of_day - DAY;
    let next = match (last_started_s, time_of_day) {
        (None, None) => earliest,
        (None, Some(time_of_day)) => last_occurrence(earliest + DAY - 1, time_of_day),
        (Some(last_started_s), None) => last_started_s + interval_s,
        (Some(last_started_s), Some(time_of_day)) => {
            match last_occurrence(last_started_s + interval_s, time_of_day) {
                at if at > last_started_s => at,
                _ => last_started_s + interval_s,
            }
        }
    };
    next.max(earliest)
}

impl Collector for DrillSchedule {
    fn write(&self, exposition: &mut Exposition) {
        let state = self.lock_state();
        if self.plan.is_none() && state.last_drill.is_none() {
            return;
        }
        let last_success = state.last_success.as_ref();
        exposition
            .gauge(
                "shanraq_drill_last_success_timestamp_seconds",
                "Start time of this node's last successful recovery drill; 0 if there was none.",
            )
            .value(last_success.map_or(0, start_time));
        exposition
            .gauge("shanraq_drill_seconds", "Duration of the last successful drill.")
            .value(last_success.map_or(0.0, |record| record.seconds));
        exposition
            .gauge(
                "shanraq_drill_missing_blocks",
                "Blocks that were not yet archived when the last successful drill started.",
            )
            .value(last_success.and_then(|record| record.missing_blocks).unwrap_or(0));
        exposition
            .gauge(
                "shanraq_drill_missing_seconds",
                "Age of the oldest block that was not yet archived when the last successful drill started.",
            )
            .value(
                last_success
                    .and_then(|record| record.missing_seconds)
                    .unwrap_or(0.0),
            );
        exposition
            .gauge("shanraq_drill_failed", "1 if the last drill failed.")
            .value(u8::from(
                state.last_drill.as_ref().is_some_and(|record| !record.ok),
            ));
        let Some(plan) = &self.plan else { return };
        let mut overdue = exposition.gauge(
            "shanraq_drill_overdue_seconds",
            "Seconds since a successful drill became due; negative until then. Reported only by the writer.",
        );
        if let Some(writer_since_s) = state.writer_since_s {
            let due_at = next_drill_time(plan, last_success.map(start_time), writer_since_s);
            overdue.value(now_s() as i64 - due_at as i64);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use topology::{Interval, TimeOfDay};

    #[test]
    fn a_drill_is_due_within_its_interval_at_its_time_of_day() {
        let plan = |every, at: Option<u64>| DrillPlan {
            every: Interval(every),
            at: at.map(TimeOfDay),
            directory: None,
        };
        let (two_am, today) = (7_200, 100 * DAY);
        let daily = plan(DAY, Some(two_am));
        for (plan, last_started_s, writer_since_s, expected) in [
            (plan(DAY, None), None, today, today + WRITER_WARM_UP_S),
            (plan(10, None), None, today, today + 10),
            (plan(DAY, None), Some(today), 0, today + DAY),
            (plan(DAY, None), Some(0), today, today + WRITER_WARM_UP_S),
            (daily.clone(), None, today, today + two_am),
            (daily.clone(), None, today + two_am, today + DAY + two_am),
            (daily.clone(), Some(today + two_am + 1), 0, today + DAY + two_am),
            (daily, Some(today + DAY / 2), 0, today + DAY + two_am),
            (
                plan(DAY / 2, Some(two_am)),
                Some(today + two_am),
                0,
                today + DAY / 2 + two_am,
            ),
            (
                plan(7 * DAY, Some(two_am)),
                Some(today + two_am),
                0,
                today + 7 * DAY + two_am,
            ),
        ] {
            assert_eq!(
                next_drill_time(&plan, last_started_s, writer_since_s),
                expected,
                "{plan:?} {last_started_s:?} {writer_since_s}"
            );
        }
    }
}
