//! What idempotency keys stand for (pure). Owns: how the ledger remembers a request by two used ids.
//!
//! The sequencer decides and books in one step, so equal keys never race: it looks the marks up, applies the request, and burns
//! them behind it in the same block. The journal and the index need nothing of their own for it.

use crate::{KeyMarks, Reply};
use ledger::{
    AccountId, ActorId, Archive, ArchiveFault, Code, Command, CommandBody, CreateAccountResult,
    CreateTransferResult, Events, Ledger, LedgerId, Transfer, TransferId,
};

/// What a key was used for before.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum KeyUse {
    /// For nothing.
    First,
    /// For this very request.
    Repeat,
    /// For another one.
    Other,
}

/// Looks the marks of a request up.
pub fn key_use<A: Archive>(ledger: &Ledger, archive: &A, marks: &KeyMarks) -> Result<KeyUse, ArchiveFault> {
    if !ledger.is_used(archive, marks.key)? {
        return Ok(KeyUse::First);
    }
    Ok(match ledger.is_used(archive, marks.request)? {
        true => KeyUse::Repeat,
        false => KeyUse::Other,
    })
}

/// Whether the ledger knows anything of the request that was answered so. A key is not taken by one that was refused for its
/// form alone: it may be corrected and sent again.
pub fn is_known(reply: &Reply) -> bool {
    use CreateTransferResult as Result;
    match reply {
        Reply::Accounts(replies) => replies.iter().any(|reply| {
            matches!(
                reply.result,
                CreateAccountResult::Created | CreateAccountResult::Exists
            )
        }),
        Reply::Transfers(replies) => replies.iter().any(|reply| {
            let is_stored = matches!(
                reply.result,
                Result::Created | Result::Exists | Result::IdAlreadyFailed
            );
            is_stored || reply.result.burns_id()
        }),
        Reply::Described(_)
        | Reply::Cancelled(_)
        | Reply::Access(_)
        | Reply::Activated(_)
        | Reply::Locked(_) => true,
    }
}

/// The command that burns the marks: transfers of nothing between accounts that are not there. Should somebody have made accounts
/// of these ids, it still moves nothing.
pub fn burn(actor: ActorId, marks: &KeyMarks) -> Command {
    let body = CommandBody::CreateTransfers(Events {
        events: vec![mark(marks.key, marks), mark(marks.request, marks)],
        metadata: Vec::new(),
    });
    Command { actor, body }
}

/// Whether a command did nothing but burn marks: readers of the journal may leave it out.
#[must_use]
pub fn burns_marks(command: &state::Command) -> bool {
    let Some(CommandBody::CreateTransfers(Events { events, .. })) = command.ledger() else {
        return false;
    };
    let [key, request] = &events[..] else { return false };
    let marks = KeyMarks {
        key: key.id,
        request: request.id,
    };
    *key == mark(marks.key, &marks) && *request == mark(marks.request, &marks)
}

fn mark(id: TransferId, marks: &KeyMarks) -> Transfer {
    Transfer {
        id,
        debit_account_id: AccountId(marks.key.0),
        credit_account_id: AccountId(marks.request.0),
        ledger: LedgerId(u32::MAX),
        code: Code(u16::MAX),
        ..Transfer::default()
    }
}
