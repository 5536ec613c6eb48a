//! Tests of access control in the replicated state, including snapshots and replay.

use access_state::{Actor, ActorKind, Change, ChangeResult, Key, KeyVerifier};
use ledger::{CommandBody, LedgerDescription, LedgerId, NoArchive, Outcome, RULES_VERSION, TimestampNs};
use state::{Command, ReplayError, Results, State};
use std::collections::{BTreeMap, BTreeSet};

fn add_user(name: &str, role: &str) -> Change {
    Change::AddActor {
        name: name.to_owned(),
        kind: ActorKind::Person,
        roles: BTreeSet::from([role.to_owned()]),
        attributes: BTreeMap::new(),
    }
}

fn add_key(name: &str, id: &str, expires_at: Option<u64>) -> Change {
    Change::AddKey {
        name: name.to_owned(),
        key: Key {
            id: id.to_owned(),
            actor: 0,
            verifier: KeyVerifier {
                data_key: 1,
                mac: "00".to_owned(),
            },
            made: 0,
            ends: expires_at,
            scope: None,
            note: String::new(),
            session: None,
        },
    }
}

struct Fixture {
    state: State,
    outcome: Outcome,
}

impl Fixture {
    fn new() -> Self {
        let mut state = State::with_hash_seed(1);
        state.activate_rules(RULES_VERSION);
        Self {
            state,
            outcome: Outcome::default(),
        }
    }

    fn apply_changes(&mut self, actor: u64, changes: Vec<Change>) -> ChangeResult {
        let command = Command::Access(access_state::Command { actor, changes });
        let now = TimestampNs(self.state.last_timestamp().0 + 10);
        let applied = self.state.apply(&NoArchive, now, &command, &mut self.outcome);
        applied.expect("nothing is archived");
        ChangeResult::from_code(self.outcome.elsewhere.expect("a result is set")).expect("the code is known")
    }

    fn actor(&self, name: &str) -> &Actor {
        self.state.access().actor_by_name(name).expect("the user exists")
    }
}

fn describe_command(actor: u64) -> Command {
    Command::Ledger(ledger::Command {
        actor: ledger::ActorId(actor.into()),
        body: CommandBody::DescribeLedger(LedgerDescription {
            ledger: LedgerId(1),
            name: "Euro".to_owned(),
            currency: "EUR".to_owned(),
            scale: 2,
        }),
    })
}

#[test]
fn the_first_administrator_with_a_key_permanently_enables_authentication() {
    let mut fixture = Fixture::new();
    assert_eq!(
        fixture.apply_changes(0, vec![add_user("root", "administrator")]),
        ChangeResult::Done
    );
    assert!(
        fixture.state.is_actor_allowed(&describe_command(0)),
        "the administrator has no credential yet"
    );
    assert_eq!(
        fixture.apply_changes(0, vec![add_key("root", "a", None)]),
        ChangeResult::Done
    );
    assert!(!fixture.state.is_actor_allowed(&describe_command(0)));
    assert!(fixture.state.is_actor_allowed(&describe_command(1)));
    assert!(
        !fixture.state.is_actor_allowed(&describe_command(2)),
        "actor 2 does not exist"
    );
    assert_eq!(
        fixture.apply_changes(0, vec![add_user("b", "viewer")]),
        ChangeResult::NotAllowed
    );
    assert_eq!(
        fixture.apply_changes(1, vec![add_user("b", "viewer")]),
        ChangeResult::Done
    );
    assert_eq!(
        fixture.apply_changes(2, vec![add_user("c", "administrator")]),
        ChangeResult::NotAllowed
    );
    // System commands driven by time are still admitted.
    let expiry = ledger::Command {
        actor: ledger::ActorId(0),
        body: CommandBody::ExpirePending { limit: 1 },
    };
    assert!(fixture.state.is_actor_allowed(&expiry.into()));
}

#[test]
fn a_command_is_applied_atomically() {
    let mut fixture = Fixture::new();
    fixture.apply_changes(
        0,
        vec![add_user("root", "administrator"), add_key("root", "a", None)],
    );
    let partly_invalid = vec![add_user("b", "viewer"), add_user("root", "viewer")];
    assert_eq!(fixture.apply_changes(1, partly_invalid), ChangeResult::NameTaken);
    assert!(fixture.state.access().actor_by_name("b").is_none());
    let revoke = |id: &str| Change::EndKey {
        id: id.to_owned(),
        at: 0,
    };
    assert_eq!(
        fixture.apply_changes(1, vec![revoke("a")]),
        ChangeResult::LastAdministrator
    );
    assert_eq!(
        fixture.apply_changes(1, vec![revoke("a"), add_key("root", "b", None)]),
        ChangeResult::Done
    );
    assert_eq!(
        fixture.apply_changes(1, vec![add_key("root", "c", Some(1 << 60)), revoke("b")]),
        ChangeResult::LastAdministrator
    );
    let revision = fixture.actor("root").revision;
    let edit = |revision| Change::ChangeActor {
        name: "root".to_owned(),
        revision: Some(revision),
        roles: None,
        attributes: None,
        is_disabled: None,
    };
    assert_eq!(
        fixture.apply_changes(1, vec![edit(revision + 1)]),
        ChangeResult::Stale
    );
    assert_eq!(fixture.apply_changes(1, vec![edit(revision)]), ChangeResult::Done);
}

#[test]
fn disabling_a_user_revokes_their_keys_and_expired_keys_are_removed() {
    let mut fixture = Fixture::new();
    fixture.apply_changes(
        0,
        vec![add_user("root", "administrator"), add_key("root", "a", None)],
    );
    fixture.apply_changes(
        1,
        vec![
            add_user("b", "teller"),
            add_key("b", "b", None),
            add_key("b", "soon", Some(60)),
        ],
    );
    let disable_user = Change::ChangeActor {
        name: "b".to_owned(),
        revision: None,
        roles: None,
        attributes: None,
        is_disabled: Some(true),
    };
    assert!(fixture.state.is_actor_allowed(&describe_command(2)));
    fixture.apply_changes(1, vec![disable_user]);
    assert!(!fixture.state.is_actor_allowed(&describe_command(2)));
    assert!(fixture.state.access().key("b").is_none());
    fixture.apply_changes(
        1,
        vec![add_key(
            "root",
            "short",
            Some(fixture.state.last_timestamp().0 + 11),
        )],
    );
    assert!(fixture.state.access().key("short").is_some());
    fixture.apply_changes(1, vec![add_user("c", "viewer")]);
    fixture.apply_changes(1, vec![add_user("d", "viewer")]);
    assert!(fixture.state.access().key("short").is_none());
}

#[test]
fn snapshots_include_access_state_and_replay_rejects_unauthenticated_commands() {
    let mut fixture = Fixture::new();
    fixture.apply_changes(
        0,
        vec![
            add_user("root", "administrator"),
            add_key("root", "a", Some(1 << 60)),
            add_key("root", "b", None),
        ],
    );
    let mut bytes = Vec::new();
    fixture
        .state
        .snapshot()
        .encode(&mut bytes)
        .expect("writing to a Vec cannot fail");
    let mut restored = State::restore_with_hash_seed(&bytes, 2).expect("the snapshot is valid");
    assert_eq!(restored.access().encode(), fixture.state.access().encode());
    assert!(restored.access().requires_authentication());
    for length in 0..bytes.len() {
        assert!(
            State::restore_with_hash_seed(&bytes[..length], 2).is_err(),
            "{length} bytes"
        );
    }
    let timestamp = TimestampNs(restored.last_timestamp().0 + 1);
    let results = Results::Described(ledger::DescribeLedgerResult::Described);
    let forged = restored.replay(
        &NoArchive,
        timestamp,
        &describe_command(0),
        &results,
        &mut fixture.outcome,
    );
    assert!(matches!(forged, Err(ReplayError::Diverged(_))));
    restored
        .replay(
            &NoArchive,
            timestamp,
            &describe_command(1),
            &results,
            &mut fixture.outcome,
        )
        .expect("the administrator is admitted");
}
