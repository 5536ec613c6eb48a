//! Records client-side latencies and reports their percentiles.

use hdrhistogram::Histogram;
use serde::Serialize;
use std::time::Duration;

/// Request latencies from 1 us to 10 minutes, with three significant digits.
pub struct Latencies(Histogram<u64>);

/// Latency percentiles in microseconds.
#[derive(Clone, Copy, Debug, Default, Serialize)]
pub struct Percentiles {
    /// The median.
    pub p50_us: f64,
    /// The 95th percentile.
    pub p95_us: f64,
    /// The 99th percentile.
    pub p99_us: f64,
    /// The 99.9th percentile.
    pub p999_us: f64,
    /// The maximum.
    pub max_us: f64,
}

impl Default for Latencies {
    fn default() -> Self {
        Self(Histogram::new_with_bounds(100, 600_000_000_000, 3).expect("the bounds are in order"))
    }
}

impl Latencies {
    /// Records one latency. In an open loop, it is measured from when the request was due, not when it was
    /// sent.
    pub fn record(&mut self, latency: Duration) {
        self.0
            .saturating_record(u64::try_from(latency.as_nanos()).unwrap_or(u64::MAX));
    }

    /// Merges another histogram into this one.
    pub fn merge(&mut self, other: &Self) {
        self.0.add(&other.0).expect("both have the same bounds");
    }

    /// Returns the number of samples.
    pub fn count(&self) -> u64 {
        self.0.len()
    }

    /// Returns the percentiles for the report.
    pub fn percentiles(&self) -> Percentiles {
        let quantile_us = |quantile| self.0.value_at_quantile(quantile) as f64 / 1_000.0;
        let max_us = self.0.max() as f64 / 1_000.0;
        Percentiles {
            p50_us: quantile_us(0.5),
            p95_us: quantile_us(0.95),
            p99_us: quantile_us(0.99),
            p999_us: quantile_us(0.999),
            max_us,
        }
    }
}
