//! What each rule reports, and the monitor's limits. The ledger has no currency, so no total is small.

use crate::support::{SECOND_NS, rules};
use aml::{Alert, Backtest, Monitor, Payment, Rule, Rules};

/// A payment's payer, payee, amount and hour.
type Row = (u128, u128, u128, u64);

const DAY: u64 = 24;
const FIXED_FANS: &str =
    r#"{"fan_in":{"min_counterparties":10,"window_s":1209600},"fan_out":{"min_counterparties":10}}"#;
const THRESHOLD: &str = r#""structuring":{"thresholds":[{"ledger":1,"amount":"10000"}]}"#;

fn payment(id: u128, (payer, payee, amount, hour): Row) -> Payment {
    Payment {
        id,
        payer,
        payee,
        ledger: 1,
        amount,
        timestamp_ns: hour * 3600 * SECOND_NS,
    }
}

/// The payments' ids count from 1.
fn run(json: &str, rows: &[Row]) -> (Vec<Alert>, Monitor) {
    let mut monitor = Monitor::new(&rules(json));
    let payments = (1..).zip(rows).map(|(id, &row)| payment(id, row));
    (
        payments.flat_map(|payment| monitor.observe(payment)).collect(),
        monitor,
    )
}

fn subjects(json: &str, rows: &[Row]) -> Vec<(Rule, u128)> {
    run(json, rows)
        .0
        .iter()
        .map(|alert| (alert.rule, alert.account))
        .collect()
}

fn fan_in(payers: u128) -> Vec<Row> {
    (0..payers).map(|payer| (100 + payer, 1, 50, 0)).collect()
}

#[test]
fn structuring_counts_only_payments_just_under_a_configured_threshold() {
    let rows = [
        (1, 2, 8000, 0),
        (1, 3, 10_000, 1),
        (1, 4, 7999, 2),
        (1, 5, 9999, 3),
        (1, 6, 9500, 4),
    ];
    let (alerts, _) = run(&format!("{{{THRESHOLD}}}"), &rows);
    assert_eq!(alerts.len(), 1);
    assert_eq!((alerts[0].rule, alerts[0].account), (Rule::Structuring, 1));
    assert_eq!(alerts[0].transfers, [1, 4, 5]);
    assert_eq!(subjects("{}", &rows), []);
}

#[test]
fn deposits_from_an_exempt_account_count_as_structuring_by_the_payee() {
    let json = format!(r#"{{{THRESHOLD},"exempt_accounts":["9"]}}"#);
    assert_eq!(subjects(&json, &[(9, 1, 9500, 0); 3]), [(Rule::Structuring, 1)]);
}

#[test]
fn fans_count_different_counterparties() {
    assert_eq!(subjects(FIXED_FANS, &fan_in(9).repeat(5)), []);
    assert_eq!(subjects(FIXED_FANS, &fan_in(10)), [(Rule::FanIn, 1)]);
    let fan_out: Vec<Row> = (0..10).map(|payee| (1, 100 + payee, 50, 0)).collect();
    assert_eq!(subjects(FIXED_FANS, &fan_out), [(Rule::FanOut, 1)]);
}

#[test]
fn a_continuing_pattern_is_reported_once_per_window() {
    let rows: Vec<Row> = (0..20 * DAY)
        .map(|hour| (100 + u128::from(hour), 1, 50, hour))
        .collect();
    assert_eq!(subjects(FIXED_FANS, &rows), [(Rule::FanIn, 1); 2]);
    let back_and_forth = [(1, 2, 50, 0), (2, 1, 50, 0)].repeat(50);
    assert_eq!(
        subjects(r#"{"pass_through":{"enabled":false}}"#, &back_and_forth),
        [(Rule::Cycle, 1)]
    );
}

#[test]
fn pass_through_matches_split_and_merged_payments() {
    let merged = [(2, 1, 100, 0), (3, 1, 100, 0), (4, 1, 100, 0), (1, 5, 295, DAY)];
    let (alerts, _) = run("{}", &merged);
    assert_eq!(
        (alerts[0].rule, &alerts[0].transfers[..]),
        (Rule::PassThrough, &[1, 2, 3, 4][..])
    );
    let split = [(2, 1, 100, 0), (1, 3, 45, 0), (1, 4, 45, 0)].repeat(3);
    assert_eq!(subjects("{}", &split), [(Rule::PassThrough, 1)]);
}

#[test]
fn money_that_stays_or_leaves_late_or_is_dwarfed_is_not_pass_through() {
    for outgoing in [(1, 5, 250, 0), (1, 5, 300, 2 * DAY + 1), (1, 5, 5000, 0)] {
        assert_eq!(
            subjects("{}", &[(2, 1, 100, 0), (3, 1, 100, 0), (4, 1, 100, 0), outgoing]),
            []
        );
    }
}

#[test]
fn a_cycle_flags_every_member_and_cites_its_payments_in_order() {
    let (alerts, _) = run(
        "{}",
        &[
            (1, 2, 100, 0),
            (2, 3, 95, DAY),
            (1, 2, 100, DAY),
            (3, 1, 90, 90 * DAY),
        ],
    );
    assert_eq!(alerts.len(), 1);
    assert_eq!((alerts[0].rule, alerts[0].account), (Rule::Cycle, 1));
    assert_eq!(alerts[0].flagged_accounts(), [1, 2, 3]);
    assert_eq!(alerts[0].transfers, [1, 2, 4]);
}

#[test]
fn a_cycle_needs_time_order_similar_amounts_and_one_window() {
    assert_eq!(
        subjects("{}", &[(2, 3, 100, 0), (1, 2, 100, 1), (3, 1, 100, 2)]),
        []
    );
    assert_eq!(subjects("{}", &[(1, 2, 100, 0), (2, 1, 79, 1)]), []);
    assert_eq!(subjects("{}", &[(1, 2, 100, 0), (2, 1, 100, 90 * DAY + 1)]), []);
}

#[test]
fn the_largest_amounts_do_not_overflow() {
    let rows = [
        (1, 2, u128::MAX, 0),
        (1, 2, u128::MAX, 0),
        (2, 1, u128::MAX - 1, 0),
    ];
    assert_eq!(subjects("{}", &rows), [(Rule::Cycle, 1)]);
}

#[test]
fn rules_can_be_switched_off_and_restricted() {
    assert_eq!(subjects("{}", &fan_in(10)), [(Rule::FanIn, 1)]);
    for json in [
        r#"{"fan_in":{"enabled":false}}"#,
        r#"{"ledgers":[2]}"#,
        r#"{"exempt_accounts":["1"]}"#,
        r#"{"exempt_accounts":["100"]}"#,
        r#"{"min_amount":"51"}"#,
    ] {
        assert_eq!(subjects(json, &fan_in(10)), [], "{json}");
    }
}

#[test]
fn the_caps_drop_payments_and_count_them() {
    for json in [r#"{"max_payments":5}"#, r#"{"max_accounts":6}"#] {
        let (alerts, monitor) = run(json, &fan_in(100));
        assert_eq!(alerts, []);
        assert!(monitor.retained_payments() <= 5 && monitor.retained_accounts() <= 6);
        assert_eq!(
            monitor.counters().dropped_payments,
            100 - monitor.retained_payments() as u64
        );
    }
}

#[test]
fn payments_and_accounts_are_forgotten_after_the_longest_window() {
    let (_, monitor) = run("{}", &[fan_in(100), vec![(7, 8, 1, 101 * DAY)]].concat());
    assert_eq!((monitor.retained_payments(), monitor.retained_accounts()), (1, 2));
    assert_eq!(monitor.counters().dropped_payments, 0);
}

#[test]
fn a_round_trip_with_a_busy_account_is_found_and_a_longer_search_is_cut_off() {
    let rows = [fan_in(5000), vec![(1, 100, 50, 0)]].concat();
    assert!(subjects("{}", &rows).contains(&(Rule::Cycle, 100)));
    let rows = [vec![(7, 8, 50, 0)], fan_in(5000), vec![(1, 7, 50, 0)]].concat();
    let (_, monitor) = run(r#"{"pass_through":{"enabled":false}}"#, &rows);
    assert_eq!(monitor.counters().truncated_searches, 1);
}

#[test]
fn a_late_payment_takes_its_predecessors_time() {
    let (alerts, monitor) = run("{}", &[(1, 2, 50, 5), (2, 1, 50, 4)]);
    assert_eq!(alerts[0].timestamp_ns, 5 * 3600 * SECOND_NS);
    assert_eq!(monitor.counters().out_of_order, 1);
}

#[test]
fn a_backtest_reports_counts_and_alerts_as_json_and_text() {
    let mut backtest = Backtest::new(&Rules::default());
    for (id, row) in (1..).zip([(1, 2, 50, 0), (3, 3, 50, 0), (2, 1, 50, 1)]) {
        backtest.observe(payment(id, row));
    }
    let report = backtest.finish();
    let json = serde_json::to_value(&report).unwrap();
    assert_eq!(
        (json["payments"].as_u64(), json["self_payments"].as_u64()),
        (Some(3), Some(1))
    );
    assert_eq!(
        json["rules"][4]["flagged_accounts"],
        serde_json::json!(["1", "2"])
    );
    assert_eq!(
        json["alerts"][0]["payments"][1],
        serde_json::json!({ "transfer": "3", "payer": "2", "payee": "1", "ledger": 1, "amount": "50" })
    );
    assert!(
        report.to_string().contains("3: 2 paid 1 50 minor units"),
        "{report}"
    );
    assert_eq!(json["alerts"][0]["timestamp_ns"], "3600000000000");
    assert!(
        report.to_string().contains("1970-01-01T01:00:00Z  cycle  1\n"),
        "{report}"
    );
}
