//! Anomaly metrics for a probe's `/metrics`: compares the cluster's last hour with its baseline for that
//! hour. This module selects the metrics, queries Prometheus and renders the results. The comparison itself
//! is in the `anomaly` module.

use crate::anomaly::{Assessment, HISTORY_HOURS, evaluate};
use crate::prometheus::PrometheusClient;
use anyhow::{Context, Result};
use jiff::Timestamp;
use metrics::Exposition;
use runtime::tasks::{BackgroundTask, NextRun, Shutdown, TaskRunner};
use std::sync::{Arc, Mutex};
use std::time::Duration;

const REFRESH_INTERVAL: Duration = Duration::from_secs(300);

/// An hourly measure of cluster activity.
struct HourlyMetric {
    name: &'static str,
    /// PromQL that returns the last hour's value as a single series.
    query: &'static str,
    /// Deviations up to this size are ignored.
    tolerance: f64,
}

const METRICS: [HourlyMetric; 6] = [
    HourlyMetric {
        name: "bookings",
        query: "sum(shanraq:hour:requests{operations=\"book\"})",
        tolerance: 100.0,
    },
    HourlyMetric {
        name: "reads",
        query: "sum(shanraq:hour:requests{operations=\"read\"})",
        tolerance: 100.0,
    },
    HourlyMetric {
        name: "refused transfers",
        query: "sum(shanraq:hour:transfers{result!~\"created|exists\"})",
        tolerance: 20.0,
    },
    HourlyMetric {
        name: "failed requests",
        query: "sum(shanraq:hour:requests_failed)",
        tolerance: 20.0,
    },
    HourlyMetric {
        name: "seconds for a booking",
        query: "shanraq:hour:booking_seconds",
        tolerance: 0.002,
    },
    HourlyMetric {
        name: "errors and warnings",
        query: "shanraq:hour:log_lines",
        tolerance: 20.0,
    },
];

/// The minimum fraction of the last hour that Prometheus must have sampled, because the hourly sums omit
/// gaps.
const MIN_COVERAGE: f64 = 0.8;

/// The latest results. Empty if Prometheus is unavailable or has too little history.
#[derive(Debug, Default)]
pub struct Baselines {
    assessments: Mutex<Vec<(&'static str, Assessment)>>,
}

struct Refresh {
    baselines: Arc<Baselines>,
    prometheus: PrometheusClient,
    was_ok: bool,
}

impl BackgroundTask for Refresh {
    const NAME: &'static str = "baselines";

    fn run_once(&mut self, _: &Shutdown) -> NextRun {
        let result = evaluate_metrics(&self.prometheus, Timestamp::now());
        match &result {
            Err(error) if self.was_ok => {
                tracing::warn!(
                    error = format!("{error:#}"),
                    code = "PRB-0003",
                    "cannot compute baselines"
                );
            }
            Ok(_) if !self.was_ok => tracing::info!("baselines are available again"),
            _ => {}
        }
        self.was_ok = result.is_ok();
        *self.baselines.assessments.lock().expect("mutex is not poisoned") = result.unwrap_or_default();
        NextRun::polling(REFRESH_INTERVAL, !self.was_ok)
    }
}

impl Baselines {
    /// Refreshes the results periodically.
    pub fn spawn_refresh(
        self: &Arc<Self>,
        prometheus: PrometheusClient,
        tasks: &mut TaskRunner,
    ) -> Result<()> {
        tasks
            .spawn(Refresh {
                baselines: self.clone(),
                prometheus,
                was_ok: true,
            })
            .context("cannot start a thread")
    }

    pub fn render(&self) -> String {
        let assessments = self.assessments.lock().expect("mutex is not poisoned");
        let mut exposition = Exposition::default();
        let mut values = exposition.gauge("shanraq_baseline_value", "Observed value over the last hour.");
        assessments
            .iter()
            .for_each(|(metric, assessment)| values.labelled(&[("figure", metric)], assessment.value));
        let mut low = exposition.gauge(
            "shanraq_baseline_low",
            "Lower bound of the baseline for this hour.",
        );
        assessments
            .iter()
            .for_each(|(metric, assessment)| low.labelled(&[("figure", metric)], assessment.low));
        let mut high = exposition.gauge(
            "shanraq_baseline_high",
            "Upper bound of the baseline for this hour.",
        );
        assessments
            .iter()
            .for_each(|(metric, assessment)| high.labelled(&[("figure", metric)], assessment.high));
        let mut unusual = exposition.gauge(
            "shanraq_baseline_unusual",
            "1 if the value is outside the baseline.",
        );
        assessments.iter().for_each(|(metric, assessment)| {
            unusual.labelled(&[("figure", metric)], u8::from(assessment.is_anomalous()))
        });
        exposition.into_text()
    }
}

fn evaluate_metrics(
    prometheus: &PrometheusClient,
    now: Timestamp,
) -> Result<Vec<(&'static str, Assessment)>> {
    let coverage_query = format!(
        "max(count_over_time(shanraq:requests:rate1m[1h])) * {} / 3600 >= {MIN_COVERAGE}",
        topology::RATE_EVERY_S
    );
    if prometheus.query_instant(&coverage_query, now)?.is_empty() {
        return Ok(Vec::new());
    }
    let mut assessments = Vec::new();
    for metric in &METRICS {
        let hours = prometheus.hours(metric.query, HISTORY_HOURS, now)?;
        assessments.extend(evaluate(&hours, metric.tolerance).map(|assessment| (metric.name, assessment)));
    }
    Ok(assessments)
}
