//! Sessions of browsers. Owns: the cookie that holds one, and that only a script of the ledger's own page has something done by it.
//!
//! The page says `Shanraq-Session: cookie` with each request. No other site can: for a header of its own a browser first asks whether the
//! site may, and a node never says yes. Besides, the cookie is sent by pages of the same site alone, and no script can read it.

use crate::edge::Edge;
use crate::error::{ApiError, Place};
use crate::operation::Operation;
use axum::extract::FromRequestParts;
use axum::http::request::Parts;
use axum::http::uri::Uri;
use axum::http::{HeaderMap, HeaderName, HeaderValue, header};
use std::net::IpAddr;

const HEADER: &str = "shanraq-session";
const ASKED: HeaderName = HeaderName::from_static(HEADER);
/// Browsers take one of this name only from the host itself, over TLS.
const SECURE: &str = "__Host-shanraq-session";
/// In clear, on this machine.
const IN_CLEAR: &str = "shanraq-session";

/// Where somebody who logs in wants their session.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum SessionPlace {
    /// In the answer: programs keep it themselves.
    Answer,
    /// In a cookie of their browser, and nowhere else.
    Cookie {
        /// Whether it comes over TLS alone.
        is_secure: bool,
    },
}

impl SessionPlace {
    fn of(headers: &HeaderMap) -> Result<Self, ApiError> {
        match headers.get(ASKED).map(HeaderValue::as_bytes) {
            None => Ok(Self::Answer),
            Some(b"cookie") => {
                let origin = headers
                    .get(header::ORIGIN)
                    .and_then(|origin| origin.to_str().ok());
                Self::cookie_at(origin.unwrap_or_default())
            }
            Some(_) => Err(ApiError::field(
                Place::Header(HEADER),
                "must be cookie, or left out",
            )),
        }
    }

    /// A cookie for pages at this address.
    pub(crate) fn cookie_at(url: &str) -> Result<Self, ApiError> {
        let is_secure = !url.starts_with("http://");
        if !is_secure && !is_this_machine(url) {
            let detail = "is no https:// address: beyond this machine a browser keeps no session in clear";
            return Err(ApiError::field(Place::Header("origin"), detail));
        }
        Ok(Self::Cookie { is_secure })
    }

    /// What has the browser keep a session for so long; with 0 seconds, forget it.
    pub(crate) fn cookie(self, key: &str, lasts_s: u64) -> Option<HeaderValue> {
        let Self::Cookie { is_secure } = self else {
            return None;
        };
        let (name, secure) = match is_secure {
            true => (SECURE, "; Secure"),
            false => (IN_CLEAR, ""),
        };
        let text = format!("{name}={key}; Path=/; Max-Age={lasts_s}; HttpOnly; SameSite=Strict{secure}");
        HeaderValue::from_str(&text).ok()
    }
}

impl FromRequestParts<Edge> for SessionPlace {
    type Rejection = ApiError;

    async fn from_request_parts(parts: &mut Parts, _: &Edge) -> Result<Self, ApiError> {
        Self::of(&parts.headers)
    }
}

fn is_this_machine(url: &str) -> bool {
    let uri = url.parse::<Uri>().ok();
    let host = uri.as_ref().and_then(Uri::host).unwrap_or_default();
    let address = host
        .trim_start_matches('[')
        .trim_end_matches(']')
        .parse::<IpAddr>();
    host == "localhost" || address.is_ok_and(|address| address.is_loopback())
}

/// Puts the session in a browser's cookie to where keys stand, for a request of the ledger's own page. What asks for nobody needs none: an
/// old cookie keeps nobody from logging in.
pub(crate) fn present(operation: Option<&Operation>, headers: &mut HeaderMap) {
    let is_asked_for = operation.is_some_and(|operation| operation.identifies_caller)
        && !headers.contains_key(header::AUTHORIZATION)
        && headers.get(ASKED).is_some_and(|asked| asked == "cookie");
    if !is_asked_for {
        return;
    }
    // Another host of the same domain can set that in clear for this one, too.
    let host = headers.get(header::HOST).and_then(|host| host.to_str().ok());
    let is_here = host.is_some_and(|host| is_this_machine(&format!("http://{host}")));
    let key = cookie(headers, SECURE).or_else(|| cookie(headers, IN_CLEAR).filter(|_| is_here));
    let bearer = key.and_then(|key| HeaderValue::from_str(&format!("Bearer {key}")).ok());
    if let Some(bearer) = bearer {
        headers.insert(header::AUTHORIZATION, bearer);
    }
}

/// A cookie of this name.
pub(crate) fn cookie<'a>(headers: &'a HeaderMap, name: &str) -> Option<&'a str> {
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
    fn a_cookie_goes_over_tls_alone_but_on_this_machine() {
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
            let place = SessionPlace::cookie_at(origin).ok();
            let expected = expected.map(|is_secure| SessionPlace::Cookie { is_secure });
            assert_eq!(place, expected, "{origin}");
        }
        let cookie = SessionPlace::Cookie { is_secure: true }.cookie("key", 9).unwrap();
        let expected = "__Host-shanraq-session=key; Path=/; Max-Age=9; HttpOnly; SameSite=Strict; Secure";
        assert_eq!(cookie, expected);
    }
}
