//! Runs tasks that block on disks and object stores, or run at low priority, each on a thread of its own.

use super::STUCK_AFTER;
use super::status::{TaskStatus, TaskStatuses};
use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::mpsc::{Receiver, RecvTimeoutError, channel};
use std::thread::{self, Thread};
use std::time::{Duration, Instant};

/// How long shutdown waits, in total, for the tasks with [`OnShutdown::Wait`].
const SHUTDOWN_TIMEOUT: Duration = Duration::from_secs(5);

/// Recurring work that no request waits for. A task handles and logs its own failures.
pub trait BackgroundTask: Send + 'static {
    /// The name of the task's thread, and the `task` label of its metrics. Linux shows the first 15 bytes.
    const NAME: &'static str;
    const ON_SHUTDOWN: OnShutdown = OnShutdown::Abandon;
    /// How long the task may run or fail without a success before it counts as stuck.
    const STUCK_AFTER: Duration = STUCK_AFTER;

    /// Runs once on the task's thread, before the first [`Self::run_once`].
    fn start(&mut self) {}

    /// Does whatever is due. Long work should poll `shutdown`.
    fn run_once(&mut self, shutdown: &Shutdown) -> NextRun;

    /// Runs once after the last [`Self::run_once`].
    fn finish(&mut self) {}
}

/// When a task wants to run again.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum NextRun {
    After(Duration),
    /// Like `After`, but the task's last attempt has failed.
    Retry(Duration),
    Done,
}

impl NextRun {
    /// The same pause after a success and a failure.
    pub fn polling(pause: Duration, is_failing: bool) -> Self {
        if is_failing {
            Self::Retry(pause)
        } else {
            Self::After(pause)
        }
    }
}

/// Whether shutdown waits for a task.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum OnShutdown {
    /// The process may exit while the task is still running.
    Abandon,
    /// Shutdown waits until the task has finished, up to a timeout.
    Wait,
}

/// Tells tasks that the process is stopping.
#[derive(Debug, Default)]
pub struct Shutdown(AtomicBool);

impl Shutdown {
    pub fn is_requested(&self) -> bool {
        self.0.load(Ordering::Acquire)
    }

    /// Sleeps on a task's thread. Shutdown ends the sleep early.
    fn sleep(&self, duration: Duration) {
        let deadline = Instant::now() + duration;
        while let Some(remaining) = deadline.checked_duration_since(Instant::now())
            && !self.is_requested()
        {
            thread::park_timeout(remaining);
        }
    }
}

/// Owns the background tasks of a process. Dropping it shuts them down.
#[derive(Debug, Default)]
pub struct TaskRunner {
    shutdown: Arc<Shutdown>,
    running: Vec<RunningTask>,
    statuses: Arc<TaskStatuses>,
}

#[derive(Debug)]
struct RunningTask {
    name: &'static str,
    on_shutdown: OnShutdown,
    thread: Thread,
    /// Disconnects when the task's thread ends.
    exit_receiver: Receiver<()>,
}

impl TaskRunner {
    /// Starts a task. Its first run begins immediately.
    pub fn spawn<T: BackgroundTask>(&mut self, task: T) -> io::Result<()> {
        let status = self.statuses.register(T::NAME, T::STUCK_AFTER);
        let (exit_sender, exit_receiver) = channel();
        let shutdown = self.shutdown.clone();
        let handle = thread::Builder::new().name(T::NAME.to_owned()).spawn(move || {
            run_task_loop(task, &status, &shutdown);
            drop(exit_sender);
        })?;
        self.running.push(RunningTask {
            name: T::NAME,
            on_shutdown: T::ON_SHUTDOWN,
            thread: handle.thread().clone(),
            exit_receiver,
        });
        Ok(())
    }

    /// The status of every task, for `/metrics`.
    pub fn statuses(&self) -> Arc<TaskStatuses> {
        self.statuses.clone()
    }

    /// Asks every task to stop, and waits for those with [`OnShutdown::Wait`].
    pub fn shut_down(&mut self) {
        self.shutdown.0.store(true, Ordering::Release);
        self.running.iter().for_each(|task| task.thread.unpark());
        let deadline = Instant::now() + SHUTDOWN_TIMEOUT;
        for task in self
            .running
            .drain(..)
            .filter(|task| task.on_shutdown == OnShutdown::Wait)
        {
            let remaining = deadline.saturating_duration_since(Instant::now());
            if task.exit_receiver.recv_timeout(remaining) == Err(RecvTimeoutError::Timeout) {
                tracing::warn!(
                    task = task.name,
                    "a background task did not finish before shutdown; the next start resumes its work"
                );
            }
        }
    }
}

impl Drop for TaskRunner {
    fn drop(&mut self) {
        self.shut_down();
    }
}

fn run_task_loop(mut task: impl BackgroundTask, status: &TaskStatus, shutdown: &Shutdown) {
    task.start();
    while !shutdown.is_requested() {
        status.begin_run();
        let next = task.run_once(shutdown);
        status.end_run(!matches!(next, NextRun::Retry(_)));
        match next {
            NextRun::After(pause) | NextRun::Retry(pause) => shutdown.sleep(pause),
            NextRun::Done => break,
        }
    }
    task.finish();
}

#[cfg(test)]
mod tests {
    use super::*;
    use metrics::{Collector, Exposition};
    use std::sync::mpsc::Sender;

    /// Reports each call, and follows a script of pauses.
    struct ScriptedTask {
        calls: Sender<&'static str>,
        script: std::vec::IntoIter<NextRun>,
    }

    impl BackgroundTask for ScriptedTask {
        const NAME: &'static str = "scripted";
        const ON_SHUTDOWN: OnShutdown = OnShutdown::Wait;

        fn start(&mut self) {
            self.calls.send("start").unwrap();
        }

        fn run_once(&mut self, _: &Shutdown) -> NextRun {
            self.calls.send("run").unwrap();
            self.script.next().unwrap()
        }

        fn finish(&mut self) {
            self.calls.send("finish").unwrap();
        }
    }

    fn spawn_scripted(script: Vec<NextRun>) -> (TaskRunner, Receiver<&'static str>) {
        let (mut runner, (calls, received)) = (TaskRunner::default(), channel());
        runner
            .spawn(ScriptedTask {
                calls,
                script: script.into_iter(),
            })
            .unwrap();
        (runner, received)
    }

    #[test]
    fn a_task_runs_until_it_is_done_and_its_runs_are_counted() {
        let (runner, calls) = spawn_scripted(vec![NextRun::After(Duration::ZERO), NextRun::Done]);
        assert_eq!(
            calls.iter().collect::<Vec<_>>(),
            ["start", "run", "run", "finish"]
        );
        let mut exposition = Exposition::default();
        runner.statuses().write(&mut exposition);
        let text = exposition.into_text();
        assert!(
            text.contains("shanraq_task_runs_total{task=\"scripted\"} 2\n"),
            "{text}"
        );
        assert!(
            text.contains("shanraq_task_busy_seconds{task=\"scripted\"} 0\n"),
            "{text}"
        );
    }

    #[test]
    fn shutdown_interrupts_a_pause_and_waits_for_the_task_to_finish() {
        let (runner, calls) = spawn_scripted(vec![NextRun::After(Duration::from_hours(24))]);
        assert_eq!(calls.iter().take(2).collect::<Vec<_>>(), ["start", "run"]);
        drop(runner);
        assert_eq!(calls.try_iter().collect::<Vec<_>>(), ["finish"]);
    }
}
