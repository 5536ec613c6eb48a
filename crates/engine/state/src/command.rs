//! The commands and results that the journal records. This module must not depend on their encoding.

use crate::Replayed;
use access_state::ChangeResult;
use controls_state::GuardedCommand;
use ledger::{
    ActorId, CancelTransferResult, CommandBody, CreateAccountResult, CreateTransferResult,
    DescribeLedgerResult, Events, Outcome, Transfer, TransferId,
};

/// A journaled command, tagged with the state machine that handles it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Command {
    /// Starts a writer's term. Also activates a newer rules version, as the only entry in the first block
    /// that uses it.
    BeginEpoch,
    /// A ledger command.
    Ledger(ledger::Command),
    /// An access control command.
    Access(access_state::Command),
    /// A ledger command that creates transfers, all of which are refunds and count against the refund cap.
    Refund(ledger::Command),
    /// Writes documents.
    Documents(records::Command),
    /// A command about approval, cases, compliance or the audit trail.
    Controls(controls_state::Command),
    /// A step of the cross-shard protocol. If it decides a chain, the next entry repeats that chain as a ledger
    /// command with its results, so that readers of the journal need not know the protocol.
    Shard(Box<shards::Command>),
    /// A ledger command that reproduces one of lost history.
    Replayed(Box<Replayed>),
}

impl Command {
    /// The command that creates these transfers.
    #[must_use]
    pub fn transfers(actor: ActorId, events: Events<Transfer>, is_refund: bool) -> Self {
        let body = CommandBody::CreateTransfers(events);
        let variant = if is_refund { Self::Refund } else { Self::Ledger };
        variant(ledger::Command { actor, body })
    }

    /// The sender, as authenticated by the API layer. 0 is the system itself.
    #[must_use]
    pub fn actor(&self) -> ActorId {
        match self {
            Self::Shard(command) => match &**command {
                shards::Command::Begin(chain) => chain.actor,
                _ => ActorId(0),
            },
            Self::BeginEpoch => ActorId(0),
            Self::Replayed(replayed) => replayed.command.actor,
            Self::Ledger(command) | Self::Refund(command) => command.actor,
            Self::Documents(command) => command.actor,
            Self::Access(command) => ActorId(command.actor.into()),
            Self::Controls(command) => ActorId(command.actor.into()),
        }
    }

    /// The part of the command that the ledger applies, if any.
    #[must_use]
    pub fn ledger_command(&self) -> Option<&ledger::Command> {
        match self {
            Self::BeginEpoch | Self::Access(_) | Self::Documents(_) | Self::Controls(_) | Self::Shard(_) => {
                None
            }
            Self::Ledger(command) | Self::Refund(command) => Some(command),
            Self::Replayed(replayed) => Some(&replayed.command),
        }
    }

    /// Whether the transfers of [`Command::ledger_command`] count against the refund cap.
    #[must_use]
    pub fn is_refund(&self) -> bool {
        matches!(self, Self::Refund(_)) || matches!(self, Self::Replayed(it) if it.is_refund)
    }

    /// The operation of [`Command::ledger_command`].
    #[must_use]
    pub fn ledger_body(&self) -> Option<&CommandBody> {
        self.ledger_command().map(|command| &command.body)
    }

    /// The first rules version that has this kind of command.
    #[must_use]
    pub fn first_rules_version(&self) -> u32 {
        match self {
            Self::BeginEpoch | Self::Ledger(_) => ledger::RULES_VERSION_FIRST,
            Self::Access(_) => ledger::ACCESS_SINCE,
            Self::Documents(_)
                if self
                    .kinds()
                    .contains(&controls_state::contract::ChangeKind::AccountNumber) =>
            {
                records::ACCOUNT_NUMBERS_SINCE
            }
            Self::Refund(_) | Self::Documents(_) => ledger::RECORDS_SINCE,
            Self::Controls(command) => command.first_rules_version(),
            Self::Shard(step) => step.first_rules_version(),
            Self::Replayed(_) => ledger::RECOVERY_SINCE,
        }
    }

    /// The command as the approval rules see it.
    #[must_use]
    pub fn guarded(&self) -> GuardedCommand<'_> {
        match (self, self.ledger_body()) {
            // The replay was approved as a whole.
            _ if self.origin().is_some() => GuardedCommand::Other,
            (Self::Access(command), _) => GuardedCommand::Access(command),
            (Self::Controls(command), _) => GuardedCommand::Controls(command),
            (Self::Shard(command), _) => match &**command {
                shards::Command::Begin(chain) => GuardedCommand::Transfers {
                    actor: chain.actor,
                    events: &chain.events,
                    is_refund: chain.is_refund,
                },
                _ => GuardedCommand::Other,
            },
            (_, Some(CommandBody::CreateTransfers(events))) => GuardedCommand::Transfers {
                actor: self.actor(),
                events,
                is_refund: matches!(self, Self::Refund(_)),
            },
            _ => GuardedCommand::Other,
        }
    }

    /// The batch's description and its encoded records, if the command commits audit records.
    #[must_use]
    pub fn audit_batch(&self) -> Option<(&controls_state::AuditBatch, &[u8])> {
        match self {
            Self::Controls(controls_state::Command {
                action: controls_state::Action::Audit(batch),
                attachment,
                ..
            }) => Some((batch, attachment)),
            _ => None,
        }
    }

    /// Whether a client sent the command, in which case its actor must be known. The system generates the
    /// other commands from the time and from earlier commands.
    #[must_use]
    pub fn is_from_client(&self) -> bool {
        match self.ledger_body() {
            // The maker of a replayed command may have lost access since.
            _ if self.origin().is_some() => false,
            Some(
                CommandBody::CreateAccounts(_)
                | CommandBody::CreateTransfers(_)
                | CommandBody::DescribeLedger(_)
                | CommandBody::CancelScheduled(_),
            ) => true,
            Some(CommandBody::ExpirePending { .. } | CommandBody::ApplyScheduled(_)) => false,
            None => match self {
                Self::Controls(command) => !command.is_from_system(),
                Self::Shard(command) => matches!(**command, shards::Command::Begin(_)),
                other => *other != Self::BeginEpoch,
            },
        }
    }
}

impl From<ledger::Command> for Command {
    fn from(command: ledger::Command) -> Self {
        Self::Ledger(command)
    }
}

impl From<shards::Command> for Command {
    fn from(command: shards::Command) -> Self {
        Self::Shard(Box::new(command))
    }
}

impl From<controls_state::Permit> for Command {
    fn from(permit: controls_state::Permit) -> Self {
        match permit {
            controls_state::Permit::Access { command, .. } => Self::Access(command),
            controls_state::Permit::Transfers {
                actor,
                events,
                is_refund,
                ..
            } => Self::transfers(actor, events, is_refund),
        }
    }
}

/// The results of a command's events, in order.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Results {
    /// The result of `BeginEpoch`, and of a command of the controls.
    None,
    /// The results of `CreateAccounts`.
    Accounts(Vec<CreateAccountResult>),
    /// The results of `CreateTransfers` or `ApplyScheduled`.
    Transfers(Vec<CreateTransferResult>),
    /// The ids of the pending transfers that `ExpirePending` released.
    Expired(Vec<TransferId>),
    /// The result of `DescribeLedger`.
    Described(DescribeLedgerResult),
    /// The results of `CancelScheduled`.
    Cancelled(Vec<CancelTransferResult>),
    /// The result of an access control command.
    Access(ChangeResult),
    /// The number of documents that were written.
    Documents(usize),
    /// What a step of the cross-shard protocol wrote to the ledger.
    Shard(Box<shards::StepRecord>),
}

impl Results {
    /// The number of events that these results cover.
    #[must_use]
    pub fn event_count(&self) -> usize {
        match self {
            Self::None => 0,
            Self::Accounts(results) => results.len(),
            Self::Transfers(results) => results.len(),
            Self::Expired(ids) => ids.len(),
            Self::Described(_) | Self::Access(_) => 1,
            Self::Cancelled(results) => results.len(),
            Self::Documents(count) => *count,
            Self::Shard(record) => record.timestamps.into(),
        }
    }

    /// Whether a command's outcome has these results.
    pub(crate) fn matches_outcome(&self, command: &Command, outcome: &Outcome) -> bool {
        match self {
            Self::None => matches!(command, Command::BeginEpoch | Command::Controls(_)),
            Self::Accounts(recorded) => recorded
                .iter()
                .copied()
                .eq(outcome.accounts.iter().map(|reply| reply.result)),
            Self::Transfers(recorded) => recorded
                .iter()
                .copied()
                .eq(outcome.transfers.iter().map(|reply| reply.result)),
            Self::Expired(recorded) => *recorded == outcome.expired,
            Self::Described(recorded) => outcome.described == Some(*recorded),
            Self::Cancelled(recorded) => *recorded == outcome.cancelled,
            Self::Access(recorded) => outcome.elsewhere == Some(recorded.code()),
            Self::Documents(_) => matches!(command, Command::Documents(_)),
            Self::Shard(record) => {
                matches!(command, Command::Shard(step) if **record == shards::StepRecord::new(step, outcome))
            }
        }
    }
}
