//! Limits, freezes and closed periods, compared with the reference model.

use crate::rules::encoded_snapshot;
use ledger::{CommandBody, Control, Outcome, RULES_VERSION, TransferFlags};
use ledger_model::{ControlGenerator, Generator, GeneratorConfig, MemoryArchive, Model};
use state::{Command, State};

const MINUTE_NS: u64 = 60_000_000_000;

/// Returns how many transfers each control refused, and how many of those were in a linked chain or were due.
fn run_history(seed: u64) -> [u64; 4] {
    let mut generator = Generator::new(seed, GeneratorConfig::default());
    let mut changes = ControlGenerator::new(seed);
    let mut model = Model {
        supports_scheduling: true,
        keeps_acceptance_order: true,
        ..Model::default()
    };
    let (mut state, mut archive) = (State::with_hash_seed(seed), MemoryArchive::default());
    state.activate_rules(8);
    let upgrade_step = if seed.is_multiple_of(3) { 200 } else { 0 };
    let (mut outcome, mut refusals) = (Outcome::default(), [0; 4]);
    for step in 0..400 {
        if step == upgrade_step {
            state.activate_rules(RULES_VERSION);
            model.controls.counts_payments = true;
        }
        match generator.random_below(60) {
            0 => generator.skip_time(40 * MINUTE_NS),
            1 => generator.skip_time(500 * MINUTE_NS),
            2 => state = State::restore_with_hash_seed(&encoded_snapshot(&mut state), step).unwrap(),
            _ => {}
        }
        if let Some(action) = changes.next_change(&model) {
            let now = model.advance_time(model.last_timestamp).timestamp;
            model.controls.apply(&action);
            let command = Command::Controls(controls_state::Command::new(0, action));
            assert_eq!(
                state.controls_refusal(now, &command),
                None,
                "seed {seed}, step {step}"
            );
            state.apply(&archive, now, &command, &mut outcome).unwrap();
        }
        let (now, command) = generator.next_command(&model);
        let chain = match &command.body {
            CommandBody::CreateTransfers(events) => Some(events).filter(|it| is_one_chain(&it.events)),
            _ => None,
        };
        // A preview must predict the replies, and must not count against any limit.
        let preview = chain.map(|chain| state.preview(&archive, now, command.actor, chain).unwrap());
        let expected = model.apply(now, &command);
        state
            .apply(&archive, now, &command.clone().into(), &mut outcome)
            .unwrap();
        assert_eq!(outcome, expected, "seed {seed}, step {step}: {command:?}");
        archive.append(&outcome);

        let controls: Vec<Control> = outcome.rows.iter().filter_map(|row| row.refused_by()).collect();
        if let Some((replies, _)) = preview {
            assert_eq!(replies, outcome.transfers, "seed {seed}, step {step}");
        }
        for control in controls {
            refusals[usize::from(control == Control::Compliance)] += 1;
            refusals[2] += u64::from(chain.is_some_and(|it| it.events.len() > 1));
            refusals[3] += u64::from(matches!(command.body, CommandBody::ApplyScheduled(_)));
        }
    }
    refusals
}

fn is_one_chain(events: &[ledger::Transfer]) -> bool {
    let is_last = |index: usize| index + 1 == events.len();
    (0..)
        .zip(events)
        .all(|(index, it)| it.flags.contains(TransferFlags::LINKED) != is_last(index))
}

#[test]
fn limits_freezes_and_closed_periods_agree_with_the_model_across_restores() {
    let mut total = [0; 4];
    let is_long_run = std::env::var_os("SHANRAQ_LONG").is_some();
    let seeds = if is_long_run { 0..150 } else { 0..40 };
    for seed in seeds {
        total
            .iter_mut()
            .zip(run_history(seed))
            .for_each(|(sum, count)| *sum += count);
    }
    println!("refused by limits, by freezes, in chains, when due: {total:?}");
    assert!(total.iter().all(|count| *count > 0), "{total:?}");
}
