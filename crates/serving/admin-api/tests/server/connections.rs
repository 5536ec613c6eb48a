//! Connection handling and connection metrics, against a real node.

use crate::support::Server;
use api::{ApiConfig, Listeners};
use axum::body::Body;
use axum::http::Request;
use futures::future::BoxFuture;
use futures::{StreamExt, stream};
use hyper_util::client::legacy::Client;
use hyper_util::rt::TokioExecutor;
use node::{ClusterView, MemberAddress, WriterLocation};
use serde_json::json;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpSocket, TcpStream};
use tokio::sync::watch;
use wire::members::ClockRequest;
use wire::members::members_client::MembersClient;

/// A timeout after which a test gives up waiting.
const TEST_TIMEOUT: Duration = Duration::from_secs(60);

/// A stub member that knows only the writer's location and its own lag.
struct StubMember(watch::Receiver<WriterLocation>, Option<Duration>);

impl ClusterView for StubMember {
    fn name(&self) -> &str {
        "member"
    }
    fn writer(&self) -> WriterLocation {
        self.0.borrow().clone()
    }
    fn confirm_writer(&self) -> BoxFuture<'_, bool> {
        Box::pin(async { true })
    }
    fn staleness(&self) -> Option<Duration> {
        self.1
    }
    fn handover(&self, _: Option<String>) -> BoxFuture<'_, Result<(), String>> {
        Box::pin(async { Err("there is nobody else".to_owned()) })
    }
    fn lease_remaining(&self) -> Option<Duration> {
        None
    }
    fn failover_reports(&self) -> Vec<String> {
        Vec::new()
    }
    fn failover_reports_version(&self) -> u64 {
        0
    }
    fn postgres_primary(&self) -> Option<String> {
        None
    }
}

/// A node that serves as a member of a cluster.
pub async fn start_member(writer: WriterLocation) -> Server {
    start_member_with_listener(writer).await.0
}

/// Like [`start_member`], and also returns the address of the member listener.
pub async fn start_member_with_listener(writer: WriterLocation) -> (Server, SocketAddr) {
    start_member_with_config(writer, ApiConfig::default()).await
}

pub async fn start_member_with_config(writer: WriterLocation, config: ApiConfig) -> (Server, SocketAddr) {
    serve(StubMember(watch::channel(writer).1, Some(Duration::ZERO)), config).await
}

/// A member whose lag is unknown.
pub async fn start_member_with_unknown_lag(writer: WriterLocation) -> Server {
    serve(StubMember(watch::channel(writer).1, None), ApiConfig::default())
        .await
        .0
}

/// All members have the same data keys, with which they prove themselves to each other.
fn use_cluster_keys(options: &mut node::NodeOptions) {
    static KEYS: std::sync::LazyLock<Vec<u8>> = std::sync::LazyLock::new(|| {
        let directory = tempfile::tempdir().unwrap();
        let file = directory.path().join("keys");
        storage::KeyRing::read_or_create(&storage::FileSystem, &file).unwrap();
        std::fs::read(file).unwrap()
    });
    let file = node::DataLayout::new(options).key_file;
    std::fs::write(&file, &*KEYS).unwrap();
    std::fs::set_permissions(file, std::os::unix::fs::PermissionsExt::from_mode(0o600)).unwrap();
}

pub fn member_proof(server: &Server) -> String {
    storage::member_proofs(server.node.keys()).swap_remove(0)
}

/// A cluster's writer during a rolling upgrade, before its operator activates the latest rules.
pub async fn start_writer_under_previous_rules() -> Server {
    // The standalone listener of the same node would activate them, unless it is read-only.
    let standalone = ApiConfig {
        is_read_only: true,
        ..ApiConfig::default()
    };
    let server = Server::start_with(standalone, |options| {
        let storage: Arc<dyn storage::Storage> = Arc::new(storage::FileSystem);
        let mut opened = node::parts::OpenJournal::local(&storage, options).unwrap();
        let mut draft = journal::Draft::new();
        draft.set_rules_version(ledger::RULES_FLOOR);
        let now = node::SystemClock::wall_clock_now();
        draft.push(now, &journal::Command::BeginEpoch, &ledger::Outcome::default());
        let term = journal::Term {
            epoch: 1,
            writer: journal::WriterId(1),
        };
        opened.journal.append(term, &mut draft).unwrap();
    })
    .await;
    let member = StubMember(watch::channel(WriterLocation::Local).1, Some(Duration::ZERO));
    serve_as_member(server, member, ApiConfig::default()).await.0
}

async fn serve(member: StubMember, config: ApiConfig) -> (Server, SocketAddr) {
    let server = Server::start_with(ApiConfig::default(), use_cluster_keys).await;
    serve_as_member(server, member, config).await
}

async fn serve_as_member(mut server: Server, member: StubMember, config: ApiConfig) -> (Server, SocketAddr) {
    let listen = || TcpListener::bind("127.0.0.1:0");
    let (api, members) = (listen().await.unwrap(), listen().await.unwrap());
    server.address = api.local_addr().unwrap();
    let members_address = members.local_addr().unwrap();
    let listeners = Listeners {
        api,
        members: Some(members),
    };
    tokio::spawn(api::serve_member(
        admin_api::complete_api(),
        server.node.clone(),
        Arc::new(member),
        listeners,
        config,
        std::future::pending(),
    ));
    (server, members_address)
}

#[tokio::test(flavor = "multi_thread")]
async fn member_calls_are_not_counted_as_rest_requests() {
    let server = start_member(WriterLocation::Local).await;
    let mut members = MembersClient::connect(format!("http://{}", server.address))
        .await
        .unwrap();
    members.clock(ClockRequest {}).await.unwrap();
    server.get("/healthz").await.ok();
    let metrics = server.get("/metrics").await;
    let nonzero_series: Vec<&str> = metrics
        .text()
        .lines()
        .filter(|line| line.starts_with("shanraq_api_requests_total") && !line.ends_with(" 0"))
        .collect();
    let health_series =
        r#"shanraq_api_requests_total{protocol="rest",operation="GET /healthz",code="200"} 1"#;
    assert_eq!(nonzero_series, [health_series]);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_request_forwarded_to_a_frozen_writer_that_is_replaced_has_an_unknown_outcome() {
    let frozen = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let (election, writer) = watch::channel(WriterLocation::Remote(MemberAddress {
        name: "frozen".to_owned(),
        api: frozen.local_addr().unwrap().to_string(),
        peer: None,
    }));
    let (follower, _) = serve(StubMember(writer, None), ApiConfig::default()).await;
    let replace_writer = async {
        let connection = frozen.accept().await.unwrap();
        election.send_replace(WriterLocation::Local);
        connection
    };
    let request = follower.post("/v1/accounts", r#"{"accounts":[{"id":1,"ledger":7,"code":1}]}"#);
    let (response, _connection) = tokio::join!(request, replace_writer);
    assert_eq!(response.json()["outcome"], "unknown");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_request_waits_for_the_next_writer_unless_its_timeout_is_short() {
    let (election, writer) = watch::channel(WriterLocation::NoWriter);
    let (member, _) = serve(StubMember(writer, None), ApiConfig::default()).await;
    let accounts = r#"{"accounts":[{"id":1,"ledger":7,"code":1}]}"#;
    let elect_after_refusals = async {
        let headers = [("content-type", "application/json"), ("request-timeout", "1")];
        for _ in 0..3 {
            let response = member
                .send("POST", "/v1/accounts", &headers, accounts.as_bytes())
                .await;
            assert_eq!(response.json()["outcome"], "nothing_done");
        }
        election.send_replace(WriterLocation::Local);
    };
    let (response, ()) = tokio::join!(member.post("/v1/accounts", accounts), elect_after_refusals);
    response.ok();
}

/// A follower forwards all requests to the writer over one connection.
#[tokio::test(flavor = "multi_thread")]
async fn stalled_clients_do_not_block_other_clients_of_a_follower() {
    let writer = Server::start().await;
    let accounts = r#"{"accounts":[{"id":1,"ledger":7,"code":1},{"id":2,"ledger":7,"code":1}]}"#;
    writer.post("/v1/accounts", accounts).await.ok();
    let note = "x".repeat(900);
    let transfers: Vec<_> = (1..=8_000)
        .map(|id| json!({"id":id,"debit_account_id":1,"credit_account_id":2,"amount":1,"ledger":7,"code":1,"metadata":{"note":note}}))
        .collect();
    let transfers = json!({ "transfers": transfers }).to_string();
    writer.post("/v1/transfers", &transfers).await.ok();

    let location = WriterLocation::Remote(MemberAddress {
        name: "writer".to_owned(),
        api: writer.address.to_string(),
        peer: None,
    });
    let follower = start_member(location).await;
    let mut stalled_clients = Vec::new();
    for _ in 0..12 {
        let client = TcpSocket::new_v4().unwrap();
        // Keep the kernel's buffer small, so that the response backs up in the follower.
        client.set_recv_buffer_size(4_096).unwrap();
        let mut client = client.connect(follower.address).await.unwrap();
        let large_query = b"GET /v1/accounts/1/transfers?limit=8000 HTTP/1.1\r\nhost: localhost\r\n\r\n";
        client.write_all(large_query).await.unwrap();
        client.read_u8().await.expect("the response has started");
        stalled_clients.push(client);
    }
    for _ in 0..100 {
        let response = tokio::time::timeout(TEST_TIMEOUT, follower.get("/v1/accounts/1")).await;
        response.expect("the response must not be blocked").ok();
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_silent_connection_releases_its_slot() {
    let config = ApiConfig {
        max_connections: 2,
        head_timeout: Duration::from_millis(50),
        ..ApiConfig::default()
    };
    let server = Server::start_with(config, |_| {}).await;
    let mut silent = TcpStream::connect(server.address).await.unwrap();
    let mut partial_preface = TcpStream::connect(server.address).await.unwrap();
    partial_preface.write_all(b"PRI * HTTP").await.unwrap();
    let response = tokio::time::timeout(TEST_TIMEOUT, server.get("/healthz")).await;
    assert_eq!(response.expect("a slot is eventually released").status, 200);
    for stream in [&mut silent, &mut partial_preface] {
        let mut received = Vec::new();
        let _ = stream.read_to_end(&mut received).await;
        assert!(received.is_empty(), "the connection is closed without a response");
    }
    server.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn slow_bodies_and_unread_responses_release_their_slots() {
    let config = ApiConfig {
        max_connections: 3,
        head_timeout: 10 * TEST_TIMEOUT,
        write_timeout: Duration::from_millis(50),
        ..ApiConfig::default()
    };
    let server = Server::start_with(config, |options| options.queue_events_max = 100_000).await;
    let accounts: Vec<_> = (1..=8_000)
        .map(|id| json!({"id":id,"ledger":7,"code":1,"metadata":{"note":"x".repeat(900)}}))
        .collect();
    let accounts = json!({ "accounts": accounts }).to_string();
    server.post("/v1/accounts", &accounts).await.ok();

    let client = TcpSocket::new_v4().unwrap();
    client.set_recv_buffer_size(4_096).unwrap();
    let mut stalled_reader = client.connect(server.address).await.unwrap();
    let body = r#"{"limit":8000}"#;
    let head = "POST /v1/accounts/query HTTP/1.1\r\nhost: localhost\r\ncontent-type: application/json\r\n";
    let large_query = format!("{head}content-length: {}\r\n\r\n{body}", body.len());
    stalled_reader.write_all(large_query.as_bytes()).await.unwrap();
    let mut slow_sender = TcpStream::connect(server.address).await.unwrap();
    let partial_request = format!("{head}request-timeout: 50ms\r\ncontent-length: 100\r\n\r\n{{");
    slow_sender.write_all(partial_request.as_bytes()).await.unwrap();
    let mut response = Vec::new();
    slow_sender.read_to_end(&mut response).await.unwrap();
    assert!(
        response.starts_with(b"HTTP/1.1 504"),
        "the request ends at its deadline"
    );

    let _second_slot = TcpStream::connect(server.address).await.unwrap();
    let _third_slot = TcpStream::connect(server.address).await.unwrap();
    let response = tokio::time::timeout(TEST_TIMEOUT, server.get("/healthz")).await;
    assert_eq!(response.expect("a slot is eventually released").status, 200);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_partial_grpc_message_times_out_at_its_deadline() {
    let server = Server::start().await;
    let client = Client::builder(TokioExecutor::new())
        .http2_only(true)
        .build_http::<Body>();
    // Four of the five bytes of a gRPC message prefix.
    let partial = stream::once(async { Ok::<_, std::io::Error>(vec![0_u8; 4]) });
    let request = Request::post(format!(
        "http://{}/shanraq.v1.Ledger/CreateAccounts",
        server.address
    ))
    .header("content-type", "application/grpc")
    .header("grpc-timeout", "50m")
    .body(Body::from_stream(partial.chain(stream::pending())));
    let response = tokio::time::timeout(TEST_TIMEOUT, client.request(request.unwrap())).await;
    let response = response.expect("the server must not wait for the rest").unwrap();
    assert_eq!(response.headers()["grpc-status"], "4");
    assert_eq!(response.headers()["shanraq-code"], "API-0012");
}
