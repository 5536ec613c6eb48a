//! The figures on throughput, latency and refusals.

use crate::json::Json as _;
use crate::operations::decimal;
use crate::problem::Problem;
use crate::ui;
use crate::visitor::Visitor;
use maud::{Html, html};
use serde_json::Value;

/// A sparkline is too small to show more points.
const POINTS_MAX: usize = 120;

pub(super) fn figures(v: &Visitor, activity: Result<&Value, &Problem>) -> Html {
    let activity = match activity {
        Ok(activity) => activity,
        Err(problem) => return ui::card(&t!(v, "overview-activity"), ui::failed(v, problem)),
    };
    let steps = activity.list("steps");
    // The last step is still in progress, so its rate is too low.
    let complete = &steps[..steps.len().saturating_sub(1)];
    let minutes = (steps.len() as u128 * activity.number("step_seconds"))
        .div_ceil(60)
        .to_string();
    let sum = |field: &str| steps.iter().map(|step| step.number(field)).sum::<u128>();
    let (accepted, refused) = (sum("transfers"), sum("refusals"));
    let rate = complete
        .last()
        .map_or(0.0, |step| float(step, "transfers_per_second"));
    let rate = measurement(v, rate);
    let with_writes = steps.iter().rfind(|step| !step["write_p99_ms"].is_null());
    let (latency, latency_note) = match with_writes {
        Some(step) => (
            measurement(v, float(step, "write_p99_ms")),
            t!(v, "overview-latency-note"),
        ),
        None => (
            "–".to_owned(),
            t!(v, "overview-no-writes", minutes = minutes.as_str()),
        ),
    };
    let refused_percent = decimal(
        v,
        &(100.0 * refused as f64 / (accepted + refused).max(1) as f64).into(),
        1,
    );
    let total = |count: u128| {
        t!(
            v,
            "overview-in-minutes",
            count = v.count(count),
            minutes = minutes.as_str()
        )
    };
    let below =
        |field: &str, note: String| html! { (ui::sparkline(&peaks(complete, field))) p.muted { (note) } };
    html! {
        div.grid {
            (ui::stat(&t!(v, "overview-transfers"), &rate, &t!(v, "overview-per-second"), below("transfers", total(accepted))))
            (ui::stat(&t!(v, "overview-latency"), &latency, &t!(v, "overview-milliseconds"), below("write_p99_ms", latency_note)))
            (ui::stat(&t!(v, "overview-refused"), &refused_percent, "%", below("refusals", total(refused))))
        }
    }
}

/// Formats a value with fewer decimals the larger it is.
fn measurement(v: &Visitor, value: f64) -> String {
    let decimals = match value {
        100.0.. | ..=0.0 => 0,
        1.0.. => 1,
        _ => 2,
    };
    decimal(v, &value.into(), decimals)
}

fn float(step: &Value, field: &str) -> f64 {
    step[field].as_f64().unwrap_or(0.0)
}

/// Reduces the steps to the points of a line, keeping the peaks. Zeros pad it to two points.
fn peaks(steps: &[Value], field: &str) -> Vec<f64> {
    let groups = steps.chunks(steps.len().div_ceil(POINTS_MAX).max(1));
    let peak = |group: &[Value]| group.iter().map(|step| float(step, field)).fold(0.0, f64::max);
    let mut points: Vec<f64> = groups.map(peak).collect();
    while points.len() < 2 {
        points.insert(0, 0.0);
    }
    points
}
