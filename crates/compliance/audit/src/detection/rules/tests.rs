//! Each rule is given an attack, and look-alikes that it must ignore.

use super::*;
use access_state::Change;
use controls_state::AuditBatch;

const TELLER: u64 = 1;
const SERVICE: u64 = 2;
const AUDITOR: u64 = 3;
const OFFICER: u64 = 4;

fn users() -> Access {
    let user = |name: &str, kind, role: &str| Change::AddActor {
        name: name.to_owned(),
        kind,
        roles: [role.to_owned()].into(),
        attributes: Default::default(),
    };
    let changes = vec![
        user("teller", ActorKind::Person, "teller"),
        user("service", ActorKind::Program, "teller"),
        user("auditor", ActorKind::Person, "auditor"),
        user("officer", ActorKind::Person, SECURITY_OFFICER),
    ];
    let mut access = Access::default();
    access.apply(TimestampNs(1), &access_state::Command { actor: 0, changes });
    access
}

/// A request from `127.0.{network}.1`, `second` seconds after the start.
fn request(
    second: u64,
    user: u64,
    operation: &'static str,
    outcome: &'static str,
    network: u8,
) -> Record<'static> {
    Record {
        time: (1_000 + second) * SECOND_NS,
        operation,
        outcome,
        user,
        address: Some([127, 0, network, 1].into()),
        count: 1,
        ..Record::default()
    }
}

fn about(record: Record<'static>, kind: SubjectKind, ids: impl IntoIterator<Item = u64>) -> Record<'static> {
    let subjects = ids.into_iter().map(|id| (kind, id.into())).collect();
    Record { subjects, ..record }
}

/// Commits each record in a batch of its own, and returns the kinds of the cases.
fn cases(records: impl IntoIterator<Item = Record<'static>>) -> Vec<CaseKind> {
    let (access, mut controls, mut detector) = (users(), Controls::default(), Detector::default());
    let mut kinds = Vec::new();
    for (sequence, record) in (1..).zip(records) {
        let now = TimestampNs(record.time + sequence);
        let batch = AuditBatch {
            node: String::new(),
            stream: 1,
            sequence,
            oldest_at: record.time,
            users: vec![(
                record.user,
                network_of(record.address.unwrap(), USER_NETWORK_BITS).to_string(),
            )],
        };
        controls.apply(
            &access,
            now,
            &controls_state::Command::new(0, Action::Audit(batch)),
        );
        for finding in detector.inspect(&access, &controls, now, &record) {
            let Action::OpenCase { kind, .. } = finding else {
                unreachable!()
            };
            kinds.push(kind);
        }
    }
    kinds
}

#[test]
fn probing_for_permissions_opens_a_case_but_a_broken_client_does_not() {
    let denied = |second, operation, outcome, kind, id| {
        about(request(second, TELLER, operation, outcome, 0), kind, [id])
    };
    let probing = (0..25).map(|id| denied(id, "getAccount", PERMISSION_DENIED, SubjectKind::Account, id));
    assert_eq!(cases(probing), [CaseKind::RefusalBurst]);
    let payments = (0..25).map(|id| denied(id, "putTransfer", PERMISSION_DENIED, SubjectKind::Transfer, id));
    assert_eq!(cases(payments), [CaseKind::RefusalBurst]);
    for (look_alike, pause_s, operation, outcome, kind, step) in [
        (
            "one request is retried",
            1,
            "getAccount",
            PERMISSION_DENIED,
            SubjectKind::Account,
            0,
        ),
        (
            "one payment is retried",
            1,
            "createTransfers",
            PERMISSION_DENIED,
            SubjectKind::Transfer,
            0,
        ),
        (
            "a client may no longer open accounts",
            1,
            "createAccounts",
            PERMISSION_DENIED,
            SubjectKind::Account,
            1,
        ),
        (
            "payments need approval",
            1,
            "putTransfer",
            "API-0060",
            SubjectKind::Transfer,
            1,
        ),
        (
            "accounts are missing",
            1,
            "getAccount",
            "API-0007",
            SubjectKind::Account,
            1,
        ),
        (
            "refusals are spread over hours",
            60,
            "getAccount",
            PERMISSION_DENIED,
            SubjectKind::Account,
            1,
        ),
    ] {
        let records = (0..200).map(|index| denied(index * pause_s, operation, outcome, kind, index * step));
        assert_eq!(cases(records), [], "{look_alike}");
    }
}

#[test]
fn guessing_from_one_network_opens_a_case_but_a_busy_office_does_not() {
    let failed = |second| request(second, 0, "login", "API-0024", 0);
    assert_eq!(
        cases([Record {
            count: 20,
            ..failed(0)
        }]),
        [CaseKind::PasswordGuessing]
    );
    let office = (0..100).flat_map(|second| [failed(second), request(second, TELLER, "login", OK, 0)]);
    assert_eq!(cases(office), []);
    let expired_key = request(0, 0, "getAccount", "API-0018", 0);
    assert_eq!(
        cases([Record {
            count: 5_000,
            ..expired_key
        }]),
        []
    );
    assert_eq!(cases((0..100).map(|minute| failed(60 * minute))), []);
}

#[test]
fn guessing_one_user_from_many_networks_opens_a_case_but_a_roaming_phone_does_not() {
    let failed = |second, network, user| {
        about(
            request(second, 0, "login", "API-0024", network),
            SubjectKind::User,
            [user],
        )
    };
    assert_eq!(
        cases((0..5).map(|network| failed(0, network, TELLER))),
        [CaseKind::DistributedGuessing]
    );
    assert_eq!(cases((0..12).map(|attempt| failed(0, attempt % 3, TELLER))), []);
    assert_eq!(
        cases((0..12).map(|network| failed(0, network, u64::from(network % 4) + 1))),
        []
    );
    assert_eq!(
        cases((0..12).map(|network| failed(3_600 * u64::from(network), network, TELLER))),
        []
    );
}

#[test]
fn a_person_who_pages_through_the_accounts_opens_a_case_but_routine_bulk_work_does_not() {
    let pages = |user, operation, step: u64| {
        (0..30).map(move |page| {
            about(
                request(page, user, operation, OK, 0),
                SubjectKind::Account,
                page * step..page * step + 100,
            )
        })
    };
    assert_eq!(cases(pages(TELLER, "queryAccounts", 100)), [CaseKind::BulkRead]);
    assert_eq!(
        cases(pages(TELLER, "queryAccounts", 0)),
        [],
        "the same page is refreshed"
    );
    assert_eq!(cases(pages(SERVICE, "queryAccounts", 100)), []);
    assert_eq!(cases(pages(AUDITOR, "queryAccounts", 100)), []);
    assert_eq!(cases(pages(TELLER, "createAccounts", 100)), []);
    let import = std::iter::once(request(0, TELLER, "lockImports", OK, 0));
    assert_eq!(cases(import.chain(pages(TELLER, "lookupAccounts", 100))), []);
}

#[test]
fn a_privileged_user_on_a_new_network_opens_one_case_but_a_new_lease_does_not() {
    let visits =
        |user, networks: [u8; 4]| networks.map(|network| request(0, user, "listActors", OK, network));
    assert_eq!(cases(visits(OFFICER, [0, 1, 1, 0])), [CaseKind::NewNetwork]);
    assert_eq!(cases(visits(TELLER, [0, 1, 2, 3])), []);
    let mut same_office = visits(OFFICER, [0; 4]);
    same_office[2].address = Some([127, 0, 0, 77].into());
    assert_eq!(cases(same_office), []);
}

#[test]
fn failed_logins_suspend_only_an_unknown_network_and_only_if_enabled() {
    let (access, mut controls) = (users(), Controls::default());
    let suspends = |controls: &Controls, kind, network| {
        let record = Record {
            credential: "token",
            ..request(0, 0, "login", "API-0024", network)
        };
        let case = finding(kind, String::new(), None, String::new(), &record);
        crate::detection::suspension::for_finding(&access, controls, &case, &record).is_some()
    };
    assert!(!suspends(&controls, CaseKind::PasswordGuessing, 2));
    let settings = controls_state::AuditSettings {
        suspend_credential_s: 60,
        suspend_network_s: 60,
        ..Default::default()
    };
    let batch = AuditBatch {
        node: String::new(),
        stream: 1,
        sequence: 1,
        oldest_at: 1,
        users: vec![(TELLER, "127.0.1.0/24".to_owned())],
    };
    let setting = controls_state::Setting::Audit {
        settings,
        restarts_log: false,
    };
    for action in [Action::Set(setting), Action::Audit(batch)] {
        controls.apply(&access, TimestampNs(2), &controls_state::Command::new(0, action));
    }
    assert!(suspends(&controls, CaseKind::PasswordGuessing, 2));
    assert!(!suspends(&controls, CaseKind::PasswordGuessing, 1));
    assert!(!suspends(&controls, CaseKind::DistributedGuessing, 2));
    assert!(!suspends(&controls, CaseKind::RefusalBurst, 2));
}
