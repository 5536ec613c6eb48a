//! Adds the security headers that OWASP recommends for REST APIs to every response, regardless of its
//! content.
//!
//! The values never change, so HTTP/2 header compression reduces each header to one byte.

use axum::http::{HeaderMap, HeaderName, HeaderValue, header};

/// Headers that no response may override.
const FIXED_HEADERS: [(HeaderName, HeaderValue); 6] = [
    (
        header::X_CONTENT_TYPE_OPTIONS,
        HeaderValue::from_static("nosniff"),
    ),
    (header::X_FRAME_OPTIONS, HeaderValue::from_static("DENY")),
    (header::REFERRER_POLICY, HeaderValue::from_static("no-referrer")),
    (
        HeaderName::from_static("cross-origin-resource-policy"),
        HeaderValue::from_static("same-origin"),
    ),
    (
        HeaderName::from_static("cross-origin-opener-policy"),
        HeaderValue::from_static("same-origin"),
    ),
    (
        HeaderName::from_static("permissions-policy"),
        HeaderValue::from_static(
            "camera=(), display-capture=(), geolocation=(), microphone=(), payment=(), usb=()",
        ),
    ),
];

/// Defaults that a response with displayable content, such as a page or its images, may override.
const DEFAULT_HEADERS: [(HeaderName, HeaderValue); 2] = [
    (header::CACHE_CONTROL, HeaderValue::from_static("no-store")),
    (
        header::CONTENT_SECURITY_POLICY,
        HeaderValue::from_static("default-src 'none'; frame-ancestors 'none'"),
    ),
];

/// HSTS for TLS-only listeners: browsers stop using plaintext for this host for a year.
const HSTS: HeaderValue = HeaderValue::from_static("max-age=31536000");

/// Adds the headers to a response. `is_tls_only` is true if the listener rejects plaintext.
pub(crate) fn add_security_headers(headers: &mut HeaderMap, is_tls_only: bool) {
    headers.reserve(FIXED_HEADERS.len() + DEFAULT_HEADERS.len() + 1);
    if is_tls_only {
        headers.insert(header::STRICT_TRANSPORT_SECURITY, HSTS);
    }
    for (name, value) in FIXED_HEADERS {
        headers.insert(name, value);
    }
    for (name, value) in DEFAULT_HEADERS {
        headers.entry(name).or_insert(value);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_page_may_override_its_content_security_policy_but_not_fixed_headers() {
        let mut headers = HeaderMap::new();
        let page_policy = HeaderValue::from_static("default-src 'self'");
        headers.insert(header::CONTENT_SECURITY_POLICY, page_policy.clone());
        headers.insert(header::X_FRAME_OPTIONS, HeaderValue::from_static("SAMEORIGIN"));
        add_security_headers(&mut headers, false);
        assert_eq!(headers[header::CONTENT_SECURITY_POLICY], page_policy);
        assert_eq!(headers[header::X_FRAME_OPTIONS], "DENY");
        assert_eq!(headers.get_all(header::CONTENT_SECURITY_POLICY).iter().count(), 1);
    }
}
