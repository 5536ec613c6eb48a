//! Breaks each control in turn, and checks the report's forms and its manual page.

use controls_report::Status::{self, Fail, Off, Pass, Unknown};
use controls_report::facts::*;
use controls_report::{CONTROLS, Failure, Report, evaluate};

const SECOND: u64 = 1_000_000_000;
const DAY: u64 = 86_400 * SECOND;
const NOW: u64 = 20_000 * DAY;

#[rustfmt::skip]
fn healthy() -> Facts {
    let list = |is_custom, dated_ns| SanctionsList { is_custom, entries: 10, dated_ns };
    Facts {
        now_ns: NOW,
        height: 900,
        failures: Default::default(),
        users: Some(Users { people: 4, service_accounts: 2, administrators: 1, ..Users::default() }),
        users_with_conflicting_roles: 0,
        transport: Transport { is_loopback: false, clients_need_tls: true, members_need_tls: Some(true) },
        data_keys: DataKeys { count: 2, provider: Some("vault".to_owned()), cannot_reload: false },
        card_numbers: CardNumbers { are_refused: true, exempt_fields: 0, accepted: 0, refused: 3 },
        audit: Some(Audit {
            backlog_s: 120,
            witnesses: 2,
            checkpoint: Some(Checkpoint { height: 899, current_at_ns: NOW - 600 * SECOND, cosigned: 2, failed: 0 }),
        }),
        approval: Some(Approval { approvers: 2, ledgers_with_limits: 1, unlimited_ledgers: 1, unconfirmed_ledgers: 0 }),
        exception_cases: OpenCases::default(),
        intrusion_cases: OpenCases::default(),
        compliance_cases: opened(&[NOW, NOW - 30 * DAY]),
        integrity: Integrity { is_violated: false, checked_until_ns: Some(NOW - DAY) },
        reconciliation: Some(Reconciliation {
            accounts: 1,
            breaks: Some(Breaks { unexplained_accounts: 0, open: 2, oldest_days: 7, oldest_import_ns: NOW - 35 * DAY }),
        }),
        last_period: Some(Period { cutoff_ns: NOW - 140 * DAY, has_trial_balance: true, broken_seals: Some(0) }),
        archive: Some(Archive {
            height: 890,
            lag_s: 900,
            bundle_missing_keys: 0,
            last_drill: Some(Drill { started_ns: NOW - 35 * DAY, passed: true, omits_shards: false }),
        }),
        erasure: Some(Erasure { since_ns: NOW - 400 * DAY, has_keys: true, pending: 1, ..Erasure::default() }),
        retention: Some(Retention { customer_text_days: Some(1_825), last_run_ns: Some(NOW - 2 * DAY), ..Retention::default() }),
        screening: Some(Screening { lists: vec![list(false, NOW - 30 * DAY), list(true, NOW - 300 * DAY)], ..Screening::default() }),
        monitoring: Some(Monitoring { monitored_until_ns: Some(NOW - 3_600 * SECOND), ..Monitoring::default() }),
    }
}

fn opened(times: &[u64]) -> OpenCases {
    times.iter().copied().collect()
}

fn on<T>(part: &mut Option<T>) -> &mut T {
    part.as_mut().expect("the healthy ledger has every part")
}

type Change = fn(&mut Facts);

/// The healthy facts are exactly at each limit, and these changes are just beyond it.
#[rustfmt::skip]
const FAILURES: &[(&str, Change)] = &[
    ("authentication", |it| it.users = None),
    ("second_factors", |it| on(&mut it.users).people_with_password_only = 1),
    ("second_factors", |it| on(&mut it.users).people_with_api_keys = 1),
    ("conflicting_roles", |it| it.users_with_conflicting_roles = 1),
    ("two_person_approval", |it| on(&mut it.approval).approvers = 1),
    ("two_person_approval", |it| it.approval.as_mut().unwrap().unconfirmed_ledgers = 1),
    ("encryption_in_transit", |it| it.transport.clients_need_tls = false),
    ("encryption_in_transit", |it| it.transport.members_need_tls = Some(false)),
    ("data_keys", |it| it.data_keys.cannot_reload = true),
    ("card_numbers", |it| it.failures = [(Failure::CARD_NUMBER_STORED, None)].into()),
    ("audit_trail", |it| on(&mut it.audit).backlog_s += 1),
    ("witnesses", |it| on(&mut on(&mut it.audit).checkpoint).failed = 1),
    ("exception_cases", |it| it.exception_cases = opened(&[NOW])),
    ("exception_cases", |it| (it.exception_cases, it.audit, it.approval) = (opened(&[NOW]), None, None)),
    ("intrusion_cases", |it| it.intrusion_cases = opened(&[NOW])),
    ("intrusion_cases", |it| (it.intrusion_cases, it.audit) = (opened(&[NOW]), None)),
    ("books_integrity", |it| it.integrity.is_violated = true),
    ("books_integrity", |it| it.integrity = Integrity { is_violated: true, checked_until_ns: None }),
    ("reconciliation", |it| on(&mut on(&mut it.reconciliation).breaks).oldest_days += 1),
    ("reconciliation", |it| on(&mut on(&mut it.reconciliation).breaks).unexplained_accounts = 1),
    ("reconciliation", |it| on(&mut it.reconciliation).breaks = Some(Breaks { unexplained_accounts: 0, open: 1, oldest_days: 90, oldest_import_ns: 0 })),
    ("period_close", |it| on(&mut it.last_period).broken_seals = Some(1)),
    ("period_close", |it| on(&mut it.last_period).cutoff_ns -= SECOND),
    ("archive", |it| on(&mut it.archive).lag_s += 1),
    ("archive", |it| on(&mut it.archive).bundle_missing_keys = 1),
    ("recovery_drills", |it| on(&mut on(&mut it.archive).last_drill).passed = false),
    ("erasure", |it| on(&mut it.erasure).overdue = 1),
    ("erasure", |it| on(&mut it.erasure).is_store_failing = true),
    ("erasure", |it| on(&mut it.erasure).are_keys_inherited = true),
    ("retention", |it| *on(&mut on(&mut it.retention).last_run_ns) -= SECOND),
    ("sanctions_screening", |it| on(&mut it.screening).cannot_load = true),
    ("sanctions_screening", |it| on(&mut it.screening).lists[0].dated_ns -= SECOND),
    ("sanctions_screening", |it| on(&mut it.screening).lists.retain(|list| list.is_custom)),
    ("transaction_monitoring", |it| *on(&mut on(&mut it.monitoring).monitored_until_ns) -= SECOND),
    ("transaction_monitoring", |it| on(&mut it.monitoring).undecided_ledgers = 1),
    ("compliance_cases", |it| it.compliance_cases = opened(&[NOW, NOW - 30 * DAY - SECOND, NOW])),
];

#[rustfmt::skip]
const MISSING_EVIDENCE: &[(&[&str], Change)] = &[
    (&["audit_trail", "witnesses", "intrusion_cases"], |it| on(&mut it.audit).checkpoint = None),
    (&["audit_trail", "witnesses", "intrusion_cases"], |it| on(&mut on(&mut it.audit).checkpoint).current_at_ns -= SECOND),
    (&["witnesses"], |it| on(&mut it.audit).witnesses += 1),
    (&["books_integrity"], |it| it.integrity.checked_until_ns = None),
    (&["books_integrity"], |it| *on(&mut it.integrity.checked_until_ns) -= SECOND),
    (&["reconciliation"], |it| on(&mut it.reconciliation).breaks = None),
    (&["reconciliation"], |it| on(&mut on(&mut it.reconciliation).breaks).oldest_import_ns -= SECOND),
    (&["period_close"], |it| on(&mut it.last_period).has_trial_balance = false),
    (&["period_close"], |it| on(&mut it.last_period).broken_seals = None),
    (&["archive"], |it| on(&mut it.archive).height = 0),
    (&["recovery_drills"], |it| on(&mut it.archive).last_drill = None),
    (&["recovery_drills"], |it| on(&mut on(&mut it.archive).last_drill).started_ns -= SECOND),
    (&["recovery_drills"], |it| on(&mut on(&mut it.archive).last_drill).omits_shards = true),
    (&["erasure"], |it| on(&mut it.erasure).has_keys = false),
    (&["retention"], |it| on(&mut it.retention).last_run_ns = None),
    (&["sanctions_screening"], |it| on(&mut it.screening).is_rescreen_due = true),
    (&["transaction_monitoring"], |it| on(&mut it.monitoring).monitored_until_ns = None),
    (&["transaction_monitoring"], |it| on(&mut it.monitoring).has_unread_ledgers = true),
];

fn ids_after(change: Change, status: Status) -> Vec<String> {
    let mut facts = healthy();
    change(&mut facts);
    let controls = evaluate(&facts).controls.into_iter();
    controls
        .filter(|it| it.status == status)
        .map(|it| it.id)
        .collect()
}

#[test]
fn a_healthy_ledger_passes_every_control() {
    assert_eq!(
        ids_after(|_| (), Pass),
        CONTROLS.iter().map(|it| it.id).collect::<Vec<_>>()
    );
}

#[test]
fn each_control_fails_alone_when_it_is_broken() {
    for control in CONTROLS {
        assert!(
            FAILURES.iter().any(|(id, _)| *id == control.id),
            "no row breaks {}",
            control.id
        );
    }
    for (row, (id, change)) in FAILURES.iter().enumerate() {
        assert_eq!(ids_after(*change, Fail), [*id], "row {row}");
    }
}

#[test]
fn an_open_failure_fails_its_control_even_if_that_is_off() {
    for failure in Failure::ALL {
        for mut facts in [healthy(), Facts::default()] {
            facts.failures.insert(failure, Some(7));
            let report = evaluate(&facts);
            let control = report
                .controls
                .iter()
                .find(|it| it.id == failure.control)
                .unwrap();
            assert_eq!(control.status, Fail, "{}", failure.name);
            assert!(control.evidence.contains("Case 7"));
        }
    }
}

#[test]
fn missing_or_stale_evidence_is_unknown() {
    for (row, (ids, change)) in MISSING_EVIDENCE.iter().enumerate() {
        assert_eq!(ids_after(*change, Unknown), *ids, "row {row}");
    }
}

#[test]
fn nothing_passes_without_facts() {
    let report = evaluate(&Facts::default());
    assert_eq!([Pass, Fail, Unknown].map(|it| report.count(it)), [0, 2, 1]);
    assert_eq!(report.count(Off), CONTROLS.len() - 3);
}

#[test]
fn json_has_integers_as_strings_and_round_trips() {
    let report = evaluate(&healthy());
    let json = serde_json::to_value(&report).unwrap();
    assert_eq!([&json["generated"], &json["height"]], [&NOW.to_string(), "900"]);
    assert_eq!(serde_json::from_value::<Report>(json).unwrap(), report);
    assert!(
        report
            .summary()
            .starts_with("At 2024-10-04T00:00:00Z and height 900: ")
    );
}

#[test]
fn html_escapes_every_text() {
    let (mut report, markup) = (evaluate(&healthy()), "<script>&");
    let (control, duty) = (&mut report.controls[0], &mut report.duties[0]);
    let requirement = &mut control.requirements[0];
    let texts = [
        &mut report.disclaimer,
        &mut control.id,
        &mut control.title,
        &mut control.evidence,
        &mut requirement.framework,
        &mut requirement.reference,
        &mut duty.framework,
        &mut duty.text,
    ];
    let count = texts.map(|text| *text = markup.to_owned()).len();
    let page = report.to_html();
    assert_eq!(page.matches("&lt;script&gt;&amp;").count(), count);
    assert!(!page.contains("<script"));
}

#[test]
fn the_manual_lists_every_control_with_its_requirements() {
    let manual = include_str!("../../../../docs/how-to/report-controls.md");
    let rows = manual.lines().skip_while(|line| !line.starts_with("| Control |"));
    let rows: Vec<_> = rows.skip(2).take_while(|line| !line.is_empty()).collect();
    let report = evaluate(&healthy());
    assert_eq!(rows.len(), report.controls.len());
    for (row, control) in rows.iter().zip(&report.controls) {
        let start = format!("| `{}` | {} |", control.id, control.requirements_text());
        assert!(row.starts_with(&start), "{row} must start with {start}");
    }
}

#[test]
fn monitoring_does_not_pass_while_one_of_its_rules_is_off() {
    let change: Change = |it| on(&mut it.monitoring).rules_off = vec!["structuring"];
    assert_eq!(ids_after(change, Status::Off), ["transaction_monitoring"]);
}

#[test]
fn monitoring_does_not_pass_while_a_setting_turns_a_rule_off_in_effect() {
    let mut facts = healthy();
    on(&mut facts.monitoring).disabling_settings = vec!["fan_in.window_s".to_owned()];
    let mut controls = evaluate(&facts).controls.into_iter();
    let control = controls.find(|it| it.id == "transaction_monitoring").unwrap();
    assert_eq!(control.status, Off);
    assert!(
        control.evidence.contains("fan_in.window_s"),
        "{}",
        control.evidence
    );
}
