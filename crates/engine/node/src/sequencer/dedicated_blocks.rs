//! Entries that need a block of their own.

use super::Sequencer;
use crate::reads::DeferredReply;
use crate::reply::ReplySender;
use crate::{NodeError, Reply, SubmitError};
use ledger::{Archive, TimestampNs};
use state::Command;

pub(super) enum DedicatedEntry {
    /// Activates a rules version. The block must stay readable by binaries that lack that version.
    ActivateRules(u32),
    /// Commits to a statement. The customer receives the whole block, so it may hold nothing else.
    Notarize(Box<controls_state::Command>),
}

impl<A: Archive> Sequencer<A> {
    /// Activates a newer rules version.
    pub(super) fn request_rules_activation(
        &mut self,
        now: TimestampNs,
        version: u32,
        reply: ReplySender,
    ) -> Result<(), NodeError> {
        if version <= self.state.rules_version() {
            let response = Reply::RulesActivated(self.state.rules_version());
            self.send_when_durable(DeferredReply::Reply(reply, response));
            return Ok(());
        }
        if !self.state.can_activate_rules(version) {
            reply.send(Err(SubmitError::Invalid(
                "rules version: this binary does not support the requested version",
            )));
            return Ok(());
        }
        self.request_dedicated_block(now, DedicatedEntry::ActivateRules(version), reply)
    }

    /// Puts the entry into a block of its own, after the open one.
    pub(super) fn request_dedicated_block(
        &mut self,
        now: TimestampNs,
        entry: DedicatedEntry,
        reply: ReplySender,
    ) -> Result<(), NodeError> {
        self.journal_audit_intents(now)?;
        self.dedicated_entry = Some((entry, reply));
        if self.open_block_has_entries() {
            return Ok(());
        }
        self.begin_dedicated_block(now)
    }

    /// Applies the waiting entry, if there is one. The open block must be empty.
    pub(super) fn begin_dedicated_block(&mut self, now: TimestampNs) -> Result<(), NodeError> {
        let Some((entry, reply)) = self.dedicated_entry.take() else {
            return Ok(());
        };
        let (command, response) = match entry {
            DedicatedEntry::ActivateRules(version) => {
                self.activate_rules(version);
                (Command::BeginEpoch, Reply::RulesActivated(version))
            }
            DedicatedEntry::Notarize(command) => (
                Command::Controls(*command),
                Reply::Controls(self.open_block.height),
            ),
        };
        self.apply(now, command)?;
        self.open_block.replies.push((reply, response));
        self.open_block_is_closed = true;
        Ok(())
    }
}
