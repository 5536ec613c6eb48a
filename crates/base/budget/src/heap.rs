//! Counts allocated bytes, for each thread and for the process. Both stay at zero in a program without the `allocator` crate.

use std::cell::Cell;
use std::sync::atomic::{AtomicI64, Ordering::Relaxed};

/// A thread adds its count to the total once it has changed by this much.
const BATCH_BYTES: i64 = 64 << 10;

/// Makes a thread publish its first allocation at once, and all that follow its [`PublishOnExit`].
const PUBLISH_NEXT: i64 = 1 << 62;

static TOTAL_BYTES: AtomicI64 = AtomicI64::new(0);

thread_local! {
    static UNPUBLISHED_BYTES: Cell<i64> = const { Cell::new(PUBLISH_NEXT) };
    static ON_EXIT: PublishOnExit = const { PublishOnExit };
    static PUBLISHED_BYTES: Cell<i64> = const { Cell::new(0) };
}

/// Without it, the total would drift with every thread that ends.
struct PublishOnExit;

impl Drop for PublishOnExit {
    fn drop(&mut self) {
        publish();
    }
}

/// Counts an allocation, or a deallocation if `bytes` is negative. It neither panics nor uses the global allocator.
#[inline(always)]
pub fn record(bytes: i64) {
    let unpublished = UNPUBLISHED_BYTES.get().wrapping_add(bytes);
    UNPUBLISHED_BYTES.set(unpublished);
    if !(-BATCH_BYTES..BATCH_BYTES).contains(&unpublished) {
        publish();
    }
}

#[cold]
fn publish() {
    let mut bytes = UNPUBLISHED_BYTES.replace(0);
    if bytes > PUBLISH_NEXT / 2 {
        bytes -= PUBLISH_NEXT;
    }
    if ON_EXIT.try_with(|_| ()).is_err() {
        UNPUBLISHED_BYTES.set(PUBLISH_NEXT);
    }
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
