//! Follows the users and controls from shard 0 to an added shard.

use super::Review;
use crate::format_time;
use crate::shard_set::Fingerprint;
use controls_state::contract::Shards;
use journal::{Block, Entry};
use ledger::TimestampNs;
use state::{Command, Replicated};

impl Review<'_> {
    pub(super) fn is_added_shard(&self) -> bool {
        self.findings.shard != 0
    }

    /// An added shard changes no users or rules itself, and books nothing before it has them.
    pub(super) fn check_authority(&self, command: &Command) -> Result<(), String> {
        if !self.is_added_shard() {
            return Ok(());
        }
        let is_allowed = match command {
            Command::Controls(it) if it.is_finding() => true,
            Command::Controls(_) | Command::Access(_) => command
                .kinds()
                .into_iter()
                .all(|kind| kind.contract().shards == Shards::Local),
            _ => !command.is_from_client() || self.controls.is_sharded(),
        };
        match is_allowed {
            true => Ok(()),
            false => Err("an added shard acted without the authority of shard 0".to_owned()),
        }
    }

    /// Records a change that shard 0 sends, or that an added shard receives.
    pub(super) fn record_change(&mut self, at: TimestampNs, command: &[u8]) {
        if self.controls.is_sharded() {
            self.findings
                .replication
                .changes
                .push(Fingerprint::of_change(at, command));
        }
    }

    fn record_initial_state(&mut self, at: TimestampNs) {
        self.controls.enable_shards();
        let initial = Fingerprint::of_state(at, &self.access, &self.controls);
        self.findings.replication.initial_states.push(initial);
    }

    pub(super) fn follow_step(
        &mut self,
        block: &Block,
        entry: &Entry,
        step: &shards::Command,
    ) -> Result<(), String> {
        let now = entry.timestamp;
        if self.is_added_shard() {
            if let shards::Command::Deliver(envelope) = step
                && let Some(update) = entry.command.replicated()
            {
                self.receive(block, envelope.sent_at, update)?;
            }
        } else if matches!(step, shards::Command::AddShard(_)) {
            self.record_initial_state(now);
        } else if let Some(command) = entry.command.reported_findings() {
            if !command.is_finding() {
                return Err("an added shard sent a change that is not a finding".to_owned());
            }
            self.apply_controls_command(block, now, &command)?;
        }
        Ok(())
    }

    fn receive(&mut self, block: &Block, sent_at: TimestampNs, update: Replicated) -> Result<(), String> {
        if matches!(update, Replicated::Initial(..)) == self.controls.is_sharded() {
            return Err("the users and rules of shard 0 arrived out of order".to_owned());
        }
        match update {
            Replicated::Initial(access, controls) => {
                (self.access, self.controls) = (*access, *controls);
                self.record_initial_state(sent_at);
                if self.controls.approval().is_some() {
                    self.findings.notes.push(format!(
                        "Approval was turned on before this shard was added at {}.",
                        format_time(sent_at.0)
                    ));
                }
                if self.controls.is_audit_enabled() {
                    self.findings.notes.push(format!(
                        "The audit trail was turned on before this shard was added at {}.",
                        format_time(sent_at.0)
                    ));
                }
            }
            Replicated::Access(at, command) => {
                let before = self.access.clone();
                let result = self.access.apply(at, &command);
                self.change_controls(block, at, |controls, access| {
                    controls.record_access(&before, access, at, &command, result);
                });
                self.record_change(at, &command.encode());
            }
            Replicated::Controls(at, command) => {
                if !command.is_replicated() {
                    return Err("a change arrived that shard 0 does not replicate".to_owned());
                }
                self.apply_controls_command(block, at, &command)?;
            }
        }
        Ok(())
    }
}
