//! The review and the status page.

use crate::support::{Monitor, at};
use incidents::status_page::{Day, StatusPage};
use incidents::{Event, Fact, StepKind, StepRequest};
use serde_json::Value;
use std::collections::BTreeMap;

const MARKUP: &str = "<script>alert(1)</script> | [x](y)";

fn page(monitor: &Monitor, is_up: Option<bool>, second: i64) -> BTreeMap<&'static str, String> {
    let day = Day {
        date: jiff::civil::date(2027, 1, 15),
        watched_s: 86_400.0,
        down_s: 0.1,
    };
    let page = StatusPage {
        title: "Payments",
        now: at(second),
        is_up,
        days: &[day],
        records: &monitor.records(),
    };
    page.files()
}

fn status(files: &BTreeMap<&str, String>) -> Value {
    serde_json::from_str::<Value>(&files["status.json"]).unwrap()["status"].take()
}

#[test]
fn the_status_page_shows_only_what_was_published() {
    let mut monitor = Monitor::new("h1");
    monitor.announces(5_000, "Network upgrade", false);
    monitor.announces(5_000, "Internal rollout", true);
    monitor.sees(100, &[("CriticalCaseIsOpen", "page")]);
    monitor.step(110, StepKind::Note, Some("Internal note")).unwrap();
    assert_eq!(status(&page(&monitor, Some(true), 120)), "operational");
    monitor.step(130, StepKind::Publish, Some(MARKUP)).unwrap();

    let files = page(&monitor, Some(true), 140);
    assert_eq!(status(&files), "degraded");
    for (name, text) in &files {
        assert!(
            text.contains("Network upgrade") && text.contains("alert(1)"),
            "{name}"
        );
        for secret in ["Internal", "ada", "on h3", "Case", "S-2027"] {
            assert!(!text.contains(secret), "{name} has {secret}");
        }
        assert!(*name == "status.json" || !text.contains("<script>"), "{name}");
    }
    assert!(files["index.html"].contains("99.999 %"));
    assert!(
        !files["feed.atom"].contains("<updated>2027-01-15T01"),
        "an entry is dated in the future"
    );
    assert_eq!(status(&page(&monitor, None, 140)), "unknown");
}

#[test]
fn the_status_follows_the_probe_and_the_maintenance_windows() {
    let mut monitor = Monitor::new("h1");
    monitor.announces(5_000, "Network upgrade", false);
    for (is_up, second, expected) in [
        (Some(false), 100, "outage"),
        (None, 100, "unknown"),
        (Some(false), 5_000, "maintenance"),
        (Some(true), 5_000, "maintenance"),
        (Some(false), 8_600, "outage"),
    ] {
        assert_eq!(status(&page(&monitor, is_up, second)), expected);
    }
}

#[test]
fn a_review_has_the_budget_the_actions_and_the_changes_before_the_incident() {
    let mut monitor = Monitor::new("h1");
    for second in [50, 55] {
        monitor.events.push(Event::change(
            at(second),
            "Settings version 7 is in force.".to_owned(),
            None,
        ));
    }
    monitor.sees_failover(100, "primary_changed");
    monitor.events.push(Event {
        at: at(130),
        key: "downtime".to_owned(),
        fact: Fact::Downtime {
            incident: "A-20270115-000140".to_owned(),
            milliseconds: 25_920,
        },
    });
    let action = StepRequest {
        step: StepKind::AddAction,
        text: Some(MARKUP.to_owned()),
        owner: Some("ada".to_owned()),
        due: Some("2027-01-15".to_owned()),
        ..StepRequest::default()
    };
    monitor.request(140, &action).unwrap();
    let review = |monitor: &Monitor, second| {
        let records = monitor.records();
        records.review(&records.incidents()[0], at(second))
    };
    let draft = review(&monitor, 86_399);
    for part in [
        "(draft)",
        "10.0 % of a month's, 0.82 % of a year's",
        "| open |",
        r"\| \[x\](y)",
    ] {
        assert!(draft.contains(part), "{part}: {draft}");
    }
    assert_eq!(draft.matches("Settings version 7").count(), 1);

    monitor.step(150, StepKind::Resolve, None).unwrap();
    monitor
        .step(160, StepKind::FinishReview, Some("A disk failed."))
        .unwrap();
    let finished = review(&monitor, 86_400);
    assert!(
        !finished.contains("(draft)")
            && finished.contains("A disk failed.")
            && finished.contains("| overdue |")
    );
}
