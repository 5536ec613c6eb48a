//! Counts allocated bytes, for each thread and for the process. Both stay at zero in a program without the `allocator` crate.

use std::cell::Cell;
use std::sync::atomic::{AtomicI64, Ordering::Relaxed};

/// A thread adds its count to the total once it has changed by this much.
const BATCH_BYTES: i64 = 64 << 10;

static TOTAL_BYTES: AtomicI64 = AtomicI64::new(0);

thread_local! {
    static UNPUBLISHED_BYTES: Cell<i64> = const { Cell::new(0) };
    static PUBLISHED_BYTES: Cell<i64> = const { Cell::new(0) };
}

/// Counts an allocation, or a deallocation if `bytes` is negative. It neither allocates nor panics.
#[inline(always)]
pub fn record(bytes: i64) {
    let unpublished = UNPUBLISHED_BYTES.get().wrapping_add(bytes);
    UNPUBLISHED_BYTES.set(unpublished);
    if !(-BATCH_BYTES..BATCH_BYTES).contains(&unpublished) {
        publish();
    }
}

/// Adds this thread's count to the total. Short-lived threads call it before they end, or the total would drift.
#[cold]
pub fn publish() {
    let bytes = UNPUBLISHED_BYTES.replace(0);
    PUBLISHED_BYTES.set(PUBLISHED_BYTES.get().wrapping_add(bytes));
    TOTAL_BYTES.fetch_add(bytes, Relaxed);
}

/// What this thread has allocated, minus what it has freed.
#[inline]
pub fn thread_bytes() -> i64 {
    PUBLISHED_BYTES.get().wrapping_add(UNPUBLISHED_BYTES.get())
}

/// The size of all live allocations.
pub fn total_bytes() -> u64 {
    TOTAL_BYTES.load(Relaxed).max(0) as u64
}
