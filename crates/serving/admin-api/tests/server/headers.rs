//! Every response has the security headers, regardless of the request and its outcome.

use crate::support::Server;
use axum::body::Body;
use axum::http::{HeaderMap, Request};
use hyper_util::client::legacy::Client;
use hyper_util::rt::TokioExecutor;

/// The headers that OWASP recommends for an API without pages.
const EXPECTED_HEADERS: [(&str, &str); 9] = [
    ("cache-control", "no-store"),
    (
        "content-security-policy",
        "default-src 'none'; frame-ancestors 'none'",
    ),
    ("cross-origin-opener-policy", "same-origin"),
    ("cross-origin-resource-policy", "same-origin"),
    (
        "permissions-policy",
        "camera=(), display-capture=(), geolocation=(), microphone=(), payment=(), usb=()",
    ),
    ("referrer-policy", "no-referrer"),
    ("x-content-type-options", "nosniff"),
    ("x-frame-options", "DENY"),
    // Browsers enforce HSTS, so sending it from a plaintext listener would lock users out.
    ("strict-transport-security", ""),
];

/// Checks that each header appears once, or not at all if none is expected. The login page may extend its
/// content security policy.
fn assert_security_headers(headers: &HeaderMap, operation: &str) {
    for (name, value) in EXPECTED_HEADERS {
        let found = headers.get_all(name).iter().map(|it| it.to_str().unwrap());
        let found: Vec<_> = match (name, operation) {
            ("content-security-policy", "GET /login") => found.map(|it| it.split_at(value.len()).0).collect(),
            _ => found.collect(),
        };
        let expected = Vec::from_iter((!value.is_empty()).then_some(value));
        assert_eq!(found, expected, "{name} of {operation}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn every_rest_response_has_the_security_headers() {
    let server = Server::start().await;
    let client = Client::builder(TokioExecutor::new()).build_http::<Body>();
    let send = async |method: &str, path: &str| {
        let request = Request::builder()
            .method(method)
            .uri(format!("http://{}{path}", server.address))
            .header("content-type", "application/json")
            .body(Body::from("{}"));
        let response = client.request(request.unwrap()).await.unwrap();
        assert_security_headers(response.headers(), &format!("{method} {path}"));
        response.status().as_u16()
    };
    let document = server.get("/openapi.json").await.ok();
    let mut statuses = Vec::new();
    for (path, methods) in document["paths"].as_object().unwrap() {
        for method in methods.as_object().unwrap().keys() {
            let path = path.replace("{id}", "1").replace("{ledger}", "1");
            statuses.push(send(&method.to_uppercase(), &path).await);
        }
    }
    assert!(statuses.len() >= 25, "{statuses:?}");
    for status in [200, 400, 404] {
        assert!(statuses.contains(&status), "no {status} in {statuses:?}");
    }
    assert_eq!(send("GET", "/nowhere").await, 404);
    assert_eq!(send("DELETE", "/v1/accounts").await, 405);
    server.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn every_grpc_response_has_the_security_headers() {
    let server = Server::start().await;
    let client = Client::builder(TokioExecutor::new())
        .http2_only(true)
        .build_http::<Body>();
    let proto_source = include_str!("../../../../shanraq-wire/proto/shanraq/v1/ledger.proto");
    let methods = proto_source
        .lines()
        .filter_map(|line| line.trim().strip_prefix("rpc ")?.split('(').next());
    let mut call_count = 0;
    for method in methods.chain(["WhatComesLater"]) {
        let request = Request::post(format!("http://{}/shanraq.v1.Ledger/{method}", server.address))
            .header("content-type", "application/grpc")
            .header("te", "trailers")
            .body(Body::empty());
        let response = client.request(request.unwrap()).await.unwrap();
        assert_security_headers(response.headers(), method);
        assert_eq!(response.headers()["content-type"], "application/grpc", "{method}");
        call_count += 1;
    }
    assert!(call_count > 10, "{call_count} methods");
    drop(client);
    server.stop().await;
}
