//! The rules of approval that depend on time, and their enforcement on replay.

use access_state::{ActorKind, Change, Credential, Key, KeyVerifier, Session};
use controls_state::{
    Action, AmountRule, ApprovalRules, Exception, NewProposal, ProposalStatus, Reason, Refusal, Setting,
};
use ledger::{ActorId, CommandBody, CreateTransferResult, Events, NoArchive, Outcome, TimestampNs};
use state::{Command, ReplayError, Results, State};

const MINUTE: u64 = 60_000_000_000;
const DAY: u64 = 1_440 * MINUTE;
const MAKER: u64 = 1;
const APPROVER: u64 = 2;

fn apply(state: &mut State, now: u64, command: &Command) {
    assert_eq!(state.controls_refusal(TimestampNs(now), command), None);
    assert_eq!(requirement(state, now, command), None);
    state
        .apply(&NoArchive, TimestampNs(now), command, &mut Outcome::default())
        .unwrap();
}

fn requirement(state: &State, now: u64, command: &Command) -> Option<Reason> {
    state
        .approval_requirement(&NoArchive, TimestampNs(now), command.guarded())
        .unwrap()
}

fn control(actor: u64, action: Action) -> Command {
    Command::Controls(controls_state::Command::new(actor, action))
}

fn ledger_command(body: CommandBody) -> Command {
    let actor = ActorId(MAKER.into());
    Command::Ledger(ledger::Command { actor, body })
}

fn events<E>(events: Vec<E>) -> Events<E> {
    let metadata = Vec::new();
    Events { events, metadata }
}

fn payment(id: u128, amount: u128) -> Command {
    ledger_command(CommandBody::CreateTransfers(events(vec![fixtures::transfer(
        id, amount,
    )])))
}

fn add_person(name: &str, roles: &[&str]) -> Change {
    Change::AddActor {
        name: name.to_owned(),
        kind: ActorKind::Person,
        roles: roles.iter().map(|role| (*role).to_owned()).collect(),
        attributes: Default::default(),
    }
}

/// Gives the approver a session named after the time of its second factor.
fn log_in(state: &mut State, now: u64) -> String {
    let verifier = KeyVerifier {
        data_key: 1,
        mac: String::new(),
    };
    let session = Session {
        factors: Default::default(),
        second_factor: Some(now),
        network: String::new(),
    };
    let key = Key {
        session: Some(session),
        ..Key::new(now.to_string(), verifier)
    };
    let changes = vec![Change::AddKey {
        name: "approver".to_owned(),
        key,
    }];
    apply(
        state,
        now,
        &Command::Access(access_state::Command {
            actor: APPROVER,
            changes,
        }),
    );
    now.to_string()
}

/// A transfer may be 100, and a day's total 150.
fn state_with_approval() -> State {
    state_with_approval_under(ledger::RULES_VERSION)
}

fn state_with_approval_under(rules_version: u32) -> State {
    let mut state = State::default();
    state.activate_rules(rules_version);
    let mut changes = Vec::new();
    for name in ["maker", "approver"] {
        let credential = Some(Credential {
            value: String::new(),
            proves_alone: true,
        });
        changes.push(add_person(name, &["administrator", "approver"]));
        changes.push(Change::SetCredential {
            name: name.to_owned(),
            revision: None,
            kind: "password".to_owned(),
            credential,
        });
    }
    apply(
        &mut state,
        1,
        &Command::Access(access_state::Command { actor: 0, changes }),
    );
    let account = fixtures::account;
    apply(
        &mut state,
        2,
        &ledger_command(CommandBody::CreateAccounts(events(vec![account(1), account(2)]))),
    );
    let rule = AmountRule {
        amount_max: Some(100),
        daily_total_max: Some(150),
        ..AmountRule::default()
    };
    let rules = ApprovalRules {
        amounts: [(1, rule)].into(),
    };
    apply(
        &mut state,
        9,
        &control(MAKER, Action::Set(Setting::Approval(Some(rules)))),
    );
    state
}

fn propose(state: &mut State, now: u64, command: &Command) {
    let proposal = NewProposal {
        wait: controls_state::WaitKind::Approval,
        content: command.guarded().to_content(state.access()).unwrap(),
        hash: "hash".to_owned(),
        reason: Reason::Amount,
        api_key: None,
        approver_part: None,
    };
    apply(state, now, &control(MAKER, Action::Propose(Box::new(proposal))));
}

fn approval(session: &str) -> Command {
    let (hash, session) = ("hash".to_owned(), session.to_owned());
    control(
        APPROVER,
        Action::Approve {
            is_logged: false,
            proposal: 1,
            hash,
            session,
        },
    )
}

fn through_snapshot(state: &mut State) -> State {
    let mut bytes = Vec::new();
    state.snapshot().encode(&mut bytes).unwrap();
    let restored = State::restore_with_hash_seed(&bytes, 0).unwrap();
    assert_eq!(restored.controls().encode(), state.controls().encode());
    restored
}

#[test]
fn an_approval_needs_a_second_factor_of_the_last_five_minutes_and_a_proposal_of_the_last_day() {
    let mut state = state_with_approval();
    propose(&mut state, MINUTE, &payment(1, 500));
    let mut state = through_snapshot(&mut state);
    let refusal =
        |state: &State, now, session: &str| state.controls_refusal(TimestampNs(now), &approval(session));
    let session = log_in(&mut state, 2 * MINUTE);
    assert_eq!(refusal(&state, 7 * MINUTE, &session), None);
    assert_eq!(
        refusal(&state, 7 * MINUTE + 1, &session),
        Some(Refusal::StaleSecondFactor)
    );
    let session = log_in(&mut state, DAY);
    assert_eq!(refusal(&state, DAY + MINUTE - 1, &session), None);
    assert_eq!(
        refusal(&state, DAY + MINUTE, &session),
        Some(Refusal::NotPending(ProposalStatus::Expired))
    );
}

#[test]
fn a_daily_total_survives_a_snapshot_and_starts_over_at_midnight() {
    let mut state = state_with_approval();
    apply(&mut state, MINUTE, &payment(1, 100));
    let state = through_snapshot(&mut state);
    assert_eq!(requirement(&state, DAY - 1, &payment(2, 50)), None);
    assert_eq!(
        requirement(&state, DAY - 1, &payment(2, 51)),
        Some(Reason::DailyTotal)
    );
    assert_eq!(requirement(&state, DAY, &payment(2, 100)), None);
}

#[test]
fn replay_accepts_only_the_approved_command_directly_after_its_approval() {
    let replay_after = |between: &[Command], command: &Command| {
        let mut state = state_with_approval();
        propose(&mut state, MINUTE, &payment(1, 500));
        let session = log_in(&mut state, 2 * MINUTE);
        apply(&mut state, 3 * MINUTE, &approval(&session));
        between
            .iter()
            .for_each(|command| apply(&mut state, 3 * MINUTE, command));
        let results = Results::Transfers(vec![CreateTransferResult::Created]);
        state.replay(
            &NoArchive,
            TimestampNs(4 * MINUTE),
            command,
            &results,
            &mut Outcome::default(),
        )
    };
    replay_after(&[], &payment(1, 500)).unwrap();
    for (between, command) in [
        (vec![], payment(1, 501)),
        (vec![], payment(2, 500)),
        (vec![Command::BeginEpoch], payment(1, 500)),
    ] {
        let error = replay_after(&between, &command).unwrap_err();
        assert!(
            matches!(&error, ReplayError::Diverged(reason) if reason.contains("approval")),
            "{error}"
        );
    }
}

#[test]
fn single_sign_on_creates_tellers_but_no_privileged_user() {
    let mut state = state_with_approval();
    let sign_on = |role| access_state::Command {
        actor: MAKER,
        changes: vec![add_person("new", &[role])],
    };
    let exemption = |role| {
        control(
            0,
            Action::Exempt {
                exception: Exception::SignOn,
                command: Some(sign_on(role)),
            },
        )
    };
    for role in ["approver", "security_officer", "administrator"] {
        assert_eq!(
            state.controls_refusal(TimestampNs(MINUTE), &exemption(role)),
            Some(Refusal::PrivilegedSignOn)
        );
    }
    assert_eq!(
        requirement(&state, MINUTE, &Command::Access(sign_on("teller"))),
        Some(Reason::ProtectedChange)
    );
    apply(&mut state, MINUTE, &exemption("teller"));
    assert_eq!(
        requirement(&state, MINUTE, &Command::Access(sign_on("approver"))),
        Some(Reason::ProtectedChange)
    );
    apply(&mut state, MINUTE, &Command::Access(sign_on("teller")));
}

fn payment_in(ledger: u32, amount: u128) -> Command {
    let transfer = ledger::Transfer {
        ledger: ledger::LedgerId(ledger),
        ..fixtures::transfer(1, amount)
    };
    ledger_command(CommandBody::CreateTransfers(events(vec![transfer])))
}

#[test]
fn a_ledger_without_a_rule_needs_approval_for_everything_but_zero() {
    let state = through_snapshot(&mut state_with_approval());
    for (ledger, amount, expected) in [
        (1, 100, None),
        (2, 1, Some(Reason::Amount)),
        (2, 0, None),
        (access_state::PROBE_LEDGER.0, 1, Some(Reason::Amount)),
    ] {
        assert_eq!(
            requirement(&state, 10, &payment_in(ledger, amount)),
            expected,
            "{ledger}"
        );
    }
}

#[test]
fn only_the_probe_passes_in_its_ledger_and_only_between_its_accounts() {
    let mut state = state_with_approval();
    let add_probe = access_state::Command {
        actor: MAKER,
        changes: vec![add_person(access_state::PROBE, &[])],
    };
    let exemption = Action::Exempt {
        exception: Exception::Restore,
        command: Some(add_probe.clone()),
    };
    apply(&mut state, 10, &control(0, exemption));
    apply(&mut state, 11, &Command::Access(add_probe));
    let probe = state.access().actor_by_name(access_state::PROBE).unwrap().number;
    let [own, other] = access_state::probe_accounts(0);
    for (actor, credit_account_id, expected) in [
        (probe, other, None),
        (probe, ledger::AccountId(2), Some(Reason::Amount)),
        (MAKER, other, Some(Reason::Amount)),
    ] {
        let transfer = ledger::Transfer {
            debit_account_id: own,
            credit_account_id,
            ledger: access_state::PROBE_LEDGER,
            ..fixtures::transfer(1, 1)
        };
        let command = Command::Ledger(ledger::Command {
            actor: ActorId(actor.into()),
            body: CommandBody::CreateTransfers(events(vec![transfer])),
        });
        assert_eq!(requirement(&state, 12, &command), expected);
    }
}

#[test]
fn a_default_code_that_had_accounts_before_the_upgrade_stands_for_no_kind() {
    use controls_state::compliance::default_codes::{ASSET, INCOME};
    let classified = |state: &State| {
        let chart = state.controls().compliance().report_chart(0);
        [ASSET, INCOME].map(|code| chart.entry(code).is_some())
    };
    let mut state = state_with_approval_under(10);
    assert_eq!(classified(&state), [false, false]);
    state.activate_rules(ledger::RULES_VERSION);
    let adoption = Action::AdoptDefaults {
        ledgers_in_use: [1].into(),
        codes_in_use: [INCOME].into(),
    };
    apply(&mut state, 10, &control(0, adoption));
    assert_eq!(classified(&state), [true, false]);
    let state = through_snapshot(&mut state);
    assert_eq!(classified(&state), [true, false]);
    let chart = state.controls().compliance().report_chart(0);
    assert_eq!(chart.entries().count(), 5);
    assert!(chart.has_default_type(ASSET) && !chart.has_default_type(INCOME));
}

#[test]
fn an_upgrade_leaves_only_the_ledgers_in_use_without_a_limit_until_they_get_a_rule() {
    let mut state = state_with_approval_under(10);
    assert_eq!(requirement(&state, 10, &payment_in(3, 1)), None);
    state.activate_rules(ledger::RULES_VERSION);
    let adoption = Action::AdoptDefaults {
        ledgers_in_use: [1, 2].into(),
        codes_in_use: Default::default(),
    };
    let by_a_user = control(MAKER, adoption.clone());
    assert_eq!(
        state.controls_refusal(TimestampNs(10), &by_a_user),
        Some(Refusal::NotAllowed)
    );
    apply(&mut state, 10, &control(0, adoption.clone()));
    let mut state = through_snapshot(&mut state);
    assert_eq!(
        state.controls_refusal(TimestampNs(11), &control(0, adoption)),
        Some(Refusal::Duplicate)
    );
    assert_eq!(*state.controls().unconfirmed_ledgers(), [2].into());
    assert!(state.controls().is_audit_enabled());
    let needs_approval =
        |state: &State, ledger| requirement(state, 5 * MINUTE, &payment_in(ledger, 101)).is_some();
    assert_eq!(
        [1, 2, 3].map(|it| needs_approval(&state, it)),
        [true, false, true]
    );

    let rules = ApprovalRules {
        amounts: [(2, AmountRule::default())].into(),
    };
    propose(
        &mut state,
        MINUTE,
        &control(MAKER, Action::Set(Setting::Approval(Some(rules)))),
    );
    let session = log_in(&mut state, 2 * MINUTE);
    apply(&mut state, 3 * MINUTE, &approval(&session));
    assert!(state.controls().unconfirmed_ledgers().is_empty());
    assert_eq!(
        [1, 2, 3].map(|it| needs_approval(&state, it)),
        [true, false, true]
    );
}
