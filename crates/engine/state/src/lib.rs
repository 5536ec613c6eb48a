//! The replicated state: a set of state machines (the ledger, access control, records, controls and shards) that share one command
//! order, one clock and one rules version.
//!
//! This crate routes each command to its state machine, assigns its timestamp, checks replays against the
//! journal and takes snapshots. A block is always applied under the rules version it was written with, and
//! the active version never decreases. The crate must not depend on any state machine's rules, perform I/O or
//! read clocks.
//!
//! # File map
//!
//! - The commands: `command.rs`. Time, the rules version and replay: this file.
//! - Snapshots: `snapshot.rs`. Replication of users and controls to shards: `replication.rs`.

#![deny(missing_docs)]

mod command;
mod customers;
mod kinds;
mod pinned;
mod replayed;
mod replication;
mod sharding;
mod snapshot;

pub use command::{Command, Results};
pub use kinds::document_kind;
pub use replayed::{Replayed, Verdict};
pub use replication::Replicated;
pub use sharding::vetoed_refund;
pub use snapshot::Snapshot;

use access_state::Access;
use controls_state::compliance::Usage;
use controls_state::privacy::{PrivacyAction, PrivacyRefusal};
use controls_state::{Action, Controls, GuardedCommand, Reason, Refusal};
use ledger::{
    AccountFlags, AccountId, ActorId, Archive, ArchiveFault, CommandBody, Control, Events, Ledger, Outcome,
    TimestampNs, Transfer, TransferReply,
};
use records::{Records, RefundRefusal};

/// The current state of all state machines.
#[derive(Debug, Default)]
pub struct State {
    ledger: Ledger,
    access: Access,
    records: Records,
    controls: Controls,
    usage: Usage,
    /// `None` until a shard is added to this ledger, or this shard to a ledger.
    shards: Option<shards::Shards>,
    /// The chain that the last entry decided.
    decision: Option<shards::Decision>,
    /// The attempts that the last step of the cross-shard protocol ended.
    answers: Vec<(shards::AttemptId, shards::Answer)>,
    /// The stopped transfers that are still on the schedule.
    open_stops: std::collections::BTreeSet<ledger::TransferId>,
}

/// Why a block cannot be applied.
#[derive(Debug, thiserror::Error)]
pub enum ReplayError {
    /// A lookup in the history index failed.
    #[error(transparent)]
    Archive(#[from] ArchiveFault),
    /// The replay did not reproduce what the journal recorded.
    #[error("{0}")]
    Diverged(String),
}

impl State {
    /// Creates an empty state under the first rules version; see [`Ledger::with_hash_seed`].
    #[must_use]
    pub fn with_hash_seed(seed: u64) -> Self {
        Self {
            ledger: Ledger::with_hash_seed(seed),
            ..Self::default()
        }
    }

    /// The accounts and their transfers.
    #[must_use]
    pub fn ledger(&self) -> &Ledger {
        &self.ledger
    }

    /// Mutable access, only for operations that cannot affect results: snapshots and evicting ids from
    /// memory.
    pub fn ledger_mut(&mut self) -> &mut Ledger {
        &mut self.ledger
    }

    /// The access control state.
    #[must_use]
    pub fn access(&self) -> &Access {
        &self.access
    }

    /// The documents and refunds.
    #[must_use]
    pub fn records(&self) -> &Records {
        &self.records
    }

    /// Approval, cases and the audit trail's settings.
    #[must_use]
    pub fn controls(&self) -> &Controls {
        &self.controls
    }

    /// How much of their limits accounts and users have used.
    #[must_use]
    pub fn usage(&self) -> &Usage {
        &self.usage
    }

    /// The timestamp that a command gets if it is applied at `now`.
    #[must_use]
    pub fn next_timestamp(&self, now: TimestampNs) -> TimestampNs {
        TimestampNs(now.0.max(self.last_timestamp().0 + 1))
    }

    /// Why a command needs a second person. Such a command is never journaled.
    ///
    /// # Errors
    /// [`ArchiveFault`] if a transfer id cannot be looked up.
    pub fn approval_requirement<A: Archive>(
        &self,
        archive: &A,
        now: TimestampNs,
        command: GuardedCommand<'_>,
    ) -> Result<Option<Reason>, ArchiveFault> {
        let is_new = |index: usize| match command {
            GuardedCommand::Transfers { events, .. } => {
                Ok(!self.ledger.is_used(archive, events.events[index].id)?)
            }
            _ => Ok(true),
        };
        self.controls
            .requirement(&self.access, self.next_timestamp(now), command, is_new)
    }

    /// Why a command of the controls may not be applied. Such a command is never journaled.
    #[must_use]
    pub fn controls_refusal(&self, now: TimestampNs, command: &Command) -> Option<Refusal> {
        let command = match command {
            Command::Controls(command) => command,
            _ if command.needs_replay() && !self.controls.recovery().is_replaying() => {
                return Some(Refusal::NoReplay);
            }
            Command::Shard(step)
                if matches!(**step, shards::Command::Start(_) | shards::Command::AddShard(_)) =>
            {
                return self.controls.conflict_with_shards().map(Refusal::NotWithShards);
            }
            _ => return None,
        };
        let is_open = |id: &u128| {
            let account = self.ledger.account(AccountId(*id)).filter(|_| self.owns(*id));
            account.is_some_and(|(_, it)| !it.flags.contains(AccountFlags::CLOSED))
        };
        if let Action::Privacy(PrivacyAction::BeginDestruction { accounts, .. }) = &command.action
            && accounts.iter().any(is_open)
        {
            return Some(Refusal::Privacy(PrivacyRefusal::AccountIsOpen));
        }
        self.controls.refusal_under(
            self.rules_version(),
            &self.access,
            self.next_timestamp(now),
            command,
        )
    }

    /// Why a refund command may not be applied. Such a command is never journaled.
    ///
    /// # Errors
    /// [`ArchiveFault`] if a refunded transfer cannot be looked up.
    pub fn refund_refusal<A: Archive>(
        &self,
        archive: &A,
        command: &Command,
    ) -> Result<Option<RefundRefusal>, ArchiveFault> {
        let Some(command) = command.ledger_command().filter(|_| command.is_refund()) else {
            return Ok(None);
        };
        match &command.body {
            CommandBody::CreateTransfers(refunds) => {
                self.records.check_refunds(&self.ledger, archive, &refunds.events)
            }
            _ => Ok(Some(RefundRefusal::NotRefundable)),
        }
    }

    /// Whether the command's actor may send commands at all. Specific permissions are checked elsewhere.
    #[must_use]
    pub fn is_actor_allowed(&self, command: &Command) -> bool {
        !command.is_from_client() || self.access.is_actor_allowed(command.actor())
    }

    /// The active rules version.
    #[must_use]
    pub fn rules_version(&self) -> u32 {
        self.ledger.rules_version()
    }

    /// Whether the next block may use this rules version.
    #[must_use]
    pub fn can_activate_rules(&self, version: u32) -> bool {
        (self.rules_version()..=ledger::RULES_VERSION).contains(&version)
    }

    /// Activates a rules version, starting with the next command.
    ///
    /// # Panics
    /// If [`State::can_activate_rules`] returns `false`.
    pub fn activate_rules(&mut self, version: u32) {
        if version > self.rules_version() && self.last_timestamp().0 == 0 {
            self.controls.begin_under(version);
        }
        self.ledger.follow_rules(version);
        self.usage.follow_rules(version);
    }

    /// The ledger's broken invariants; see [`Ledger::check_invariants_with`].
    #[must_use]
    pub fn violations(&self) -> Vec<ledger::Violation> {
        let compliance = self.controls.compliance();
        self.ledger
            .check_invariants_with(|account| ledger::Amount(compliance.overdraft(account.0).highest))
    }

    /// The timestamp of the last event in any state machine, or 0 if there is none.
    #[must_use]
    pub fn last_timestamp(&self) -> TimestampNs {
        self.ledger.last_timestamp()
    }

    /// Applies one command, clearing `outcome` first. `now` is the current time, or the journaled timestamp
    /// during replay. The first event gets the greater of `now` and the last timestamp plus 1. The command
    /// must have passed [`State::shard_refusal`], [`State::refund_refusal`], [`State::controls_refusal`] and
    /// [`State::approval_requirement`].
    ///
    /// # Errors
    /// [`ArchiveFault`], as for [`Ledger::apply`]. The state must then be discarded.
    pub fn apply<A: Archive>(
        &mut self,
        archive: &A,
        now: TimestampNs,
        command: &Command,
        outcome: &mut Outcome,
    ) -> Result<(), ArchiveFault> {
        let covered = self.covered_by_customer_freezes();
        self.route(archive, now, command, outcome)?;
        self.extend_customer_freezes(covered);
        Ok(())
    }

    fn route<A: Archive>(
        &mut self,
        archive: &A,
        now: TimestampNs,
        command: &Command,
        outcome: &mut Outcome,
    ) -> Result<(), ArchiveFault> {
        let first_timestamp = self.next_timestamp(now);
        match command {
            Command::Shard(step) => return self.apply_shard_command(archive, first_timestamp, step, outcome),
            Command::Controls(command) if self.is_added_shard() && command.is_finding() => {
                self.advance_time(first_timestamp, outcome);
                self.report_findings(first_timestamp, command);
                return Ok(());
            }
            Command::Ledger(command)
                if let Some((id, result)) = self.due_failure(shards::AttemptId::MIN, &command.body) =>
            {
                self.ledger.fail_transfer(first_timestamp, id, result, outcome);
            }
            Command::Ledger(command) => self.apply_to_ledger(archive, first_timestamp, command, outcome)?,
            Command::Replayed(replayed) => {
                self.apply_replayed(archive, first_timestamp, replayed, outcome)?
            }
            Command::BeginEpoch => self.advance_time(first_timestamp, outcome),
            Command::Access(command) => {
                self.advance_time(first_timestamp, outcome);
                let before = self.access.clone();
                let result = self.access.apply(first_timestamp, command);
                outcome.elsewhere = Some(result.code());
                // Older snapshots do not hold the controls, so they must stay empty.
                if self.rules_version() >= ledger::CONTROLS_SINCE {
                    self.controls
                        .record_access(&before, &self.access, first_timestamp, command, result);
                }
                if self.rules_version() >= controls_state::AUDIT_INTENTS_SINCE {
                    self.controls
                        .record_ended_keys(&before, &self.access, &command.changes);
                }
            }
            Command::Refund(command) => {
                self.apply_to_ledger(archive, first_timestamp, command, outcome)?;
                self.records.record_refunds(outcome);
            }
            Command::Documents(command) => {
                self.records
                    .apply_under(self.rules_version(), first_timestamp, command);
                self.advance_time(self.records.changed_at(), outcome);
                outcome.timestamp = first_timestamp;
            }
            Command::Controls(command) => {
                self.advance_time(first_timestamp, outcome);
                let before = self.controls.recovery().clone();
                self.controls.apply(&self.access, first_timestamp, command);
                self.follow_recovery(&before, &command.action);
                self.usage.refuse_next(command.findings());
                self.replicate_controls(first_timestamp, command);
                return Ok(());
            }
        }
        self.usage.follow_rows(&outcome.rows, false);
        self.inform_other_shards(command, outcome);
        self.follow_schedule(command);
        let result_at = |index: usize| outcome.transfers[index].result;
        self.controls
            .record_command(&self.access, first_timestamp, command.guarded(), result_at);
        Ok(())
    }

    fn apply_to_ledger<A: Archive>(
        &mut self,
        archive: &A,
        now: TimestampNs,
        command: &ledger::Command,
        outcome: &mut Outcome,
    ) -> Result<(), ArchiveFault> {
        match self.usage.guard(self.controls.compliance(), command.actor) {
            Some(mut guard) => self
                .ledger
                .apply_guarded(archive, &mut guard, now, command, outcome),
            None => self.ledger.apply(archive, now, command, outcome),
        }
    }

    /// The replies that `actor` would get for a chain of transfers, and the control that would refuse it. Names are
    /// not screened.
    ///
    /// # Errors
    /// Same as [`Ledger::preview`].
    pub fn preview<A: Archive>(
        &mut self,
        archive: &A,
        now: TimestampNs,
        actor: ActorId,
        chain: &Events<Transfer>,
    ) -> Result<(Vec<TransferReply>, Option<Control>), ArchiveFault> {
        match self.usage.guard(self.controls.compliance(), actor) {
            Some(mut guard) => self.ledger.preview_guarded(archive, &mut guard, now, chain),
            None => Ok((self.ledger.preview(archive, now, chain)?, None)),
        }
    }

    /// Advances the ledger's time without otherwise changing the ledger.
    fn advance_time(&mut self, to: TimestampNs, outcome: &mut Outcome) {
        outcome.clear();
        outcome.timestamp = to;
        outcome.first_row = self.ledger.rows();
        outcome.first_account = ledger::AccountNumber(self.ledger.accounts_len());
        self.ledger.pass(to);
    }

    /// Applies a journaled command and checks that it reproduces the recorded timestamp and results.
    ///
    /// # Errors
    /// [`ReplayError`]. The state must then be discarded.
    pub fn replay<A: Archive>(
        &mut self,
        archive: &A,
        timestamp: TimestampNs,
        command: &Command,
        results: &Results,
        outcome: &mut Outcome,
    ) -> Result<(), ReplayError> {
        if let Some((decided, decided_outcome)) = self.take_decision()
            && timestamp <= self.last_timestamp()
        {
            *outcome = decided_outcome;
            let is_same = (timestamp, command) == (outcome.timestamp, &decided)
                && results.matches_outcome(command, outcome);
            return is_same.then_some(()).ok_or_else(|| {
                ReplayError::Diverged(
                    "the chain differs from the one that the previous entry decided".to_owned(),
                )
            });
        }
        if let Some(refusal) = self.shard_refusal(archive, timestamp, command)?
            && !(refusal == shards::Refusal::NeedsProtocol
                && self.coverage(archive, shards::AttemptId::MIN, command)? == shards::Coverage::Covered)
        {
            return Err(ReplayError::Diverged(format!(
                "the journal holds a command that this shard refuses: {refusal}"
            )));
        }
        if let Command::Ledger(ledger::Command {
            body: ledger::CommandBody::ApplyScheduled(events),
            ..
        }) = command
            && self.ledger.due_transfers(timestamp, events.events.len()) != *events
            && !self.is_selection_of_due(timestamp, events)
        {
            return Err(ReplayError::Diverged(
                "the scheduled transfers that are due differ from those in the journal".to_owned(),
            ));
        }
        if !self.is_actor_allowed(command) {
            return Err(ReplayError::Diverged(format!(
                "the journal holds a command from actor {}, who is unknown or disabled",
                command.actor()
            )));
        }
        if let Some(refusal) = self.refund_refusal(archive, command)? {
            return Err(ReplayError::Diverged(format!(
                "the journal holds a refund that the rules refuse with {}",
                refusal.name()
            )));
        }
        if let Some(refusal) = self.controls_refusal(timestamp, command) {
            return Err(ReplayError::Diverged(format!(
                "the journal holds a command that the controls refuse: {refusal}"
            )));
        }
        if let Some(reason) = self.approval_requirement(archive, timestamp, command.guarded())? {
            return Err(ReplayError::Diverged(format!(
                "the journal holds a command without the approval that it needs: {reason}"
            )));
        }
        self.apply(archive, timestamp, command, outcome)?;
        if timestamp != outcome.timestamp {
            return Err(ReplayError::Diverged(format!(
                "the journal records timestamp {timestamp}, but the replay produced {}",
                outcome.timestamp
            )));
        }
        if !results.matches_outcome(command, outcome) {
            return Err(ReplayError::Diverged(
                "the results differ from those in the journal".to_owned(),
            ));
        }
        Ok(())
    }
}
