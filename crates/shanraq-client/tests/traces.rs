//! Tests that the caller's trace context reaches a real node.

use api::{ApiConfig, RequestBounds, TraceOptions};
use ledger::{Account, AccountId, Code, LedgerId, Transfer, TransferId};
use node::{Node, NodeOptions};
use shanraq_client::{Client, Tls, Trace};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};

#[tokio::test(flavor = "multi_thread")]
async fn unary_and_streamed_calls_carry_the_callers_trace() {
    let directory = tempfile::tempdir().unwrap();
    let mut options = NodeOptions::new(directory.path());
    options.disk_reserve_bytes = 1 << 20;
    options.segment_bytes = 1 << 20;
    let node = Node::open(&options, |_, _| {}).unwrap();
    // This collector accepts connections and never responds, which must not block anything.
    let collector = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let config = ApiConfig {
        traces: Some(TraceOptions {
            collector: format!("http://{}", collector.local_addr().unwrap()),
            sample_rate: 0.0,
            tls: Tls::Off,
        }),
        ..ApiConfig::default()
    };
    config.bounds.set(&RequestBounds {
        slow_write_ms: 0,
        slow_read_ms: 0,
        ..RequestBounds::default()
    });
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap();
    tokio::spawn(api::serve(
        admin_api::complete_api(),
        node.clone(),
        listener,
        config,
        std::future::pending(),
    ));

    let client = Client::connect(&format!("http://{address}")).await.unwrap();
    let (write_trace, read_trace) = (Trace::begin(), Trace::begin());
    // Create the account first, without a trace: a later call of the same operation would replace the
    // exemplar in the histogram bucket.
    let account = Account {
        id: AccountId(1),
        ledger: LedgerId(7),
        code: Code(1),
        ..Account::default()
    };
    client.submit_accounts(vec![account]).await.unwrap();
    let transfer = Transfer {
        id: TransferId(1),
        ..Transfer::default()
    };
    let reply = client
        .with_trace(write_trace.clone())
        .transfer(transfer)
        .await
        .unwrap();
    assert_ne!(
        reply.result,
        ledger::CreateTransferResult::Created,
        "the transfer names no accounts"
    );
    let found = client
        .with_trace(read_trace.clone())
        .lookup_accounts(&[AccountId(1)])
        .await
        .unwrap();
    assert_eq!(found.len(), 1);

    let mut metrics_socket = TcpStream::connect(address).await.unwrap();
    let request = "GET /metrics HTTP/1.1\r\nhost: localhost\r\naccept: application/openmetrics-text\r\nconnection: close\r\n\r\n";
    metrics_socket.write_all(request.as_bytes()).await.unwrap();
    let mut text = String::new();
    metrics_socket.read_to_string(&mut text).await.unwrap();
    for (operation, trace) in [("Submit", &write_trace), ("LookupAccounts", &read_trace)] {
        let (operation, trace) = (format!("operation=\"{operation}\""), trace.id());
        let has_exemplar = |line: &str| line.contains(&operation) && line.contains(trace);
        assert!(text.lines().any(has_exemplar), "{operation} {trace}: {text}");
    }
    node.stop();
}
