//! Browser sessions: the session cookie, and CSRF protection that lets only the ledger's own page use it.
//!
//! The page sends `Shanraq-Session: cookie` with each request. No other site can, because a custom header
//! requires a CORS preflight, which a node never approves. The cookie is also `SameSite=Strict` and
//! `HttpOnly`.

use crate::error::{ApiError, ErrorLocation};
use crate::operations::Operation;
use axum::http::uri::Uri;
use axum::http::{HeaderMap, HeaderName, HeaderValue, header};
use std::net::IpAddr;

const SESSION_HEADER_NAME: &str = "shanraq-session";
pub(super) const SESSION_HEADER: HeaderName = HeaderName::from_static(SESSION_HEADER_NAME);
/// Browsers accept a `__Host-` cookie only from the host itself, over TLS.
const SECURE_COOKIE: &str = "__Host-shanraq-session";
/// The cookie name for plaintext connections to localhost.
const PLAINTEXT_COOKIE: &str = "shanraq-session";

/// How a client wants to receive its session at login.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SessionDelivery {
    /// In the response body, for clients that store it themselves.
    ResponseBody,
    /// Only in a browser cookie.
    Cookie {
        /// Whether the cookie is restricted to TLS.
        is_secure: bool,
    },
}

impl SessionDelivery {
    pub fn from_headers(headers: &HeaderMap) -> Result<Self, ApiError> {
        match headers.get(SESSION_HEADER).map(HeaderValue::as_bytes) {
            None => Ok(Self::ResponseBody),
            Some(b"cookie") => {
                let origin = headers
                    .get(header::ORIGIN)
                    .and_then(|origin| origin.to_str().ok());
                Self::cookie_for_url(origin.unwrap_or_default())
            }
            Some(_) => Err(ApiError::invalid_field(
                ErrorLocation::Header(SESSION_HEADER_NAME),
                "must be `cookie` or omitted",
            )),
        }
    }

    /// Selects a cookie for pages at this URL.
    pub fn cookie_for_url(url: &str) -> Result<Self, ApiError> {
        let is_secure = !url.starts_with("http://");
        if !is_secure && !is_localhost(url) {
            let detail =
                "must be an https:// address; unencrypted browser sessions are allowed only on localhost";
            return Err(ApiError::invalid_field(ErrorLocation::Header("origin"), detail));
        }
        Ok(Self::Cookie { is_secure })
    }

    /// Returns the `Set-Cookie` value that stores a session for `max_age_s` seconds. 0 deletes the cookie.
    pub fn set_cookie_header(self, key: &str, max_age_s: u64) -> Option<HeaderValue> {
        let Self::Cookie { is_secure } = self else {
            return None;
        };
        let (name, secure_attribute) = match is_secure {
            true => (SECURE_COOKIE, "; Secure"),
            false => (PLAINTEXT_COOKIE, ""),
        };
        let text =
            format!("{name}={key}; Path=/; Max-Age={max_age_s}; HttpOnly; SameSite=Strict{secure_attribute}");
        HeaderValue::from_str(&text).ok()
    }
}

fn is_localhost(url: &str) -> bool {
    let uri = url.parse::<Uri>().ok();
    let host = uri.as_ref().and_then(Uri::host).unwrap_or_default();
    let address = host
        .trim_start_matches('[')
        .trim_end_matches(']')
        .parse::<IpAddr>();
    host == "localhost" || address.is_ok_and(|address| address.is_loopback())
}

/// Copies the session cookie into the `Authorization` header, for a request from the ledger's own page.
/// Operations that need no caller are skipped, so that a stale cookie cannot prevent a login.
pub(crate) fn authorize_from_cookie(operation: Option<&Operation>, headers: &mut HeaderMap) {
    let uses_cookie = operation.is_some_and(|operation| operation.identifies_caller)
        && !headers.contains_key(header::AUTHORIZATION)
        && headers.get(SESSION_HEADER).is_some_and(|value| value == "cookie");
    if !uses_cookie {
        return;
    }
    // Another host in the same domain could set the plaintext cookie, so it is accepted only on localhost.
    let host = headers.get(header::HOST).and_then(|host| host.to_str().ok());
    let is_local = host.is_some_and(|host| is_localhost(&format!("http://{host}")));
    let key = cookie_value(headers, SECURE_COOKIE)
        .or_else(|| cookie_value(headers, PLAINTEXT_COOKIE).filter(|_| is_local));
    let bearer = key.and_then(|key| HeaderValue::from_str(&format!("Bearer {key}")).ok());
    if let Some(bearer) = bearer {
        headers.insert(header::AUTHORIZATION, bearer);
    }
}

/// Returns the value of the named cookie.
pub fn cookie_value<'a>(headers: &'a HeaderMap, name: &str) -> Option<&'a str> {
    let cookies = headers.get_all(header::COOKIE).into_iter();
    let mut pairs = cookies
        .filter_map(|it| it.to_str().ok())
        .flat_map(|it| it.split(';'));
    pairs.find_map(|pair| pair.trim().strip_prefix(name)?.strip_prefix('='))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn cookie_requires_tls_except_on_localhost() {
        for (origin, expected) in [
            ("https://ledger.example", Some(true)),
            ("null", Some(true)),
            ("", Some(true)),
            ("http://localhost:7400", Some(false)),
            ("http://127.0.0.1:7400", Some(false)),
            ("http://[::1]:7400", Some(false)),
            ("http://ledger.example", None),
            ("http://localhost.ledger.example", None),
        ] {
            let delivery = SessionDelivery::cookie_for_url(origin).ok();
            let expected = expected.map(|is_secure| SessionDelivery::Cookie { is_secure });
            assert_eq!(delivery, expected, "{origin}");
        }
        let cookie = SessionDelivery::Cookie { is_secure: true }
            .set_cookie_header("key", 9)
            .unwrap();
        let expected = "__Host-shanraq-session=key; Path=/; Max-Age=9; HttpOnly; SameSite=Strict; Secure";
        assert_eq!(cookie, expected);
    }
}
