//! Journals the provisional audit records of a block's writes as one entry at the end of that block.
//!
//! Invariant: an intent is in the block of its write, or in an earlier one.

use super::Sequencer;
use crate::NodeError;
use controls_state::{Action, IntentAction};
use ledger::{Archive, TimestampNs};
use state::Command;

/// Rejected writes make no block, so their intents would otherwise accumulate.
const WAITING_BYTES_MAX: usize = 256 << 10;

impl<A: Archive> Sequencer<A> {
    pub(super) fn add_audit_intent(&mut self, now: TimestampNs, intent: &[u8]) -> Result<(), NodeError> {
        self.audit_intents.extend_from_slice(intent);
        match self.audit_intents.len() >= WAITING_BYTES_MAX {
            true => self.journal_audit_intents(now),
            false => Ok(()),
        }
    }

    /// Must not be called between the entries of one request.
    pub(super) fn journal_audit_intents(&mut self, now: TimestampNs) -> Result<(), NodeError> {
        if self.audit_intents.is_empty() || self.open_block_is_closed {
            return Ok(());
        }
        let action = Action::AuditIntents(IntentAction::Record(self.open_block.height.0));
        let command = controls_state::Command {
            attachment: self.audit_intents[..].into(),
            ..controls_state::Command::new(0, action)
        };
        self.audit_intents.clear();
        self.apply(now, Command::Controls(command)).map(drop)
    }
}
