//! Limits the concurrency of expensive operations. Callers wait in a bounded queue and fail immediately when
//! it is full.

use crate::IdentityError;
use std::num::NonZeroUsize;
use std::sync::{Condvar, Mutex, MutexGuard, PoisonError};

/// Queue capacity per concurrent permit.
const WAITERS_PER_PERMIT: usize = 16;

#[derive(Debug)]
pub(crate) struct ConcurrencyLimiter {
    max_concurrent: usize,
    state: Mutex<State>,
    permit_released: Condvar,
}

#[derive(Debug, Default)]
struct State {
    active: usize,
    waiting: usize,
}

/// A permit, released on drop.
pub(crate) struct Permit<'a>(&'a ConcurrencyLimiter);

impl ConcurrencyLimiter {
    pub(crate) fn new(max_concurrent: NonZeroUsize) -> Self {
        Self {
            max_concurrent: max_concurrent.get(),
            state: Mutex::default(),
            permit_released: Condvar::new(),
        }
    }

    /// Waits for a permit, or fails if the queue is full.
    pub(crate) fn acquire(&self) -> Result<Permit<'_>, IdentityError> {
        let mut state = self.lock_state();
        if state.active >= self.max_concurrent {
            if state.waiting >= self.max_concurrent * WAITERS_PER_PERMIT {
                return Err(IdentityError::Busy);
            }
            state.waiting += 1;
            state = self
                .permit_released
                .wait_while(state, |state| state.active >= self.max_concurrent)
                .unwrap_or_else(PoisonError::into_inner);
            state.waiting -= 1;
        }
        state.active += 1;
        Ok(Permit(self))
    }

    /// No code panics while holding the lock, so a poisoned state is still consistent.
    fn lock_state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Drop for Permit<'_> {
    fn drop(&mut self) {
        self.0.lock_state().active -= 1;
        self.0.permit_released.notify_one();
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::sync::mpsc::channel;

    #[test]
    fn a_full_queue_rejects_new_callers_and_admits_the_waiting_ones() {
        let limiter = ConcurrencyLimiter::new(NonZeroUsize::MIN);
        let (sender, receiver) = channel();
        std::thread::scope(|scope| {
            let held_permit = limiter.acquire().expect("a permit is free");
            for _ in 0..WAITERS_PER_PERMIT {
                scope.spawn(|| sender.send(limiter.acquire().is_ok()));
            }
            while limiter.lock_state().waiting < WAITERS_PER_PERMIT {
                std::thread::yield_now();
            }
            assert!(matches!(limiter.acquire(), Err(IdentityError::Busy)));
            drop(held_permit);
        });
        assert_eq!(receiver.try_iter().filter(|it| *it).count(), WAITERS_PER_PERMIT);
        assert!(limiter.acquire().is_ok());
    }
}
