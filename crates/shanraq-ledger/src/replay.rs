//! Lets the caller decide what the clock and the rules normally decide, so that lost history can be reproduced later
//! than it happened.

use crate::transfers::rejection_reply;
use crate::{CreateTransferResult, Ledger, Outcome, TimestampNs, TransferId};

impl Ledger {
    /// Keeps a hold from expiring and a scheduled transfer from becoming due, even if it is created later. Snapshots
    /// do not hold this state.
    pub fn suspend_timer(&mut self, id: TransferId) {
        self.pendings.suspend(id);
        self.scheduled.suspend(id);
    }

    /// Reverts [`Ledger::suspend_timer`]. The transfer keeps its original due time.
    pub fn resume_timer(&mut self, id: TransferId) {
        self.pendings.resume(id);
        self.scheduled.resume(id);
    }

    /// Like applying `ExpirePending`, for those of these holds that are open, whether or not they are due.
    pub fn expire_holds(&mut self, now: TimestampNs, ids: &[TransferId], outcome: &mut Outcome) {
        let first_timestamp = self.begin_command(now, outcome);
        let mut timestamp = first_timestamp;
        for &id in ids {
            if self.open_pending(id).is_some() {
                timestamp = TimestampNs(first_timestamp.0 + outcome.expired.len() as u64);
                self.expire(id, timestamp, outcome);
                outcome.expired.push(id);
            }
        }
        self.pass(timestamp);
    }

    /// Fails one transfer with this result, and consumes its id. The id must be unused or on the schedule.
    pub fn fail_transfer(
        &mut self,
        now: TimestampNs,
        id: TransferId,
        result: CreateTransferResult,
        outcome: &mut Outcome,
    ) {
        let timestamp = self.begin_command(now, outcome);
        self.scheduled.remove(id);
        outcome.transfers.push(rejection_reply(result, timestamp));
        self.consume_failed_id(id, result, outcome);
        self.pass(timestamp);
    }
}
