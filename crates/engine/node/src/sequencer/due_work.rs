//! Work that time makes due: scheduled transfers, and the expiry of pending ones.

use super::Sequencer;
use crate::NodeError;
use ledger::{ActorId, Archive, CommandBody, TimestampNs};

/// Pending transfers released by one command.
const EXPIRIES_PER_COMMAND: u32 = 8_190;
/// Scheduled transfers applied by one command. Small enough that other requests are served during a payroll
/// run.
pub(super) const SCHEDULED_PER_COMMAND: usize = 2_048;

impl<A: Archive> Sequencer<A> {
    /// Applies scheduled transfers that are due. Returns true if there may be more.
    ///
    /// # Errors
    /// [`NodeError::Archive`], which is fatal.
    pub fn apply_scheduled(&mut self, now: TimestampNs) -> Result<bool, NodeError> {
        if self.apply_next_stop(now)? {
            return Ok(true);
        }
        let ledger = self.state.ledger();
        if self.next_scheduled().is_none_or(|due| due > now) {
            self.pins.of_schedule = None;
            return Ok(false);
        }
        if self.state.shards().is_some() {
            return self.apply_due_with_pins(now);
        }
        // Use the timestamp that the command will be assigned.
        let command_timestamp = self.state.next_timestamp(now);
        let body =
            CommandBody::ApplyScheduled(ledger.due_transfers(command_timestamp, SCHEDULED_PER_COMMAND));
        let actor = ActorId(0);
        self.apply(now, ledger::Command { actor, body }.into())?;
        Ok(true)
    }

    /// Releases expired pending transfers. Returns true if there may be more.
    ///
    /// # Errors
    /// [`NodeError::Archive`], which is fatal.
    pub fn expire_holds(&mut self, now: TimestampNs) -> Result<bool, NodeError> {
        if self.next_expiry().is_none_or(|due| due > now) {
            return Ok(false);
        }
        let body = CommandBody::ExpirePending {
            limit: EXPIRIES_PER_COMMAND,
        };
        let actor = ActorId(0);
        self.apply(now, ledger::Command { actor, body }.into())?;
        Ok(true)
    }

    /// When the next pending or scheduled transfer is due.
    pub fn next_due_at(&self) -> Option<TimestampNs> {
        let next_stop = self.state.next_stop().map(|_| TimestampNs(0));
        [self.next_expiry(), self.next_scheduled(), next_stop]
            .into_iter()
            .flatten()
            .min()
    }

    fn next_expiry(&self) -> Option<TimestampNs> {
        // No control stops an expiry, but a restore may suspend it.
        let awaits_restore = self.state.controls().recovery().is_paused();
        self.state.ledger().next_expiry().filter(|_| !awaits_restore)
    }

    /// Whether a pending or scheduled transfer is due.
    pub fn has_due_work(&self, now: TimestampNs) -> bool {
        self.next_due_at().is_some_and(|due| due <= now)
    }
}
