//! Attributes what a thread allocates to the request for which it is working.

use crate::{Allowance, Phase, RETRY_INTERVAL, Refusal, heap};
use std::cell::{Cell, RefCell};
use std::future::poll_fn;
use std::pin::pin;
use std::task::Poll;

/// A checkpoint looks at its request after this many calls, or after this much growth.
const CHECK_EVERY_CALLS: u32 = 256;
const CHECK_EVERY_BYTES: i64 = 64 << 10;
const STEP_BYTES_MAX: i64 = 1 << 20;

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

impl Allowance {
    /// The request for which this thread is working.
    pub fn current() -> Option<Self> {
        CURRENT.with_borrow(|scope| scope.as_ref().map(|it| it.allowance.clone()))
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
        scope.allowance.add_usage(growth);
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
    move || {
        let output = match allowance {
            Some(allowance) => allowance.in_blocking_scope(work),
            None => work(),
        };
        crate::resident::release_under_pressure();
        output
    }
}

/// Ends the current step of an asynchronous request that has allocated much in it. The server then serves other requests,
/// and continues this one once it has the memory.
pub async fn pause() {
    let mut must_yield = heap::thread_bytes().wrapping_sub(MEASURED_UP_TO.get()) > STEP_BYTES_MAX
        && CURRENT.with_borrow(Option::is_some);
    poll_fn(|context| {
        if !std::mem::take(&mut must_yield) {
            return Poll::Ready(());
        }
        context.waker().wake_by_ref();
        Poll::Pending
    })
    .await;
}

/// Runs work whose result belongs to the node, such as loading an index, outside the request that needs it first.
pub async fn exempt<F: Future>(work: F) -> F::Output {
    let mut work = pin!(work);
    poll_fn(|context| outside_request(|| work.as_mut().poll(context))).await
}

/// Like [`exempt`], for blocking work.
pub fn outside_request<T>(work: impl FnOnce() -> T) -> T {
    let _outer = OuterScope(switch_scope(None));
    work()
}

/// Call this before waiting for a lock or a worker. Its holder may need to borrow memory to finish, which only one request can.
pub fn let_others_borrow() {
    if let Some(allowance) = Allowance::current() {
        allowance.stop_borrowing();
    }
}
