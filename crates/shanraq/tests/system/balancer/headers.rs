//! Responses that HAProxy generates must have the same security headers as a node's.

use crate::system::balancer::fixture::{Fixture, GOOD_CLIENT, TIMEOUT, connect, read_all};
use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::time::Instant;
use tokio::io::AsyncWriteExt;

/// Headers that are specific to one response.
const PER_RESPONSE_HEADERS: [&str; 5] = [
    "connection",
    "content-length",
    "content-type",
    "date",
    "retry-after",
];

/// Returns the status line and the headers that every response should have.
async fn get(to: SocketAddr, path: &str, extra_headers: &str) -> (String, BTreeMap<String, String>) {
    let mut stream = connect(GOOD_CLIENT, to).await.unwrap();
    let request =
        format!("GET {path} HTTP/1.1\r\nhost: localhost\r\nconnection: close\r\n{extra_headers}\r\n");
    stream.write_all(request.as_bytes()).await.unwrap();
    let response = read_all(&mut stream).await;
    let mut lines = response.split("\r\n").take_while(|line| !line.is_empty());
    let status = lines.next().unwrap_or_default().to_owned();
    let headers = lines.filter_map(|line| line.split_once(": "));
    let headers = headers.map(|(name, value)| (name.to_lowercase(), value.to_owned()));
    let common = headers.filter(|(name, _)| !PER_RESPONSE_HEADERS.contains(&name.as_str()));
    (status, common.collect())
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs root and the cluster's services"]
async fn haproxy_responses_have_the_same_headers_as_node_responses() {
    let fixture = Fixture::start("").await;
    let (status, expected) = get(fixture.api, "/nowhere", "").await;
    assert!(status.contains(" 404 ") && expected.len() >= 8, "{expected:#?}");
    for (path, expected_status) in [("/healthz", " 200 "), ("/nowhere", " 404 ")] {
        let (status, headers) = get(fixture.health, path, "").await;
        assert!(status.contains(expected_status), "{path}: {status}");
        assert_eq!(headers, expected, "{path}");
    }

    fixture.stop_listening();
    let deadline = Instant::now() + TIMEOUT;
    let headers = loop {
        let (status, headers) = get(fixture.api, "/v1/ledgers", "").await;
        if status.contains(" 503 ") {
            break headers;
        }
        assert!(Instant::now() < deadline, "{status}");
    };
    assert_eq!(headers, expected);
    let grpc = "content-type: application/grpc\r\n";
    // Until the health checks fail, HAProxy still tries the node and returns a plain 503.
    let mut headers = loop {
        let (status, headers) = get(fixture.api, "/shanraq.v1.Ledger/Status", grpc).await;
        if !status.contains(" 503 ") || Instant::now() > deadline {
            break headers;
        }
    };
    assert_eq!(headers.remove("grpc-status").as_deref(), Some("14"));
    headers.retain(|name, _| expected.contains_key(name));
    assert_eq!(headers, expected);
}
