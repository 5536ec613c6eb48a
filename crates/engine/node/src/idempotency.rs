//! Idempotency keys: the ledger records a request by reserving two marker transfer ids. A marker is a
//! transfer that always fails, which uses up its id for good. This module is pure.
//!
//! The sequencer looks up the markers, applies the request and records the markers in one step and one block,
//! so requests with the same key never race. The journal and the index need no special support.
//!
//! A request that runs later or on another shard has its markers recorded ahead, as a claim. A claim names the request's
//! first transfer, so that a replay list can connect the two. Its extensions name the other chains, which may be booked apart.

use crate::{IdempotencyMarkers, Reply};
use ledger::{
    AccountId, ActorId, Archive, ArchiveFault, Code, Command, CommandBody, CreateAccountResult,
    CreateTransferResult, EVENTS_PER_REQUEST_MAX, Events, Ledger, LedgerId, NoArchive, TimestampNs, Transfer,
    TransferFlags, TransferId,
};

/// How an idempotency key was used before.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum KeyUse {
    /// The key is unused.
    First,
    /// The key was used for this same request.
    Retry,
    /// The key was used for a different request.
    Conflict,
}

/// Looks up the markers of a request.
pub fn lookup_key_use<A: Archive>(
    ledger: &Ledger,
    archive: &A,
    markers: &IdempotencyMarkers,
) -> Result<KeyUse, ArchiveFault> {
    if !ledger.is_used(archive, markers.key)? {
        return Ok(KeyUse::First);
    }
    Ok(match ledger.is_used(archive, markers.request)? {
        true => KeyUse::Retry,
        false => KeyUse::Conflict,
    })
}

/// Whether the reply shows that the ledger stored any part of the request. A request that only failed
/// validation does not consume its key, so it can be corrected and sent again.
pub fn consumes_key(reply: &Reply) -> bool {
    match reply {
        Reply::Accounts(replies) => replies.iter().any(|reply| {
            matches!(
                reply.result,
                CreateAccountResult::Created | CreateAccountResult::Exists
            )
        }),
        Reply::Transfers(replies) => replies.iter().any(|reply| uses_id(reply.result)),
        Reply::LedgerDescribed(_)
        | Reply::Cancelled(_)
        | Reply::Access(_)
        | Reply::DocumentsWritten
        | Reply::Controls(_)
        | Reply::RulesActivated(_)
        | Reply::Shards(_)
        | Reply::Replayed(_)
        | Reply::ImportLocksHeld(_) => true,
    }
}

/// Whether the id of a transfer with this result is stored.
pub fn uses_id(result: CreateTransferResult) -> bool {
    use CreateTransferResult::{Created, Exists, IdAlreadyFailed};
    matches!(result, Created | Exists | IdAlreadyFailed) || result.burns_id()
}

/// Builds the command that records the markers: zero-amount transfers between nonexistent accounts. It moves
/// no money even if accounts with these ids exist.
pub fn marker_command(actor: ActorId, markers: &IdempotencyMarkers) -> Command {
    let body = CommandBody::CreateTransfers(Events {
        events: vec![
            marker_transfer(markers.key, markers),
            marker_transfer(markers.request, markers),
        ],
        metadata: Vec::new(),
    });
    Command { actor, body }
}

/// Builds the command that records the markers ahead of their request. A payment file has no `first_id`.
#[must_use]
pub fn claim_command(actor: ActorId, markers: &IdempotencyMarkers, first_id: Option<TransferId>) -> Command {
    let mut command = marker_command(actor, markers);
    if let CommandBody::CreateTransfers(request) = &mut command.body {
        request.events[0].user_data_128 = first_id.filter(|id| id.0 != 0).unwrap_or(markers.key).0;
    }
    command
}

/// Builds the requests that tie each chain to a claim that is already recorded. They use no further id.
#[must_use]
pub fn claim_extensions(markers: &IdempotencyMarkers, transfers: &[Transfer]) -> Vec<Events<Transfer>> {
    let named: Vec<Transfer> = shards::transfer_chains(transfers)
        .filter(|chain| chain[0].id.0 != 0)
        .map(|chain| Transfer {
            user_data_128: chain[0].id.0,
            ..marker_transfer(markers.key, markers)
        })
        .collect();
    let requests = named.chunks(EVENTS_PER_REQUEST_MAX - 1).map(|chunk| {
        let mut events = chunk.to_vec();
        events.insert(1, marker_transfer(markers.request, markers));
        Events {
            events,
            metadata: Vec::new(),
        }
    });
    requests.collect()
}

/// Whether every chain has a transfer that no ledger accepts, whatever its state and time. Such a request needs no claim.
#[must_use]
pub fn fails_validation(transfers: &[Transfer]) -> bool {
    let mut empty = Ledger::new();
    empty.follow_rules(ledger::RULES_VERSION);
    let mut is_invalid = |transfer: &Transfer| {
        let alone = Events {
            events: vec![*transfer],
            metadata: Vec::new(),
        };
        !transfer
            .flags
            .intersects(TransferFlags::SCHEDULED | TransferFlags::IMPORTED)
            && empty
                .preview(&NoArchive, TimestampNs(0), &alone)
                .is_ok_and(|replies| replies.iter().any(|it| !uses_id(it.result)))
    };
    !transfers.is_empty() && shards::transfer_chains(transfers).all(|chain| chain.iter().any(&mut is_invalid))
}

/// The markers of a claim or of its replay, and the transfer that it names.
#[must_use]
pub fn claim_in(command: &state::Command) -> Option<(IdempotencyMarkers, TransferId)> {
    let CommandBody::CreateTransfers(Events { events, .. }) = command.ledger_body()? else {
        return None;
    };
    let key = events.first().filter(|it| it.user_data_128 != 0)?;
    let markers = IdempotencyMarkers {
        key: key.id,
        request: TransferId(key.credit_account_id.0),
    };
    let is_claim = is_key_marker(key, &markers) && (events.len() == 1 || is_marker_command(command));
    is_claim.then_some((markers, TransferId(key.user_data_128)))
}

fn is_key_marker(transfer: &Transfer, markers: &IdempotencyMarkers) -> bool {
    marker_transfer(markers.key, markers)
        == Transfer {
            user_data_128: 0,
            ..*transfer
        }
}

/// Whether a command only records idempotency markers. Journal readers may skip such commands.
#[must_use]
pub fn is_marker_command(command: &state::Command) -> bool {
    markers_in(command).is_some()
}

/// The markers that a command records, if it does nothing else.
#[must_use]
pub fn markers_in(command: &state::Command) -> Option<IdempotencyMarkers> {
    let CommandBody::CreateTransfers(Events { events, .. }) = command.ledger_body()? else {
        return None;
    };
    let [key, request, extension @ ..] = &events[..] else {
        return None;
    };
    let markers = IdempotencyMarkers {
        key: key.id,
        request: request.id,
    };
    (is_key_marker(key, &markers)
        && *request == marker_transfer(markers.request, &markers)
        && extension.iter().all(|it| is_key_marker(it, &markers)))
    .then_some(markers)
}

fn marker_transfer(id: TransferId, markers: &IdempotencyMarkers) -> Transfer {
    Transfer {
        id,
        debit_account_id: AccountId(markers.key.0),
        credit_account_id: AccountId(markers.request.0),
        ledger: LedgerId(u32::MAX),
        code: Code(u16::MAX),
        ..Transfer::default()
    }
}
