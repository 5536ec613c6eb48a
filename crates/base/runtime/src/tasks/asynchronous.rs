//! Runs tasks on the current Tokio runtime, backs off after their failures, and logs those.

use super::STUCK_AFTER;
use super::status::{TaskStatus, TaskStatuses};
use std::pin::Pin;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::Notify;
use tokio::task::JoinSet;

/// A failover fails a run or two of most tasks, which is not worth a warning.
const FAILURES_BEFORE_WARNING: u32 = 5;

/// One run of a task. It can be cancelled at any await.
pub type Run<'a> = Pin<Box<dyn Future<Output = anyhow::Result<()>> + Send + 'a>>;

/// When a task runs.
#[derive(Debug)]
pub struct Schedule {
    /// The `task` label of its metrics.
    pub name: &'static str,
    /// The pause before the first run.
    pub first_delay: Duration,
    /// The pause after a success.
    pub interval: Duration,
    /// Each failure doubles the pause, up to this limit. The pause is never shorter than `interval`.
    pub backoff_max: Duration,
    /// How long the task may run or fail without a success before it counts as stuck.
    pub stuck_after: Duration,
    /// Ends a pause early, even if it is notified during the run before.
    pub wakeup: Arc<Notify>,
    /// The code of the warning about a failure. With a code, even the first failure is logged.
    pub error_code: Option<&'static str>,
}

impl Schedule {
    /// A task that starts at once, and backs off to at most 5 s.
    pub fn new(name: &'static str, interval: Duration) -> Self {
        Self {
            name,
            first_delay: Duration::ZERO,
            interval,
            backoff_max: Duration::from_secs(5),
            stuck_after: STUCK_AFTER,
            wakeup: Arc::default(),
            error_code: None,
        }
    }

    fn pause(&self, failures: u32) -> Duration {
        self.interval
            .saturating_mul(2_u32.saturating_pow(failures))
            .min(self.backoff_max)
            .max(self.interval)
    }
}

/// Tasks that stop together. Dropping the value cancels them.
#[derive(Debug)]
pub struct AsyncTasks {
    statuses: Arc<TaskStatuses>,
    running: JoinSet<()>,
}

impl AsyncTasks {
    pub fn new(statuses: &Arc<TaskStatuses>) -> Self {
        Self {
            statuses: statuses.clone(),
            running: JoinSet::new(),
        }
    }

    /// Starts a task that keeps `state` between its runs.
    pub fn spawn<S: Send + 'static>(&mut self, schedule: Schedule, state: S, run: fn(&mut S) -> Run<'_>) {
        self.spawn_boxed(schedule, Box::new(WithState { state, run }));
    }

    fn spawn_boxed(&mut self, schedule: Schedule, task: Box<dyn Task>) {
        let status = self.statuses.register(schedule.name, schedule.stuck_after);
        self.running.spawn(repeat(schedule, task, status));
    }
}

/// Hides the type of a task's state, so that the loop is compiled once.
trait Task: Send {
    fn run(&mut self) -> Run<'_>;
}

struct WithState<S> {
    state: S,
    run: fn(&mut S) -> Run<'_>,
}

impl<S: Send> Task for WithState<S> {
    fn run(&mut self) -> Run<'_> {
        (self.run)(&mut self.state)
    }
}

async fn repeat(schedule: Schedule, mut task: Box<dyn Task>, status: Arc<TaskStatus>) {
    let mut failures = 0_u32;
    let mut logged_error = None;
    if !schedule.first_delay.is_zero() {
        tokio::time::sleep(schedule.first_delay).await;
    }
    loop {
        let woken = schedule.wakeup.notified();
        status.begin_run();
        let result = task.run().await;
        status.set_error(result.as_ref().err().map(ToString::to_string));
        status.end_run(result.is_ok());
        failures = if result.is_ok() {
            0
        } else {
            failures.saturating_add(1)
        };
        let is_notable = schedule.error_code.is_some() || failures >= FAILURES_BEFORE_WARNING;
        let error = result.err().filter(|_| is_notable).map(|error| error.to_string());
        if error.is_some() && error != logged_error {
            tracing::warn!(
                code = schedule.error_code,
                task = schedule.name,
                error,
                "a background task failed; retrying"
            );
        }
        logged_error = error;
        let _ = tokio::time::timeout(schedule.pause(failures), woken).await;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn failures_double_the_pause_up_to_the_limit_and_never_shorten_it() {
        let pauses = |seconds| {
            [0, 1, 2, u32::MAX].map(|failures| {
                Schedule::new("job", Duration::from_secs(seconds))
                    .pause(failures)
                    .as_secs()
            })
        };
        assert_eq!(pauses(1), [1, 2, 4, 5]);
        assert_eq!(pauses(30), [30; 4]);
    }

    #[tokio::test]
    async fn a_failed_task_runs_again_when_it_is_woken_and_ends_with_its_group() {
        let (sender, mut runs) = tokio::sync::mpsc::unbounded_channel();
        let schedule = Schedule::new("job", Duration::from_hours(24));
        let wakeup = schedule.wakeup.clone();
        let mut tasks = AsyncTasks::new(&Arc::default());
        tasks.spawn(schedule, sender, |sender| {
            Box::pin(async move {
                sender.send(())?;
                anyhow::bail!("refused")
            })
        });
        assert_eq!(runs.recv().await, Some(()));
        wakeup.notify_waiters();
        assert_eq!(runs.recv().await, Some(()));
        drop(tasks);
        assert_eq!(runs.recv().await, None);
    }
}
