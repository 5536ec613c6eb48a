//! Divides a journal entry into the steps that reproduce its effects on the books.

use controls_state::contract::Restore;
use journal::{Command, Entry, Results};
use ledger::{
    AccountId, CancelTransferResult, CommandBody, CreateAccountResult, CreateTransferResult,
    DescribeLedgerResult, EventMetadata, Events, TimestampNs,
};
use node::ShardId;
use node::replay::{Effect, Origin, Step};
use records::{Collection, NumberEntry};
use std::ops::Range;

/// The steps of an entry of this shard, without idempotency markers. A replayed entry keeps its first origin.
pub(super) fn steps_of(entry: &Entry, shard: ShardId) -> Vec<Step> {
    let first = entry.command.origin().unwrap_or(Origin {
        shard,
        at: entry.timestamp,
    });
    let step = |(index, effect): (usize, Effect)| Step {
        origin: Origin {
            at: TimestampNs(first.at.0 + index as u64),
            ..first
        },
        maker: u64::try_from(entry.command.actor().0).unwrap_or(0),
        markers: None,
        effect,
    };
    effects_of(entry).into_iter().map(step).collect()
}

/// Each effect with the position of its first event.
fn effects_of(entry: &Entry) -> Vec<(usize, Effect)> {
    let mut effects = Vec::new();
    match (entry.command.ledger_body(), &entry.results) {
        // The step uses up the id of the key, and its markers then record the request.
        (Some(CommandBody::CreateTransfers(claim)), Results::Transfers(results))
            if node::claim_in(&entry.command).is_some() =>
        {
            let is_recorded = results[0].burns_id();
            effects.extend(is_recorded.then_some((0, Effect::Failed(claim.events[0], results[0]))));
        }
        _ if node::is_marker_command(&entry.command) => {}
        (Some(CommandBody::CreateAccounts(request)), Results::Accounts(results)) => {
            let created = positions(shards::account_chains(&request.events))
                .filter(|at| results[at.start] == CreateAccountResult::Created);
            effects.extend(created.map(|at| (at.start, Effect::Accounts(slice(request, at)))));
        }
        (Some(CommandBody::CreateTransfers(request)), Results::Transfers(results)) => {
            let is_refund = entry.command.is_refund();
            let created = positions(shards::transfer_chains(&request.events))
                .filter(|at| results[at.start] == CreateTransferResult::Created);
            effects.extend(created.map(|at| {
                (
                    at.start,
                    Effect::Transfers {
                        chain: slice(request, at),
                        is_refund,
                    },
                )
            }));
            // A control's refusal has the result `id_already_failed`.
            let failed = results
                .iter()
                .enumerate()
                .filter(|(_, it)| it.burns_id() || **it == CreateTransferResult::IdAlreadyFailed);
            effects.extend(
                failed.map(|(index, result)| (index, Effect::Failed(request.events[index], *result))),
            );
        }
        (Some(CommandBody::DescribeLedger(ledger)), Results::Described(DescribeLedgerResult::Described)) => {
            effects.push((0, Effect::Described(ledger.clone())))
        }
        (Some(CommandBody::CancelScheduled(ids)), Results::Cancelled(results)) => {
            let cancelled = (0..ids.len()).filter(|index| results[*index] == CancelTransferResult::Cancelled);
            effects.extend(cancelled.map(|index| {
                (
                    index,
                    Effect::Stopped(ids[index], CreateTransferResult::ScheduledTransferCancelled),
                )
            }));
        }
        (Some(CommandBody::ApplyScheduled(due)), Results::Transfers(results)) => {
            let ended = due
                .events
                .iter()
                .zip(results)
                .map(|(transfer, result)| match result {
                    CreateTransferResult::Created => Effect::Executed(*transfer),
                    _ => Effect::Stopped(transfer.id, *result),
                });
            effects.extend(ended.enumerate());
        }
        (_, Results::Expired(ids)) => effects.extend(ids.iter().copied().map(Effect::Expired).enumerate()),
        _ if let Command::Documents(command) = &entry.command => {
            for (index, (document, kind)) in command.documents.iter().zip(entry.command.kinds()).enumerate() {
                if let Some(NumberEntry {
                    account,
                    hash,
                    number,
                }) = NumberEntry::from_document(document)
                {
                    effects.push((
                        index,
                        Effect::Numbered {
                            account,
                            hash,
                            number,
                        },
                    ));
                } else if kind.contract().restore == Restore::Replayed {
                    assert_eq!(
                        document.collection,
                        Collection::AccountLabels,
                        "no other document has a step"
                    );
                    effects.push((
                        index,
                        Effect::Labeled(AccountId(document.key), document.value.clone()),
                    ));
                }
            }
        }
        _ => {}
    }
    effects
}

fn positions<'a, E: 'a>(chains: impl Iterator<Item = &'a [E]>) -> impl Iterator<Item = Range<usize>> {
    chains.scan(0, |end, chain| {
        *end += chain.len();
        Some(*end - chain.len()..*end)
    })
}

fn slice<E: Copy>(request: &Events<E>, positions: Range<usize>) -> Events<E> {
    let [first, end] = [positions.start, positions.end]
        .map(|at| request.metadata.partition_point(|it| (it.index as usize) < at));
    let metadata = request.metadata[first..end].iter().map(|it| EventMetadata {
        index: it.index - positions.start as u32,
        sealed: it.sealed.clone(),
    });
    Events {
        metadata: metadata.collect(),
        events: request.events[positions].to_vec(),
    }
}

/// Whether somebody has used the ledger, as opposed to what a node or its probe does by itself.
pub(crate) fn is_client_write(entry: &Entry, shard: ShardId) -> bool {
    if let journal::Command::Controls(command) = &entry.command {
        return matches!(command.action, controls_state::Action::Compliance(_)) && !command.is_from_system();
    }
    steps_of(entry, shard).iter().any(|step| match &step.effect {
        Effect::Transfers { chain, .. } => chain
            .events
            .iter()
            .any(|it| it.ledger != access_state::PROBE_LEDGER),
        Effect::Accounts(chain) => chain
            .events
            .iter()
            .any(|it| it.ledger != access_state::PROBE_LEDGER),
        _ => false,
    })
}
