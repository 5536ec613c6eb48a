//! Tests of rules versions: old snapshots stay readable, a new version is activated once, and replay uses
//! each command's original version.

use ledger::{CommandBody, Outcome, RULES_VERSION, TimestampNs};
use ledger_model::{Generator, GeneratorConfig, Model};
use state::{Command, ReplayError, Results, State};

pub fn encoded_snapshot(state: &mut State) -> Vec<u8> {
    let mut bytes = Vec::new();
    state
        .snapshot()
        .encode(&mut bytes)
        .expect("writing to a Vec cannot fail");
    bytes
}

fn results_of(command: &Command, outcome: &Outcome) -> Results {
    match command.ledger_body() {
        None => Results::None,
        Some(CommandBody::CreateAccounts(_)) => {
            Results::Accounts(outcome.accounts.iter().map(|reply| reply.result).collect())
        }
        Some(CommandBody::CreateTransfers(_) | CommandBody::ApplyScheduled(_)) => {
            Results::Transfers(outcome.transfers.iter().map(|reply| reply.result).collect())
        }
        Some(CommandBody::ExpirePending { .. }) => Results::Expired(outcome.expired.clone()),
        Some(CommandBody::DescribeLedger(_)) => {
            Results::Described(outcome.described.expect("DescribeLedger has a result"))
        }
        Some(CommandBody::CancelScheduled(_)) => Results::Cancelled(outcome.cancelled.clone()),
    }
}

/// The applied commands, each with the rules version that was active at the time.
type Log = Vec<(u32, TimestampNs, Command, Results)>;

/// Generates a history that activates the latest rules version halfway through.
fn generate_history(seed: u64, commands: usize) -> (State, Log) {
    let mut generator = Generator::new(seed, GeneratorConfig::default());
    let (mut model, mut state, mut log) = (Model::default(), State::with_hash_seed(seed), Log::new());
    let mut outcome = Outcome::default();
    for step in 0..commands {
        let (now, command) = if step == commands / 2 {
            state.activate_rules(RULES_VERSION);
            model.supports_scheduling = true;
            model.keeps_acceptance_order = true;
            (TimestampNs(state.last_timestamp().0 + 1), Command::BeginEpoch)
        } else {
            let (now, command) = generator.next_command(&model);
            (now, command.into())
        };
        match &command {
            Command::BeginEpoch => drop(model.advance_time(now)),
            Command::Ledger(command) => drop(model.apply(now, command)),
            other => unreachable!("the generator does not produce {other:?}"),
        }
        let applied = state.apply(&ledger::NoArchive, now, &command, &mut outcome);
        applied.expect("nothing is archived");
        let results = results_of(&command, &outcome);
        log.push((state.rules_version(), outcome.timestamp, command, results));
    }
    (state, log)
}

fn replay(state: &mut State, log: &Log) -> Result<(), ReplayError> {
    let mut outcome = Outcome::default();
    for (rules, timestamp, command, results) in log {
        state.activate_rules(*rules);
        state.replay(&ledger::NoArchive, *timestamp, command, results, &mut outcome)?;
    }
    Ok(())
}

#[test]
fn replay_across_a_rules_upgrade_reaches_the_same_state() {
    for seed in 0..20 {
        let (mut state, log) = generate_history(seed, 300);
        let mut replayed = State::with_hash_seed(seed + 1);
        replay(&mut replayed, &log).expect("the replay matches the log");
        assert_eq!(
            encoded_snapshot(&mut state),
            encoded_snapshot(&mut replayed),
            "seed {seed}"
        );
        assert_eq!(replayed.rules_version(), RULES_VERSION);
    }
}

#[test]
fn a_replay_with_different_results_is_an_error() {
    let (_, mut log) = generate_history(3, 200);
    let transfers_index = log
        .iter()
        .position(|(.., results)| matches!(results, Results::Transfers(all) if !all.is_empty()));
    let (.., results) = &mut log[transfers_index.expect("there are transfers")];
    *results = Results::Transfers(Vec::new());
    let result = replay(&mut State::default(), &log);
    assert!(matches!(result, Err(ReplayError::Diverged(_))), "{result:?}");
}

#[test]
fn the_snapshot_format_depends_on_the_rules_version() {
    let (mut state, log) = generate_history(5, 300);
    let latest_snapshot = encoded_snapshot(&mut state);
    assert_eq!(latest_snapshot[..4], *b"SHST");
    let restored = State::restore_with_hash_seed(&latest_snapshot, 9);
    let mut restored = restored.expect("the snapshot is valid");
    assert_eq!(restored.rules_version(), RULES_VERSION);
    assert_eq!(encoded_snapshot(&mut restored), latest_snapshot);
    assert!(State::restore_with_hash_seed(&latest_snapshot[..latest_snapshot.len() - 1], 9).is_err());

    let version_1_log: Log = log.into_iter().filter(|(rules, ..)| *rules == 1).collect();
    let mut version_1_state = State::default();
    replay(&mut version_1_state, &version_1_log).expect("the replay matches the log");
    let bytes = encoded_snapshot(&mut version_1_state);
    assert_eq!(
        bytes[..8],
        *b"SHLG\x01\0\0\0",
        "binaries that support only rules version 1 can read the snapshot"
    );
    let restored = State::restore_with_hash_seed(&bytes, 9).expect("the snapshot is valid");
    assert_eq!(restored.rules_version(), 1);
}

#[test]
fn owners_are_customers_only_in_a_ledger_that_begins_under_those_rules() {
    for (first_version, expected) in [(ledger::PARTIES_SINCE - 1, false), (ledger::PARTIES_SINCE, true)] {
        let mut state = State::default();
        state.activate_rules(first_version);
        state
            .apply(
                &ledger::NoArchive,
                TimestampNs(1),
                &Command::BeginEpoch,
                &mut Outcome::default(),
            )
            .unwrap();
        state.activate_rules(RULES_VERSION);
        let restored = controls_state::Controls::decode(&state.controls().encode()).unwrap();
        assert_eq!(restored.compliance().owners_are_customers(), expected);
    }
}
