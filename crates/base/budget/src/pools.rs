//! The pools from which requests reserve memory. No class can take from the pools of the other.

use crate::{Refusal, Shares, heap};
use std::sync::atomic::{AtomicBool, AtomicI64, AtomicU64, Ordering::Relaxed};
use std::sync::{LazyLock, OnceLock};

static PROCESS: OnceLock<Budget> = OnceLock::new();

/// Whose memory a request takes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Class {
    Payment,
    Other,
}

/// A number of bytes that can be reserved.
#[derive(Debug)]
pub struct Pool {
    pub name: &'static str,
    pub capacity_bytes: u64,
    used_bytes: AtomicU64,
    /// The reservation of the one request that may exceed the capacity, or 0 if there is none.
    borrowed_bytes: AtomicU64,
    is_borrower_waiting: AtomicBool,
}

impl Pool {
    pub const fn new(name: &'static str, capacity_bytes: u64) -> Self {
        Self {
            name,
            capacity_bytes,
            used_bytes: AtomicU64::new(0),
            borrowed_bytes: AtomicU64::new(0),
            is_borrower_waiting: AtomicBool::new(false),
        }
    }

    pub fn used_bytes(&self) -> u64 {
        self.used_bytes.load(Relaxed)
    }

    pub fn try_reserve(&'static self, bytes: u64) -> Option<Reservation> {
        self.try_reserve_within(bytes, self.capacity_bytes)
    }

    pub(crate) fn try_reserve_within(&'static self, bytes: u64, pool_bytes_max: u64) -> Option<Reservation> {
        let mut reservation = self.empty_reservation();
        reservation.try_grow(bytes, pool_bytes_max).then_some(reservation)
    }

    pub(crate) fn empty_reservation(&'static self) -> Reservation {
        Reservation {
            pool: self,
            bytes: 0,
            is_borrower: false,
        }
    }
}

/// Bytes that return to their pool when this is dropped.
#[derive(Debug)]
pub struct Reservation {
    pool: &'static Pool,
    bytes: u64,
    pub(crate) is_borrower: bool,
}

impl Reservation {
    /// Grows to `bytes` if the pool then holds at most `pool_bytes_max`.
    pub(crate) fn try_grow(&mut self, bytes: u64, pool_bytes_max: u64) -> bool {
        let more = bytes.saturating_sub(self.bytes);
        let add = |used: u64| used.checked_add(more).filter(|sum| *sum <= pool_bytes_max);
        let has_grown = self.pool.used_bytes.try_update(Relaxed, Relaxed, add).is_ok();
        if has_grown {
            self.bytes += more;
            if self.is_borrower {
                self.pool.borrowed_bytes.store(self.bytes.max(1), Relaxed);
            }
        }
        has_grown
    }

    /// Whether the borrower may be waiting for these bytes.
    pub(crate) fn blocks_borrower(&self) -> bool {
        self.bytes > 0 && !self.is_borrower && self.pool.is_borrower_waiting.load(Relaxed)
    }

    fn try_become_borrower(&mut self) -> bool {
        let claim = || {
            self.pool
                .borrowed_bytes
                .compare_exchange(0, self.bytes.max(1), Relaxed, Relaxed)
        };
        self.is_borrower = self.is_borrower || claim().is_ok();
        self.is_borrower
    }

    /// Also lets another request borrow.
    pub(crate) fn shrink_to(&mut self, bytes: u64) {
        if self.bytes > bytes {
            self.pool.used_bytes.fetch_sub(self.bytes - bytes, Relaxed);
            self.bytes = bytes;
        }
        if std::mem::take(&mut self.is_borrower) {
            self.pool.is_borrower_waiting.store(false, Relaxed);
            self.pool.borrowed_bytes.store(0, Relaxed);
        }
    }
}

impl Drop for Reservation {
    fn drop(&mut self) {
        self.shrink_to(0);
    }
}

/// The size of a cache that gets this percentage of the process's share for caches.
pub fn cache_bytes(percent: u64) -> usize {
    (Budget::of_process().shares.caches / 100 * percent) as usize
}

/// The shares of a limit, and how much of them is in use. Shards in one process have one budget.
#[derive(Debug)]
pub struct Budget {
    pub shares: Shares,
    pub buffers: Pool,
    /// The estimated size of the state, to which each shard adds its own.
    pub state_bytes: AtomicU64,
    small: [Pool; 2],
    large: [Pool; 2],
    /// These count open views and occupants, not bytes.
    pub(crate) views: Pool,
    pub(crate) slots: [Pool; 3],
    /// The part of the heap that belongs to large requests.
    pub(crate) measured_bytes: AtomicI64,
    pub(crate) refusals: AtomicU64,
    /// Resident memory beyond the live allocations.
    pub(crate) overhead_bytes: AtomicU64,
}

impl Budget {
    pub fn new(shares: Shares) -> Self {
        Self {
            shares,
            buffers: Pool::new("buffers", shares.buffers),
            small: ["small_payments", "small_requests"].map(|name| Pool::new(name, shares.small_requests)),
            large: [
                Pool::new("payments", shares.payments),
                Pool::new("requests", shares.requests),
            ],
            views: Pool::new("views", u64::MAX),
            slots: [const { Pool::new("slots", u64::MAX) }; 3],
            measured_bytes: AtomicI64::new(0),
            refusals: AtomicU64::new(0),
            overhead_bytes: AtomicU64::new(0),
            state_bytes: AtomicU64::new(0),
        }
    }

    /// Sets the budget of this process, unless it has one.
    pub fn install(shares: Shares) {
        PROCESS.get_or_init(|| Self::new(shares));
    }

    /// The budget of this process. A process that has installed none gets that of a large machine.
    pub fn of_process() -> &'static Self {
        static LARGE: LazyLock<Budget> = LazyLock::new(|| Budget::new(Shares::new(1 << 40, 16)));
        PROCESS.get().unwrap_or_else(|| &LARGE)
    }

    pub fn pools(&self) -> impl Iterator<Item = &Pool> {
        self.large.iter().chain(&self.small).chain([&self.buffers])
    }

    /// How full the state's share is. A heap that is fuller than that, for whatever reason, counts instead.
    pub fn state_percent(&self) -> u64 {
        let of_share = self.state_bytes.load(Relaxed) * 100 / self.shares.state.max(1);
        of_share.max(self.lasting_bytes() * 100 / self.shares.usable().max(1))
    }

    /// The number of requests that were stopped for lack of memory.
    pub fn refusals(&self) -> u64 {
        self.refusals.load(Relaxed)
    }

    /// The part of the heap that outlives requests.
    pub fn lasting_bytes(&self) -> u64 {
        let of_requests = self.measured_bytes.load(Relaxed).max(0) as u64 + self.buffers.used_bytes();
        heap::total_bytes().saturating_sub(of_requests)
    }

    pub(crate) fn small_pool(&self, class: Class) -> &Pool {
        &self.small[class as usize]
    }

    pub(crate) fn large_pool(&self, class: Class) -> &Pool {
        &self.large[class as usize]
    }

    /// Grows a reservation in a large pool to `bytes`. One request at a time may exceed the pool and borrow memory that the
    /// process does not use. A large job therefore fits, and requests that wait for each other's memory cannot deadlock.
    pub(crate) fn grow(
        &self,
        reservation: &mut Reservation,
        class: Class,
        bytes: u64,
    ) -> Result<(), Refusal> {
        let capacity = reservation.pool.capacity_bytes;
        let (payments, requests) = (self.large_pool(Class::Payment), self.large_pool(Class::Other));
        let (set_aside, of_other_class) = match class {
            Class::Payment => (0, requests.used_bytes()),
            Class::Other => (payments.capacity_bytes, payments.used_bytes()),
        };
        let unused = self
            .shares
            .usable()
            .saturating_sub(self.lasting_bytes() + self.shares.buffers);
        let available_bytes = unused.saturating_sub(set_aside).max(capacity);
        if bytes > available_bytes {
            return Err(Refusal::TooLarge { available_bytes });
        }
        // The limit allows for an overhead of an eighth.
        let unused = unused.saturating_sub(
            self.overhead_bytes
                .load(Relaxed)
                .saturating_sub(self.shares.limit / 8),
        );
        let pool_bytes_max = unused.saturating_sub(of_other_class.max(set_aside)).max(capacity);
        // Half of a scarce pool is left to the borrower.
        let of_others_max = capacity.min(pool_bytes_max / 2);
        let without_borrowing = of_others_max + reservation.pool.borrowed_bytes.load(Relaxed);
        let has_grown = reservation.try_grow(bytes, without_borrowing.min(pool_bytes_max))
            || reservation.try_become_borrower()
                && (bytes <= reservation.bytes || reservation.try_grow(bytes, pool_bytes_max));
        if reservation.is_borrower {
            reservation.pool.is_borrower_waiting.store(!has_grown, Relaxed);
        }
        has_grown.then_some(()).ok_or(Refusal::Busy)
    }
}
