use crate::support::{Cluster, DAY, HOUR, office_hours, policy, series};
use autoscale::{Decision, Flag, ForecastStatus, Mode, Observation, Policy, Rule};
use serde_json::json;

#[test]
fn scales_out_to_the_load_in_one_step() {
    let mut cluster = Cluster::new(policy(), 0);
    cluster.base_nodes = 2;
    assert_eq!(cluster.step(200.0).desired_readers, 0);
    let decision = cluster.step(750.0);
    assert_eq!((decision.desired_readers, decision.rule), (6, Rule::Load));
    let decision = cluster.step(5_000.0);
    assert_eq!((decision.desired_readers, decision.rule), (10, Rule::Maximum));
    assert_eq!(decision.flags, [Flag::AtMaximum]);
}

#[test]
fn scales_in_one_reader_at_a_time_and_stops_at_the_threshold() {
    let mut cluster = Cluster::new(policy(), 6);
    assert_eq!(cluster.changes(HOUR, 150.0), [(600, 5), (900, 4), (1_200, 3)]);
}

#[test]
fn follows_a_ramp_within_a_minute_when_delays_are_seconds() {
    let policy = Policy {
        scale_in_delay_seconds: 5,
        scale_in_interval_seconds: 2,
        ..policy()
    };
    let mut cluster = Cluster::new(policy, 0);
    let mut counts = Vec::new();
    for second in 0..30 {
        cluster.second = second;
        counts.push(
            cluster
                .step(if second < 10 { 300.0 } else { 0.0 })
                .desired_readers,
        );
    }
    counts.dedup();
    assert_eq!(counts, [3, 2, 1, 0]);
}

#[test]
fn missing_data_holds_capacity_and_restarts_the_delay() {
    for missing in [None, Some(f64::NAN), Some(-1.0), Some(f64::INFINITY)] {
        let mut cluster = Cluster::new(policy(), 4);
        assert_eq!(cluster.changes(585, 10.0), []);
        let decision = cluster.step(missing);
        assert_eq!(
            (decision.rule, decision.flags),
            (Rule::MissingData, vec![Flag::MissingData])
        );
        assert_eq!(cluster.changes(615, 10.0), [(1_200, 3)]);
    }
}

#[test]
fn a_pause_or_a_clock_change_restarts_the_delay() {
    for jump in [HOUR, -HOUR] {
        let mut cluster = Cluster::new(policy(), 0);
        cluster.step(400.0);
        cluster.second = jump;
        assert_eq!(cluster.changes(615, 10.0), [(jump + 600, 3)]);
    }
}

#[test]
fn observe_mode_reports_each_change_once() {
    let mut cluster = Cluster::new(
        Policy {
            mode: Mode::Observe,
            ..policy()
        },
        2,
    );
    assert_eq!(cluster.changes(300, 400.0), [(0, 4)]);
    assert_eq!(cluster.changes(HOUR, 10.0), [(900, 3), (1_200, 2), (1_500, 1)]);
}

#[test]
fn readers_that_something_else_started_are_removed_slowly() {
    let mut cluster = Cluster::new(policy(), 1);
    cluster.changes(HOUR, 10.0);
    cluster.readers = 3;
    assert_eq!(cluster.changes(HOUR, 10.0), [(HOUR + 300, 2), (HOUR + 600, 1)]);
}

#[test]
fn a_failed_reader_does_not_count_as_spare_capacity() {
    let mut cluster = Cluster::new(policy(), 3);
    for _ in 0..100 {
        let observation = Observation {
            readers_serving: 2,
            ..cluster.observation(Some(120.0))
        };
        let decision = cluster.step_with(&observation);
        assert_eq!(
            (decision.desired_readers, decision.flags),
            (3, vec![Flag::ReaderNotServing])
        );
    }
}

#[test]
fn a_backfilled_forecast_adds_readers_before_the_load() {
    let mut cluster = Cluster::new(
        Policy {
            reads_per_node: 110.0,
            ..policy()
        },
        2,
    );
    cluster.history.backfill(&series(21, 300, office_hours));
    cluster.second = 21 * DAY;
    assert_eq!(cluster.changes(7 * HOUR, 200.0), []);
    cluster.changes(HOUR + 1_800, 200.0);
    let decision = cluster.step(200.0);
    assert_eq!(decision.forecast_status, ForecastStatus::Active);
    assert_eq!((decision.desired_readers, decision.rule), (10, Rule::Forecast));
}

fn with_peak(peak: serde_json::Value) -> Policy {
    Policy {
        known_peaks: vec![serde_json::from_value(peak).unwrap()],
        ..policy()
    }
}

#[test]
fn a_known_peak_applies_on_its_days_from_the_lookahead_until_its_end() {
    let cases = [
        (json!({"days_of_month": ["last"]}), 30),
        (json!({"days_of_month": [25]}), 24),
        (json!({"weekdays": ["fri"]}), 4),
        (json!({"dates": ["2027-03-22"]}), 21),
    ];
    for (mut peak, day) in cases {
        let rest = json!({"name": "payday", "from": "22:00", "to": "02:00", "load": 800});
        peak.as_object_mut()
            .unwrap()
            .extend(rest.as_object().unwrap().clone());
        let mut policy = with_peak(peak);
        policy.time_zone = jiff::tz::TimeZone::fixed(jiff::tz::offset(5));
        let start = day * DAY + 17 * HOUR;
        let end = start + 4 * HOUR;
        for (second, expected) in [
            (start - DAY, 1),
            (start - 4_201, 1),
            (start - 4_200, 8),
            (end - 1, 8),
            (end, 1),
        ] {
            let mut cluster = Cluster::new(policy.clone(), 1);
            cluster.second = second;
            assert_eq!(
                cluster.step(50.0).desired_readers,
                expected,
                "day {day}, second {second}"
            );
        }
    }
}

#[test]
fn a_factor_does_not_multiply_the_peak_itself() {
    let peak = json!({"name": "payday", "days_of_month": [1], "from": "02:00", "to": "04:00", "factor": 3});
    let mut cluster = Cluster::new(with_peak(peak), 2);
    assert_eq!(cluster.changes(2 * HOUR, 200.0), [(3_000, 6)]);
    assert_eq!(cluster.changes(HOUR, 550.0), []);
    assert_eq!(cluster.step(550.0).known_peak.as_deref(), Some("payday"));
}

fn slow_cluster() -> Cluster {
    let mut cluster = Cluster::new(
        Policy {
            latency_target_ms: Some(20.0),
            ..policy()
        },
        3,
    );
    cluster.latency_ms = Some(80.0);
    cluster
}

#[test]
fn latency_adds_readers_one_at_a_time_while_they_help_and_keeps_them() {
    let mut cluster = slow_cluster();
    assert_eq!(cluster.changes(75, 250.0), [(60, 4)]);
    cluster.latency_ms = Some(40.0);
    assert_eq!(cluster.changes(75, 250.0), [(135, 5)]);
    cluster.latency_ms = Some(10.0);
    assert_eq!(cluster.changes(1_800, 250.0), []);
    cluster.changes(HOUR, 50.0);
    assert_eq!(cluster.readers, 1);
}

#[test]
fn latency_stops_and_raises_a_flag_when_a_reader_does_not_help() {
    let mut cluster = slow_cluster();
    assert_eq!(cluster.changes(HOUR, 250.0), [(60, 4)]);
    assert_eq!(cluster.step(250.0).flags, [Flag::LatencyNotImproving]);
    cluster.latency_ms = Some(10.0);
    assert_eq!(cluster.step(250.0).flags, []);
}

#[test]
fn latency_waits_until_the_added_reader_serves() {
    let mut cluster = slow_cluster();
    cluster.changes(75, 250.0);
    for _ in 0..100 {
        let observation = Observation {
            readers_serving: 3,
            readers_starting: 1,
            ..cluster.observation(Some(250.0))
        };
        let decision = cluster.step_with(&observation);
        assert_eq!((decision.desired_readers, decision.flags), (4, vec![]));
    }
}

#[test]
fn latency_of_idle_nodes_adds_no_reader() {
    assert_eq!(slow_cluster().changes(300, 100.0), []);
}

#[test]
fn a_decision_survives_a_round_trip_with_the_names_of_its_labels() {
    let decision = Cluster::new(policy(), 2).step(f64::NAN);
    let json = serde_json::to_value(&decision).unwrap();
    assert_eq!(json["rule"], decision.rule.as_str());
    assert_eq!(json["forecast_status"], decision.forecast_status.as_str());
    assert_eq!(serde_json::from_value::<Decision>(json).unwrap(), decision);
    for flag in Flag::ALL {
        assert_eq!(json!(flag), flag.as_str());
    }
}
