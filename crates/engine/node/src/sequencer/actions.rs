//! Maps a request to the sequencer's action.

use super::approvals;
use crate::import_locks::LockRequest;
use crate::{Request, RequestBody};
use ledger::{ActorId, CommandBody};
use state::Command;

/// What the sequencer must do for a request.
pub(super) enum RequestAction {
    Command(Command),
    Shards(Vec<shards::Command>),
    Replay(Box<crate::replay::Step>),
    /// Activate a rules version, which needs a dedicated block.
    ActivateRules(u32),
    AcquireLocks(LockRequest),
    RenewLocks(u128),
    CheckPaymentFile(ActorId, controls_state::Content),
}

pub(super) fn action_for(request: Request) -> RequestAction {
    let actor = request.actor;
    let actor_number = approvals::actor_number(actor);
    let body = match request.body {
        RequestBody::CreateAccounts(events) => CommandBody::CreateAccounts(events),
        RequestBody::CreateTransfers(events) => CommandBody::CreateTransfers(events),
        RequestBody::DescribeLedger(description) => CommandBody::DescribeLedger(description),
        RequestBody::CancelScheduled(ids) => CommandBody::CancelScheduled(ids),
        RequestBody::Refund(events) => {
            let body = CommandBody::CreateTransfers(events);
            return RequestAction::Command(Command::Refund(ledger::Command { actor, body }));
        }
        RequestBody::PutDocuments(documents) => {
            return RequestAction::Command(Command::Documents(records::Command { actor, documents }));
        }
        RequestBody::Replay(step) => return RequestAction::Replay(step),
        RequestBody::Shards(steps) => return RequestAction::Shards(steps),
        RequestBody::ActivateRules(version) => return RequestAction::ActivateRules(version),
        RequestBody::LockImports(request) => return RequestAction::AcquireLocks(request),
        RequestBody::RenewImportLocks(holder) => return RequestAction::RenewLocks(holder),
        RequestBody::ChangeAccess(changes) => {
            let actor = actor_number;
            return RequestAction::Command(Command::Access(access_state::Command { actor, changes }));
        }
        RequestBody::Controls(command) => {
            let actor = actor_number;
            return RequestAction::Command(Command::Controls(controls_state::Command { actor, ..*command }));
        }
        RequestBody::CheckPaymentFile { sha256, events } => {
            return RequestAction::CheckPaymentFile(
                actor,
                controls_state::Content::PaymentFile { sha256, events },
            );
        }
    };
    RequestAction::Command(ledger::Command { actor, body }.into())
}
