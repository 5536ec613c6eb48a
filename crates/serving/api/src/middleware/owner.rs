//! Until a ledger has an administrator, a node serves only its owner.
//!
//! Loopback alone proves nothing: other Unix users can connect, and so can any web page whose host name has been pointed at
//! 127.0.0.1 (DNS rebinding).

use crate::error::ApiError;
use axum::http::uri::Authority;
use axum::http::{Request, header};
use http_server::ClientAddress;
use std::net::IpAddr;

/// Rejects a request unless the node's own Unix user or root has sent it to a loopback host name.
pub(crate) fn require_owner<B>(request: &Request<B>, client: &ClientAddress) -> Result<(), ApiError> {
    let header = request.headers().get(header::HOST);
    let is_loopback_name = match (request.uri().authority(), header) {
        (Some(authority), _) => is_loopback(authority),
        (None, Some(host)) => Authority::try_from(host.as_bytes()).is_ok_and(|it| is_loopback(&it)),
        // Every browser names the host.
        (None, None) => true,
    };
    if !is_loopback_name {
        return Err(ApiError::Forbidden(
            "this ledger has no administrator, so it answers only under a loopback host name, such as 127.0.0.1; \
             create one with `shanraq access init`",
        ));
    }
    client.is_owner().then_some(()).ok_or(ApiError::Forbidden(
        "this ledger has no administrator, so it serves only the node's own Unix user and root, on the same machine; \
         create one with `shanraq access init`",
    ))
}

fn is_loopback(authority: &Authority) -> bool {
    let host = authority.host();
    let address = host.trim_matches(['[', ']']).parse::<IpAddr>();
    host.eq_ignore_ascii_case("localhost") || address.is_ok_and(|it| it.to_canonical().is_loopback())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_localhost_and_loopback_addresses_are_loopback_names() {
        for (host, expected) in [
            ("127.0.0.1:7400", true),
            ("127.8.0.2", true),
            ("LocalHost:7400", true),
            ("[::1]:7400", true),
            ("0.0.0.0:7400", false),
            ("localhost.example:7400", false),
            ("127.0.0.1.example", false),
            ("localhost@pages.example", false),
        ] {
            assert_eq!(is_loopback(&Authority::from_static(host)), expected, "{host}");
        }
    }
}
