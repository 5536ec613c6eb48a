//! A histogram of durations. Recording takes two relaxed atomic additions and no lock.

use crate::Family;
use std::sync::Mutex;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, SystemTime, UNIX_EPOCH};

/// A histogram of durations with fixed upper bounds.
#[derive(Debug)]
pub struct DurationHistogram<const BOUNDS: usize> {
    bounds_us: &'static [u64; BOUNDS],
    buckets: [AtomicU64; BOUNDS],
    /// The count of durations above the last bound.
    overflow: AtomicU64,
    sum_ns: AtomicU64,
    /// The latest exemplar of each bucket, with the overflow bucket last.
    exemplars: Mutex<Vec<Option<Exemplar>>>,
}

/// A recorded duration that links to its trace.
#[derive(Clone, Copy, Debug)]
struct Exemplar {
    trace_id: u128,
    duration_s: f64,
    /// Seconds since the Unix epoch.
    recorded_at_s: f64,
}

impl<const BOUNDS: usize> DurationHistogram<BOUNDS> {
    /// Creates an empty histogram. The bounds are in microseconds, in ascending order.
    #[must_use]
    pub fn new(bounds_us: &'static [u64; BOUNDS]) -> Self {
        Self {
            bounds_us,
            buckets: std::array::from_fn(|_| AtomicU64::new(0)),
            overflow: AtomicU64::new(0),
            sum_ns: AtomicU64::new(0),
            exemplars: Mutex::default(),
        }
    }

    /// Records one duration.
    pub fn record(&self, duration: Duration) {
        let ns = u64::try_from(duration.as_nanos()).unwrap_or(u64::MAX);
        let bucket = self.buckets.get(self.bucket_index(ns)).unwrap_or(&self.overflow);
        bucket.fetch_add(1, Ordering::Relaxed);
        self.sum_ns.fetch_add(ns, Ordering::Relaxed);
    }

    /// The count of each bucket, followed by the count of durations above the last bound.
    pub fn counts(&self) -> impl Iterator<Item = u64> {
        let buckets = self.buckets.iter().chain([&self.overflow]);
        buckets.map(|bucket| bucket.load(Ordering::Relaxed))
    }

    fn bucket_index(&self, ns: u64) -> usize {
        self.bounds_us.partition_point(|bound| *bound < ns / 1_000)
    }

    /// Links an already recorded duration to its trace. This takes a lock, so it is meant only for the few
    /// traced requests.
    pub fn set_exemplar(&self, duration: Duration, trace_id: u128) {
        let ns = u64::try_from(duration.as_nanos()).unwrap_or(u64::MAX);
        let Ok(mut exemplars) = self.exemplars.lock() else {
            return;
        };
        exemplars.resize(BOUNDS + 1, None);
        exemplars[self.bucket_index(ns)] = Some(Exemplar {
            trace_id,
            duration_s: ns as f64 / 1e9,
            recorded_at_s: SystemTime::now()
                .duration_since(UNIX_EPOCH)
                .unwrap_or_default()
                .as_secs_f64(),
        });
    }
}

impl Family<'_> {
    /// Adds a labelled histogram. `format_bound` formats a bound in seconds. Prometheus 2 identifies series
    /// by the text of their bounds, so a metric's formatting must never change.
    pub fn write_histogram<const BOUNDS: usize>(
        &mut self,
        labels: &[(&str, &str)],
        histogram: &DurationHistogram<BOUNDS>,
        format_bound: impl Fn(f64) -> String,
    ) {
        let mut count = 0;
        let bounds = histogram
            .bounds_us
            .iter()
            .map(|bound| format_bound(*bound as f64 / 1e6));
        let buckets = histogram.buckets.iter().chain([&histogram.overflow]);
        let exemplars = match self.is_openmetrics {
            true => histogram
                .exemplars
                .lock()
                .map(|exemplars| exemplars.clone())
                .unwrap_or_default(),
            false => Vec::new(),
        };
        for (index, (bound, bucket)) in bounds.chain(["+Inf".to_owned()]).zip(buckets).enumerate() {
            count += bucket.load(Ordering::Relaxed);
            let labels = [labels, &[("le", &bound)]].concat();
            match exemplars.get(index).copied().flatten() {
                Some(Exemplar {
                    trace_id: trace,
                    duration_s: seconds,
                    recorded_at_s: at_s,
                }) => {
                    let count_with_exemplar =
                        format!("{count} # {{trace_id=\"{trace:032x}\"}} {seconds} {at_s:.3}");
                    self.write_sample("_bucket", &labels, count_with_exemplar);
                }
                None => self.write_sample("_bucket", &labels, count),
            }
        }
        let sum_s = histogram.sum_ns.load(Ordering::Relaxed) as f64 / 1e9;
        self.write_sample("_sum", labels, sum_s);
        self.write_sample("_count", labels, count);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Exposition;

    #[test]
    fn buckets_are_cumulative() {
        let histogram = DurationHistogram::new(&[50, 1_000]);
        for us in [50, 51, 1_001, 2_000_000] {
            histogram.record(Duration::from_micros(us));
        }
        let mut exposition = Exposition::default();
        let mut family = exposition.histogram("a_seconds", "Help.");
        family.write_histogram(&[("by", "rest")], &histogram, |bound| bound.to_string());
        let text = exposition.into_text();
        let lines: Vec<&str> = text.lines().skip(2).collect();
        assert_eq!(
            lines,
            [
                "a_seconds_bucket{by=\"rest\",le=\"0.00005\"} 1",
                "a_seconds_bucket{by=\"rest\",le=\"0.001\"} 2",
                "a_seconds_bucket{by=\"rest\",le=\"+Inf\"} 4",
                "a_seconds_sum{by=\"rest\"} 2.001102",
                "a_seconds_count{by=\"rest\"} 4",
            ]
        );
    }
}
