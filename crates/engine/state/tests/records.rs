//! Tests of refunds, documents and previews against random histories.

use crate::rules::encoded_snapshot;
use ::records::{Collection, PutDocument, RefundRefusal, refund_of};
use ledger::{
    ActorId, Amount, CommandBody, CreateTransferResult, Events, NoArchive, Outcome, RULES_VERSION, RowKind,
    TimestampNs, Transfer, TransferFlags, TransferId,
};
use ledger_model::{Generator, GeneratorConfig, Model};
use state::{Command, ReplayError, Results, State};

/// Applies a random history with `apply_command`. Returns the state and the applied transfers.
fn random_state(
    seed: u64,
    mut apply_command: impl FnMut(&mut State, TimestampNs, &Command) -> Outcome,
) -> (State, Vec<Transfer>) {
    let mut generator = Generator::new(seed, GeneratorConfig::default());
    let (mut model, mut state, mut applied) = (Model::default(), State::default(), Vec::new());
    (model.supports_scheduling, model.keeps_acceptance_order) = (true, true);
    state.activate_rules(RULES_VERSION);
    for _ in 0..150 {
        let (now, command) = generator.next_command(&model);
        model.apply(now, &command);
        let rows = apply_command(&mut state, now, &command.into()).rows.into_iter();
        applied.extend(
            rows.filter(|row| row.kind == RowKind::Applied)
                .map(|row| row.transfer),
        );
    }
    (state, applied)
}

fn apply(state: &mut State, now: TimestampNs, command: &Command) -> Outcome {
    let mut outcome = Outcome::default();
    state
        .apply(&NoArchive, now, command, &mut outcome)
        .expect("nothing is archived");
    outcome
}

fn events(events: Vec<Transfer>) -> Events<Transfer> {
    let metadata = Vec::new();
    Events { events, metadata }
}

fn refund_command(refunds: Vec<Transfer>) -> Command {
    let (actor, body) = (ActorId(0), CommandBody::CreateTransfers(events(refunds)));
    Command::Refund(ledger::Command { actor, body })
}

/// The first chain of a request for transfers, unless the request ends before the chain does.
fn first_chain(command: &Command) -> Option<Events<Transfer>> {
    let Some(CommandBody::CreateTransfers(request)) = command.ledger_body() else {
        return None;
    };
    let is_last = |transfer: &Transfer| !transfer.flags.contains(TransferFlags::LINKED);
    let mut chain = request.clone();
    chain
        .events
        .truncate(request.events.iter().position(is_last)? + 1);
    Some(chain)
}

#[test]
fn a_preview_predicts_the_replies_and_leaves_no_trace() {
    let mut created_count = 0;
    for seed in 0..20 {
        let (mut previewed_state, _) = random_state(seed, |state, now, command| {
            let preview = |chain| {
                state
                    .ledger_mut()
                    .preview(&NoArchive, now, &chain)
                    .expect("nothing is archived")
            };
            let previewed = first_chain(command).map(preview).unwrap_or_default();
            let outcome = apply(state, now, command);
            assert_eq!(previewed, outcome.transfers[..previewed.len()], "seed {seed}");
            created_count += previewed
                .iter()
                .filter(|reply| reply.result == CreateTransferResult::Created)
                .count();
            outcome
        });
        let (mut state, _) = random_state(seed, apply);
        assert_eq!(
            encoded_snapshot(&mut previewed_state),
            encoded_snapshot(&mut state),
            "seed {seed}"
        );
    }
    assert!(created_count > 50, "{created_count}");
}

#[test]
fn refunds_stay_within_the_posted_amount_and_survive_a_snapshot() {
    let mut fully_refunded_count = 0;
    for seed in 0..20 {
        let (mut state, originals) = random_state(seed, apply);
        let mut ids = (1 << 100..).map(TransferId);
        for original in originals {
            let posts_nothing = TransferFlags::PENDING | TransferFlags::VOID_PENDING_TRANSFER;
            let posted = if original.flags.intersects(posts_nothing) {
                0
            } else {
                original.amount.0
            };
            let (half, mut refunded) = (original.amount.0.div_ceil(2), 0);
            for amounts in [
                &[half, half, 1][..],
                &[half],
                &[half],
                &[original.amount.0 - half],
                &[1],
            ] {
                let refunds = amounts.iter().zip(&mut ids);
                let command = refund_command(
                    refunds
                        .map(|(amount, id)| refund_of(&original, id, Amount(*amount)))
                        .collect(),
                );
                let total = amounts
                    .iter()
                    .try_fold(refunded, |sum: u128, amount| sum.checked_add(*amount));
                let is_valid = total.is_some_and(|total| refunded < total && total <= posted);
                let refusal = state
                    .refund_refusal(&NoArchive, &command)
                    .expect("nothing is archived");
                assert_eq!(
                    refusal.is_none(),
                    is_valid,
                    "seed {seed}: {amounts:?} of {original:?}"
                );
                if is_valid {
                    let rows = apply(&mut state, TimestampNs(0), &command).rows;
                    refunded += rows.iter().map(|row| row.transfer.amount.0).sum::<u128>();
                }
            }
            assert_eq!(
                state.records().refunded(original.id),
                Amount(refunded),
                "seed {seed}"
            );
            fully_refunded_count += usize::from(refunded > 0 && refunded == posted);
        }
        let restored =
            State::restore_with_hash_seed(&encoded_snapshot(&mut state), 1).expect("the snapshot is valid");
        assert_eq!(restored.records(), state.records(), "seed {seed}");
    }
    assert!(fully_refunded_count > 20, "{fully_refunded_count}");
}

#[test]
fn a_journal_with_an_invalid_refund_does_not_replay() {
    let (mut state, originals) = random_state(1, apply);
    let is_plain =
        |transfer: &&Transfer| transfer.flags.is_empty() && (1..1 << 64).contains(&transfer.amount.0);
    let original = originals
        .iter()
        .find(is_plain)
        .expect("the history has a plain transfer");
    let valid = refund_of(original, TransferId(1 << 100), original.amount);
    let elsewhere = Transfer {
        credit_account_id: valid.debit_account_id,
        ..valid
    };
    let held = Transfer {
        flags: TransferFlags::PENDING,
        ..valid
    };
    let too_large = Transfer {
        amount: Amount(valid.amount.0 + 1),
        ..valid
    };
    for (refund, refusal) in [
        (elsewhere, RefundRefusal::NotRefundable),
        (held, RefundRefusal::NotRefundable),
        (too_large, RefundRefusal::ExceedsRefundable),
    ] {
        let (now, results) = (
            TimestampNs(state.last_timestamp().0 + 1),
            Results::Transfers(vec![CreateTransferResult::Created]),
        );
        let replayed = state.replay(
            &NoArchive,
            now,
            &refund_command(vec![refund]),
            &results,
            &mut Outcome::default(),
        );
        assert!(matches!(replayed, Err(ReplayError::Diverged(reason)) if reason.contains(refusal.name())));
    }
}

#[test]
fn a_replaced_document_moves_to_the_end_and_a_truncated_snapshot_is_rejected() {
    let mut state = State::default();
    state.activate_rules(RULES_VERSION);
    let documents = [
        (Collection::AccountLabels, 1),
        (Collection::ImportReceipts, 1),
        (Collection::AccountLabels, 2),
        (Collection::AccountLabels, 1),
    ];
    let documents = (0..).zip(documents).map(|(byte, (collection, key))| PutDocument {
        collection,
        key,
        value: [byte].into(),
        attachment: [9; 100].into(),
    });
    let command = ::records::Command {
        actor: ActorId(0),
        documents: documents.collect(),
    };
    assert_eq!(
        apply(&mut state, TimestampNs(10), &Command::Documents(command)).timestamp,
        TimestampNs(10)
    );
    assert_eq!(state.last_timestamp(), TimestampNs(13));
    let bytes = encoded_snapshot(&mut state);
    let restored = State::restore_with_hash_seed(&bytes, 1).expect("the snapshot is valid");
    let labels = restored
        .records()
        .documents_after(Collection::AccountLabels, TimestampNs(0));
    let labels: Vec<_> = labels
        .map(|(key, label)| (key, label.timestamp.0, label.value[0]))
        .collect();
    assert_eq!(labels, [(2, 12, 2), (1, 13, 3)]);
    let section = state.records().encode();
    assert!((0..section.len()).all(|length| ::records::Records::decode(&section[..length]).is_err()));
}
