//! Tests connection floods and slow clients against a real HAProxy and node: abusive clients are limited,
//! while well-behaved ones are served.

use crate::system::balancer::fixture::{Fixture, GOOD_CLIENT, TIMEOUT, connect, read_all};
use std::net::Ipv4Addr;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Instant;
use tokio::io::AsyncWriteExt;

/// Half of HAProxy's connection limit on the API port.
const HIGH_LOAD_CONNECTIONS: usize = 2_500;
/// HAProxy's connection limit on the API port.
const CONNECTIONS_MAX: usize = 5_000;
/// The upper bound on the connections in one flood.
const FLOOD_MAX: usize = 20_000;

const FLOODER: Ipv4Addr = Ipv4Addr::new(127, 66, 0, 1);
/// A separate address, because the ports that a flood used stay in TIME_WAIT for a minute.
const HOARDER: Ipv4Addr = Ipv4Addr::new(127, 66, 0, 2);

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs root and the cluster's services"]
async fn a_client_over_the_connection_rate_is_rejected_and_others_are_served() {
    let fixture = Arc::new(Fixture::start("limits.connections_per_second = 100").await);
    assert_eq!(fixture.rejected_connections().await, 0);
    let should_stop = Arc::new(AtomicBool::new(false));
    let flood = |_| {
        let (fixture, should_stop) = (fixture.clone(), should_stop.clone());
        tokio::spawn(async move {
            for _ in 0..FLOOD_MAX / 4 {
                if should_stop.load(Ordering::SeqCst) {
                    return;
                }
                fixture.request_from(FLOODER).await;
            }
        })
    };
    let floods: Vec<_> = (0..4).map(flood).collect();
    let deadline = Instant::now() + TIMEOUT;
    while fixture.rejected_connections().await == 0 {
        assert!(Instant::now() < deadline, "the flood is not rate limited");
    }
    for _ in 0..50 {
        assert_eq!(fixture.request_from(GOOD_CLIENT).await, Some(200));
    }
    should_stop.store(true, Ordering::SeqCst);
    for flood in floods {
        flood.await.unwrap();
    }
    fixture.wait_until_served(FLOODER).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs root and the cluster's services"]
async fn a_client_holding_most_connections_gets_no_more_and_others_are_served() {
    let fixture = Arc::new(Fixture::without_inspect_timeout().await);
    let (mut held_connections, mut attempts) = (Vec::new(), 0);
    let deadline = Instant::now() + TIMEOUT;
    while fixture.rejected_connections().await == 0 {
        assert!(Instant::now() < deadline, "no connection was rejected");
        // A connection that HAProxy rejects may fail immediately.
        for _ in 0..100.min(CONNECTIONS_MAX - held_connections.len()) {
            held_connections.extend(connect(HOARDER, fixture.api).await);
            attempts += 1;
        }
    }
    // HAProxy also counts a connection that it is about to accept, or is still closing.
    assert!(
        attempts >= HIGH_LOAD_CONNECTIONS,
        "rejected after only {attempts} connections"
    );
    let mut good_clients = tokio::task::JoinSet::new();
    for _ in 0..50 {
        let fixture = fixture.clone();
        good_clients.spawn(async move { fixture.request_from(GOOD_CLIENT).await });
    }
    assert_eq!(good_clients.join_all().await, [Some(200); 50]);
    drop(held_connections);
    fixture.wait_until_served(HOARDER).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs root and the cluster's services"]
async fn slow_clients_time_out() {
    let fixture = Fixture::start("").await;
    let mut partial_head = connect(FLOODER, fixture.api).await.unwrap();
    partial_head
        .write_all(b"GET /v1/ledgers HTTP/1.1\r\nhost:")
        .await
        .unwrap();
    let mut silent = connect(FLOODER, fixture.api).await.unwrap();
    let mut partial_body = connect(FLOODER, fixture.api).await.unwrap();
    let partial_request = b"POST /v1/accounts HTTP/1.1\r\nhost: localhost\r\ncontent-type: application/json\r\nrequest-timeout: 1\r\ncontent-length: 1000\r\n\r\n{";
    partial_body.write_all(partial_request).await.unwrap();
    let (head, silent, body) = tokio::join!(
        read_all(&mut partial_head),
        read_all(&mut silent),
        read_all(&mut partial_body)
    );
    for response in [head, silent] {
        assert!(response.starts_with("HTTP/1.1 408 "), "{response}");
    }
    assert!(
        body.starts_with("HTTP/1.1 504 ") && body.contains("nothing_done"),
        "{body}"
    );
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs root and the cluster's services"]
async fn a_full_port_responds_instead_of_queueing() {
    let fixture = Fixture::with_ten_connections().await;
    let mut held_connections = Vec::new();
    for _ in 0..20 {
        held_connections.push(connect(HOARDER, fixture.api).await.unwrap());
    }
    assert_eq!(fixture.request_from(GOOD_CLIENT).await, Some(503));
    drop(held_connections);
    fixture.wait_until_served(GOOD_CLIENT).await;
}
