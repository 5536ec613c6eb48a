//! The one list of a node's active problems. Whatever notices a problem reports it here, and withdraws it when it ends.
//! Readiness, the health checks, `/status` and the metrics read the list, which never waits for I/O.

mod kinds;

pub use kinds::*;

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

/// What a problem does besides being listed. The text names a part of the deep health check.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Effect {
    /// The node writes nothing and is not ready.
    StopsWrites(&'static str),
    /// The deep health check fails, which holds up a rolling change.
    FailsCheck(&'static str),
    /// Nothing else, because the remedy may itself be a rolling change.
    Reported,
}

/// What all problems of one kind share.
#[derive(Debug, PartialEq, Eq)]
pub struct ProblemKind {
    pub code: &'static str,
    /// Anybody may see it.
    pub title: &'static str,
    pub effect: Effect,
    /// It is listed once it has lasted this long, because a healthy node can have it briefly.
    pub grace_s: u64,
    pub remedy: &'static str,
}

/// An active problem.
#[derive(Clone, Debug)]
pub struct Problem {
    pub kind: &'static ProblemKind,
    /// It contains no ledger data and no secret.
    pub cause: String,
    since: Instant,
    is_logged: bool,
}

impl Problem {
    /// Whether it has outlasted its grace period.
    #[must_use]
    pub fn is_listed(&self) -> bool {
        self.since.elapsed() >= Duration::from_secs(self.kind.grace_s)
    }

    /// The part of the deep health check that it fails.
    #[must_use]
    pub fn check(&self) -> Option<&'static str> {
        match self.kind.effect {
            Effect::StopsWrites(check) | Effect::FailsCheck(check) => Some(check),
            Effect::Reported => None,
        }
    }

    /// Whether the node writes nothing because of it.
    #[must_use]
    pub fn stops_writes(&self) -> bool {
        matches!(self.kind.effect, Effect::StopsWrites(_))
    }
}

type ByCodeAndSource = BTreeMap<(&'static str, String), Problem>;

/// The active problems of one node.
#[derive(Debug, Default)]
pub struct Problems {
    active: Mutex<ByCodeAndSource>,
    stops_writes: AtomicBool,
}

impl Problems {
    fn lock(&self) -> MutexGuard<'_, ByCodeAndSource> {
        self.active.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Reports a problem with its cause, or withdraws it.
    pub fn set(&self, kind: &'static ProblemKind, cause: Option<String>) {
        self.set_for(kind, "", cause);
    }

    /// Like [`Self::set`], for one of several sources of the same kind of problem.
    pub fn set_for(&self, kind: &'static ProblemKind, source: &str, cause: Option<String>) {
        let (mut active, key) = (self.lock(), (kind.code, source.to_owned()));
        let previous = active.remove(&key);
        let was_logged = previous.as_ref().is_some_and(|it| it.is_logged);
        let mut is_listed = false;
        if let Some(cause) = cause.clone() {
            let mut problem = Problem {
                kind,
                cause,
                since: previous.map_or_else(Instant::now, |it| it.since),
                is_logged: false,
            };
            is_listed = problem.is_listed();
            problem.is_logged = is_listed;
            active.insert(key, problem);
        }
        self.stops_writes
            .store(active.values().any(Problem::stops_writes), Relaxed);
        drop(active);
        match (was_logged, is_listed) {
            (false, true) => tracing::error!(
                code = kind.code,
                error = cause,
                remedy = kind.remedy,
                "{}",
                kind.title
            ),
            (true, false) => tracing::info!("a problem has ended: {}", kind.title),
            _ => {}
        }
    }

    /// Includes those within their grace period.
    #[must_use]
    pub fn all(&self) -> Vec<Problem> {
        self.lock().values().cloned().collect()
    }

    /// Whether a problem of this kind is active.
    #[must_use]
    pub fn has(&self, kind: &ProblemKind) -> bool {
        self.lock().values().any(|it| it.kind == kind)
    }

    /// The kind of problem because of which the node writes nothing. It costs one load if there is none.
    #[must_use]
    pub fn write_stopper(&self) -> Option<&'static ProblemKind> {
        self.stops_writes.load(Relaxed).then(|| {
            self.lock()
                .values()
                .find(|it| it.stops_writes())
                .map(|it| it.kind)
        })?
    }
}
