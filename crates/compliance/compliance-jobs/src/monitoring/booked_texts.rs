//! Hands the text of booked payments to the live monitor, which then need not read, decrypt and parse it again.
//!
//! This only saves work: the monitor reads from the history whatever it does not find here. A text stays until the monitor
//! has passed its time, has failed, or is turned off.

use foldhash::HashMap;
use ledger::{TimestampNs, TransferId};
use payment_view::StatedPayment;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

/// Two seconds of 100,000 typical payments each. A small node keeps less.
const BYTES_MAX: usize = 160 << 20;
/// Covers what a typical text needs besides its own bytes.
const OVERHEAD_BYTES: usize = 400;

/// The text of a transfer that a request has created.
pub struct BookedText {
    /// The transfer's id.
    pub id: TransferId,
    /// When it was booked.
    pub timestamp: TimestampNs,
    /// Its metadata.
    pub stated: Arc<StatedPayment>,
}

/// The texts of one request.
struct Batch {
    texts: Vec<BookedText>,
    bytes: usize,
}

#[derive(Default)]
struct Queue {
    batches: Vec<Batch>,
    bytes: usize,
}

#[derive(Default)]
pub(crate) struct BookedTexts(Mutex<Queue>);

impl BookedTexts {
    fn lock(&self) -> MutexGuard<'_, Queue> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Drops the texts if the monitor is too far behind.
    pub(super) fn offer(&self, texts: Vec<BookedText>) {
        let bytes = texts
            .iter()
            .map(|it| it.stated.json().len() + OVERHEAD_BYTES)
            .sum();
        let bytes_max = BYTES_MAX.min(budget::Budget::of_process().shares.monitoring as usize / 8);
        let mut queue = self.lock();
        if !texts.is_empty() && queue.bytes + bytes <= bytes_max {
            queue.bytes += bytes;
            queue.batches.push(Batch { texts, bytes });
        }
    }

    /// Removes the texts up to a time, and returns them by transfer id.
    pub(super) fn take_until(&self, time: TimestampNs) -> HashMap<u128, Arc<StatedPayment>> {
        let mut taken = Vec::new();
        let queue = &mut *self.lock();
        queue.batches.retain_mut(|batch| {
            if batch.texts[0].timestamp <= time {
                taken.extend(batch.texts.extract_if(.., |it| it.timestamp <= time));
            }
            queue.bytes -= if batch.texts.is_empty() { batch.bytes } else { 0 };
            !batch.texts.is_empty()
        });
        taken.into_iter().map(|it| (it.id.0, it.stated)).collect()
    }

    pub(super) fn clear(&self) {
        *self.lock() = Queue::default();
    }
}
