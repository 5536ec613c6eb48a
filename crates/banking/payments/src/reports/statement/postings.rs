//! Joins the transfers into which a transaction with several debits and several credits has split an account's posting.

use super::Direction;
use payment_model::EntryRow;

/// The postings of the latest transaction, which may continue in the next row.
#[derive(Default)]
pub(super) struct Postings(Vec<(EntryRow, Direction)>);

impl Postings {
    /// Takes the account's next row, and returns the postings that are now complete.
    pub(super) fn push(&mut self, row: EntryRow, direction: Direction) -> Vec<(EntryRow, Direction)> {
        let continues = row.pooled_in.is_some() && self.0.iter().all(|(it, _)| it.pooled_in == row.pooled_in);
        let complete = if continues { Vec::new() } else { self.finish() };
        match self.0.iter_mut().find(|(_, side)| *side == direction) {
            Some((posting, _)) => {
                let sum = &mut posting.transfer.amount.0;
                *sum = sum.saturating_add(row.transfer.amount.0);
            }
            None => self.0.push((row, direction)),
        }
        complete
    }

    /// Returns the remaining postings.
    pub(super) fn finish(&mut self) -> Vec<(EntryRow, Direction)> {
        std::mem::take(&mut self.0)
    }
}
