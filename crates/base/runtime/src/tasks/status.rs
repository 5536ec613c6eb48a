//! The progress of background tasks, and its metrics.

use metrics::{Collector, Exposition};
use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::{Duration, Instant};

/// A task keeps failing once it has failed this often, and for this long. A failover takes less.
const FAILURES_MIN: u32 = 3;
const FAILING_AFTER: Duration = Duration::from_secs(30);

/// The status of every task of a process.
#[derive(Debug, Default)]
pub struct TaskStatuses(Mutex<Vec<Arc<TaskStatus>>>);

#[derive(Debug)]
pub(super) struct TaskStatus {
    name: &'static str,
    stuck_after: Duration,
    progress: Mutex<Progress>,
}

#[derive(Debug, Default)]
struct Progress {
    runs: u64,
    busy_since: Option<Instant>,
    /// The start of the first run since the last success. A long pause between two successes therefore does not count.
    trying_since: Option<Instant>,
    last_success_s: i64,
    /// The end of the first of the failed runs since the last success, and their number.
    failing: Option<(Instant, u32)>,
    last_error: Option<String>,
}

/// The tasks that share a name. The gauges describe the worst of them.
#[derive(Default)]
struct Summary {
    runs: u64,
    busy: Duration,
    last_success_s: Option<i64>,
    is_stuck: bool,
}

impl TaskStatus {
    pub(super) fn begin_run(&self) {
        let now = Instant::now();
        let mut progress = lock(&self.progress);
        progress.busy_since = Some(now);
        progress.trying_since.get_or_insert(now);
    }

    pub(super) fn end_run(&self, has_succeeded: bool) {
        let mut progress = lock(&self.progress);
        progress.busy_since = None;
        progress.runs += 1;
        if has_succeeded {
            progress.trying_since = None;
            progress.last_success_s = jiff::Timestamp::now().as_second();
            progress.failing = None;
        } else {
            let (_, failures) = progress.failing.get_or_insert((Instant::now(), 0));
            *failures = failures.saturating_add(1);
        }
    }

    pub(super) fn set_error(&self, error: Option<String>) {
        lock(&self.progress).last_error = error;
    }
}

impl TaskStatuses {
    pub(super) fn register(&self, name: &'static str, stuck_after: Duration) -> Arc<TaskStatus> {
        let status = Arc::new(TaskStatus {
            name,
            stuck_after,
            progress: Mutex::default(),
        });
        lock(&self.0).push(status.clone());
        status
    }

    /// Describes each task that hangs or keeps failing.
    pub fn failures(&self, now: Instant) -> Vec<String> {
        let describe = |status: &Arc<TaskStatus>| {
            let (name, progress) = (status.name, lock(&status.progress));
            let is_stuck = now - progress.trying_since? > status.stuck_after;
            let is_failing = progress
                .failing
                .is_some_and(|(since, failures)| failures >= FAILURES_MIN && now - since >= FAILING_AFTER);
            (is_stuck || is_failing).then(|| match &progress.last_error {
                Some(error) => format!("the task {name} fails: {error}"),
                None => format!("the task {name} fails or hangs"),
            })
        };
        lock(&self.0).iter().filter_map(describe).collect()
    }

    fn summarize(&self, now: Instant) -> BTreeMap<&'static str, Summary> {
        let elapsed = |since: Option<Instant>| now.saturating_duration_since(since.unwrap_or(now));
        let mut summaries = BTreeMap::<_, Summary>::new();
        for status in lock(&self.0).iter() {
            let progress = lock(&status.progress);
            let summary = summaries.entry(status.name).or_default();
            summary.runs += progress.runs;
            summary.busy = summary.busy.max(elapsed(progress.busy_since));
            summary.last_success_s = Some(
                progress
                    .last_success_s
                    .min(summary.last_success_s.unwrap_or(i64::MAX)),
            );
            summary.is_stuck |= elapsed(progress.trying_since) > status.stuck_after;
        }
        summaries
    }
}

impl Collector for TaskStatuses {
    fn write(&self, exposition: &mut Exposition) {
        let summaries = self.summarize(Instant::now());
        if summaries.is_empty() {
            return;
        }
        let mut runs = exposition.counter(
            "shanraq_task_runs_total",
            "Completed runs of each background task.",
        );
        for (name, summary) in &summaries {
            runs.labelled(&[("task", name)], summary.runs);
        }
        let mut busy = exposition.gauge(
            "shanraq_task_busy_seconds",
            "How long the current run of each background task has taken so far; 0 while it is idle.",
        );
        for (name, summary) in &summaries {
            busy.labelled(&[("task", name)], summary.busy.as_secs_f64());
        }
        let mut last_success = exposition.gauge(
            "shanraq_task_last_success_timestamp_seconds",
            "When each background task last succeeded; 0 if it has not since the process started.",
        );
        for (name, summary) in &summaries {
            last_success.labelled(&[("task", name)], summary.last_success_s.unwrap_or(0));
        }
        let mut stuck = exposition.gauge(
            "shanraq_task_stuck",
            "1 if a background task has been running or failing for longer than it should.",
        );
        for (name, summary) in &summaries {
            stuck.labelled(&[("task", name)], u8::from(summary.is_stuck));
        }
    }
}

/// Locks state that a task shares with its metrics collector.
pub fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().expect("no thread panics while holding the lock")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_task_is_named_while_it_keeps_failing() {
        let statuses = TaskStatuses::default();
        let status = statuses.register("any", Duration::MAX);
        for (has_succeeded, named) in [(false, 0), (false, 0), (false, 1), (true, 0)] {
            status.begin_run();
            status.end_run(has_succeeded);
            assert_eq!(statuses.failures(Instant::now() + FAILING_AFTER).len(), named);
        }
    }

    #[test]
    fn a_task_is_stuck_while_it_hangs_or_fails_even_if_its_namesake_succeeds() {
        let statuses = TaskStatuses::default();
        let [task, namesake] = [(); 2].map(|()| statuses.register("job", Duration::from_hours(1)));
        let in_hours = |hours| {
            statuses
                .summarize(Instant::now() + Duration::from_hours(hours))
                .remove("job")
                .unwrap()
        };
        namesake.begin_run();
        namesake.end_run(true);
        task.begin_run();
        assert!(!in_hours(0).is_stuck);
        assert!(in_hours(2).is_stuck);
        task.end_run(false);
        assert!(in_hours(2).is_stuck);
        assert_eq!(in_hours(0).last_success_s, Some(0));
        task.begin_run();
        task.end_run(true);
        assert!(!in_hours(2).is_stuck);
        assert!(in_hours(0).last_success_s > Some(0));
    }
}
