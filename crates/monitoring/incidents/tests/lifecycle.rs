use crate::support::{Monitor, at};
use incidents::{Category, Event, Fact, Refusal, Response, Severity, StepKind, StepRequest};
use jiff::SignedDuration;

const DOWN: (&str, &str) = ("LedgerIsDown", "page");
const LOST: (&str, &str) = ("HostLost", "ticket");

#[test]
fn alerts_and_failovers_of_one_outage_form_one_incident_that_resolves_itself() {
    let mut monitor = Monitor::new("h1");
    monitor.sees(100, &[LOST, ("ProcessDown", "ticket")]);
    monitor.sees(130, &[LOST, DOWN]);
    monitor.sees_failover(160, "primary_changed");
    monitor.ticks(1_000);
    monitor.sees(1_000, &[]);
    monitor.ticks(1_299);
    assert_eq!(monitor.records().open_incidents().count(), 1);
    monitor.ticks(1_300);

    let records = monitor.records();
    let [incident] = records.incidents() else {
        panic!("{records:?}");
    };
    assert_eq!(
        (&*incident.id, &*incident.title),
        ("A-20270115-000140", "LedgerIsDown on h3.")
    );
    assert_eq!(
        (incident.severity, incident.resolved),
        (Severity::Page, Some(at(1_300)))
    );
    assert_eq!(incident.duration(at(9_999)).as_secs(), 900);
    assert_eq!(records.timeline(incident).len(), 8);
    assert_eq!(records.last_response(Response::Election).unwrap().at, at(160));

    monitor.sees(1_400, &[DOWN]);
    assert_eq!(monitor.records().incidents().len(), 2);
}

#[test]
fn planned_changes_open_no_incident_but_an_outage_during_maintenance_does() {
    let mut monitor = Monitor::new("h1");
    monitor.sees_failover(-50, "lease_lost");
    monitor.sees_failover(5, "first_term");
    monitor.sees_failover(10, "handed_over");
    monitor.announces(100, "New disks", false);
    monitor.sees_failover(200, "primary_changed");
    monitor.sees(210, &[LOST]);
    assert_eq!(monitor.records().incidents(), []);
    monitor.sees(220, &[LOST, DOWN]);
    assert_eq!(monitor.records().incidents().len(), 1);
}

#[test]
fn a_cancelled_window_hides_nothing() {
    let mut monitor = Monitor::new("h1");
    let id = monitor.announces(100, "New disks", false);
    let ended = monitor
        .records()
        .end_maintenance(&monitor.requester(), &id, at(50));
    monitor.events.push(ended.unwrap());
    monitor.sees_failover(101, "lease_lost");
    assert_eq!(monitor.records().incidents().len(), 1);
}

#[test]
fn security_and_published_incidents_wait_for_a_person() {
    let mut monitor = Monitor::new("h1");
    monitor.sees(10, &[("AbuseDetected", "ticket")]);
    monitor.sees(20, &[DOWN]);
    monitor
        .step(30, StepKind::Publish, Some("Payments are delayed."))
        .unwrap();
    monitor.sees(40, &[]);
    monitor.ticks(9_000);
    let records = monitor.records();
    let open: Vec<Category> = records.open_incidents().map(|it| it.category).collect();
    assert_eq!(open, [Category::Availability, Category::Security]);
}

#[test]
fn an_incident_escalates_until_it_is_acknowledged_and_again_when_it_gets_worse() {
    let escalated = |monitor: &Monitor, second| {
        let allowed =
            |severity| SignedDuration::from_secs(if severity == Severity::Page { 900 } else { 5_000 });
        monitor.records().to_escalate(at(second), allowed).len()
    };
    let mut monitor = Monitor::new("h1");
    monitor.sees(100, &[LOST]);
    assert_eq!([5_099, 5_100].map(|second| escalated(&monitor, second)), [0, 1]);
    monitor.step(5_200, StepKind::Acknowledge, None).unwrap();
    assert_eq!(escalated(&monitor, 6_000), 0);
    monitor.sees(6_000, &[LOST, DOWN]);
    assert_eq!([6_899, 6_900].map(|second| escalated(&monitor, second)), [0, 1]);
}

#[test]
fn an_escalated_ticket_stays_escalated_and_escalates_again_as_a_page() {
    let mut monitor = Monitor::new("h1");
    monitor.sees(0, &[LOST]);
    monitor.sees(500, &[LOST, DOWN]);
    let records = monitor.records();
    let levels = |second| {
        let late = records.to_escalate(at(second), |_| SignedDuration::from_secs(100));
        late.into_iter().map(|(_, severity)| severity).collect::<Vec<_>>()
    };
    assert_eq!(
        [levels(550), levels(600)],
        [vec![Severity::Ticket], vec![Severity::Ticket, Severity::Page]]
    );
}

#[test]
fn a_request_that_is_sent_twice_takes_effect_once() {
    let mut monitor = Monitor::new("h1");
    monitor.sees(100, &[DOWN]);
    for second in [110, 112, 900] {
        monitor
            .step(second, StepKind::Publish, Some("We are working on it."))
            .unwrap();
    }
    assert_eq!(monitor.records().incidents()[0].updates.len(), 2);
    monitor.announces(5_000, "New disks", false);
    let again = incidents::MaintenanceRequest {
        title: "New disks".to_owned(),
        start: Some(at(5_001)),
        duration: SignedDuration::from_hours(1),
        is_rollout: false,
    };
    let refusal = monitor.records().announce(&monitor.requester(), &again, at(901));
    assert!(matches!(refusal, Err(Refusal::Conflict(_))));
}

#[test]
fn a_firing_alert_blocks_the_resolution_unless_it_is_forced() {
    let mut monitor = Monitor::new("h1");
    monitor.sees(100, &[DOWN]);
    for (step, text) in [
        (StepKind::Resolve, None),
        (StepKind::FinishReview, Some("A disk.")),
    ] {
        assert!(matches!(monitor.step(110, step, text), Err(Refusal::Conflict(_))));
    }
    let forced = StepRequest {
        step: StepKind::Resolve,
        force: true,
        ..StepRequest::default()
    };
    monitor.request(120, &forced).unwrap();
    monitor.sees(500, &[]);
    let records = monitor.records();
    assert_eq!(records.incidents()[0].recovered(), Some(at(120)));
}

#[test]
fn invalid_steps_name_their_field() {
    let mut monitor = Monitor::new("h1");
    assert_eq!(
        monitor.step(1, StepKind::Acknowledge, None),
        Err(Refusal::NotFound("incident"))
    );
    monitor.sees(100, &[DOWN]);
    let long = "я".repeat(4_001);
    for (json, field) in [
        (r#"{"step":"note"}"#, "text"),
        (r#"{"step":"note","text":" \r\n"}"#, "text"),
        (r#"{"step":"note","text":"\u001b[2J"}"#, "text"),
        (&format!(r#"{{"step":"note","text":"{long}"}}"#), "text"),
        (r#"{"step":"note","text":"x","owner":"ada"}"#, "owner"),
        (r#"{"step":"add_action","text":"x","due":"2027-02-01"}"#, "owner"),
        (
            r#"{"step":"add_action","text":"x","owner":"ada","due":"01.02.2027"}"#,
            "due",
        ),
        (
            r#"{"step":"add_action","text":"x","owner":"ada","due":"2026-02-01"}"#,
            "due",
        ),
        (r#"{"step":"complete_action","action":"00000000"}"#, "action"),
    ] {
        let refusal = monitor.request(110, &serde_json::from_str(json).unwrap());
        assert!(
            matches!(refusal, Err(Refusal::Invalid(name, _)) if name == field),
            "{json}"
        );
    }
}

#[test]
fn measures_follow_from_the_incidents() {
    let mut monitor = Monitor::new("h1");
    monitor.sees(1_000, &[DOWN]);
    monitor.step(1_060, StepKind::Acknowledge, None).unwrap();
    monitor.sees(1_090, &[]);
    monitor.ticks(2_000);
    monitor.sees_failover(3_000, "lease_lost");
    monitor.events.push(Event {
        at: at(3_030),
        key: "downtime".to_owned(),
        fact: Fact::Downtime {
            incident: "A-20270115-005000".to_owned(),
            milliseconds: 10_000,
        },
    });
    monitor.sees(4_000, &[("CriticalCaseIsOpen", "page")]);
    let measures = monitor
        .records()
        .measures(SignedDuration::from_hours(24), at(10_100));
    assert_eq!(
        (measures.since, measures.failures, measures.downtime_s),
        (at(0), 2, 10.0)
    );
    assert_eq!(measures.mean_time_between_failures_s, Some(5_000.0));
    assert_eq!(measures.mean_time_to_recover_s, Some(50.0));
    assert_eq!(measures.mean_time_to_acknowledge_s, Some(60.0));
    let security = Vec::from_iter(measures.security_incidents);
    assert_eq!(security, [(("CriticalCaseIsOpen".to_owned(), Severity::Page), 1)]);
}
