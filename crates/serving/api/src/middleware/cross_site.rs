//! CSRF protection: rejects unsafe requests that a browser sends on behalf of another site.
//!
//! A page on any site can make a browser send a `POST` without a preflight. The browser adds its client
//! certificate automatically, and a node without authentication needs no credential at all. Browsers mark
//! such requests with `Sec-Fetch-Site` or, if they are old, with `Origin`. Other clients send neither header.

use crate::error::ApiError;
use axum::http::{HeaderValue, Request, header};
use login_methods::local::RelyingParty;

/// Rejects an unsafe request from another origin. `relying_party` holds the address at which browsers open the
/// ledger, if one is configured.
pub(crate) fn require_same_origin<B>(
    request: &Request<B>,
    relying_party: Option<&RelyingParty>,
) -> Result<(), ApiError> {
    let headers = request.headers();
    let is_own_origin = |origin: &HeaderValue| {
        let origin = origin.to_str().unwrap_or_default();
        let host = request.uri().authority().map(|authority| authority.as_str());
        let host = host.or_else(|| headers.get(header::HOST)?.to_str().ok());
        let matches_host = origin
            .split_once("://")
            .zip(host)
            .is_some_and(|((_, origin_host), host)| origin_host.eq_ignore_ascii_case(host));
        matches_host || relying_party.is_some_and(|party| party.origin() == origin)
    };
    let is_same_origin = || match headers.get(const { header::HeaderName::from_static("sec-fetch-site") }) {
        Some(site) => site == "same-origin" || site == "none",
        None => headers.get(header::ORIGIN).is_none_or(is_own_origin),
    };
    match request.method().is_safe() || is_same_origin() {
        true => Ok(()),
        false => Err(ApiError::Forbidden(
            "a page of another site may not send this request",
        )),
    }
}
