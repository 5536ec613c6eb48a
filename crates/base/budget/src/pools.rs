//! The pools from which requests reserve memory. No class can take from the pools of the other.

use crate::{Refusal, Shares, heap};
use std::sync::OnceLock;
use std::sync::atomic::{AtomicBool, AtomicI64, AtomicU64, Ordering::Relaxed};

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
    /// Whether a request has been allowed to exceed the capacity.
    has_borrower: AtomicBool,
}

impl Pool {
    pub const fn new(name: &'static str, capacity_bytes: u64) -> Self {
        Self {
            name,
            capacity_bytes,
            used_bytes: AtomicU64::new(0),
            has_borrower: AtomicBool::new(false),
        }
    }

    pub fn used_bytes(&self) -> u64 {
        self.used_bytes.load(Relaxed)
    }

    pub fn try_reserve(&'static self, bytes: u64) -> Option<Reservation> {
        let mut reservation = self.empty_reservation();
        reservation
            .try_grow(bytes, self.capacity_bytes)
            .then_some(reservation)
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
    is_borrower: bool,
}

impl Reservation {
    /// Grows to `bytes` if the pool then holds at most `pool_bytes_max`.
    pub(crate) fn try_grow(&mut self, bytes: u64, pool_bytes_max: u64) -> bool {
        let more = bytes.saturating_sub(self.bytes);
        let add = |used: u64| used.checked_add(more).filter(|sum| *sum <= pool_bytes_max);
        let has_grown = self.pool.used_bytes.fetch_update(Relaxed, Relaxed, add).is_ok();
        if has_grown {
            self.bytes += more;
        }
        has_grown
    }

    fn try_become_borrower(&mut self) -> bool {
        self.is_borrower = self.is_borrower || !self.pool.has_borrower.swap(true, Relaxed);
        self.is_borrower
    }
}

impl Drop for Reservation {
    fn drop(&mut self) {
        if self.bytes > 0 {
            self.pool.used_bytes.fetch_sub(self.bytes, Relaxed);
        }
        if self.is_borrower {
            self.pool.has_borrower.store(false, Relaxed);
        }
    }
}

/// The shares of a limit, and how much of them is in use. Shards in one process have one budget.
#[derive(Debug)]
pub struct Budget {
    pub shares: Shares,
    pub buffers: Pool,
    small: [Pool; 2],
    large: [Pool; 2],
    /// The part of the heap that belongs to large requests.
    pub(crate) measured_bytes: AtomicI64,
    pub(crate) refusals: AtomicU64,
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
            measured_bytes: AtomicI64::new(0),
            refusals: AtomicU64::new(0),
        }
    }

    /// Sets the budget of this process, unless it has one.
    pub fn install(shares: Shares) {
        PROCESS.get_or_init(|| Self::new(shares));
    }

    /// The budget of this process. A process that has installed none gets that of a large machine.
    pub fn of_process() -> &'static Self {
        PROCESS.get_or_init(|| Self::new(Shares::new(1 << 40, 16)))
    }

    pub fn pools(&self) -> impl Iterator<Item = &Pool> {
        self.large.iter().chain(&self.small).chain([&self.buffers])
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
        let with_borrowing = unused.saturating_sub(of_other_class.max(set_aside));
        let has_grown = reservation.try_grow(bytes, capacity)
            || reservation.try_become_borrower() && reservation.try_grow(bytes, with_borrowing);
        has_grown.then_some(()).ok_or(Refusal::Busy)
    }
}
