//! Two monitors that are partitioned, and then exchange their events.

use crate::support::{Monitor, at};
use incidents::{Event, Records, StepKind};
use proptest::prelude::*;
use proptest::test_runner::RngSeed;

const ALERTS: [(&str, &str); 4] = [
    ("LedgerIsDown", "page"),
    ("HostLost", "ticket"),
    ("ProcessDown", "ticket"),
    ("CaseIsOpen", "ticket"),
];

fn union(monitors: &[Monitor]) -> Vec<Event> {
    monitors.iter().flat_map(|it| it.events.clone()).collect()
}

#[test]
fn the_earlier_id_wins_and_the_other_still_finds_the_incident() {
    let mut monitors = [Monitor::new("h1"), Monitor::new("h2")];
    for (monitor, second) in monitors.iter_mut().zip([100, 105]) {
        monitor.sees(second, &ALERTS[..1]);
        monitor
            .step(second + 10, StepKind::Note, Some(monitor.name))
            .unwrap();
    }
    let records = Records::from_events(&union(&monitors));
    let incident = records.incident("a-20270115-000145").unwrap();
    assert_eq!(
        (records.incidents().len(), &*incident.id),
        (1, "A-20270115-000140")
    );
    let texts: Vec<&str> = records.timeline(incident).iter().map(|it| &*it.text).collect();
    assert_eq!(
        texts,
        ["Alert LedgerIsDown (h3) fired: LedgerIsDown on h3.", "h1", "h2"]
    );
}

#[test]
fn the_alerts_of_a_lost_monitor_are_ended_by_the_other() {
    let mut monitors = [Monitor::new("h1"), Monitor::new("h2")];
    monitors[1].sees(100, &ALERTS[..1]);
    let mut events = union(&monitors);
    let ended = Records::from_events(&events).abandoned_alert_events(at(400), |name| name == "h1");
    events.extend(ended);
    assert_eq!(
        Records::from_events(&events).incidents()[0].recovered(),
        Some(at(400))
    );
}

#[test]
fn a_step_from_a_monitor_with_a_slow_clock_is_kept() {
    let mut monitor = Monitor::new("h1");
    monitor.sees(100, &ALERTS[..1]);
    monitor.step(40, StepKind::Acknowledge, None).unwrap();
    assert_eq!(monitor.records().incidents()[0].status(), "acknowledged");
}

proptest! {
    #![proptest_config(ProptestConfig { rng_seed: RngSeed::Fixed(47), failure_persistence: None, ..ProptestConfig::default() })]

    #[test]
    fn merged_records_keep_every_note_whatever_the_order_of_events(
        moves in prop::collection::vec((0..2_usize, 0..7_u8, 0..16_usize, 1..400_i64), 1..40),
        shuffle in any::<u64>(),
    ) {
        let (mut monitors, mut second, mut notes) = ([Monitor::new("h1"), Monitor::new("h2")], 0, Vec::new());
        for (index, kind, mask, wait) in moves {
            second += wait;
            let (all, note) = (union(&monitors), format!("note {second}"));
            let monitor = &mut monitors[index];
            let alerts: Vec<_> = (0..4).filter(|bit| mask >> bit & 1 == 1).map(|bit| ALERTS[bit]).collect();
            match kind {
                0 | 1 => monitor.sees(second, &alerts),
                2 => monitor.sees_failover(second, "lease_lost"),
                3 => monitor.ticks(second),
                4 => notes.extend(monitor.step(second, StepKind::Note, Some(&note)).ok().map(|()| note)),
                5 => _ = monitor.step(second, StepKind::Resolve, None),
                _ => monitor.events.extend(all.into_iter().filter(|it| !monitor.events.contains(it)).collect::<Vec<_>>()),
            }
        }
        let events = union(&monitors);
        let records = Records::from_events(&events);
        let lines = events.iter().chain(&events).map(|event| serde_json::to_string(event).unwrap());
        let mut reordered: Vec<(u64, String)> = (1..).map(|n: u64| n.wrapping_mul(shuffle)).zip(lines).collect();
        reordered.sort();
        let reordered: Vec<Event> = reordered.iter().map(|(_, line)| serde_json::from_str(line).unwrap()).collect();
        prop_assert_eq!(&Records::from_events(&reordered), &records);

        let open = records.incidents().iter().filter(|it| it.is_open());
        prop_assert_eq!(open.count(), records.open_incidents().count());
        let entries: Vec<_> = records.incidents().iter().flat_map(|it| records.timeline(it)).collect();
        for note in notes {
            prop_assert_eq!(entries.iter().filter(|entry| entry.text == note).count(), 1);
        }
    }
}
