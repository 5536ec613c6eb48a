//! Tracks the state of each reader, and runs the hook that starts and stops them.

use super::nodes::Health;
use crate::program;
use anyhow::Result;
use autoscale::Policy;
use std::ffi::OsStr;
use std::path::PathBuf;
use std::thread::JoinHandle;
use std::time::{Duration, Instant};

/// A reader has failed if it does not serve after twice its startup time, or after this time if that is longer.
const STARTUP_ALLOWANCE_MIN: Duration = Duration::from_secs(60);
/// The pause before the hook is run again for a reader that did not start or stop.
const RETRY_AFTER: Duration = Duration::from_secs(60);

#[derive(Clone)]
pub(super) struct Hook {
    pub program: PathBuf,
    pub timeout: Duration,
}

/// In the order in which readers are chosen to run.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum State {
    Serving,
    Starting,
    Stopped,
    Stopping,
    Failed,
}

struct Reader {
    name: String,
    state: State,
    since: Instant,
    is_wanted: bool,
    /// The hook's last verb for this reader, and when it was run.
    last_verb: Option<(&'static str, Instant)>,
    running_hook: Option<JoinHandle<Result<()>>>,
}

pub(super) struct Readers {
    readers: Vec<Reader>,
    /// Without one, readers are only observed.
    hook: Option<Hook>,
    /// The number of leading readers that always run.
    fixed_count: usize,
    startup_allowance: Duration,
}

impl Readers {
    pub(super) fn new(names: impl Iterator<Item = String>, hook: Option<Hook>, policy: &Policy) -> Self {
        let reader = |name| Reader {
            name,
            state: State::Stopped,
            since: Instant::now(),
            is_wanted: false,
            last_verb: None,
            running_hook: None,
        };
        Self {
            readers: names.map(reader).collect(),
            hook,
            fixed_count: policy.min_readers as usize,
            startup_allowance: STARTUP_ALLOWANCE_MIN
                .max(2 * Duration::from_secs(policy.startup_seconds.into())),
        }
    }

    pub(super) fn has_hook(&self) -> bool {
        self.hook.is_some()
    }

    pub(super) fn count(&self) -> u32 {
        self.readers.len() as u32
    }

    /// The numbers of running, serving and starting readers.
    pub(super) fn counts(&self) -> (u32, u32, u32) {
        let count = |state| self.readers.iter().filter(|it| it.state == state).count() as u32;
        let failed = self
            .readers
            .iter()
            .filter(|it| it.state == State::Failed && it.is_wanted);
        let (serving, starting) = (count(State::Serving), count(State::Starting));
        (serving + starting + failed.count() as u32, serving, starting)
    }

    pub(super) fn states(&self) -> Vec<(String, &'static str)> {
        let name = |state| match state {
            State::Serving => "serving",
            State::Starting => "starting",
            State::Stopped => "stopped",
            State::Stopping => "stopping",
            State::Failed => "failed",
        };
        self.readers
            .iter()
            .map(|it| (it.name.clone(), name(it.state)))
            .collect()
    }

    /// Updates the states, and returns a sentence for each outcome that the log should show.
    pub(super) fn observe(&mut self, healths: &[Health], now: Instant) -> Vec<String> {
        let (has_hook, mut outcomes) = (self.has_hook(), Vec::new());
        for (reader, health) in self.readers.iter_mut().zip(healths) {
            outcomes.extend(reader.finish_hook(now));
            let (name, waited) = (reader.name.clone(), now.duration_since(reader.since));
            let state = match (reader.state, health) {
                (State::Stopping, Health::Silent) if reader.running_hook.is_none() => State::Stopped,
                (State::Stopping, _) => State::Stopping,
                (_, Health::Ready) => State::Serving,
                (_, Health::Silent) if !has_hook => State::Stopped,
                (State::Stopped, Health::Silent) => State::Stopped,
                (State::Failed, _) => State::Failed,
                (State::Starting, _) if waited > self.startup_allowance => State::Failed,
                // A reader that stops answering may only be busy or restarting.
                _ => State::Starting,
            };
            outcomes.extend(match (reader.state, state) {
                (before, after) if before == after => None,
                (_, State::Serving) => Some(format!("Reader {name} is serving.")),
                (_, State::Stopped) => Some(format!("Reader {name} has stopped.")),
                (_, State::Failed) => Some(format!(
                    "Reader {name} is not serving after {} s.",
                    waited.as_secs()
                )),
                _ => None,
            });
            reader.enter(state, now);
        }
        outcomes
    }

    /// Starts and stops readers until `desired` of them run. A failed reader is replaced if another is free.
    pub(super) fn apply(&mut self, desired: u32, now: Instant) {
        let mut order: Vec<usize> = (0..self.readers.len()).collect();
        order.sort_by_key(|index| (*index >= self.fixed_count, self.readers[*index].state));
        for (rank, index) in order.into_iter().enumerate() {
            let reader = &mut self.readers[index];
            reader.is_wanted = rank < desired as usize;
            if let Some((hook, verb)) = self.hook.clone().zip(reader.next_verb(now)) {
                reader.run_hook(hook, verb, now);
            }
        }
    }
}

impl Reader {
    fn enter(&mut self, state: State, now: Instant) {
        if self.state != state {
            (self.state, self.since) = (state, now);
        }
    }

    fn next_verb(&self, now: Instant) -> Option<&'static str> {
        let last = |verb| self.last_verb.filter(|(last, _)| *last == verb);
        let is_due = |verb| last(verb).is_none_or(|(_, at)| now.duration_since(at) > RETRY_AFTER);
        match (self.is_wanted, self.state) {
            _ if self.running_hook.is_some() => None,
            (true, State::Stopped | State::Stopping) => Some("start"),
            (true, State::Failed) => is_due("start").then_some("start"),
            (false, State::Serving | State::Starting) => Some("stop"),
            (false, State::Stopping) => is_due("stop").then_some("stop"),
            // Its host may be running and costing money.
            (false, State::Failed) => last("stop").is_none().then_some("stop"),
            (true, State::Serving | State::Starting) | (false, State::Stopped) => None,
        }
    }

    /// Runs the hook on a thread of its own, so that a slow one delays neither the planner nor other readers.
    fn run_hook(&mut self, hook: Hook, verb: &'static str, now: Instant) {
        let name = self.name.clone();
        let run = move || program::run(&hook.program, &[verb, &name].map(OsStr::new), hook.timeout);
        (self.running_hook, self.last_verb) = (Some(std::thread::spawn(run)), Some((verb, now)));
        // A failed reader stays failed until it serves, so that retries do not hide it.
        if self.state != State::Failed {
            self.enter(
                if verb == "start" {
                    State::Starting
                } else {
                    State::Stopping
                },
                now,
            );
        }
    }

    /// Describes the failure of a hook that has ended.
    fn finish_hook(&mut self, now: Instant) -> Option<String> {
        let result = self.running_hook.take_if(|hook| hook.is_finished())?.join();
        let (error, (verb, _)) = (
            result.expect("running a program does not panic").err()?,
            self.last_verb?,
        );
        if verb == "start" {
            self.enter(State::Failed, now);
        }
        let (error, reader) = (format!("{error:#}"), &self.name);
        tracing::warn!(code = "MON-0003", error, reader, verb, "the scaling hook failed");
        Some(format!("The hook could not {verb} {reader}: {error}."))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use Health::{Ready, Silent};

    /// Three readers whose hook is a program without side effects.
    fn readers(program: &str) -> Readers {
        let hook = Hook {
            program: program.into(),
            timeout: Duration::from_secs(60),
        };
        let names = ["r1", "r2", "r3"].map(str::to_owned);
        Readers::new(names.into_iter(), Some(hook), &Policy::new(1.0))
    }

    /// Runs one cycle, waits for its hooks, and returns their verbs.
    fn cycle(readers: &mut Readers, healths: [Health; 3], desired: u32, now: Instant) -> [&'static str; 3] {
        readers.observe(&healths, now);
        readers.apply(desired, now);
        std::array::from_fn(|index| {
            let reader = &readers.readers[index];
            while reader
                .running_hook
                .as_ref()
                .is_some_and(|hook| !hook.is_finished())
            {
                std::thread::yield_now();
            }
            reader
                .running_hook
                .as_ref()
                .and(reader.last_verb)
                .map_or("", |(verb, _)| verb)
        })
    }

    #[test]
    fn readers_start_in_order_stop_in_reverse_and_are_not_stopped_for_being_slow() {
        let (mut readers, now) = (readers("/bin/true"), Instant::now());
        assert_eq!(cycle(&mut readers, [Silent; 3], 2, now), ["start", "start", ""]);
        assert_eq!(cycle(&mut readers, [Ready, Ready, Silent], 2, now), ["", "", ""]);
        assert_eq!(cycle(&mut readers, [Silent, Ready, Silent], 2, now), ["", "", ""]);
        assert_eq!(readers.counts(), (2, 1, 1));
        assert_eq!(
            cycle(&mut readers, [Ready, Ready, Silent], 1, now),
            ["", "stop", ""]
        );
        assert_eq!(cycle(&mut readers, [Ready, Ready, Silent], 1, now), ["", "", ""]);
        assert_eq!(
            cycle(&mut readers, [Ready, Ready, Silent], 1, now + 2 * RETRY_AFTER),
            ["", "stop", ""]
        );
    }

    #[test]
    fn a_reader_that_never_serves_is_replaced() {
        let (mut readers, now) = (readers("/bin/true"), Instant::now());
        cycle(&mut readers, [Silent; 3], 1, now);
        let later = now + 2 * readers.startup_allowance;
        assert_eq!(cycle(&mut readers, [Silent; 3], 1, later), ["stop", "start", ""]);
    }

    #[test]
    fn a_failing_hook_is_retried_slowly_and_the_reader_counts_as_failed() {
        let (mut readers, now) = (readers("/bin/false"), Instant::now());
        assert_eq!(cycle(&mut readers, [Silent; 3], 3, now), ["start"; 3]);
        assert_eq!(cycle(&mut readers, [Silent; 3], 3, now), [""; 3]);
        assert_eq!(readers.counts(), (3, 0, 0));
        assert_eq!(
            cycle(&mut readers, [Silent; 3], 3, now + 2 * RETRY_AFTER),
            ["start"; 3]
        );
    }
}
