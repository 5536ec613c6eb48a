//! Recording rules that forecast, from hourly aggregates, when a resource runs out and how many transfers per
//! second the cluster could sustain.
//!
//! Growth is a linear fit over whole weeks, which cancels daily and weekly cycles. The cost of a transfer is
//! the slope of utilization against throughput, so idle load is not attributed to transfers.

use super::rule_file::record;
use crate::Topology;
use serde_json::Value;

/// A node's memory use per account and per history row, from `docs/reference/benchmarks.md`.
const ACCOUNT_BYTES: f64 = 315.0;
const ROW_BYTES: f64 = 2.4;
/// The minimum number of hourly samples: three days for resources that only grow, three weeks for CPU.
const MIN_HOURS: u32 = 72;
const MIN_HOURS_FOR_CPU: u32 = 500;
/// Forecasts are capped at ten years.
const DAYS_MAX: u32 = 3_650;
/// The utilization of a single-threaded component above which requests queue noticeably.
const WRITER_SATURATION: f64 = 0.8;

pub fn rules(topology: &Topology) -> Vec<Value> {
    let mut rules = Vec::new();
    // Days left are the remainder divided by its daily decrease. A resource that is not decreasing gets the
    // cap.
    let mut record_days_left = |resource, days: &str, enough_history: &str| {
        let days = format!("clamp_max({days}, {DAYS_MAX}) and {enough_history}");
        rules.push(record(
            "shanraq:capacity:days_left",
            Some(("resource", resource)),
            &days,
        ));
    };
    let disk = "shanraq:hour:disk_free_bytes";
    record_days_left(
        "disk",
        &format!("{disk} / clamp_min(-deriv({disk}[14d:1h]) * 86400, 1)"),
        &format!("count_over_time({disk}[14d:1h]) >= {MIN_HOURS}"),
    );
    let busy = "shanraq:day:processor_busy";
    record_days_left(
        "processors",
        &format!("(1 - max_over_time({busy}[7d:1h])) / clamp_min(deriv({busy}[28d:1h]) * 86400, 1e-6)"),
        &format!("count_over_time({busy}[28d:1h]) >= {MIN_HOURS_FOR_CPU}"),
    );
    if !topology.nodes {
        return rules;
    }
    let (accounts, rows) = ("shanraq:hour:accounts", "shanraq:hour:history_rows");
    let growth = format!("{ACCOUNT_BYTES} * deriv({accounts}[14d:1h]) + {ROW_BYTES} * deriv({rows}[14d:1h])");
    record_days_left(
        "memory",
        &format!(
            "min by (host) (shanraq:hour:memory_free_bytes and on (host) shanraq_history_rows) / scalar(clamp_min(({growth}) * 86400, 1))"
        ),
        &format!("on () count_over_time({rows}[14d:1h]) >= {MIN_HOURS}"),
    );
    let (busy, throughput) = ("shanraq:hour:busy", "shanraq:hour:transfers_per_second");
    let broadcast = "on () group_left ()";
    let covariance_expr = format!(
        "avg_over_time(({busy} * {broadcast} {throughput})[14d:1h]) - avg_over_time({busy}[14d:1h]) * {broadcast} avg_over_time({throughput}[14d:1h])"
    );
    rules.push(record("shanraq:capacity:covariance", None, &covariance_expr));
    // Record the cost only where throughput explains at least half of the utilization's variance. R² is the
    // squared covariance divided by both variances.
    let (covariance, cost) = (
        "shanraq:capacity:covariance",
        "shanraq:capacity:busy_per_transfer",
    );
    let cost_expr = format!(
        "({covariance} > 0) / {broadcast} stdvar_over_time({throughput}[14d:1h]) and {covariance} ^ 2 > 0.5 * stdvar_over_time({busy}[14d:1h]) * {broadcast} stdvar_over_time({throughput}[14d:1h]) and count_over_time({busy}[14d:1h]) >= {MIN_HOURS}"
    );
    rules.push(record(cost, None, &cost_expr));
    let max_throughput = format!(
        "(1 - avg_over_time({busy}[14d:1h])) / {cost} + {broadcast} avg_over_time({throughput}[14d:1h])"
    );
    rules.push(record(
        "shanraq:capacity:transfers_per_second",
        None,
        &max_throughput,
    ));
    rules.push(record(
        "shanraq:capacity:writer_days_left",
        None,
        &writer_days_left(),
    ));
    rules
}

/// The days until the busiest hour saturates one of the writer's components, or 0 if it did in the last week.
fn writer_days_left() -> String {
    let busy = "shanraq:day:busy{part!=\"processors\"}";
    let remainder = format!("({WRITER_SATURATION} - max_over_time({busy}[7d:1h]))");
    format!(
        "min(0 * ({remainder} <= 0) or clamp_max({remainder} / clamp_min(deriv({busy}[28d:1h]) * 86400, 1e-6), {DAYS_MAX}) \
         and count_over_time({busy}[28d:1h]) >= {MIN_HOURS_FOR_CPU})"
    )
}
