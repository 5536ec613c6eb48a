//! Renders Prometheus recording rules: request rates per operation class, which many alerts use, and hourly
//! aggregates retained for years.
//!
//! This module defines which operations are writes or reads, and what counts as a failed or slow request.

use super::capacity;
use super::rule_file::{self, group, record};
use crate::Topology;
use serde_json::Value;

pub const FILE: &str = "monitor/recorded.yml";
/// A regular expression for the name prefix of the series that are retained for years.
pub const LONG_TERM_PREFIX: &str = "shanraq:(hour|day):";

/// The evaluation interval of the request rates, in seconds. A rate times this interval is a request count.
pub const INTERVAL_S: u32 = 15;

/// A service level objective (SLO) for a class of requests.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Objective {
    pub name: &'static str,
    /// The name of the recorded series that counts bad requests.
    pub bad_series: &'static str,
    /// The fraction of requests that must be good.
    pub target: f64,
}

/// The SLOs that apply to every operation class. `requests_slow` defines the latency threshold.
pub const OBJECTIVES: [Objective; 2] = [
    Objective {
        name: "availability",
        bad_series: "requests_failed",
        target: 0.999_9,
    },
    Objective {
        name: "latency",
        bad_series: "requests_slow",
        target: 0.99,
    },
];

/// The probe's counters: time observed, downtime, and number of outages.
const PROBE_COUNTERS: [(&str, &str); 3] = [
    ("probe_watched_seconds", "watched_seconds"),
    ("probe_down_seconds", "down_seconds"),
    ("probe_outages", "outages"),
];

/// The increase of a probe counter over `span`. Among the probes that ran throughout, the lowest value is
/// used: any excess is a problem of that probe's own host.
#[must_use]
pub fn probe_increase(name: &str, span: &str) -> String {
    let watched = format!("increase(shanraq_probe_watched_seconds_total[{span}])");
    format!(
        "min(increase(shanraq_probe_{name}_total[{span}]) and on (host) {watched} > 0.9 * scalar(max({watched})))"
    )
}

/// Operations that post transfers or create what they are posted to, as in the `operation` label: REST method
/// and path, or gRPC name.
pub const WRITE_OPERATIONS: [&str; 29] = [
    "PUT /v1/payment-mapping",
    "POST /v1/accounts",
    "POST /v1/transfers",
    "POST /v1/transfers/cancel",
    "POST /v1/transactions",
    "PUT /v1/ledgers/{ledger}",
    "PUT /v1/transfers/{id}",
    "POST /v1/transfers/{id}/refunds",
    "POST /v1/transfers/{id}/reversal",
    "POST /v1/transactions/{id}/reversal",
    "POST /v1/transactions/{id}/capture",
    "POST /v1/transactions/{id}/void",
    "POST /v1/transactions/{id}/adjust",
    "POST /v1/transfers/{id}/capture",
    "POST /v1/transfers/{id}/void",
    "POST /v1/transfers/{id}/adjust",
    "POST /v1/transactions/{id}/refunds",
    "PUT /v1/accounts/{id}/label",
    "POST /v1/accounts/labels",
    "PUT /v1/accounts/{id}/number",
    "POST /v1/accounts/{id}/corrections",
    "POST /v1/customers/{id}/corrections",
    "CreateAccounts",
    "CreateTransfers",
    "CancelTransfers",
    "CreateTransaction",
    "DescribeLedger",
    "LockImports",
    "Submit",
];

/// Operations that read ledger data.
pub const READ_OPERATIONS: [&str; 43] = [
    "GET /v1/reconciliations",
    "GET /v1/reconciliations/{id}",
    "GET /v1/reconciliations/{id}/balances",
    "GET /v1/reconciliations/{id}/matches",
    "GET /v1/chart-of-accounts",
    "GET /v1/accounting-settings",
    "GET /v1/exchange-rates",
    "GET /v1/periods",
    "GET /v1/payment-mapping",
    "GET /v1/payment-files",
    "GET /v1/payment-files/{id}",
    "POST /v1/accounts/lookup",
    "POST /v1/accounts/query",
    "GET /v1/accounts/{id}",
    "GET /v1/accounts/{id}/transfers",
    "GET /v1/accounts/{id}/balance",
    "POST /v1/transfers/lookup",
    "POST /v1/transfers/query",
    "POST /v1/transfers/states",
    "GET /v1/transfers/scheduled",
    "GET /v1/transfers/{id}",
    "GET /v1/transfers/{id}/payment",
    "POST /v1/payments/query",
    "GET /v1/transactions/{id}",
    "GET /v1/ledgers",
    "GET /v1/ledgers/{ledger}/trial-balance",
    "POST /v1/accounts/search",
    "POST /v1/accounts/numbers/lookup",
    "GET /v1/accounts/{id}/balances",
    "GET /v1/accounts/{id}/holds",
    "GET /v1/customers/{id}/totals",
    "POST /v1/transfers/preview",
    "POST /v1/transactions/preview",
    "LookupAccounts",
    "LookupTransfers",
    "AccountingDates",
    "QueryAccounts",
    "QueryTransfers",
    "AccountBalance",
    "TransferStates",
    "ScheduledTransfers",
    "ListLedgers",
    "TrialBalance",
];

/// Operations outside the SLOs: statements, payment files, their approval, and audit searches and exports, whose
/// duration depends on their size; checkpoints and proofs, which wait for witnesses; health checks and metrics;
/// the endless feed; and unknown paths.
const EXCLUDED_OPERATIONS: [&str; 37] = [
    "GET /v1/accounts/{id}/statement",
    "GET /v1/accounts/twins",
    "GET /v1/financial-reports/{kind}",
    "GET /v1/periods/{cutoff}",
    "GET /v1/close-checklist",
    "POST /v1/journal-files",
    "POST /v1/journal-files/preview",
    "POST /v1/accounts/{id}/statement/receipt",
    "POST /v1/proposals/{id}/approval",
    "GET /v1/audit/records",
    "GET /v1/audit/blocks",
    "GET /v1/audit/log/checkpoint",
    "GET /v1/transfers/{id}/proof",
    "POST /v1/payment-files/plan",
    "POST /v1/payment-files",
    "GET /readyz",
    "GET /healthz",
    "GET /healthz/deep",
    "GET /status",
    "Status",
    "GET /metrics",
    "GET /v1/activity",
    "GET /v1/backups",
    "GET /cluster/map",
    "GET /cluster/settings",
    "GET /cluster/alerts",
    "GET /cluster/alerts/{name}",
    "GET /cluster/logs",
    "GET /cluster/logs/volume",
    "GET /cluster/incidents",
    "POST /cluster/incidents",
    "GET /cluster/incidents/{id}",
    "POST /cluster/incidents/{id}/steps",
    "GET /cluster/incident-report",
    "GET /cluster/autoscale",
    "Feed",
    "other",
];

/// Status codes of a valid request that failed on the server.
const FAILURE_CODES: &str = "500|503|504|internal|unavailable|deadline_exceeded|unknown|data_loss";

/// Requests and connections per second that failed in HAProxy, which no node counts. Their operation is
/// unknown.
const FAILED_AT_BALANCER: &str = "(sum(rate(haproxy_backend_sessions_total{proxy=\"refused\"}[1m])) or vector(0)) \
    + (sum(rate(haproxy_backend_connection_errors_total{proxy=~\"writer|nodes|http2|readers\"}[1m])) or vector(0)) \
    + (sum(rate(haproxy_backend_response_errors_total{proxy=~\"writer|nodes\"}[1m])) or vector(0))";

/// A cluster that is not up after this many seconds is treated as down.
const STARTUP_MAX_S: u32 = 300;

/// Has a value if the cluster was starting at some time within the window.
pub(super) fn starting_within(window: &str) -> String {
    format!("(max_over_time(shanraq:starting_since[{window}]) > time() - {STARTUP_MAX_S})")
}

/// The start time of this Prometheus until the cluster is known to be up, and -Inf from then on. The cluster
/// is up once it has worked for half a minute or any of its processes is old, so restarting only the monitor
/// hides nothing.
fn starting_since_expression(topology: &Topology) -> String {
    let is_working = match topology.nodes {
        true => "max(min_over_time(shanraq_probe_up[30s])) > 0",
        false => "min(min_over_time(patroni_postgres_running[30s])) > 0",
    };
    let is_old = format!("time() - min(last_over_time(process_start_time_seconds[20s])) > {STARTUP_MAX_S}");
    format!(
        "vector(-Inf) and ({is_working} or {is_old}) or last_over_time(shanraq:starting_since[30s]) or vector(time())"
    )
}

/// A class of operations: its label selector, and the histogram bucket that is its latency threshold.
struct OperationClass {
    name: &'static str,
    selector: String,
    latency_bucket: &'static str,
}

fn operation_classes(topology: &Topology) -> [OperationClass; 3] {
    let classified = [&WRITE_OPERATIONS[..], &READ_OPERATIONS, &EXCLUDED_OPERATIONS].concat();
    let class = |name, matcher, operations: &[&str], latency_bucket| OperationClass {
        name,
        selector: format!("operation{matcher}\"{}\"", operations_regex(operations)),
        latency_bucket,
    };
    // Bucket bounds of 50 ms and 1 s, with any number of trailing zeros, which varies between versions.
    let (le_50ms, le_1s) = ("0[.]050*", "1([.]0*)?");
    // With regions, a request may wait for a round trip between them by design.
    let le_fast = if topology.has_regions() { le_1s } else { le_50ms };
    [
        class("book", "=~", &WRITE_OPERATIONS, le_fast),
        class("read", "=~", &READ_OPERATIONS, le_fast),
        class("rest", "!~", &classified, le_1s),
    ]
}

fn operations_regex(operations: &[&str]) -> String {
    let escape = |name: &&str| name.replace('{', "[{]").replace('}', "[}]");
    operations.iter().map(escape).collect::<Vec<_>>().join("|")
}

/// The Prometheus recording rules file.
pub fn rules(topology: &Topology) -> String {
    rule_file::render(groups(topology))
}

/// The groups of [`rules`].
pub fn groups(topology: &Topology) -> [super::rule_file::Group; 4] {
    let startup = record(
        "shanraq:starting_since",
        None,
        &starting_since_expression(topology),
    );
    [
        group("startup", "5s", vec![startup]),
        group("requests", &format!("{INTERVAL_S}s"), request_rates(topology)),
        group("hours", "2m", aggregate_rules(topology)),
        group("capacity", "2m", capacity::rules(topology)),
    ]
}

fn request_rates(topology: &Topology) -> Vec<Value> {
    let mut rules = Vec::new();
    if !topology.nodes {
        return rules;
    }
    for class in operation_classes(topology) {
        let OperationClass {
            name,
            selector,
            latency_bucket,
        } = &class;
        let labels = Some(("operations", *name));
        let mut total = format!("sum(rate(shanraq_api_requests_total{{{selector}}}[1m]))");
        let mut failed =
            format!("sum(rate(shanraq_api_requests_total{{{selector}, code=~\"{FAILURE_CODES}\"}}[1m]))");
        if *name == "book" {
            total = format!("({total} or vector(0)) + {FAILED_AT_BALANCER}");
            failed = format!("({failed} or vector(0)) + {FAILED_AT_BALANCER}");
        }
        // As with the probe, a ledger that has not come up yet does not count as down.
        let failed = format!("({failed}) unless on () {} or vector(0)", starting_within("40s"));
        let slow = format!(
            "sum(rate(shanraq_api_request_seconds_count{{{selector}}}[1m])) - sum(rate(shanraq_api_request_seconds_bucket{{{selector}, le=~\"{latency_bucket}\"}}[1m]))"
        );
        rules.push(record("shanraq:requests:rate1m", labels, &total));
        rules.push(record("shanraq:requests_failed:rate1m", labels, &failed));
        rules.push(record("shanraq:requests_slow:rate1m", labels, &slow));
    }
    rules
}

/// The names of the series that are retained for years.
pub(super) fn long_term_series(topology: &Topology) -> Vec<String> {
    aggregate_rules(topology)
        .iter()
        .filter_map(|rule| rule["record"].as_str().map(str::to_owned))
        .collect()
}

fn aggregate_rules(topology: &Topology) -> Vec<Value> {
    let mut rules = Vec::new();
    for (name, expression) in hourly_aggregates(topology) {
        rules.push(record(&format!("shanraq:hour:{name}"), None, &expression));
    }
    for (name, aggregation) in daily_aggregates(topology) {
        let expression = format!("{aggregation}_over_time(shanraq:hour:{name}[1d:1h])");
        rules.push(record(&format!("shanraq:day:{name}"), None, &expression));
    }
    rules
}

/// The aggregates of the last hour.
fn hourly_aggregates(topology: &Topology) -> Vec<(&'static str, String)> {
    let total =
        |name| format!("sum by (operations) (sum_over_time(shanraq:{name}:rate1m[1h])) * {INTERVAL_S}");
    let mut aggregates = Vec::new();
    if topology.nodes {
        aggregates.extend(PROBE_COUNTERS.map(|(name, counter)| (name, probe_increase(counter, "1h"))));
        aggregates.extend([
            ("requests", total("requests")),
            ("requests_failed", total("requests_failed")),
            ("requests_slow", total("requests_slow")),
            (
                "transfers",
                "sum by (result) (increase(shanraq_transfers_total[1h]))".to_owned(),
            ),
            (
                "journal_append_seconds_p99",
                "histogram_quantile(0.99, sum by (le) (rate(shanraq_journal_append_seconds_bucket[1h])))"
                    .to_owned(),
            ),
            ("booking_seconds", write_latency_seconds(topology)),
            (
                "log_lines",
                "sum(increase(shanraq_log_lines_total{level=~\"error|warn\"}[1h]))".to_owned(),
            ),
            (
                "transfers_per_second",
                "sum(rate(shanraq_transfers_total[1h]))".to_owned(),
            ),
            // Utilization of each component that all transfers pass through, and of the busiest host.
            (
                "busy",
                "max by (part) (rate(shanraq_part_seconds_total[1h])) or label_replace(max(1 - avg by (host) (rate(node_cpu_seconds_total{mode=\"idle\"}[1h]))), \"part\", \"processors\", \"\", \"\")"
                    .to_owned(),
            ),
            ("accounts", "max(shanraq_accounts)".to_owned()),
            ("history_rows", "max(shanraq_history_rows)".to_owned()),
        ]);
    }
    aggregates.extend([
        (
            "targets_down",
            "sum(1 - avg_over_time(up{standby=\"\"}[1h]))".to_owned(),
        ),
        (
            "processor_busy",
            "1 - avg by (host) (rate(node_cpu_seconds_total{mode=\"idle\"}[1h]))".to_owned(),
        ),
        (
            "memory_free_bytes",
            "min_over_time(node_memory_MemAvailable_bytes[1h])".to_owned(),
        ),
        (
            "disk_free_bytes",
            "min by (host, mountpoint) (min_over_time(node_filesystem_avail_bytes[1h]))".to_owned(),
        ),
    ]);
    aggregates
}

/// The average latency of write requests.
fn write_latency_seconds(topology: &Topology) -> String {
    let [writes, ..] = operation_classes(topology);
    let rate_of = |suffix| {
        format!(
            "sum(rate(shanraq_api_request_seconds_{suffix}{{{}}}[1h]))",
            writes.selector
        )
    };
    format!("{} / {}", rate_of("sum"), rate_of("count"))
}

/// The daily aggregates, each with the function that combines its hourly values.
fn daily_aggregates(topology: &Topology) -> Vec<(&'static str, &'static str)> {
    let mut aggregates = vec![("processor_busy", "max")];
    if topology.nodes {
        aggregates.extend([
            ("requests", "sum"),
            ("requests_failed", "sum"),
            ("requests_slow", "sum"),
            ("transfers", "sum"),
            ("busy", "max"),
        ]);
    }
    aggregates
}
