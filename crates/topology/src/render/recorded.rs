//! What Prometheus works out as it goes: requests by what they are for, which alerts ask for again and again, and hourly figures that are
//! kept for years. Owns: which operations book, which read, and what counts as failed and as slow.

use super::{HEADER, capacity};
use crate::Topology;
use std::fmt::Write;

pub const FILE: &str = "monitor/recorded.yml";
/// What the names begin with that are kept for years.
pub const KEPT: &str = "shanraq:(hour|day):";

/// How often requests are added up, in seconds. So many of them times their rate are their number.
pub const EVERY_S: u32 = 15;

/// A promise about requests of one sort.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Objective {
    pub name: &'static str,
    /// Requests that are not as they should be, as the recorded series call them.
    pub missed: &'static str,
    /// The share that is to be good.
    pub target: f64,
}

/// What is promised of every sort of requests. `requests_slow` says what is quick enough.
pub const OBJECTIVES: [Objective; 2] = [
    Objective {
        name: "availability",
        missed: "requests_failed",
        target: 0.999_9,
    },
    Objective {
        name: "latency",
        missed: "requests_slow",
        target: 0.99,
    },
];

/// What the probe counted: for how long it looked, for how long the ledger was down, and how often.
const PROBED: [(&str, &str); 3] = [
    ("probe_watched_seconds", "watched_seconds"),
    ("probe_down_seconds", "down_seconds"),
    ("probe_outages", "outages"),
];

/// That, over so long a time. Of several probes that were there all the time the one counts that saw least: what is wrong with another is
/// its own host's matter.
#[must_use]
pub fn probed(name: &str, span: &str) -> String {
    let watched = format!("increase(shanraq_probe_watched_seconds_total[{span}])");
    format!(
        "min(increase(shanraq_probe_{name}_total[{span}]) and on (host) {watched} > 0.9 * scalar(max({watched})))"
    )
}

/// What books money, or makes what is booked on. As `operation` says it: REST's method and path, gRPC's name.
pub const BOOK: [&str; 12] = [
    "POST /v1/accounts",
    "POST /v1/transfers",
    "POST /v1/transfers/cancel",
    "POST /v1/transactions",
    "PUT /v1/ledgers/{ledger}",
    "CreateAccounts",
    "CreateTransfers",
    "CancelTransfers",
    "CreateTransaction",
    "DescribeLedger",
    "LockImports",
    "Submit",
];

/// What reads the books.
pub const READ: [&str; 22] = [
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
    "GET /v1/transactions/{id}",
    "GET /v1/ledgers",
    "GET /v1/ledgers/{ledger}/trial-balance",
    "LookupAccounts",
    "LookupTransfers",
    "QueryAccounts",
    "QueryTransfers",
    "AccountBalance",
    "TransferStates",
    "ScheduledTransfers",
    "ListLedgers",
    "TrialBalance",
];

/// What programs ask about each other, a stream that has no end, and paths that there are not.
const NOBODYS: [&str; 8] = [
    "GET /readyz",
    "GET /healthz",
    "GET /healthz/deep",
    "GET /status",
    "Status",
    "GET /metrics",
    "Feed",
    "other",
];

/// Answers by which a request has failed, though it was right.
const FAILED: &str = "500|503|504|internal|unavailable|deadline_exceeded|unknown|data_loss";

/// Requests and connections a second that HAProxy failed itself, which no node counts. It does not know their operation.
const FAILED_AT_BALANCER: &str = "(sum(rate(haproxy_backend_sessions_total{proxy=\"refused\"}[1m])) or vector(0)) \
    + (sum(rate(haproxy_backend_connection_errors_total{proxy=~\"writer|nodes|http2|readers\"}[1m])) or vector(0)) \
    + (sum(rate(haproxy_backend_response_errors_total{proxy=~\"writer|nodes\"}[1m])) or vector(0))";

/// A cluster that is not up after this many seconds is treated as down.
const STARTUP_MAX_S: u32 = 300;

/// Has a value if the cluster was starting at some time within the window.
pub(super) fn starting_within(window: &str) -> String {
    format!("(max_over_time(shanraq:starting_since[{window}]) > time() - {STARTUP_MAX_S})")
}

/// The time at which this Prometheus began to run, until the cluster is known to be up; -Inf from then on. It is up once it has worked for
/// half a minute, or if any of its processes is old, so a restart of the monitor alone hides nothing.
fn starting_since(topology: &Topology) -> String {
    let works = match topology.nodes {
        true => "max(min_over_time(shanraq_probe_up[30s])) > 0",
        false => "min(min_over_time(patroni_postgres_running[30s])) > 0",
    };
    let is_old = format!("time() - min(last_over_time(process_start_time_seconds[20s])) > {STARTUP_MAX_S}");
    format!(
        "vector(-Inf) and ({works} or {is_old}) or last_over_time(shanraq:starting_since[30s]) or vector(time())"
    )
}

/// Operations of one sort: how they are chosen, and the bound of the bucket within which they are quick enough.
struct Sort {
    name: &'static str,
    chosen: String,
    quick: &'static str,
}

fn sorts() -> [Sort; 3] {
    let others = [&BOOK[..], &READ, &NOBODYS].concat();
    let sort = |name, sign, operations: &[&str], quick| Sort {
        name,
        chosen: format!("operation{sign}\"{}\"", pattern(operations)),
        quick,
    };
    // However many zeros a version writes behind them: 50 ms, and a second.
    let (quick, patient) = ("0[.]050*", "1([.]0*)?");
    [
        sort("book", "=~", &BOOK, quick),
        sort("read", "=~", &READ, quick),
        sort("rest", "!~", &others, patient),
    ]
}

fn pattern(operations: &[&str]) -> String {
    let exact = |name: &&str| name.replace('{', "[{]").replace('}', "[}]");
    operations.iter().map(exact).collect::<Vec<_>>().join("|")
}

pub fn rules(topology: &Topology) -> String {
    let mut text = format!("# {HEADER}\ngroups:\n  - name: startup\n    interval: 5s\n    rules:\n");
    record(
        &mut text,
        "shanraq:starting_since",
        None,
        &starting_since(topology),
    );
    if topology.nodes {
        text += &format!("  - name: requests\n    interval: {EVERY_S}s\n    rules:\n");
        for sort in sorts() {
            let Sort { name, chosen, quick } = &sort;
            let labels = Some(("operations", *name));
            let mut all = format!("sum(rate(shanraq_api_requests_total{{{chosen}}}[1m]))");
            let mut failed =
                format!("sum(rate(shanraq_api_requests_total{{{chosen}, code=~\"{FAILED}\"}}[1m]))");
            if *name == "book" {
                all = format!("({all} or vector(0)) + {FAILED_AT_BALANCER}");
                failed = format!("({failed} or vector(0)) + {FAILED_AT_BALANCER}");
            }
            // As for the probe, a ledger that has not come up yet is not down.
            let failed = format!("({failed}) unless on () {} or vector(0)", starting_within("40s"));
            let slow = format!(
                "sum(rate(shanraq_api_request_seconds_count{{{chosen}}}[1m])) - sum(rate(shanraq_api_request_seconds_bucket{{{chosen}, le=~\"{quick}\"}}[1m]))"
            );
            record(&mut text, "shanraq:requests:rate1m", labels, &all);
            record(&mut text, "shanraq:requests_failed:rate1m", labels, &failed);
            record(&mut text, "shanraq:requests_slow:rate1m", labels, &slow);
        }
    }
    text += "  - name: hours\n    interval: 2m\n    rules:\n";
    for (name, expression) in hours(topology) {
        record(&mut text, &format!("shanraq:hour:{name}"), None, &expression);
    }
    for (name, how) in days(topology) {
        let expression = format!("{how}_over_time(shanraq:hour:{name}[1d:1h])");
        record(&mut text, &format!("shanraq:day:{name}"), None, &expression);
    }
    text + &capacity::rules(topology)
}

pub(super) fn record(text: &mut String, name: &str, label: Option<(&str, &str)>, expression: &str) {
    let _ = writeln!(text, "      - record: {name}\n        expr: '{expression}'");
    if let Some((label, value)) = label {
        let _ = writeln!(text, "        labels: {{ {label}: {value} }}");
    }
}

/// What the last hour came to.
fn hours(topology: &Topology) -> Vec<(&'static str, String)> {
    let added = |name| format!("sum by (operations) (sum_over_time(shanraq:{name}:rate1m[1h])) * {EVERY_S}");
    let mut all = Vec::new();
    if topology.nodes {
        all.extend(PROBED.map(|(name, counted)| (name, probed(counted, "1h"))));
        all.extend([
            ("requests", added("requests")),
            ("requests_failed", added("requests_failed")),
            ("requests_slow", added("requests_slow")),
            (
                "transfers",
                "sum by (result) (increase(shanraq_transfers_total[1h]))".to_owned(),
            ),
            (
                "journal_append_seconds_p99",
                "histogram_quantile(0.99, sum by (le) (rate(shanraq_journal_append_seconds_bucket[1h])))"
                    .to_owned(),
            ),
            ("booking_seconds", booking_seconds()),
            (
                "log_lines",
                "sum(increase(shanraq_log_lines_total{level=~\"error|warn\"}[1h]))".to_owned(),
            ),
            (
                "transfers_per_second",
                "sum(rate(shanraq_transfers_total[1h]))".to_owned(),
            ),
            // Of whatever there is one of for all transfers; and of the host on which most is done.
            (
                "busy",
                "max by (part) (rate(shanraq_part_seconds_total[1h])) or label_replace(max(1 - avg by (host) (rate(node_cpu_seconds_total{mode=\"idle\"}[1h]))), \"part\", \"processors\", \"\", \"\")"
                    .to_owned(),
            ),
            ("accounts", "max(shanraq_accounts)".to_owned()),
            ("history_rows", "max(shanraq_history_rows)".to_owned()),
        ]);
    }
    all.extend([
        ("targets_down", "sum(1 - avg_over_time(up[1h]))".to_owned()),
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
    all
}

/// How long a request took that books, on average.
fn booking_seconds() -> String {
    let [book, ..] = sorts();
    let added = |what| {
        format!(
            "sum(rate(shanraq_api_request_seconds_{what}{{{}}}[1h]))",
            book.chosen
        )
    };
    format!("{} / {}", added("sum"), added("count"))
}

/// The same of a day, and how it follows from its hours.
fn days(topology: &Topology) -> Vec<(&'static str, &'static str)> {
    let mut all = vec![("processor_busy", "max")];
    if topology.nodes {
        all.extend([
            ("requests", "sum"),
            ("requests_failed", "sum"),
            ("requests_slow", "sum"),
            ("transfers", "sum"),
        ]);
    }
    all
}
