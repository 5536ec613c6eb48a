//! Burn-rate conditions: whether failed or slow requests consume the 30-day error budget too fast.
//!
//! The long window divides the bad requests that actually occurred by the traffic of a full window, with a
//! floor on that traffic. A cluster with little history or few requests therefore needs as many bad requests
//! to alert as an established one.

use super::recording_rules::INTERVAL_S;

/// The minimum traffic that a budget assumes, in requests per second. The probe sends one to four.
const TRAFFIC_MIN: u32 = 10;

/// A long window in hours (the burn is significant), a short window (it is recent), and the burn-rate factor.
type BurnRateWindows = (u32, &'static str, f64);

/// The fast-burn condition: the budget would last only 2 or 5 days. Requests must still be bad now, so a
/// fault that has ended pages nobody.
pub fn fast_burn(bad_metric: &str, budget: f64) -> String {
    let burns = any_burn_rate(bad_metric, budget, [(1, "5m", 14.4), (6, "30m", 6.0)]);
    format!(
        "({burns}) and {} > {:.6}",
        bad_ratio(bad_metric, "1m"),
        6.0 * budget
    )
}

/// The slow-burn condition: the budget would last only 10 or 30 days.
pub fn slow_burn(bad_metric: &str, budget: f64) -> String {
    any_burn_rate(bad_metric, budget, [(24, "2h", 3.0), (72, "6h", 1.0)])
}

fn any_burn_rate(bad_metric: &str, budget: f64, burns: [BurnRateWindows; 2]) -> String {
    let conditions = burns.map(|(hours, short_window, factor)| {
        let threshold = factor * budget;
        let samples = hours * 3_600 / INTERVAL_S;
        let traffic = format!("clamp_min(avg_over_time(shanraq:requests:rate1m[{hours}h]), {TRAFFIC_MIN})");
        format!(
            "(sum_over_time(shanraq:{bad_metric}:rate1m[{hours}h]) / ({samples} * {traffic}) > {threshold:.6} and {} > {threshold:.6})",
            bad_ratio(bad_metric, short_window)
        )
    });
    conditions.join(" or ")
}

fn bad_ratio(bad_metric: &str, window: &str) -> String {
    format!(
        "sum_over_time(shanraq:{bad_metric}:rate1m[{window}]) / sum_over_time(shanraq:requests:rate1m[{window}])"
    )
}
