//! The memory that one request uses and has reserved, and whether the request must stop.

use crate::{Budget, Class, Refusal, Reservation};
use std::sync::atomic::{AtomicBool, AtomicI64, AtomicU64, Ordering::Relaxed};
use std::sync::{Arc, Mutex, MutexGuard, OnceLock, PoisonError, Weak};
use std::time::{Duration, Instant};

/// A request is small up to this size. A large one reserves in multiples of it.
const SMALL_BYTES_MAX: u64 = 1 << 20;
const SMALL_STEP_BYTES: u64 = 16 << 10;
/// How long a request that has changed nothing waits for memory.
const WAIT_MAX: Duration = Duration::from_secs(5);
const WAIT_WITHOUT_DEADLINE_MAX: Duration = Duration::from_secs(60);
/// How often a waiting request tries again.
pub const RETRY_INTERVAL: Duration = Duration::from_millis(5);

/// Whether a request can still be refused as a whole.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Phase {
    /// It has changed nothing. It waits briefly for memory, and stops at its deadline or when its client leaves.
    Reading,
    /// It may have changed something. It stops only if it cannot get the memory to go on.
    Changing,
}

/// The memory of one request, which is released with the last clone.
#[derive(Clone, Debug)]
pub struct Allowance(Arc<Request>);

/// Refers to an [`Allowance`] without keeping its memory reserved.
#[derive(Debug)]
pub struct WeakAllowance(Weak<Request>);

impl WeakAllowance {
    pub fn upgrade(&self) -> Option<Allowance> {
        self.0.upgrade().map(Allowance)
    }
}

#[derive(Debug)]
struct Request {
    budget: &'static Budget,
    class: Class,
    deadline: OnceLock<Instant>,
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
    waiting_for_view_since: Option<Instant>,
    /// What the request keeps even while it uses less, because other threads hold its data.
    floor_bytes: u64,
}

impl Drop for Request {
    fn drop(&mut self) {
        self.add_usage(-self.used_bytes.load(Relaxed));
    }
}

impl Request {
    fn add_usage(&self, bytes: i64) {
        let if_large = |used: i64| if used > SMALL_BYTES_MAX as i64 { used } else { 0 };
        // A request also frees what other threads have allocated for it.
        let (Ok(before) | Err(before)) = self
            .used_bytes
            .try_update(Relaxed, Relaxed, |used| Some((used + bytes).max(0)));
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
    /// Reserves nothing yet.
    pub fn new(budget: &'static Budget, class: Class, phase: Phase) -> Self {
        Self(Arc::new(Request {
            budget,
            class,
            deadline: OnceLock::new(),
            used_bytes: AtomicI64::new(0),
            granted_bytes: AtomicU64::new(0),
            is_changing: AtomicBool::new(phase == Phase::Changing),
            is_abandoned: AtomicBool::new(false),
            refusal: OnceLock::new(),
            held: Mutex::new(Held {
                small: budget.small_pool(class).empty_reservation(),
                large: budget.large_pool(class).empty_reservation(),
                waiting_since: None,
                waiting_for_view_since: None,
                floor_bytes: 0,
            }),
        }))
    }

    pub fn downgrade(&self) -> WeakAllowance {
        WeakAllowance(Arc::downgrade(&self.0))
    }

    /// Only the first call has an effect.
    pub fn set_deadline(&self, deadline: Instant) {
        self.0.deadline.get_or_init(|| deadline);
    }

    pub(crate) fn add_usage(&self, bytes: i64) {
        self.0.add_usage(bytes);
    }

    fn used_bytes(&self) -> u64 {
        self.0.used_bytes.load(Relaxed) as u64
    }

    /// Whether the request was using more than 1 MiB at its last checkpoint or step.
    pub fn is_large(&self) -> bool {
        self.used_bytes() > SMALL_BYTES_MAX
    }

    pub fn class(&self) -> Class {
        self.0.class
    }

    /// Whether this is the request for which the others of its class wait.
    pub fn is_borrower(&self) -> bool {
        self.0.held().large.is_borrower
    }

    /// Keeps the memory that is reserved.
    pub(crate) fn stop_borrowing(&self) {
        self.0.held().large.shrink_to(u64::MAX);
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

    /// Reserves what the request uses and `more_bytes`. If this returns false, try again after [`RETRY_INTERVAL`].
    ///
    /// # Errors
    /// Fails if the request can never fit, or has waited long enough.
    pub fn try_reserve(&self, more_bytes: u64) -> Result<bool, Refusal> {
        let wanted = self.used_bytes() + more_bytes.min(1 << 60);
        match wanted <= self.0.granted_bytes.load(Relaxed) {
            true => Ok(true),
            false => self.try_hold(wanted),
        }
    }

    /// Like [`Self::try_reserve`], for an estimate that stays reserved until the request ends. Since it may be too high, it is
    /// capped at half of the pool, or at `certain_bytes` if that is more.
    pub fn try_reserve_estimate(&self, bytes: u64, certain_bytes: u64) -> Result<bool, Refusal> {
        let bytes = bytes
            .min(self.0.budget.large_pool(self.0.class).capacity_bytes / 2)
            .max(certain_bytes);
        if bytes > SMALL_BYTES_MAX {
            self.0.held().floor_bytes = bytes;
        }
        self.try_reserve(bytes)
    }

    /// Like [`Self::try_reserve`], between two steps of an asynchronous request. A step cannot wait for memory, so a large request
    /// takes none while its pool is overdrawn.
    pub fn may_take_step(&self) -> Result<bool, Refusal> {
        match self.refusal() {
            Some(refusal) => Err(refusal),
            None if self.is_large() && !self.is_shared() => self.try_hold(self.used_bytes()),
            None => Ok(true),
        }
    }

    /// Whether another thread is working for the request, and reserves for it.
    fn is_shared(&self) -> bool {
        Arc::strong_count(&self.0) > 1
    }

    /// Before an asynchronous request waits, accounts for its last step and returns what it no longer needs.
    pub fn settle(&self) {
        let (used, granted) = (self.used_bytes(), self.0.granted_bytes.load(Relaxed));
        if used.max(granted) <= SMALL_BYTES_MAX {
            return;
        }
        let mut held = self.0.held();
        held.large.try_grow(used, u64::MAX);
        let needed = used.max(held.floor_bytes);
        if needed < granted / 2 && !self.is_shared() {
            held.large.shrink_to(needed);
            self.0.granted_bytes.store(needed, Relaxed);
        }
    }

    fn try_hold(&self, wanted: u64) -> Result<bool, Refusal> {
        let (request, used) = (&*self.0, self.used_bytes());
        let mut held = request.held();
        let Err(refusal) = request.grow(&mut held, wanted) else {
            held.waiting_since = None;
            return Ok(true);
        };
        if used > SMALL_BYTES_MAX {
            // Memory that is already allocated counts against the other requests.
            held.large.try_grow(used, u64::MAX);
        }
        let since = *held.waiting_since.get_or_insert_with(Instant::now);
        self.keep_waiting(&held, since, refusal).map(|()| false)
    }

    /// Permits a view of the whole state until the result is dropped. If there is none, try again after [`RETRY_INTERVAL`].
    ///
    /// # Errors
    /// Fails if the request has waited long enough.
    pub fn try_open_view(&self) -> Result<Option<Reservation>, Refusal> {
        let mut held = self.0.held();
        let permit = self.0.budget.try_open_view(held.large.is_borrower);
        match permit {
            Some(_) => held.waiting_for_view_since = None,
            None => {
                let since = *held.waiting_for_view_since.get_or_insert_with(Instant::now);
                self.keep_waiting(&held, since, Refusal::Busy)?;
            }
        }
        Ok(permit)
    }

    fn keep_waiting(&self, held: &Held, since: Instant, refusal: Refusal) -> Result<(), Refusal> {
        let now = Instant::now();
        let waited = now - since;
        let has_time = self
            .0
            .deadline
            .get()
            .map_or(waited < WAIT_WITHOUT_DEADLINE_MAX, |it| now < *it);
        let may_wait = has_time
            && match (held.large.blocks_borrower(), self.phase()) {
                // Each would otherwise wait for the other.
                (true, Phase::Reading) => waited < WAIT_MAX / 10,
                (true, Phase::Changing) | (false, Phase::Reading) => waited < WAIT_MAX,
                (false, Phase::Changing) => true,
            };
        match refusal {
            Refusal::Busy if may_wait => Ok(()),
            _ => Err(self.refuse(refusal)),
        }
    }

    /// Stops the request, and returns the first reason for which it was stopped.
    fn refuse(&self, refusal: Refusal) -> Refusal {
        *self.0.refusal.get_or_init(|| {
            self.0
                .budget
                .refusals
                .fetch_add(u64::from(refusal != Refusal::Cancelled), Relaxed);
            refusal
        })
    }

    pub(crate) fn require_wanted(&self) -> Result<(), Refusal> {
        if self.phase() == Phase::Changing {
            return Ok(());
        }
        if self.0.is_abandoned.load(Relaxed) || self.0.deadline.get().is_some_and(|it| Instant::now() >= *it)
        {
            self.refuse(Refusal::Cancelled);
        }
        self.refusal().map_or(Ok(()), Err)
    }
}
