use crate::support::{DAY, HOUR, noise, office_hours, series};
use autoscale::{Recommendation, Saturation, SaturationOptions, estimate_saturation};
use jiff::civil::date;

fn estimate(days: i64, value: impl FnMut(i64) -> f64) -> Option<Saturation> {
    estimate_saturation(&series(days, HOUR, value), &SaturationOptions::default())
}

#[test]
fn steady_growth_gives_a_date_despite_weekends_and_a_spike() {
    for (growth, expected_date, recommendation) in [
        (0.002, date(2027, 6, 9), Recommendation::LargerHost),
        (0.005, date(2027, 4, 10), Recommendation::Shard),
    ] {
        let saturation = estimate(28, |second| match second / DAY {
            24 => 1.0,
            day => (0.6 + growth * day as f64) * office_hours(second) / 1_000.0,
        });
        let saturation = saturation.unwrap();
        assert_eq!(
            (saturation.date, saturation.recommendation),
            (expected_date, recommendation)
        );
    }
}

#[test]
fn a_flat_falling_slow_or_short_series_gives_no_date() {
    let mut random = noise(5);
    assert_eq!(estimate(60, |_| 0.7 * random()), None);
    assert_eq!(estimate(60, |second| 0.7 - 0.001 * (second / DAY) as f64), None);
    assert_eq!(estimate(60, |second| 0.1 + 0.001 * (second / DAY) as f64), None);
    assert_eq!(estimate(5, |second| 0.1 * (second / DAY) as f64), None);
    assert_eq!(estimate(0, |_| 1.0), None);
}

#[test]
fn a_writer_that_is_saturated_already_needs_no_trend() {
    assert_eq!(estimate(3, |_| 0.9).unwrap().days_left, 0);
}
