//! The clock and the history recorder that all clients of a round share.

use super::requests::Request;
use crate::gaps::{RequestKind, ResponseMark};
use crate::history::{Call, CallOutcome, ClientTime, Consistency, Read};
use anyhow::Result;
use ledger::{CreateTransferResult, TimestampNs};
use serde_json::json;
use std::io::{BufWriter, Write};
use std::path::Path;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Mutex, MutexGuard};
use std::time::{Instant, SystemTime, UNIX_EPOCH};

/// With this environment variable, a recorder invents one acknowledged transfer, which every campaign must report as lost.
const PLANT_VARIABLE: &str = "SHANRAQ_PLANT_LOST_WRITE";

/// Records the history of one round.
pub struct Recorder {
    started_at: Instant,
    /// The wall-clock time at the start of the round.
    wall_clock_start: TimestampNs,
    stopped: AtomicBool,
    /// Odd while the server may be down, which is always unless a test reports its restarts.
    generation: AtomicU64,
    answered_count: AtomicU64,
    plants_lost_write: AtomicBool,
    history: Mutex<History>,
}

/// Everything recorded during a round.
#[derive(Clone, Default)]
pub struct History {
    /// Transfer attempts.
    pub calls: Vec<Call>,
    /// Successful reads.
    pub reads: Vec<Read>,
    /// The time and client of each response.
    pub marks: Vec<ResponseMark>,
    /// Abandoned requests whose outcome is unknown.
    pub abandoned: Vec<Request>,
    /// Responses that no fault explains.
    pub unexpected_errors: Vec<String>,
}

impl Default for Recorder {
    fn default() -> Self {
        Self {
            started_at: Instant::now(),
            wall_clock_start: wall_clock(),
            stopped: AtomicBool::new(false),
            generation: AtomicU64::new(1),
            answered_count: AtomicU64::new(0),
            plants_lost_write: AtomicBool::new(std::env::var_os(PLANT_VARIABLE).is_some()),
            history: Mutex::default(),
        }
    }
}

impl Recorder {
    /// Nanoseconds since the start of the round, on a clock shared by all clients.
    pub fn now(&self) -> ClientTime {
        let elapsed = self.started_at.elapsed().as_nanos();
        ClientTime(u64::try_from(elapsed).expect("a round ends within 500 years"))
    }

    /// The wall-clock time at the start of the round.
    pub fn wall_clock_start(&self) -> TimestampNs {
        self.wall_clock_start
    }

    /// Stops the clients after their current request.
    pub fn stop(&self) {
        self.stopped.store(true, Ordering::SeqCst);
    }

    /// Whether the clients should stop.
    pub fn is_stopped(&self) -> bool {
        self.stopped.load(Ordering::SeqCst)
    }

    /// Records one attempt at a request.
    pub fn attempt(&self, client: u16, attempt: &Attempt<'_>) {
        let calls = attempt.request.transfers.iter().zip(attempt.outcomes);
        let calls = calls.map(|(transfer, outcome)| Call {
            transfer: *transfer,
            started: attempt.started,
            ended: attempt.ended,
            outcome: *outcome,
            may_have_retried: attempt.may_have_retried,
            chain: attempt.request.chain,
        });
        let answered = attempt.outcomes.iter().filter_map(CallOutcome::result).count();
        let mut history = self.lock();
        history.calls.extend(calls);
        if let Some(mut call) = history.calls.last().copied()
            && call.outcome.result() == Some(CreateTransferResult::Created)
            && self.plants_lost_write.swap(false, Ordering::SeqCst)
        {
            (call.transfer.id.0, call.chain) = (call.transfer.id.0 ^ 1 << 31, None);
            history.calls.push(call);
        }
        self.answered_count.fetch_add(answered as u64, Ordering::SeqCst);
        if answered > 0 {
            history.marks.push(ResponseMark {
                kind: RequestKind::Write,
                client,
                received_at: attempt.ended,
            });
        }
    }

    /// The history so far. The clients wait while it is held.
    pub(crate) fn lock(&self) -> MutexGuard<'_, History> {
        self.history.lock().expect("the lock is not poisoned")
    }

    /// The calls from index `first` onwards.
    pub(crate) fn calls_from(&self, first: usize) -> Vec<Call> {
        self.lock().calls[first..].to_vec()
    }

    /// The number of transfers that have received a response.
    pub(crate) fn answered_count(&self) -> u64 {
        self.answered_count.load(Ordering::SeqCst)
    }

    /// From now on, calls may be interrupted.
    pub(crate) fn mark_down(&self) {
        self.generation.fetch_or(1, Ordering::SeqCst);
    }

    /// Until [`Self::mark_down`], the client library has no reason to retry, which makes the checker stricter.
    pub(crate) fn mark_up(&self) {
        self.mark_down();
        self.generation.fetch_add(1, Ordering::SeqCst);
    }

    /// Identifies the server's current run. `None` while it may be down.
    pub(super) fn run(&self) -> Option<u64> {
        Some(self.generation.load(Ordering::SeqCst)).filter(|it| it.is_multiple_of(2))
    }

    /// Records a successful read.
    pub fn read(&self, client: u16, read: Read) {
        let kind = match read.consistency {
            Consistency::Linearizable => RequestKind::Linearizable,
            Consistency::Bounded(_) => RequestKind::Bounded,
            Consistency::Any => RequestKind::Any,
        };
        let mut history = self.lock();
        history.reads.push(read);
        history.marks.push(ResponseMark {
            kind,
            client,
            received_at: read.ended,
        });
    }

    /// Records a request that its client abandoned.
    pub fn record_abandoned(&self, request: &Request) {
        self.lock().abandoned.push(request.clone());
    }

    /// Records a response that no fault explains.
    pub fn record_unexpected_error(&self, text: String) {
        self.lock().unexpected_errors.push(text);
    }

    /// The time of the last response to a write.
    pub fn last_write_at(&self) -> Option<ClientTime> {
        let history = self.lock();
        let last_write = history
            .marks
            .iter()
            .rev()
            .find(|mark| mark.kind == RequestKind::Write);
        last_write.map(|mark| mark.received_at)
    }

    /// A copy of the history so far.
    pub fn history(&self) -> History {
        self.lock().clone()
    }

    /// Removes and returns the abandoned requests.
    pub fn take_abandoned(&self) -> Vec<Request> {
        std::mem::take(&mut self.lock().abandoned)
    }
}

fn wall_clock() -> TimestampNs {
    let since_epoch = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
    TimestampNs(u64::try_from(since_epoch.as_nanos()).expect("the year is below 2554"))
}

/// One attempt at a request.
pub struct Attempt<'a> {
    /// The submitted request.
    pub request: &'a Request,
    /// The time just before the request was sent.
    pub started: ClientTime,
    /// The time just after the response arrived or the client gave up.
    pub ended: ClientTime,
    /// The outcome of each transfer.
    pub outcomes: &'a [CallOutcome],
    /// Whether the client library may have sent the request more than once.
    pub may_have_retried: bool,
}

/// Writes the calls, reads and response times as JSON Lines, for debugging a failed round.
///
/// # Errors
/// If the file cannot be written.
pub fn write_history(path: &Path, history: &History) -> Result<()> {
    let mut file = BufWriter::new(std::fs::File::create(path)?);
    for call in &history.calls {
        let line = json!({
            "begun_ns": call.started.0,
            "ended_ns": call.ended.0,
            "id": call.transfer.id.0.to_string(),
            "chain": call.chain,
            "asked": format!("{:?}", call.transfer),
            "heard": format!("{:?}", call.outcome),
        });
        writeln!(file, "{line}")?;
    }
    for read in &history.reads {
        let line = json!({
            "begun_ns": read.started.0,
            "ended_ns": read.ended.0,
            "account": read.account.0.to_string(),
            "consistency": format!("{:?}", read.consistency),
            "seen": format!("{:?}", read.balances),
        });
        writeln!(file, "{line}")?;
    }
    for mark in &history.marks {
        let line = json!({
            "at_ns": mark.received_at.0,
            "client": mark.client,
            "answered": format!("{:?}", mark.kind),
        });
        writeln!(file, "{line}")?;
    }
    file.flush()?;
    Ok(())
}
