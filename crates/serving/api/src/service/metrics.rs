//! Request counts and latencies of the API. Labels must never contain an id, a user or a tenant.

use crate::operations::{Operation, OperationTable};
use crate::service::trace::TraceId;
use ::metrics::{DurationHistogram, Exposition, Family};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

/// The protocol of a request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Protocol {
    Rest,
    Grpc,
}

/// Upper bounds of the latency buckets, in microseconds.
pub(crate) const LATENCY_BOUNDS_US: [u64; 14] = [
    100, 250, 500, 1_000, 2_500, 5_000, 10_000, 25_000, 50_000, 100_000, 250_000, 500_000, 1_000_000,
    5_000_000,
];

/// The number of requests in each latency bucket, and then of those above the last bound.
pub(crate) type LatencyCounts = [u64; LATENCY_BOUNDS_US.len() + 1];

/// HTTP statuses that get their own label value. All others count as `other`.
const HTTP_STATUSES: [&str; 17] = [
    "200", "400", "404", "405", "413", "415", "422", "429", "500", "503", "504", "401", "403", "201", "202",
    "409", "other",
];

/// gRPC codes by number.
const GRPC_CODES: [&str; 17] = [
    "ok",
    "cancelled",
    "unknown",
    "invalid_argument",
    "deadline_exceeded",
    "not_found",
    "already_exists",
    "permission_denied",
    "resource_exhausted",
    "failed_precondition",
    "aborted",
    "out_of_range",
    "unimplemented",
    "internal",
    "unavailable",
    "data_loss",
    "unauthenticated",
];

/// For ledger operations, these series are exported from the start: `rate()` misses the first failures of a
/// counter that only appears with them.
const FAILURE_CODES: [&str; 8] = [
    "429",
    "500",
    "503",
    "504",
    "resource_exhausted",
    "internal",
    "unavailable",
    "deadline_exceeded",
];

struct Series<const CODES: usize> {
    by_code: [AtomicU64; CODES],
    latency: DurationHistogram<{ LATENCY_BOUNDS_US.len() }>,
}

impl<const CODES: usize> Series<CODES> {
    fn new() -> Self {
        Self {
            by_code: std::array::from_fn(|_| AtomicU64::new(0)),
            latency: DurationHistogram::new(&LATENCY_BOUNDS_US),
        }
    }

    fn observe(&self, code: usize, elapsed: Duration) {
        self.by_code[code].fetch_add(1, Ordering::Relaxed);
        self.latency.record(elapsed);
    }

    fn write_codes(
        &self,
        requests: &mut Family<'_>,
        protocol: &str,
        (operation, is_ledger_operation): (&str, bool),
        code_names: &[&str; CODES],
    ) {
        for (code, count) in code_names.iter().zip(&self.by_code) {
            let count = count.load(Ordering::Relaxed);
            if count > 0 || is_ledger_operation && FAILURE_CODES.contains(code) {
                let labels = [("protocol", protocol), ("operation", operation), ("code", code)];
                requests.labelled(&labels, count);
            }
        }
    }

    fn write_durations(&self, histogram: &mut Family<'_>, protocol: &str, operation: &str) {
        if self.by_code.iter().any(|count| count.load(Ordering::Relaxed) > 0) {
            let labels = [("protocol", protocol), ("operation", operation)];
            histogram.write_histogram(&labels, &self.latency, |bound| format!("{bound:.6}"));
        }
    }
}

pub struct Metrics {
    operations: &'static OperationTable,
    /// Indexed by operation. The last entry counts requests that match no operation.
    rest: Vec<Series<{ HTTP_STATUSES.len() }>>,
    /// Indexed by operation. `submit` counts the individual requests in its streams.
    grpc: Vec<Series<{ GRPC_CODES.len() }>>,
    /// From the arrival of a write until it was durable.
    pub time_to_durable: DurationHistogram<{ LATENCY_BOUNDS_US.len() }>,
    /// Currently open connections.
    pub connections: Arc<AtomicU64>,
    /// Requests that exceeded the slow request threshold, by operation.
    slow_requests: Vec<AtomicU64>,
}

impl Metrics {
    pub(crate) fn new(operations: &'static OperationTable) -> Self {
        let count = operations.iter().len();
        Self {
            operations,
            rest: (0..=count).map(|_| Series::new()).collect(),
            grpc: (0..count).map(|_| Series::new()).collect(),
            time_to_durable: DurationHistogram::new(&LATENCY_BOUNDS_US),
            connections: Arc::default(),
            slow_requests: (0..count).map(|_| AtomicU64::new(0)).collect(),
        }
    }

    /// Counts one REST request.
    pub(crate) fn record_rest(&self, operation: Option<&Operation>, status: u16, elapsed: Duration) {
        let index = operation.map_or(self.rest.len() - 1, |it| it.index);
        let mut digits = [0; 3];
        for (digit, power) in digits.iter_mut().zip([100, 10, 1]) {
            *digit = b'0' + u8::try_from(status / power % 10).unwrap_or(0);
        }
        let code = HTTP_STATUSES
            .iter()
            .position(|s| s.as_bytes() == digits)
            .unwrap_or(HTTP_STATUSES.len() - 1);
        self.rest[index].observe(code, elapsed);
    }

    /// Counts one gRPC request.
    pub(crate) fn record_grpc(&self, operation: &Operation, code: tonic::Code, elapsed: Duration) {
        self.grpc[operation.index].observe(code as usize, elapsed);
    }

    /// Counts one slow request.
    pub(crate) fn record_slow(&self, operation: &Operation) {
        self.slow_requests[operation.index].fetch_add(1, Ordering::Relaxed);
    }

    /// Attaches a request's trace id to the latency histogram as an exemplar.
    pub(crate) fn set_exemplar(
        &self,
        operation: &Operation,
        protocol: Protocol,
        elapsed: Duration,
        trace: TraceId,
    ) {
        let durations = match protocol {
            Protocol::Rest => &self.rest[operation.index].latency,
            Protocol::Grpc => &self.grpc[operation.index].latency,
        };
        durations.set_exemplar(elapsed, trace.0);
    }

    /// The latencies of all requests that write to the ledger.
    pub(crate) fn write_latencies(&self) -> LatencyCounts {
        let mut totals = LatencyCounts::default();
        for (operation, (rest, grpc)) in self.operations.iter().zip(self.rest.iter().zip(&self.grpc)) {
            if operation.changes_state && operation.is_ledger_operation() {
                let counts = rest.latency.counts().zip(grpc.latency.counts());
                for (total, (rest, grpc)) in totals.iter_mut().zip(counts) {
                    *total += rest + grpc;
                }
            }
        }
        totals
    }

    /// Each REST series with its label (`method path` or `other`) and whether it belongs to a ledger
    /// operation.
    fn rest_series(&self) -> impl Iterator<Item = (String, bool, &Series<{ HTTP_STATUSES.len() }>)> {
        let label = |operation: &Operation| {
            let rest = operation.rest.as_ref()?;
            let label = format!("{} {}", rest.method, rest.path);
            Some((label, operation.is_ledger_operation()))
        };
        let labels = self
            .operations
            .iter()
            .map(label)
            .chain([Some(("other".to_owned(), false))]);
        labels.zip(&self.rest).filter_map(|(label, series)| {
            let (name, is_ledger_operation) = label?;
            Some((name, is_ledger_operation, series))
        })
    }

    fn grpc_series(&self) -> impl Iterator<Item = (&'static str, bool, &Series<{ GRPC_CODES.len() }>)> {
        let rows = self.operations.iter().zip(&self.grpc);
        rows.filter_map(|(row, series)| Some((row.grpc_method?, row.is_ledger_operation(), series)))
    }

    /// Writes the metrics. Series that are still zero are omitted, except for failures of ledger operations.
    pub fn write(&self, exposition: &mut Exposition) {
        let mut requests = exposition.counter(
            "shanraq_api_requests_total",
            "Requests by protocol, operation and status.",
        );
        for (name, is_ledger_operation, series) in self.rest_series() {
            series.write_codes(
                &mut requests,
                "rest",
                (&name, is_ledger_operation),
                &HTTP_STATUSES,
            );
        }
        for (name, is_ledger_operation, series) in self.grpc_series() {
            series.write_codes(&mut requests, "grpc", (name, is_ledger_operation), &GRPC_CODES);
        }
        let mut histogram = exposition.histogram(
            "shanraq_api_request_seconds",
            "Time from request to response, including the journal write.",
        );
        for (name, _, series) in self.rest_series() {
            series.write_durations(&mut histogram, "rest", &name);
        }
        for (name, _, series) in self.grpc_series() {
            series.write_durations(&mut histogram, "grpc", name);
        }
        let mut slow_counter = exposition.counter(
            "shanraq_slow_requests_total",
            "Requests that exceeded the configured slow request threshold, by operation.",
        );
        for (operation, count) in self.operations.iter().zip(&self.slow_requests) {
            let count = count.load(Ordering::Relaxed);
            if count > 0 {
                slow_counter.labelled(&[("operation", operation.action.name)], count);
            }
        }
        exposition
            .histogram(
                "shanraq_write_durable_seconds",
                "Time from the arrival of a client's write at this node until it was durable.",
            )
            .write_histogram(&[], &self.time_to_durable, |bound| format!("{bound:.6}"));
        exposition
            .gauge("shanraq_api_connections", "Currently open connections.")
            .value(self.connections.load(Ordering::Relaxed));
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::operations::{RequiredNode, RestBinding};
    use gateway::action;

    #[test]
    fn counts_and_cumulative_buckets_are_written_by_operation() {
        let row = |action| Operation::from_action(RequiredNode::Writer, action, "");
        let rows = [
            row(action::CREATE_TRANSFERS).rest(RestBinding::new("POST", "/v1/transfers")),
            row(action::SUBMIT).grpc("Submit"),
        ];
        let operations: &OperationTable = Box::leak(Box::new(OperationTable::new(rows)));
        let metrics = Metrics::new(operations);
        let operation_named = |name| operations.iter().find(|row| row.action.name == name).unwrap();
        let transfers = Some(operation_named("createTransfers"));
        metrics.record_rest(transfers, 200, Duration::from_micros(90));
        metrics.record_rest(transfers, 200, Duration::from_micros(300));
        metrics.record_rest(transfers, 418, Duration::from_secs(9));
        metrics.record_rest(None, 404, Duration::ZERO);
        metrics.record_grpc(
            operation_named("submit"),
            tonic::Code::Ok,
            Duration::from_millis(1),
        );
        let mut text = Exposition::default();
        metrics.write(&mut text);
        let text = text.into_text();
        let assert_has_line =
            |line: &str| assert!(text.lines().any(|l| l == line), "{line} is not in:\n{text}");
        let labels = "protocol=\"rest\",operation=\"POST /v1/transfers\"";
        assert_has_line(&format!("shanraq_api_requests_total{{{labels},code=\"200\"}} 2"));
        assert_has_line(&format!(
            "shanraq_api_requests_total{{{labels},code=\"other\"}} 1"
        ));
        assert_has_line("shanraq_api_requests_total{protocol=\"rest\",operation=\"other\",code=\"404\"} 1");
        assert_has_line("shanraq_api_requests_total{protocol=\"grpc\",operation=\"Submit\",code=\"ok\"} 1");
        assert_has_line(&format!(
            "shanraq_api_request_seconds_bucket{{{labels},le=\"0.000100\"}} 1"
        ));
        assert_has_line(&format!(
            "shanraq_api_request_seconds_bucket{{{labels},le=\"0.000500\"}} 2"
        ));
        assert_has_line(&format!(
            "shanraq_api_request_seconds_bucket{{{labels},le=\"+Inf\"}} 3"
        ));
        assert_has_line(&format!("shanraq_api_request_seconds_sum{{{labels}}} 9.00039"));
    }
}
