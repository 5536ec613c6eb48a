//! The default rules tell ordinary life from laundering by a pattern's total and the account's past.

use crate::simulation::{Bank, Outcome, Size};
use crate::support::{SECOND_NS, rules};
use aml::{Alert, Currency, Monitor, OutsideParties, Payment, Rule};
use std::collections::BTreeMap;
use std::ops::Range;

/// A payment's day, payer, payee and amount in whole units.
type Row = (u64, u128, u128, u128);

const DAY_NS: u64 = 86_400 * SECOND_NS;
const CLEARING: u128 = 9;
/// Parties from this number on are at other banks.
const OUTSIDE: u128 = 10_000;
const DEFAULTS: &str = r#"{"exempt_accounts":["9"]}"#;
const WITH_THRESHOLD: &str =
    r#"{"exempt_accounts":["9"],"structuring":{"thresholds":[{"ledger":1,"amount":"1000000"}]}}"#;

/// Returns the day and the rule of each alert. The ledger has two decimal places.
fn feed(mut monitor: Monitor, currency: &str, rows: &[Row]) -> Vec<(u64, Rule)> {
    monitor.set_currencies(&BTreeMap::from_iter(Currency::new(currency, 2).map(|it| (1, it))));
    let mut rows = rows.to_vec();
    rows.sort_by_key(|row| row.0);
    let mut alerts = Vec::new();
    for (id, (day, payer, payee, units)) in (1..).zip(rows) {
        let [outside_payer, outside_payee] = [payer, payee].map(|it| (it >= OUTSIDE).then_some(it));
        let payment = Payment {
            id,
            payer: outside_payer.map_or(payer, |_| CLEARING),
            payee: outside_payee.map_or(payee, |_| CLEARING),
            ledger: 1,
            amount: units * 100,
            timestamp_ns: day * DAY_NS,
        };
        let outside = OutsideParties {
            payer: outside_payer,
            payee: outside_payee,
        };
        alerts.extend(
            monitor
                .observe_with(payment, outside)
                .iter()
                .map(|it| (day, it.rule)),
        );
    }
    alerts
}

fn alerts(rows: &[Row]) -> Vec<(u64, Rule)> {
    feed(Monitor::new(&rules(DEFAULTS)), "EUR", rows)
}

fn fan_in(day: u64, payers: Range<u128>, payee: u128, units: u128) -> Vec<Row> {
    payers.map(|payer| (day, payer, payee, units)).collect()
}

fn fan_out(day: u64, payer: u128, payees: Range<u128>, units: u128) -> Vec<Row> {
    payees.map(|payee| (day, payer, payee, units)).collect()
}

fn monthly(months: u64, rows: impl Fn(u64) -> Vec<Row>) -> Vec<Row> {
    (0..months).flat_map(|month| rows(month * 30)).collect()
}

#[test]
fn ordinary_life_raises_no_alert_even_without_a_history() {
    let cases = [
        ("power bills", fan_in(0, 100..110, OUTSIDE, 80)),
        ("power bills to a customer", fan_in(0, 100..400, 1, 150)),
        ("rent", monthly(6, |day| fan_in(day, 100..130, OUTSIDE, 900))),
        (
            "payroll",
            monthly(6, |day| fan_out(day, OUTSIDE, 100..112, 3_000)),
        ),
        ("a friend repays", vec![(0, 1, 2, 15), (3, 2, 1, 15)]),
        (
            "200 there and back",
            vec![(0, 1, OUTSIDE, 200), (0, OUTSIDE, 1, 200)],
        ),
        (
            "a shared holiday",
            [fan_in(0, 100..107, 1, 600), vec![(1, 1, OUTSIDE, 4_200)]].concat(),
        ),
        (
            "a car and shopping",
            [fan_out(0, 1, 100..112, 120), vec![(1, 1, 2, 30_000)]].concat(),
        ),
    ];
    for (name, rows) in cases {
        assert_eq!(alerts(&rows), [], "{name}");
    }
}

#[test]
fn large_patterns_raise_an_alert_even_without_a_history() {
    let cases = [
        (Rule::FanIn, fan_in(0, 100..110, 1, 900)),
        (Rule::FanIn, fan_in(0, 100..106, OUTSIDE, 7_000)),
        (Rule::FanOut, fan_out(0, 1, OUTSIDE..OUTSIDE + 12, 900)),
        (
            Rule::PassThrough,
            [(0, CLEARING, 1, 900), (0, 1, CLEARING, 900)].repeat(6),
        ),
        (Rule::FanIn, fan_in(0, 100..105, 1, 50_000)),
        (
            Rule::PassThrough,
            [(0, 2, 1, 200_000), (0, 1, 3, 199_000)].repeat(2),
        ),
        (
            Rule::Cycle,
            (0..6).map(|it| (0, 1 + it, 1 + (it + 1) % 6, 50_000)).collect(),
        ),
        (Rule::Cycle, vec![(0, 1, 2, 5_000), (0, 2, 1, 5_000)]),
        (
            Rule::Cycle,
            (0..5).map(|it| (0, 1 + it, 1 + (it + 1) % 5, 5_000)).collect(),
        ),
    ];
    for (rule, rows) in cases {
        assert_eq!(alerts(&rows), [(0, rule)], "{rows:?}");
    }
}

#[test]
fn what_is_small_depends_on_the_currency_and_the_settings() {
    let stated = r#"{"small_totals":[{"ledger":1,"amount":"1000000"}]}"#;
    let threshold = r#"{"structuring":{"thresholds":[{"ledger":1,"amount":"5000000"}]}}"#;
    let fixed = r#"{"fan_in":{"min_counterparties":10}}"#;
    for (json, currency, count) in [
        ("{}", "EUR", 1),
        ("{}", "KZT", 0),
        ("{}", "BTC", 1),
        (stated, "EUR", 0),
        (threshold, "EUR", 1),
        (threshold, "BONUS", 0),
        (fixed, "KZT", 1),
    ] {
        let found = feed(Monitor::new(&rules(json)), currency, &fan_in(0, 100..110, 1, 900));
        assert_eq!(found.len(), count, "{json} {currency}");
    }
    assert_ne!(Currency::new("EUR", 2), Currency::new("EUR", 4));
    assert_eq!(Currency::new("EUR", 38), None);
}

#[test]
fn a_payroll_is_reported_only_while_it_is_new() {
    let payroll = monthly(8, |day| fan_out(day, 1, 100..112, 3_000));
    assert_eq!(alerts(&payroll), [(0, Rule::FanOut)]);
    let diverted = [payroll, fan_out(200, 1, 200..212, 9_000)].concat();
    assert_eq!(alerts(&diverted), [(0, Rule::FanOut), (200, Rule::FanOut)]);
}

#[test]
fn a_crowd_of_small_payments_to_a_quiet_account_is_a_fan() {
    let wedding = [
        fan_in(50, 100..180, 1, 60),
        vec![(50, 2, 1, 20_000), (51, 4, 1, 60)],
    ]
    .concat();
    let shop = monthly(4, |day| {
        fan_in(day, 100 + u128::from(day) * 10..300 + u128::from(day) * 10, 1, 90)
    });
    for (rows, expected) in [
        (fan_in(50, 100..250, 1, 150), vec![(50, Rule::FanIn)]),
        (fan_in(50, 100..300, 1, 90), vec![(50, Rule::FanIn)]),
        (fan_in(50, 100..125, 1, 150), vec![]),
        (fan_in(50, 100..110, 1, 90).repeat(20), vec![]),
        (wedding, vec![]),
        (shop, vec![]),
    ] {
        assert_eq!(alerts(&[vec![(0, 2, 3, 10)], rows].concat()), expected);
    }
}

#[test]
fn quarterly_fees_are_reported_only_while_they_are_new() {
    for (days, payers, units) in [(90, 100..130, 1_200), (92, 100..130, 1_200), (92, 100..300, 90)] {
        let fees = (0..4).flat_map(|quarter| fan_in(50 + quarter * days, payers.clone(), 1, units));
        let mut rows = Vec::from_iter(fees.chain([(0, 2, 3, 10), (360, 99, 1, units)]));
        assert_eq!(alerts(&rows), [(50, Rule::FanIn)]);
        let (monitor, from_ns) = Monitor::resume(&rules(DEFAULTS), 360 * DAY_NS);
        rows.retain(|row| row.0 * DAY_NS >= from_ns);
        assert_eq!(feed(monitor, "EUR", &rows), []);
    }
}

#[test]
fn monthly_salaries_near_the_threshold_are_not_structuring() {
    let days = |rows: &[Row]| {
        let found = feed(Monitor::new(&rules(WITH_THRESHOLD)), "EUR", rows);
        Vec::from_iter(found.iter().filter(|it| it.1 == Rule::Structuring).map(|it| it.0))
    };
    let mut payroll = monthly(12, |day| fan_out(day, 1, 100..103, 8_500));
    assert_eq!(days(&payroll), [0]);
    for payee in [CLEARING, OUTSIDE] {
        assert_eq!(
            days(&monthly(3, |day| vec![(day, 1, payee, 8_500); 3])),
            [0, 30, 60]
        );
    }
    assert_eq!(
        days(&[vec![(0, 1, OUTSIDE, 8_500)], vec![(30, 1, OUTSIDE, 8_500); 3]].concat()),
        [30]
    );
    assert_eq!(
        days(&monthly(3, |day| fan_in(day, 100..103, 1, 8_500))),
        [0, 30, 60]
    );
    assert_eq!(days(&[0, 8, 16].map(|day| (day, 1, CLEARING, 9_900))), [16]);

    let (monitor, from_ns) = Monitor::resume(&rules(WITH_THRESHOLD), 330 * DAY_NS);
    payroll.retain(|row| row.0 * DAY_NS >= from_ns);
    assert_eq!(feed(monitor, "EUR", &payroll), []);
}

#[test]
fn the_same_fan_is_ordinary_for_a_busy_account_and_not_for_a_quiet_one() {
    for (turnover, expected) in [(50_000, vec![]), (2_500, vec![(100, Rule::FanIn)])] {
        let past = monthly(4, |day| vec![(day, OUTSIDE, 1, turnover)]);
        assert_eq!(alerts(&[past, fan_in(100, 100..112, 1, 900)].concat()), expected);
    }
}

#[test]
fn repetition_hides_no_pattern() {
    let every = |step, days: Range<u64>, rows: &dyn Fn(u64) -> Vec<Row>| -> Vec<Row> {
        days.step_by(step).flat_map(rows).collect()
    };
    let small_fan = |day| fan_in(day, 100..110, 1, 150);
    let primed = [small_fan(0), every(1, 30..35, &small_fan)].concat();
    assert!(matches!(alerts(&primed)[..], [(30..35, Rule::FanIn)]));

    let round_trips = every(10, 0..360, &|day| vec![(day, 1, 2, 900), (day + 5, 2, 1, 900)]);
    let forwards = every(3, 0..360, &|day| {
        vec![(day, CLEARING, 1, 2_000), (day, 1, CLEARING, 2_000)]
    });
    for (rule, rows) in [(Rule::Cycle, round_trips), (Rule::PassThrough, forwards)] {
        let found = alerts(&rows);
        assert!(matches!(found[..], [(..50, _), .., (260.., _)]), "{found:?}");
        assert!(found.iter().all(|it| it.1 == rule), "{found:?}");
    }
}

#[test]
fn a_replay_learns_the_past_before_it_reports() {
    let payroll = monthly(12, |day| fan_out(day, 1, 100..112, 3_000));
    let mut rows = [payroll, fan_in(325, 200..212, 2, 900)].concat();
    let (monitor, from_ns) = Monitor::resume(&rules(DEFAULTS), 330 * DAY_NS);
    rows.retain(|row| row.0 * DAY_NS >= from_ns);
    assert_eq!(feed(monitor, "EUR", &rows), [(325, Rule::FanIn)]);
}

#[test]
fn a_small_simulated_bank_has_few_false_cases_and_a_restart_changes_none() {
    let size = Size {
        customers: 300,
        months: 5,
        patterns: 20,
    };
    let bank = Bank::simulate(1, size);
    let cases = bank.monitor(None);
    let outcome = Outcome::of(&bank, &cases);
    let patterns: Vec<&str> = bank.patterns.iter().map(|it| it.description.as_str()).collect();
    assert!(outcome.found.len() >= 18, "{:?} of {patterns:#?}", outcome.found);
    // In the first month, no business has a past. After it, this allows one customer in 200 a month.
    let false_cases: usize = outcome.ordinary_by_month[1..].iter().sum();
    assert!(false_cases <= 6, "{:?}", outcome.ordinary_by_rule);
    let openings =
        |cases: &[Alert]| Vec::from_iter(cases.iter().map(|it| (it.rule, it.account, it.timestamp_ns)));
    assert_eq!(openings(&bank.monitor(Some(135))), openings(&cases));
}
