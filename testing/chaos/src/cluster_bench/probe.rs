//! The end-to-end latency that the cluster's synthetic probe measures through HAProxy.

use super::{ClusterBench, poll};
use anyhow::{Context, Result};
use serde_json::{Value, json};
use std::collections::BTreeMap;
use topology::Role;

/// The series of the probe's histogram, by the rest of their names.
pub(super) struct ProbeLatency(BTreeMap<String, f64>);

pub(super) fn read(bench: &ClusterBench<'_>) -> Result<ProbeLatency> {
    let topology = bench.local.topology();
    let host = topology
        .hosts_with(Role::Monitor)
        .next()
        .context("the cluster has no monitor")?;
    let text = poll("the probe responds", || {
        bench.get(host, topology.monitor().ports.probe, "/metrics")
    })?;
    let series = text.lines().filter_map(|line| {
        let (name, value) = line.strip_prefix("shanraq_probe_seconds_")?.rsplit_once(' ')?;
        Some((name.to_owned(), value.parse().ok()?))
    });
    Ok(ProbeLatency(series.collect()))
}

impl ProbeLatency {
    /// The mean, and the bounds of the buckets that hold the P50 and the P99.
    pub(super) fn since(&self, earlier: &Self) -> Value {
        let increase = |name: &str| self.0.get(name).unwrap_or(&0.0) - earlier.0.get(name).unwrap_or(&0.0);
        let mut figures = json!({});
        for operation in ["book", "read"] {
            let label = format!("operation=\"{operation}\"");
            let count = increase(&format!("count{{{label}}}"));
            let prefix = format!("bucket{{{label},le=\"");
            let bound_ms = |quantile: f64| {
                let buckets = self.0.keys().filter(|name| increase(name) >= quantile * count);
                let bounds =
                    buckets.filter_map(|name| name.strip_prefix(&prefix)?.strip_suffix("\"}")?.parse().ok());
                bounds.fold(f64::INFINITY, f64::min) * 1e3
            };
            figures[format!("{operation}_requests")] = json!(count);
            figures[format!("{operation}_mean_ms")] =
                json!(increase(&format!("sum{{{label}}}")) * 1e3 / count);
            figures[format!("{operation}_p50_ms_at_most")] = json!(bound_ms(0.5));
            figures[format!("{operation}_p99_ms_at_most")] = json!(bound_ms(0.99));
        }
        figures
    }
}
