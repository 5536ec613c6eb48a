//! Tests read-only nodes and the rebalancing of reads across nodes.

use crate::on_postgres::members::{status, wait_for_writer};
use crate::on_postgres::support::{Fixture, Payments as _, all_results_are};
use client::{Client, Freshness};
use harness::etcd::Servers;
use harness::node::Node;
use harness::wait::wait_for;
use ledger::AccountId;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;
use tokio::io::{AsyncBufReadExt, AsyncReadExt, AsyncWriteExt, BufReader, copy_bidirectional};
use tokio::net::{TcpListener, TcpStream};
use tokio::time::timeout;

/// The deadline for a node to make a client reconnect. It is far longer than that should take.
const TIMEOUT: Duration = Duration::from_secs(180);

#[test]
#[ignore = "needs PostgreSQL"]
fn a_reader_forwards_writes_and_never_becomes_the_writer() {
    let (fixture, etcd) = (Fixture::start(0), Servers::start(1));
    let endpoints = etcd.endpoints();
    let first = fixture.serve_member("a", &endpoints);
    let nodes = [first, fixture.serve_reader("r", &endpoints)];
    assert_eq!(wait_for_writer(&nodes), 0);
    let [mut first, reader] = nodes;
    reader.open_accounts();
    assert!(all_results_are(&reader.pay(100..110), "created"));

    let (code, error) = first
        .try_request("POST", "/cluster/handover?to=r", "", "")
        .unwrap();
    assert_eq!(code, 400, "{error}");
    let error = error.to_string();
    assert!(
        error.contains("ELE-0008") && error.contains("read-only"),
        "{error}"
    );

    first.signal("TERM");
    first.child.wait().unwrap();
    wait_for("the reader knows that there is no writer", || {
        (reader.try_request("GET", "/readyz", "", "")?.0 == 503).then_some(())
    });
    let nodes = [reader, fixture.serve_member("b", &endpoints)];
    assert_eq!(wait_for_writer(&nodes), 1);
    assert!(all_results_are(&nodes[0].pay(100..110), "exists"));
    assert_eq!(status(&nodes[0]).unwrap()["role"], "follower");
}

#[test]
#[ignore = "needs PostgreSQL"]
fn an_overloaded_node_makes_clients_reconnect_without_failing_requests() {
    let (fixture, etcd) = (Fixture::start(0), Servers::start(1));
    let endpoints = etcd.endpoints();
    let first = fixture.serve_member("a", &endpoints);
    let nodes = [first, fixture.serve_reader("r", &endpoints)];
    nodes[wait_for_writer(&nodes)].open_accounts();
    let runtime = tokio::runtime::Runtime::new().unwrap();
    runtime.block_on(async {
        timeout(TIMEOUT, read_until_closed(&nodes[0]))
            .await
            .expect("the HTTP/1.1 connection is closed");
        timeout(TIMEOUT, read_until_reconnected(&nodes[0]))
            .await
            .expect("the gRPC client reconnects");
        let metrics = get(&nodes[0], "/metrics").await;
        assert!(!metrics.contains("\nshanraq_readers_sent_away_total 0\n"));
        assert!(!metrics.contains("\nshanraq_shared_reads_per_second 0\n"));
        let metrics = get(&nodes[1], "/metrics").await;
        assert!(metrics.contains("\nshanraq_shared_reads_per_second 0\n"));
        assert!(!metrics.contains("\nshanraq_cluster_reads_per_second 0\n"));
    });
}

async fn get(node: &Node, path: &str) -> String {
    let mut stream = TcpStream::connect(&node.address).await.unwrap();
    let request = format!("GET {path} HTTP/1.1\r\nhost: localhost\r\nconnection: close\r\n\r\n");
    stream.write_all(request.as_bytes()).await.unwrap();
    let mut text = String::new();
    stream.read_to_string(&mut text).await.unwrap();
    text
}

/// Reads over one HTTP/1.1 connection until a response closes it.
async fn read_until_closed(node: &Node) {
    let mut stream = BufReader::new(TcpStream::connect(&node.address).await.unwrap());
    let request = b"GET /v1/accounts/1 HTTP/1.1\r\nhost: localhost\r\nshanraq-consistency: any\r\n\r\n";
    loop {
        stream.write_all(request).await.unwrap();
        let mut head = String::new();
        while !head.ends_with("\r\n\r\n") {
            assert_ne!(
                stream.read_line(&mut head).await.unwrap(),
                0,
                "the connection closed without `connection: close`"
            );
        }
        assert!(head.starts_with("HTTP/1.1 200"), "{head}");
        let length = head
            .lines()
            .find_map(|line| line.strip_prefix("content-length: "));
        let mut body = vec![0; length.unwrap().parse().unwrap()];
        stream.read_exact(&mut body).await.unwrap();
        if head.contains("\r\nconnection: close\r\n") {
            return;
        }
    }
}

/// Reads with the client library, through a proxy that counts connections, until the client reconnects.
async fn read_until_reconnected(node: &Node) {
    let balancer = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = format!("http://{}", balancer.local_addr().unwrap());
    let connections = Arc::new(AtomicUsize::new(0));
    let (counter, node_address) = (connections.clone(), node.address.clone());
    tokio::spawn(async move {
        while let Ok((mut client, _)) = balancer.accept().await {
            counter.fetch_add(1, Ordering::Relaxed);
            let mut node = TcpStream::connect(&node_address).await.unwrap();
            client.set_nodelay(true).and(node.set_nodelay(true)).unwrap();
            tokio::spawn(async move { copy_bidirectional(&mut client, &mut node).await });
        }
    });
    let client = Client::connect(&address).await.unwrap();
    let client = client.with_freshness(Freshness::Within(Duration::from_secs(60)));
    let read = async || assert_eq!(client.lookup_accounts(&[AccountId(1)]).await.unwrap().len(), 1);
    read().await;
    let initial_count = connections.load(Ordering::Relaxed);
    while connections.load(Ordering::Relaxed) == initial_count {
        read().await;
    }
}
