//! `BtchBookg`: combines the payments that a debtor wants to see as one statement entry.
//!
//! Only the first payment and the running sum are held, regardless of the batch size.

use super::{Direction, Entry, StatementContext};
use crate::reports::iso20022::date_in_zone;
use crate::reports::statement::details::PaymentDetails;
use ledger::{Code, TimestampNs};
use payment_model::EntryRow;

/// Consecutive payments of one batch on the debtor's statement, booked on the same day.
pub(super) struct BatchEntry {
    pub(super) first_row: EntryRow,
    pub(super) details: PaymentDetails,
    /// The booking time of the last payment.
    pub(super) last_booked_at: TimestampNs,
    pub(super) payment_count: u64,
    pub(super) minor_units: u128,
    /// `None` if the payments have different codes.
    pub(super) code: Option<Code>,
}

impl BatchEntry {
    /// Whether the entry belongs to a batch that is shown as one entry. Clearing accounts are excluded: their
    /// entries come from many debtors, and their statements are for the bank.
    pub(super) fn is_batched(context: &StatementContext<'_>, entry: &Entry<'_>) -> bool {
        let details = &entry.details;
        let id = details.payment_information_id.as_deref();
        details.batch_booking
            && entry.is_booked
            && entry.direction == Direction::Debit
            && !context.is_clearing
            && id.is_some_and(|id| !id.trim().is_empty())
    }

    /// Starts a batch with its first entry.
    pub(super) fn begin(entry: Entry<'_>) -> Self {
        let transfer = &entry.row.transfer;
        Self {
            last_booked_at: transfer.timestamp,
            payment_count: 1,
            minor_units: transfer.amount.0,
            code: Some(transfer.code),
            first_row: entry.row.clone(),
            details: entry.details,
        }
    }

    /// Adds the entry if it has the same batch and day, and returns whether it did.
    pub(super) fn try_add(&mut self, context: &StatementContext<'_>, entry: &Entry<'_>) -> bool {
        let (first, next) = (&self.first_row.transfer, &entry.row.transfer);
        let is_same_batch = Self::is_batched(context, entry)
            && first.user_data_64 == next.user_data_64
            && self.details.payment_information_id == entry.details.payment_information_id
            && self.details.message_id == entry.details.message_id
            && date_in_zone(first.timestamp, context.zone) == date_in_zone(next.timestamp, context.zone);
        let sum = self
            .minor_units
            .checked_add(next.amount.0)
            .filter(|_| is_same_batch);
        let Some(sum) = sum else {
            return false;
        };
        self.minor_units = sum;
        self.payment_count += 1;
        self.last_booked_at = next.timestamp;
        self.code = self.code.filter(|code| *code == next.code);
        true
    }
}
