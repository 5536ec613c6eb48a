//! Throttles background work so that it does not compete with commits for disk and CPU. A job writes in small
//! steps and pauses after each one.

use history::Throttle;
use std::cell::Cell;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::time::{Duration, Instant};

/// The normal write size per step. A concurrent commit then takes about twice its usual time.
const STEP_BYTES: usize = 64 << 10;
/// The write size per step when work is backed up: fewer syncs for the same bytes.
const UNTHROTTLED_STEP_BYTES: usize = 1 << 20;
/// With no backlog, the pause after a step is this multiple of the step's duration.
const PAUSE_FACTOR: u32 = 8;
/// The longest pause, however long the step took.
const PAUSE_MAX: Duration = Duration::from_millis(20);

/// Pauses after each step. The pause shrinks to zero as the backlog grows.
pub struct BacklogThrottle<'a> {
    backlog: &'a AtomicUsize,
    /// The backlog at which pausing stops.
    backlog_max: usize,
    stopping: &'a AtomicBool,
    step_started_at: Cell<Instant>,
}

impl<'a> BacklogThrottle<'a> {
    /// `backlog` is the current backlog. Pausing stops when it reaches `backlog_max`, or when the node is
    /// `stopping`.
    pub fn new(backlog: &'a AtomicUsize, backlog_max: usize, stopping: &'a AtomicBool) -> Self {
        Self {
            backlog,
            backlog_max,
            stopping,
            step_started_at: Cell::new(Instant::now()),
        }
    }

    /// The pause as a multiple of the step's duration.
    fn pause_factor(&self) -> u32 {
        if self.stopping.load(Ordering::Relaxed) {
            return 0;
        }
        let backlog = self.backlog.load(Ordering::Relaxed);
        let headroom = self.backlog_max.saturating_sub(backlog);
        PAUSE_FACTOR * u32::try_from(headroom).unwrap_or(0)
            / u32::try_from(self.backlog_max.max(1)).unwrap_or(1)
    }
}

impl Throttle for BacklogThrottle<'_> {
    fn step_bytes(&self) -> usize {
        match self.pause_factor() {
            0 => UNTHROTTLED_STEP_BYTES,
            _ => STEP_BYTES,
        }
    }

    fn after_step(&self) {
        let pause = self.step_started_at.get().elapsed() * self.pause_factor();
        if !pause.is_zero() {
            std::thread::sleep(pause.min(PAUSE_MAX));
        }
        self.step_started_at.set(Instant::now());
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn pause_shrinks_to_zero_as_the_backlog_grows() {
        let backlog = AtomicUsize::new(0);
        let stopping = AtomicBool::new(false);
        let throttle = BacklogThrottle::new(&backlog, 4, &stopping);
        let mut pauses = Vec::new();
        for count in 0..6 {
            backlog.store(count, Ordering::Relaxed);
            pauses.push((throttle.pause_factor(), throttle.step_bytes()));
        }
        assert_eq!(pauses[0], (PAUSE_FACTOR, STEP_BYTES));
        assert_eq!(pauses[2], (PAUSE_FACTOR / 2, STEP_BYTES));
        assert_eq!(pauses[4], (0, UNTHROTTLED_STEP_BYTES));
        assert_eq!(pauses[5], (0, UNTHROTTLED_STEP_BYTES));
        backlog.store(0, Ordering::Relaxed);
        stopping.store(true, Ordering::Relaxed);
        assert_eq!(
            throttle.pause_factor(),
            0,
            "shutdown waits for the work in flight"
        );
    }
}
