//! Browser security headers for the responses that HAProxy generates itself. They match the headers that
//! nodes set.
//!
//! Responses to malformed or timed-out requests (400 and 408) lack them: HAProxy 2.6 uses fixed texts there,
//! which `http-error` and `errorfile` do not replace. Those texts echo nothing from the request.

use std::fmt::Write;

const HEADERS: [(&str, &str); 8] = [
    ("x-content-type-options", "nosniff"),
    ("x-frame-options", "DENY"),
    ("referrer-policy", "no-referrer"),
    ("cross-origin-resource-policy", "same-origin"),
    ("cross-origin-opener-policy", "same-origin"),
    (
        "permissions-policy",
        "camera=(), display-capture=(), geolocation=(), microphone=(), payment=(), usb=()",
    ),
    ("cache-control", "no-store"),
    (
        "content-security-policy",
        "default-src 'none'; frame-ancestors 'none'",
    ),
];

/// Frontend rules, to be placed after its other response rules.
pub fn rules() -> String {
    let mut text =
        "    http-after-response allow if { res.hdr(x-content-type-options) -m found }\n".to_owned();
    for (name, value) in HEADERS {
        let _ = writeln!(text, "    http-after-response set-header {name} \"{value}\"");
    }
    text
}

/// The same rules plus HSTS, for a listener that accepts plaintext only from this machine.
pub fn rules_with_hsts() -> String {
    rules() + "    http-after-response set-header strict-transport-security max-age=31536000 if { ssl_fc }\n"
}
