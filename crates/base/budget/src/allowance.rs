//! Measures the memory of one request on every thread that works for it, and stops the work that cannot go on.

use crate::{Budget, Class, Refusal, Reservation, heap};
use std::cell::{Cell, RefCell};
use std::sync::atomic::{AtomicBool, AtomicI64, AtomicU64, Ordering::Relaxed};
use std::sync::{Arc, Mutex, MutexGuard, OnceLock, PoisonError};
use std::time::{Duration, Instant};

/// A request is small up to this size. A large one reserves in multiples of it.
const SMALL_BYTES_MAX: u64 = 1 << 20;
const SMALL_STEP_BYTES: u64 = 16 << 10;
/// How long a request that has changed nothing waits for memory.
const WAIT_MAX: Duration = Duration::from_secs(5);
/// How often a waiting request tries again.
pub const RETRY_INTERVAL: Duration = Duration::from_millis(5);
/// A checkpoint looks at its request after this many calls, or after this much growth.
const CHECK_EVERY_CALLS: u32 = 256;
const CHECK_EVERY_BYTES: i64 = 64 << 10;

thread_local! {
    static CURRENT: RefCell<Option<Scope>> = const { RefCell::new(None) };
    /// The thread's allocated bytes when they were last attributed to a request.
    static MEASURED_UP_TO: Cell<i64> = const { Cell::new(0) };
    static CALLS_LEFT: Cell<u32> = const { Cell::new(0) };
}

struct Scope {
    allowance: Allowance,
    may_block: bool,
}

/// Whether a request can still be refused as a whole.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Phase {
    /// It has changed nothing. It waits briefly for memory, and stops at its deadline or when its client leaves.
    Reading,
    /// It may have changed something. It stops only if it cannot get memory by its deadline.
    Changing,
}

/// The memory of one request, which is released with the last clone.
#[derive(Clone, Debug)]
pub struct Allowance(Arc<Request>);

#[derive(Debug)]
struct Request {
    budget: &'static Budget,
    class: Class,
    deadline: Instant,
    used_bytes: AtomicI64,
    granted_bytes: AtomicU64,
    is_changing: AtomicBool,
    is_abandoned: AtomicBool,
    refusal: OnceLock<Refusal>,
    held: Mutex<Held>,
}

#[derive(Debug)]
struct Held {
    small: Reservation,
    large: Reservation,
    waiting_since: Option<Instant>,
}

impl Drop for Request {
    fn drop(&mut self) {
        self.add_usage(-self.used_bytes.load(Relaxed));
    }
}

impl Request {
    fn add_usage(&self, bytes: i64) {
        let if_large = |used: i64| if used > SMALL_BYTES_MAX as i64 { used } else { 0 };
        let before = self.used_bytes.fetch_add(bytes, Relaxed);
        let change = if_large(before + bytes) - if_large(before);
        if change != 0 {
            self.budget.measured_bytes.fetch_add(change, Relaxed);
        }
    }

    fn held(&self) -> MutexGuard<'_, Held> {
        self.held.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn grow(&self, held: &mut Held, bytes: u64) -> Result<(), Refusal> {
        let small_pool = self.budget.small_pool(self.class);
        let mut granted = bytes.next_multiple_of(SMALL_STEP_BYTES);
        // The last half of the pool is left to the smallest requests.
        let small_capacity = small_pool.capacity_bytes >> u32::from(granted > 4 * SMALL_STEP_BYTES);
        if granted > SMALL_BYTES_MAX || !held.small.try_grow(granted, small_capacity) {
            if granted > SMALL_BYTES_MAX {
                granted = granted.next_multiple_of(SMALL_BYTES_MAX);
            }
            self.budget.grow(&mut held.large, self.class, granted)?;
            held.small = small_pool.empty_reservation();
        }
        self.granted_bytes.fetch_max(granted, Relaxed);
        Ok(())
    }
}

impl Allowance {
    /// Starts in [`Phase::Reading`], with nothing reserved.
    pub fn new(budget: &'static Budget, class: Class, deadline: Instant) -> Self {
        Self(Arc::new(Request {
            budget,
            class,
            deadline,
            used_bytes: AtomicI64::new(0),
            granted_bytes: AtomicU64::new(0),
            is_changing: AtomicBool::new(false),
            is_abandoned: AtomicBool::new(false),
            refusal: OnceLock::new(),
            held: Mutex::new(Held {
                small: budget.small_pool(class).empty_reservation(),
                large: budget.large_pool(class).empty_reservation(),
                waiting_since: None,
            }),
        }))
    }

    /// The request for which this thread is working.
    pub fn current() -> Option<Self> {
        CURRENT.with_borrow(|scope| scope.as_ref().map(|it| it.allowance.clone()))
    }

    pub fn phase(&self) -> Phase {
        match self.0.is_changing.load(Relaxed) {
            true => Phase::Changing,
            false => Phase::Reading,
        }
    }

    pub fn set_phase(&self, phase: Phase) {
        self.0.is_changing.store(phase == Phase::Changing, Relaxed);
    }

    /// Notes that nobody waits for the result any more.
    pub fn abandon(&self) {
        self.0.is_abandoned.store(true, Relaxed);
    }

    /// Why the request was stopped, whichever error its code has made of that.
    pub fn refusal(&self) -> Option<Refusal> {
        self.0.refusal.get().copied()
    }

    /// Runs one step of an asynchronous request. Its checkpoints never wait.
    pub fn in_scope<T>(&self, work: impl FnOnce() -> T) -> T {
        let _outer = self.enter(false);
        work()
    }

    /// Runs blocking work for the request. Its checkpoints wait for memory.
    pub fn in_blocking_scope<T>(&self, work: impl FnOnce() -> T) -> T {
        let _outer = self.enter(true);
        work()
    }

    fn enter(&self, may_block: bool) -> OuterScope {
        OuterScope(switch_scope(Some(Scope {
            allowance: self.clone(),
            may_block,
        })))
    }

    /// Reserves what the request uses and `more_bytes`. If this returns false, try again after [`RETRY_INTERVAL`].
    ///
    /// # Errors
    /// Fails if the request can never fit, or has waited long enough.
    pub fn try_reserve(&self, more_bytes: u64) -> Result<bool, Refusal> {
        let request = &*self.0;
        let used = request.used_bytes.load(Relaxed).max(0) as u64;
        let wanted = used + more_bytes.min(1 << 60);
        if wanted <= request.granted_bytes.load(Relaxed) {
            return Ok(true);
        }
        let mut held = request.held();
        let Err(refusal) = request.grow(&mut held, wanted) else {
            held.waiting_since = None;
            return Ok(true);
        };
        if used > SMALL_BYTES_MAX {
            // Memory that is already allocated counts against the other requests.
            held.large.try_grow(used, u64::MAX);
        }
        let now = Instant::now();
        let waited = now - *held.waiting_since.get_or_insert(now);
        let may_wait = now < request.deadline && (waited < WAIT_MAX || self.phase() == Phase::Changing);
        match refusal {
            Refusal::Busy if may_wait => Ok(false),
            _ => Err(self.refuse(refusal)),
        }
    }

    /// Stops the request, and returns the first reason for which it was stopped.
    pub fn refuse(&self, refusal: Refusal) -> Refusal {
        *self.0.refusal.get_or_init(|| {
            self.0
                .budget
                .refusals
                .fetch_add(u64::from(refusal != Refusal::Cancelled), Relaxed);
            refusal
        })
    }

    fn require_wanted(&self) -> Result<(), Refusal> {
        if self.phase() == Phase::Changing {
            return Ok(());
        }
        if self.0.is_abandoned.load(Relaxed) || Instant::now() >= self.0.deadline {
            self.refuse(Refusal::Cancelled);
        }
        self.refusal().map_or(Ok(()), Err)
    }
}

/// Restores the scope that was current before.
struct OuterScope(Option<Scope>);

impl Drop for OuterScope {
    fn drop(&mut self) {
        switch_scope(self.0.take());
    }
}

fn switch_scope(next: Option<Scope>) -> Option<Scope> {
    let previous = CURRENT.replace(next);
    measure(previous.as_ref());
    CALLS_LEFT.set(0);
    previous
}

fn measure(scope: Option<&Scope>) {
    let now = heap::thread_bytes();
    let growth = now.wrapping_sub(MEASURED_UP_TO.replace(now));
    if let Some(scope) = scope {
        scope.allowance.0.add_usage(growth);
    }
}

/// Accounts for what the current request has allocated so far. It is cheap enough for every item of a loop. It may wait, so
/// the caller must hold no lock that payments need.
///
/// # Errors
/// Fails if the work must stop. The caller may turn that into any error, because the request remembers the reason.
#[inline]
pub fn checkpoint() -> Result<(), Refusal> {
    let growth = heap::thread_bytes().wrapping_sub(MEASURED_UP_TO.get());
    match CALLS_LEFT.get().checked_sub(1) {
        Some(left) if growth < CHECK_EVERY_BYTES => {
            CALLS_LEFT.set(left);
            Ok(())
        }
        _ => reserve(0),
    }
}

/// Like [`checkpoint`], and also reserves `bytes` that the caller is about to allocate.
///
/// # Errors
/// Fails if the work must stop.
pub fn reserve(bytes: usize) -> Result<(), Refusal> {
    CALLS_LEFT.set(0);
    CURRENT.with_borrow(|scope| {
        measure(scope.as_ref());
        if let Some(Scope { allowance, may_block }) = scope {
            allowance.require_wanted()?;
            // An asynchronous request finishes its step, and waits before the next one.
            while !allowance.try_reserve(bytes as u64)? && *may_block {
                std::thread::sleep(RETRY_INTERVAL);
                allowance.require_wanted()?;
            }
        }
        CALLS_LEFT.set(CHECK_EVERY_CALLS);
        Ok(())
    })
}

/// Moves the current request to [`Phase::Changing`]. An upload calls it before it stores anything.
///
/// # Errors
/// Fails if the request has been stopped, and must therefore change nothing.
pub fn begin_changes() -> Result<(), Refusal> {
    if let Some(allowance) = Allowance::current() {
        allowance.require_wanted()?;
        allowance.set_phase(Phase::Changing);
    }
    Ok(())
}

/// Makes blocking work count for the current request, on whichever thread it runs.
pub fn inherit<T>(work: impl FnOnce() -> T) -> impl FnOnce() -> T {
    let allowance = Allowance::current();
    move || match allowance {
        Some(allowance) => allowance.in_blocking_scope(work),
        None => work(),
    }
}
