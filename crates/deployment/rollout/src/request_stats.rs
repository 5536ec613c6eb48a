//! Measures the nodes' error rate and latency during a change, and decides whether they have degraded.

use crate::ClusterError;
use crate::health_check::{HealthChecker, REQUEST_TIMEOUT};
use crate::http::get;
use std::collections::BTreeMap;
use std::path::Path;
use std::time::Duration;
use topology::{HostName, Role, Topology};

/// The metric labels of responses that count as server errors.
const SERVER_ERROR_LABELS: [&str; 6] = [
    "code=\"500\"",
    "code=\"503\"",
    "code=\"504\"",
    "code=\"internal\"",
    "code=\"unavailable\"",
    "code=\"deadline_exceeded\"",
];
/// Below these counts, a difference may be noise.
const FAILURES_MIN: f64 = 10.0;
const REQUESTS_MIN: f64 = 100.0;
/// Requests have degraded if the error rate rises by this much, or the mean latency by this factor.
const ERROR_RATE_INCREASE_MAX: f64 = 0.01;
const SLOWDOWN_FACTOR_MAX: f64 = 3.0;
/// Latency increases below this are not noticeable.
const LATENCY_SLACK_S: f64 = 0.01;

/// Request totals over a period.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub struct RequestStats {
    total: f64,
    failed: f64,
    latency_sum_seconds: f64,
}

impl RequestStats {
    /// Measures the requests of all nodes over the given duration, starting now.
    pub fn measure(
        topology: &Topology,
        secrets_dir: &Path,
        duration: Duration,
    ) -> Result<Self, ClusterError> {
        let before = fetch_node_totals(topology, secrets_dir)?;
        std::thread::sleep(duration);
        let mut totals = Self::default();
        for (host, after) in fetch_node_totals(topology, secrets_dir)? {
            // The counters of a restarted node start from zero.
            let before = before.get(&host).filter(|it| it.total <= after.total);
            let before = before.copied().unwrap_or_default();
            totals.total += after.total - before.total;
            totals.failed += after.failed - before.failed;
            totals.latency_sum_seconds += after.latency_sum_seconds - before.latency_sum_seconds;
        }
        Ok(totals)
    }

    /// Parses a node's metrics, ignoring health checks.
    fn parse(metrics: &str) -> Self {
        let mut totals = Self::default();
        let lines = metrics
            .lines()
            .filter(|line| !line.contains("/readyz") && !line.contains("/healthz"));
        for line in lines {
            let Some((series, value)) = line.rsplit_once(' ') else {
                continue;
            };
            let value: f64 = value.parse().unwrap_or_default();
            if series.starts_with("shanraq_api_requests_total{") {
                totals.total += value;
                if SERVER_ERROR_LABELS.iter().any(|code| series.contains(code)) {
                    totals.failed += value;
                }
            } else if series.starts_with("shanraq_api_request_seconds_sum{") {
                totals.latency_sum_seconds += value;
            }
        }
        totals
    }

    /// Describes how these requests have degraded compared with `before`, if they have.
    pub fn degradation_from(&self, before: &Self) -> Option<String> {
        let error_rate = |it: &Self| it.failed / it.total.max(1.0);
        let mean_latency = |it: &Self| it.latency_sum_seconds / it.total.max(1.0);
        if self.failed >= FAILURES_MIN && error_rate(self) > error_rate(before) + ERROR_RATE_INCREASE_MAX {
            let (failed, total) = (self.failed, self.total);
            return Some(format!("{failed} of {total} requests failed"));
        }
        let is_slower = mean_latency(self) > mean_latency(before) * SLOWDOWN_FACTOR_MAX + LATENCY_SLACK_S;
        if self.total >= REQUESTS_MIN && before.total >= REQUESTS_MIN && is_slower {
            let (current_ms, previous_ms) = (mean_latency(self) * 1e3, mean_latency(before) * 1e3);
            return Some(format!(
                "requests took {current_ms:.1} ms instead of {previous_ms:.1} ms"
            ));
        }
        None
    }
}

/// Each node's totals since it started.
fn fetch_node_totals(
    topology: &Topology,
    secrets_dir: &Path,
) -> Result<BTreeMap<HostName, RequestStats>, ClusterError> {
    let (checker, tls) = HealthChecker::open(topology, secrets_dir)?;
    let mut counts = BTreeMap::new();
    for host in topology.hosts_with(Role::Node).filter(|_| topology.nodes) {
        let endpoint = checker.endpoint(host, topology.ports.node, &tls);
        let response = match get(&endpoint, "/metrics", REQUEST_TIMEOUT) {
            Err(_) if topology.is_autoscaled(host) => continue,
            response => response?,
        };
        if response.status != 200 {
            return Err(ClusterError::Endpoint {
                endpoint: endpoint.to_string(),
                problem: format!("the metrics request failed with HTTP {}", response.status),
            });
        }
        let totals = RequestStats::parse(&String::from_utf8_lossy(&response.body));
        counts.insert(host.name.clone(), totals);
    }
    Ok(counts)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn requests(total: f64, failed: f64, seconds: f64) -> RequestStats {
        RequestStats {
            total,
            failed,
            latency_sum_seconds: seconds,
        }
    }

    #[test]
    fn more_failures_or_higher_latency_count_as_degraded_but_noise_does_not() {
        let before = requests(10_000.0, 3.0, 20.0);
        assert_eq!(requests(9_000.0, 9.0, 40.0).degradation_from(&before), None);
        assert_eq!(
            requests(20.0, 9.0, 1.0).degradation_from(&before),
            None,
            "too few requests to judge"
        );
        let failed = requests(10_000.0, 200.0, 20.0).degradation_from(&before);
        assert_eq!(failed.as_deref(), Some("200 of 10000 requests failed"));
        let slow = requests(10_000.0, 0.0, 400.0).degradation_from(&before);
        assert_eq!(slow.as_deref(), Some("requests took 40.0 ms instead of 2.0 ms"));
        assert_eq!(requests(0.0, 0.0, 0.0).degradation_from(&before), None);
    }

    #[test]
    fn node_metrics_are_summed_without_health_checks() {
        let text = "# TYPE shanraq_api_requests_total counter\n\
            shanraq_api_requests_total{protocol=\"rest\",operation=\"GET /readyz\",code=\"503\"} 900\n\
            shanraq_api_requests_total{protocol=\"rest\",operation=\"POST /v1/transfers\",code=\"200\"} 7\n\
            shanraq_api_requests_total{protocol=\"grpc\",operation=\"Submit\",code=\"unavailable\"} 2\n\
            shanraq_api_request_seconds_sum{protocol=\"rest\",operation=\"POST /v1/transfers\"} 0.5\n";
        assert_eq!(RequestStats::parse(text), requests(9.0, 2.0, 0.5));
    }
}
