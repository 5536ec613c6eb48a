//! The interface between the readers and the import: a file that is walked payment by payment, as often as needed, without ever being
//! held in memory.

use crate::PaymentsError;
use crate::model::{Batch, Initiation, Payment, Source};
use crate::progress::{Progress, Stage};

/// A payment, while the file is gone through.
#[derive(Debug)]
pub struct Found<'a> {
    /// Its batch, without payments; what follows the payments in the file is not known yet.
    pub batch: &'a Batch,
    /// Which batch of the file, from 0.
    pub batch_index: usize,
    /// Which payment of the batch, from 0.
    pub index: usize,
    pub payment: Payment,
    /// Bytes of the file read by now, for progress; 0 when it is in memory.
    pub position: u64,
}

/// What a walk comes across.
#[derive(Debug)]
#[allow(clippy::large_enum_variant, reason = "nearly every step is a payment")]
pub enum Step<'a> {
    Payment(Found<'a>),
    /// The index of a batch whose last payment has been visited, and the batch without its payments.
    BatchEnd(usize, &'a Batch),
}

/// What takes the payments of a file, one after the other; an error ends the walk.
pub type Visit<'v> = dyn FnMut(Step<'_>) -> Result<(), PaymentsError> + 'v;

/// A file of payments that can be gone through from its beginning again and again, always with the same outcome.
pub trait PaymentFile {
    /// Whether it is a table (CSV) and no message.
    fn is_table(&self) -> bool;

    /// Hands on every payment in the order of the file, and returns the file without its batches.
    ///
    /// # Errors
    /// When the file as a whole cannot be read, or `each` says so.
    fn walk(&mut self, each: &mut Visit<'_>) -> Result<Initiation, PaymentsError>;
}

/// After how many payments progress is told.
const PROGRESS_EVERY: u64 = 1_000;

/// Goes through a file and keeps every payment: for files that are known to be small.
pub(crate) fn collect(
    total: u64,
    progress: &mut dyn FnMut(Progress),
    walk: impl FnOnce(&mut Visit<'_>) -> Result<Initiation, PaymentsError>,
) -> Result<Initiation, PaymentsError> {
    let (mut batches, mut payments, mut count) = (Vec::new(), Vec::new(), 0);
    let file = walk(&mut |step| {
        let found = match step {
            Step::Payment(found) => found,
            Step::BatchEnd(_, batch) => {
                batches.push(Batch {
                    payments: std::mem::take(&mut payments),
                    ..batch.clone()
                });
                return Ok(());
            }
        };
        payments.push(found.payment);
        count += 1;
        if count % PROGRESS_EVERY == 1 {
            progress(Progress {
                stage: Stage::Reading,
                done: found.position.min(total),
                total,
            });
        }
        Ok(())
    })?;
    Ok(Initiation { batches, ..file })
}

impl PaymentFile for Initiation {
    fn is_table(&self) -> bool {
        self.source == Source::Csv
    }

    fn walk(&mut self, each: &mut Visit<'_>) -> Result<Initiation, PaymentsError> {
        for (batch_index, batch) in self.batches.iter().enumerate() {
            let head = batch.clone_head();
            for (index, payment) in batch.payments.iter().enumerate() {
                each(Step::Payment(Found {
                    batch: &head,
                    batch_index,
                    index,
                    payment: payment.clone(),
                    position: 0,
                }))?;
            }
            each(Step::BatchEnd(batch_index, &head))?;
        }
        Ok(self.clone_head())
    }
}
