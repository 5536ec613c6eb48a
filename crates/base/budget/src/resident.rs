//! Keeps the resident memory close to the live allocations.
//!
//! The allocator keeps freed memory for each thread, and rounds it up to huge pages. That is faster, but after a burst of large
//! requests it can be several times the heap. While it is too much, the allocator returns memory at once.

use crate::{Budget, heap};
use std::sync::OnceLock;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::time::{Duration, Instant};

/// The overhead that even a large machine tolerates, besides half of its heap.
const OVERHEAD_BYTES_MAX: u64 = 512 << 20;
/// How long memory is still returned at once after the pressure has ended.
const COOL_DOWN: Duration = Duration::from_secs(10);

static ALLOCATOR: OnceLock<AllocatorControls> = OnceLock::new();
static IS_UNDER_PRESSURE: AtomicBool = AtomicBool::new(false);

/// What the binary's allocator can do about its overhead.
pub struct AllocatorControls {
    /// Whether freed memory goes back to the system at once.
    pub set_eager_release: fn(bool),
    /// Returns the free memory of the calling thread, and that of no thread.
    pub release: fn(),
}

impl AllocatorControls {
    pub fn install(self) {
        ALLOCATOR.get_or_init(|| self);
    }
}

/// Called by a thread that is about to be idle.
pub(crate) fn release_under_pressure() {
    if IS_UNDER_PRESSURE.load(Relaxed)
        && let Some(allocator) = ALLOCATOR.get()
    {
        (allocator.release)();
    }
}

/// Decides from samples of the resident memory whether the process is under pressure.
#[derive(Default)]
pub struct PressureGauge {
    last_pressure: Option<Instant>,
}

impl PressureGauge {
    /// `resident_bytes` leaves out the pages of files.
    pub fn observe(&mut self, resident_bytes: u64) {
        let Some(allocator) = ALLOCATOR.get() else { return };
        let (budget, live_bytes) = (Budget::of_process(), heap::total_bytes());
        let overhead_bytes = resident_bytes.saturating_sub(live_bytes);
        budget.overhead_bytes.store(overhead_bytes, Relaxed);
        let headroom_bytes = budget.shares.usable().saturating_sub(live_bytes);
        if overhead_bytes >= (headroom_bytes / 4).min(OVERHEAD_BYTES_MAX + live_bytes / 2) {
            self.last_pressure = Some(Instant::now());
        }
        let is_under_pressure = self.last_pressure.is_some_and(|it| it.elapsed() < COOL_DOWN);
        if IS_UNDER_PRESSURE.swap(is_under_pressure, Relaxed) != is_under_pressure {
            (allocator.set_eager_release)(is_under_pressure);
            release_under_pressure();
        }
    }
}
