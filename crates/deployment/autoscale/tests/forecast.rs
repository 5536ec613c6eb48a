use crate::support::{DAY, HOUR, at, noise, office_hours, policy, series};
use autoscale::{ForecastStatus, Forecaster, Policy, Sample};
use jiff::tz::TimeZone;

fn trained(policy: &Policy, samples: Vec<Sample>) -> Forecaster {
    let mut forecaster = Forecaster::new(policy);
    samples.into_iter().for_each(|sample| forecaster.observe(sample));
    forecaster
}

#[test]
fn the_forecast_is_used_only_with_a_week_of_fresh_data_that_it_predicts_well() {
    let status =
        |days, value: fn(i64) -> f64, now| trained(&policy(), series(days, 300, value)).status(at(now));
    assert_eq!(status(6, office_hours, 6 * DAY), ForecastStatus::WarmingUp);
    assert_eq!(status(12, office_hours, 12 * DAY), ForecastStatus::Active);
    assert_eq!(
        status(12, office_hours, 12 * DAY + 2 * HOUR),
        ForecastStatus::Stale
    );
    assert_eq!(status(12, |_| 0.0, 12 * DAY), ForecastStatus::Inaccurate);

    let (mut random, mut level) = (noise(1), 1_000.0);
    let random_walk = series(21, 300, |_| {
        level += random() - 0.5;
        level
    });
    assert_eq!(
        trained(&policy(), random_walk).status(at(21 * DAY)),
        ForecastStatus::Inaccurate
    );
}

#[test]
fn the_curve_shows_the_next_day_despite_noise_and_gaps() {
    let mut random = noise(2);
    let mut samples = series(28, 300, |second| office_hours(second) * (0.95 + 0.1 * random()));
    samples.retain(|_| random() > 0.02);
    let curve = trained(&policy(), samples).curve();
    assert_eq!(curve.len(), 288);
    for point in curve {
        let usual = office_hours(at(0).duration_until(point.time).as_secs());
        assert!(
            point.lower <= point.expected && point.expected <= point.upper,
            "{point:?}"
        );
        assert!((point.expected - usual).abs() < 100.0, "{point:?}");
    }
}

#[test]
fn seasons_follow_local_time_across_a_clock_change() {
    // The clocks go forward on day 27, so on day 28 the office opens at 07:00 UTC instead of 08:00.
    let time_zone = TimeZone::posix("CET-1CEST,M3.5.0,M10.5.0/3").unwrap();
    let samples = series(28, 300, |second| {
        office_hours(second + i64::from(time_zone.to_offset(at(second)).seconds()))
    });
    let forecaster = trained(
        &Policy {
            time_zone,
            ..policy()
        },
        samples,
    );
    let expected = |second| forecaster.predict(at(28 * DAY + second)).unwrap().expected;
    assert!(expected(7 * HOUR - 300) < 300.0);
    assert!(expected(7 * HOUR) > 900.0);
}
