use crate::support::{Cluster, DAY, HOUR, at, office_hours, policy, series};
use autoscale::{BacktestOptions, CsvOptions, ForecastStatus, History, Policy, Sample, backtest, read_csv};
use proptest::collection::vec;
use proptest::option;
use proptest::prelude::*;
use proptest::test_runner::{Config, RngSeed};
use std::sync::LazyLock;

fn config(cases: u32) -> Config {
    Config {
        cases,
        rng_seed: RngSeed::Fixed(1),
        failure_persistence: None,
        ..Config::default()
    }
}

static TRAINED: LazyLock<History> = LazyLock::new(|| {
    let mut history = History::new(&policy());
    history.backfill(&series(14, 300, office_hours));
    assert_eq!(history.forecaster().status(at(14 * DAY)), ForecastStatus::Active);
    history
});

/// Loads, each held for a number of steps.
fn loads() -> impl Strategy<Value = Vec<Option<f64>>> {
    let runs = vec((option::weighted(0.9, 0.0..1_200.0), 1..150_usize), 1..40);
    runs.prop_map(|runs| {
        runs.into_iter()
            .flat_map(|(load, steps)| vec![load; steps])
            .collect()
    })
}

const FRAGMENTS: [&str; 24] = [
    "2027-03-21",
    "21.03.27",
    "9999-12-31",
    "0000",
    "1805587200",
    "20270321",
    "24:00",
    "14:30:00",
    "T",
    "Z",
    "+",
    "-",
    ",",
    ";",
    ".",
    " ",
    "\n",
    "\"",
    "1",
    "e308",
    "pm",
    "é",
    "mar",
    "\t",
];

proptest! {
    #![proptest_config(config(48))]

    #[test]
    fn a_forecast_never_removes_a_reader(loads in loads(), readers in 0..10_u32) {
        let mut cluster = Cluster::new(policy(), readers);
        cluster.history = TRAINED.clone();
        cluster.second = 14 * DAY;
        for (index, load) in loads.iter().enumerate() {
            let decision = cluster.step(*load);
            prop_assert!(decision.desired_readers >= decision.load_readers.unwrap_or(0).min(10));
            if decision.desired_readers < decision.previous_readers {
                prop_assert_eq!(decision.desired_readers + 1, decision.previous_readers);
                let limit = 0.7 * (100.0 * f64::from(decision.desired_readers));
                let ten_minutes = &loads[index - 40..=index];
                prop_assert!(ten_minutes.iter().all(|load| load.is_some_and(|load| load <= limit)));
            }
        }
    }

    #[test]
    fn the_bounds_hold_for_any_observation(
        (min_readers, extra, hard_budget) in (0..4_u32, 0..6_u32, any::<bool>()),
        steps in vec((-HOUR..DAY, option::of(any::<f64>()), option::of(0.0..90.0), 0..20_u32), 1..60),
    ) {
        let policy = Policy {
            min_readers,
            max_readers: min_readers + extra,
            latency_target_ms: Some(20.0),
            hourly_price: 1.0,
            monthly_budget: Some(1_000.0),
            hard_budget,
            ..policy()
        };
        let mut cluster = Cluster::new(policy, 0);
        for (pause, load, latency_ms, readers) in steps {
            cluster.second += pause;
            (cluster.latency_ms, cluster.readers) = (latency_ms, readers);
            let decision = cluster.step(load);
            prop_assert!((min_readers..=min_readers + extra).contains(&decision.desired_readers));
            prop_assert!(decision.cost.projected_this_month.is_finite());
        }
    }

    #[test]
    fn a_backtest_of_irregular_samples_gives_finite_results(
        steps in vec((0..2 * HOUR, prop_oneof![Just(0.0), 0.0..10.0, 0.0..1e9]), 2..300),
    ) {
        let mut second = 0;
        let sample = |(pause, value)| {
            second += pause;
            Sample { time: at(second), value }
        };
        let samples: Vec<Sample> = steps.into_iter().map(sample).collect();
        if let Ok(report) = backtest(&samples, &BacktestOptions::default()) {
            prop_assert_eq!(report.fixed.overloaded_minutes, 0.0);
            prop_assert!(report.forecast.is_none_or(|forecast| forecast.mae.is_finite()));
        }
    }
}

proptest! {
    #![proptest_config(config(3_000))]

    #[test]
    fn the_csv_reader_never_panics_and_returns_ordered_loads(
        bytes in vec(any::<u8>(), 0..80),
        fragments in vec(proptest::sample::select(&FRAGMENTS[..]), 0..14),
    ) {
        let text = fragments.concat();
        let after_a_row = format!("2027-03-20,1\n{text}");
        for input in [&bytes, text.as_bytes(), after_a_row.as_bytes()] {
            let samples = read_csv(input, &CsvOptions::default()).unwrap_or_default();
            prop_assert!(samples.is_sorted_by(|a, b| a.time < b.time));
            prop_assert!(samples.iter().all(|sample| sample.value >= 0.0 && sample.value.is_finite()));
        }
    }
}
