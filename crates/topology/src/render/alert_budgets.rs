//! Burn-rate conditions: whether failed or slow requests use up the budget of 30 days too fast.
//!
//! The long window counts the bad requests that really happened against the traffic of a whole window, and against a minimum of
//! traffic. A cluster with little history or few requests therefore needs as many bad requests as an established one.

use super::recorded::EVERY_S;

/// Requests a second that a budget assumes at least. The probe makes one to four.
const TRAFFIC_MIN: u32 = 10;

/// A long window in hours that says the burn matters, a short one that says it is recent, and the multiple of the allowed rate.
type Burn = (u32, &'static str, f64);

/// The budget would last 2 or 5 days, and requests are still bad now: nobody is woken for a fault that has healed.
pub fn fast(bad: &str, allowed: f64) -> String {
    let burns = either(bad, allowed, [(1, "5m", 14.4), (6, "30m", 6.0)]);
    format!("({burns}) and {} > {:.6}", share(bad, "1m"), 6.0 * allowed)
}

/// The budget would last 10 or 30 days.
pub fn slow(bad: &str, allowed: f64) -> String {
    either(bad, allowed, [(24, "2h", 3.0), (72, "6h", 1.0)])
}

fn either(bad: &str, allowed: f64, burns: [Burn; 2]) -> String {
    let conditions = burns.map(|(hours, short, factor)| {
        let most = factor * allowed;
        let samples = hours * 3_600 / EVERY_S;
        let traffic = format!("clamp_min(avg_over_time(shanraq:requests:rate1m[{hours}h]), {TRAFFIC_MIN})");
        format!(
            "(sum_over_time(shanraq:{bad}:rate1m[{hours}h]) / ({samples} * {traffic}) > {most:.6} and {} > {most:.6})",
            share(bad, short)
        )
    });
    conditions.join(" or ")
}

fn share(bad: &str, window: &str) -> String {
    format!(
        "sum_over_time(shanraq:{bad}:rate1m[{window}]) / sum_over_time(shanraq:requests:rate1m[{window}])"
    )
}
