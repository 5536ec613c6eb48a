//! HAProxy's logging of API requests, with the field names that all services use (crate `logs`).
//!
//! It logs server errors (sampled under high load) and requests with a sampled trace (the last flag of
//! `traceparent`). It never logs the path or the caller, which may identify accounts and users. HAProxy does
//! not add a trace to a request without one: nodes do that, and HAProxy could only add an unsampled one.

/// At or above this many requests per second, only 1% of errors are logged.
const SAMPLING_THRESHOLD: u32 = 1_000;

/// Frontend rules, to be placed before any rule that generates a response.
pub fn rules() -> String {
    let fields = [
        ("message", "request to %b/%s ended as %ts"),
        ("http.request.method", "%[var(txn.method)]"),
        ("http.response.status_code", "%[var(txn.status)]"),
        ("http.response.bytes", "%B"),
        ("haproxy.milliseconds", "%Tt"),
        ("trace.id", "%[var(txn.trace)]"),
    ];
    let fields = fields
        .map(|(name, value)| format!("\"{name}\":\"{value}\""))
        .join(",");
    format!(
        "    option log-separate-errors
    log-format '{{{fields}}}'
    acl is_told fe_req_rate lt {SAMPLING_THRESHOLD}
    acl is_told rand(100) eq 0
    http-request set-var(txn.method) method
    http-request set-var(txn.trace) req.hdr(traceparent),field(2,-) if {{ req.hdr(traceparent) -m reg ^[0-9a-f]{{2}}-[0-9a-f]{{32}}-[0-9a-f]{{16}}-[0-9a-f]{{2}} }}
    http-request set-log-level notice if {{ var(txn.trace) -m found }} {{ req.hdr(traceparent) -m end -- -01 }}
    http-request set-log-level err if no_node is_told
    http-response set-log-level err if {{ status ge 500 }} is_told
    http-after-response set-var(txn.status) status
"
    )
}
