use crate::support::{Cluster, DAY, HOUR, at, policy};
use autoscale::{DayOfMonth, Flag, KnownPeak, Policy, Rule};

/// March has 744 hours, so this pays for `readers` all month.
fn budget_for(readers: f64) -> Policy {
    Policy {
        hourly_price: 1.0,
        monthly_budget: Some(744.0 * readers),
        ..policy()
    }
}

/// On 16 March, after `average` readers since the start of the month.
fn mid_month(mut policy: Policy, average: f64) -> Cluster {
    policy.known_peaks.push(KnownPeak {
        name: "payday".to_owned(),
        days_of_month: vec![DayOfMonth::Day(16)],
        load: Some(900.0),
        ..KnownPeak::default()
    });
    let mut cluster = Cluster::new(policy, 1);
    cluster.second = 15 * DAY;
    cluster
        .history
        .restore_spending(at(15 * DAY), 360.0 * average, &cluster.policy);
    cluster
}

#[test]
fn a_reader_is_kept_until_its_paid_period_ends() {
    let mut cluster = Cluster::new(
        Policy {
            billing_period_seconds: 3_600,
            ..policy()
        },
        1,
    );
    cluster.step(200.0);
    assert_eq!(cluster.changes(1_800, 10.0), []);
    assert_eq!(cluster.step(10.0).rule, Rule::PaidPeriod);
    assert_eq!(cluster.changes(HOUR, 10.0), [(3_300, 1)]);
}

#[test]
fn a_short_peak_is_affordable_while_the_average_is_within_the_budget() {
    let decision = mid_month(budget_for(3.0), 2.0).step(100.0);
    assert_eq!((decision.desired_readers, decision.flags), (9, vec![]));
}

#[test]
fn overspending_drops_forecast_capacity_but_serves_measured_load() {
    let mut cluster = mid_month(budget_for(3.0), 4.0);
    let decision = cluster.step(100.0);
    assert_eq!((decision.desired_readers, decision.rule), (2, Rule::Budget));
    assert_eq!(decision.flags, [Flag::ForecastDropped]);
    let decision = cluster.step(500.0);
    assert_eq!((decision.desired_readers, decision.rule), (5, Rule::Load));
    assert!(decision.flags.contains(&Flag::OverBudget));
}

#[test]
fn a_hard_budget_is_kept_for_a_whole_month_of_overload() {
    let policy = Policy {
        hard_budget: true,
        min_readers: 1,
        ..budget_for(3.0)
    };
    let mut cluster = Cluster::new(policy, 1);
    let mut last = None;
    for second in (0..31 * DAY).step_by(300) {
        cluster.second = second;
        last = Some(cluster.step(if second % DAY < 12 * HOUR { 900.0 } else { 50.0 }));
    }
    let spent = last.unwrap().cost.spent_this_month;
    assert!((2_000.0..=2_232.0).contains(&spent), "spent {spent}");
}

#[test]
fn a_hard_budget_that_pays_for_half_a_reader_does_not_start_one_every_few_minutes() {
    let policy = Policy {
        hard_budget: true,
        min_readers: 0,
        ..budget_for(0.5)
    };
    let (mut cluster, mut actions) = (Cluster::new(policy, 0), 0);
    for second in (0..20 * DAY).step_by(300) {
        cluster.second = second;
        actions += u32::from(cluster.step(900.0).is_change());
    }
    assert!((1..=20 * 24).contains(&actions), "{actions} actions");
}

#[test]
fn a_hard_budget_flags_the_demand_that_it_refuses() {
    let decision = mid_month(
        Policy {
            hard_budget: true,
            ..budget_for(3.0)
        },
        4.0,
    )
    .step(500.0);
    assert_eq!((decision.desired_readers, decision.rule), (2, Rule::Budget));
    assert!(decision.flags.contains(&Flag::BudgetCapped));
}

#[test]
fn restored_spending_includes_the_downtime_and_ends_with_its_month() {
    for (second, expected) in [(DAY + 2 * HOUR, 106.0), (31 * DAY + HOUR, 3.0)] {
        let mut cluster = Cluster::new(budget_for(5.0), 3);
        cluster.history.restore_spending(at(DAY), 100.0, &cluster.policy);
        cluster.second = second;
        assert_eq!(cluster.step(300.0).cost.spent_this_month, expected);
    }
}
