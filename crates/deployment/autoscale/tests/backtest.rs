use crate::support::{DAY, HOUR, noise, office_hours, series};
use autoscale::{BacktestOptions, Report, Sample, backtest};

fn run(samples: &[Sample]) -> Report {
    let report = backtest(samples, &BacktestOptions::default()).unwrap();
    println!("{report}");
    report
}

#[test]
fn a_seasonal_load_is_overloaded_less_than_with_headroom_of_equal_cost() {
    let mut random = noise(3);
    let report = run(&series(35, 900, |second| {
        office_hours(second) * (0.95 + 0.1 * random())
    }));
    let (planner, baseline) = (report.planner, report.load_only_with_headroom);
    assert!(planner.overloaded_minutes * 2.0 <= baseline.overloaded_minutes);
    assert!(planner.reader_hours <= baseline.reader_hours);
    assert!(planner.reader_hours < report.fixed.reader_hours);
    let forecast = report.forecast.unwrap();
    assert!(forecast.mae < forecast.last_value_mae);
    // Last week's value is nearly the best possible prediction of this series.
    assert!(forecast.mae < 1.05 * forecast.weekly_naive_mae.unwrap());
    assert!((0.85..0.97).contains(&forecast.upper_bound_coverage));
}

#[test]
fn the_forecast_of_a_growing_load_beats_every_baseline() {
    let mut random = noise(6);
    let growth = |second| 1.0 + second as f64 / (30 * DAY) as f64;
    let report = run(&series(35, 900, |second| {
        office_hours(second) * growth(second) * (0.95 + 0.1 * random())
    }));
    let forecast = report.forecast.unwrap();
    for baseline in [
        Some(forecast.last_value_mae),
        forecast.daily_naive_mae,
        forecast.weekly_naive_mae,
    ] {
        assert!(forecast.mae < baseline.unwrap());
    }
}

#[test]
fn noise_causes_no_more_actions_than_load_only_sizing_and_cannot_be_foreseen() {
    let mut random = noise(4);
    let report = run(&series(14, 300, |_| 100.0 * random()));
    assert!(report.planner.actions <= report.load_only.actions);
    // No prediction of uniform noise can do better than 25 without seeing the future.
    assert!((24.0..27.0).contains(&report.forecast.unwrap().mae));
}

#[test]
fn a_step_is_overloaded_for_exactly_the_startup_time() {
    let samples = series(1, 300, |second| if second < 12 * HOUR { 50.0 } else { 1_000.0 });
    let options = BacktestOptions {
        startup_seconds: Some(420),
        ..BacktestOptions::default()
    };
    let report = backtest(&samples, &options).unwrap();
    let planner = report.planner;
    assert_eq!(
        (planner.overloaded_minutes, planner.actions, planner.reader_hours),
        (7.0, 1, 252.0)
    );
    assert_eq!(
        (report.fixed.overloaded_minutes, report.fixed.reader_hours),
        (0.0, 480.0)
    );
}

#[test]
fn gaps_and_the_warm_up_are_not_scored() {
    let gap = 8 * DAY..9 * DAY;
    let report = run(&series(10, HOUR, |second| {
        if gap.contains(&second) { f64::NAN } else { 10.0 }
    }));
    assert_eq!(
        (report.scored_minutes, report.missing_minutes),
        (2_880.0, 1_440.0)
    );
}

#[test]
fn the_unit_and_the_order_of_samples_do_not_matter() {
    let samples = series(15, HOUR, office_hours);
    let scaled = samples.iter().rev().map(|sample| Sample {
        value: sample.value / 1_048_576.0,
        ..*sample
    });
    assert_eq!(run(&scaled.collect::<Vec<_>>()).planner, run(&samples).planner);
}

#[test]
fn an_unusable_series_is_refused() {
    let long_warm_up = BacktestOptions {
        warm_up_seconds: Some(200_000),
        ..BacktestOptions::default()
    };
    let cases = [
        (Vec::new(), BacktestOptions::default()),
        (series(1, HOUR, |_| 0.0), BacktestOptions::default()),
        (series(70, 7 * DAY, |_| 1.0), BacktestOptions::default()),
        (series(4_000, DAY, |_| 1.0), BacktestOptions::default()),
        (series(2, HOUR, |_| 1.0), long_warm_up),
    ];
    for (samples, options) in cases {
        assert_eq!(backtest(&samples, &options).unwrap_err().code(), "ASC-0004");
    }
}
