//! Releases expired pending transfers. Expiry is a journaled command, so replay releases the same transfers.

use crate::{Amount, Ledger, Outcome, Row, RowKind, TimestampNs, Transfer, TransferId};

impl Ledger {
    /// Releases up to `limit` transfers that are due at `first_timestamp`, in (due time, id) order, and returns the
    /// count. Each expiry gets its own timestamp.
    pub(crate) fn expire_pending(
        &mut self,
        first_timestamp: TimestampNs,
        limit: u32,
        outcome: &mut Outcome,
    ) -> usize {
        let mut count = 0;
        while count < limit as usize
            && let Some(id) = self.pendings.first_due_id(first_timestamp)
        {
            let timestamp = TimestampNs(first_timestamp.0 + count as u64);
            self.expire(id, timestamp, outcome);
            outcome.expired.push(id);
            count += 1;
        }
        count
    }

    pub(crate) fn expire(&mut self, id: TransferId, timestamp: TimestampNs, outcome: &mut Outcome) {
        let Some(&pending) = self.pendings.get(id) else {
            panic!("transfer {id} is due but not open")
        };
        let (debit_balances, credit_balances) = self.release_pending(id, Amount(0));
        let (debit, credit) = (pending.debit, pending.credit);
        let transfer = Transfer {
            id: TransferId(0),
            pending_id: id,
            timestamp,
            ..pending.transfer
        };
        let row = Row {
            kind: RowKind::Expired,
            transfer,
            debit,
            credit,
            debit_balances,
            credit_balances,
            day_attribute: None,
        };
        self.push_row(row, None, outcome);
    }
}
