//! Gives each command its kinds of change, and so its [contracts](controls_state::contract).

#![deny(clippy::wildcard_enum_match_arm)]

use crate::Command;
use controls_state::contract::ChangeKind;
use ledger::CommandBody;
use records::Collection;

/// The kind of a write to this collection.
#[must_use]
pub fn document_kind(collection: Collection) -> ChangeKind {
    match collection {
        Collection::AccountLabels | Collection::EarlierVersions => ChangeKind::AccountLabel,
        Collection::AccountNumbers | Collection::NumberHolders => ChangeKind::AccountNumber,
        Collection::PaymentMapping => ChangeKind::PaymentMapping,
        Collection::ImportReceipts => ChangeKind::ImportReceipt,
        Collection::LedgerDurability => ChangeKind::Durability,
        Collection::Webhooks => ChangeKind::Webhook,
        Collection::WebhookProgress => ChangeKind::WebhookProgress,
    }
}

pub(crate) fn ledger_kind(body: &CommandBody) -> ChangeKind {
    match body {
        CommandBody::CreateAccounts(_) => ChangeKind::CreateAccounts,
        CommandBody::CreateTransfers(_) => ChangeKind::CreateTransfers,
        CommandBody::DescribeLedger(_) => ChangeKind::DescribeLedger,
        CommandBody::CancelScheduled(_) => ChangeKind::CancelScheduled,
        CommandBody::ApplyScheduled(_) => ChangeKind::ApplyScheduled,
        CommandBody::ExpirePending { .. } => ChangeKind::ExpireHolds,
    }
}

fn shard_kind(step: &shards::Command) -> ChangeKind {
    use shards::Command as Step;
    match step {
        Step::AddShard(_) => ChangeKind::AddShard,
        Step::SetWeights(_) => ChangeKind::ShardWeights,
        Step::Begin(_)
        | Step::Deliver(_)
        | Step::Acknowledge(_)
        | Step::Tick
        | Step::Pin(_)
        | Step::Unpin(_)
        | Step::Resume(_)
        | Step::EndOfPart(_)
        | Step::ReservePrefix(_)
        | Step::Start(_) => ChangeKind::ShardStep,
    }
}

impl Command {
    /// The kind of each change that the command makes. Only access commands and documents can have several.
    #[must_use]
    pub fn kinds(&self) -> Vec<ChangeKind> {
        match self {
            Self::BeginEpoch => vec![ChangeKind::Epoch],
            Self::Ledger(command) | Self::Refund(command) => vec![ledger_kind(&command.body)],
            Self::Replayed(replayed) => vec![ledger_kind(&replayed.command.body)],
            Self::Access(command) => command.changes.iter().map(ChangeKind::from).collect(),
            Self::Documents(command) => command
                .documents
                .iter()
                .map(|it| document_kind(it.collection))
                .collect(),
            Self::Controls(command) => vec![command.action.kind()],
            Self::Shard(step) => vec![shard_kind(step)],
        }
    }
}
