//! The interface between the readers and the import: a file that is walked payment by payment, as often as
//! needed, without ever being held in memory.

use crate::{Batch, Initiation, Payment, PaymentsError, Progress, SourceFormat, Stage};

/// A payment encountered during a walk.
#[derive(Debug)]
pub struct VisitedPayment<'a> {
    /// The payment's batch, without its payments. Fields that follow the payments in the file are not set
    /// yet.
    pub batch: &'a Batch,
    /// The batch's index in the file, from 0.
    pub batch_index: usize,
    /// The payment's index in the batch, from 0.
    pub index: usize,
    pub payment: Payment,
    /// Bytes of the file read so far, for progress reporting; 0 if the file is in memory.
    pub bytes_read: u64,
}

/// An event during a walk.
#[derive(Debug)]
#[allow(clippy::large_enum_variant, reason = "nearly every step is a payment")]
pub enum WalkEvent<'a> {
    Payment(VisitedPayment<'a>),
    /// The index of a batch whose last payment has been visited, and the batch without its payments.
    BatchEnd(usize, &'a Batch),
}

/// Receives the events of a walk in order. An error ends the walk.
pub type Visitor<'v> = dyn FnMut(WalkEvent<'_>) -> Result<(), PaymentsError> + 'v;

/// A payment file that can be walked any number of times, always with the same result.
pub trait PaymentFile: Send {
    /// Whether this is a CSV file instead of an ISO 20022 message.
    fn is_csv(&self) -> bool;

    /// Visits every payment in file order, and returns the file without its batches.
    ///
    /// # Errors
    /// Fails if the file as a whole is invalid, or if `visitor` fails.
    fn walk(&mut self, visitor: &mut Visitor<'_>) -> Result<Initiation, PaymentsError>;
}

/// The number of payments between progress updates.
const PAYMENTS_PER_PROGRESS_UPDATE: u64 = 1_000;

/// Walks a file and collects every payment. Use it only for files that are known to be small.
pub fn collect_payments(
    total_bytes: u64,
    progress: &mut dyn FnMut(Progress),
    walk: impl FnOnce(&mut Visitor<'_>) -> Result<Initiation, PaymentsError>,
) -> Result<Initiation, PaymentsError> {
    let (mut batches, mut payments, mut count) = (Vec::new(), Vec::new(), 0);
    let file = walk(&mut |event| {
        let visited = match event {
            WalkEvent::Payment(visited) => visited,
            WalkEvent::BatchEnd(_, batch) => {
                batches.push(Batch {
                    payments: std::mem::take(&mut payments),
                    ..batch.clone()
                });
                return Ok(());
            }
        };
        payments.push(visited.payment);
        count += 1;
        if count % PAYMENTS_PER_PROGRESS_UPDATE == 1 {
            progress(Progress {
                stage: Stage::Reading,
                done: visited.bytes_read.min(total_bytes),
                total: total_bytes,
            });
        }
        Ok(())
    })?;
    Ok(Initiation { batches, ..file })
}

impl PaymentFile for Initiation {
    fn is_csv(&self) -> bool {
        self.source == SourceFormat::Csv
    }

    fn walk(&mut self, visitor: &mut Visitor<'_>) -> Result<Initiation, PaymentsError> {
        for (batch_index, batch) in self.batches.iter().enumerate() {
            let empty_batch = batch.clone_without_payments();
            for (index, payment) in batch.payments.iter().enumerate() {
                visitor(WalkEvent::Payment(VisitedPayment {
                    batch: &empty_batch,
                    batch_index,
                    index,
                    payment: payment.clone(),
                    bytes_read: 0,
                }))?;
            }
            visitor(WalkEvent::BatchEnd(batch_index, &empty_batch))?;
        }
        Ok(self.clone_without_batches())
    }
}
