//! TLS on the listeners: which clients are accepted, how the others are rejected, and certificate rotation
//! without failed requests.

use super::connections::start_member_with_config;
use super::support::Server;
use crate::certificates::{CertificateSpec, TestCa, tls_paths};
use api::{ApiConfig, ServerTls};
use connect::grpc;
use connect::http::{self, HttpRequest, send};
use connect::tls::{ClientAuthPolicy, Credentials, Listener, PeerFault, TlsPaths};
use connect::{Address, Tls};
use node::{MemberAddress, WriterLocation};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::time::Duration;
use tempfile::TempDir;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpStream;
use wire::v1 as proto;
use wire::v1::ledger_client::LedgerClient;

const TEST_TIMEOUT: Duration = Duration::from_secs(280);

struct TlsNode {
    server: Server,
    authority: TestCa,
    credentials: Credentials,
    certificate_dir: TempDir,
}

async fn start(allows_plaintext: bool, configure: impl FnOnce(&mut ApiConfig)) -> TlsNode {
    let (authority, certificate_dir) = (TestCa::new("bank"), tempfile::tempdir().unwrap());
    let paths = authority.write(certificate_dir.path(), &CertificateSpec::default());
    let credentials = Credentials::read(TlsPaths {
        plain: allows_plaintext,
        ..paths
    })
    .unwrap();
    let mut config = ApiConfig {
        tls: ServerTls {
            api: Listener::new(&credentials, ClientAuthPolicy::Anybody),
            ..ServerTls::default()
        },
        ..ApiConfig::default()
    };
    configure(&mut config);
    TlsNode {
        server: Server::start_with(config, |_| {}).await,
        authority,
        credentials,
        certificate_dir,
    }
}

impl TlsNode {
    /// A TLS client without a client certificate.
    fn client_tls(&self) -> Tls {
        let trust_only = TlsPaths {
            own: None,
            ..tls_paths(self.certificate_dir.path())
        };
        Tls::On(Credentials::read(trust_only).unwrap())
    }

    async fn rest_status(&self, tls: Tls) -> u16 {
        let address = Address::from(self.server.address);
        let options = http::Options {
            tls,
            ..http::Options::new(TEST_TIMEOUT)
        };
        let request =
            tokio::task::spawn_blocking(move || send(&address, "/v1/ledgers", HttpRequest::Get, &options));
        request.await.unwrap().unwrap().status
    }

    async fn grpc_list_ledgers(&self, tls: Tls) -> Result<(), tonic::Status> {
        self.grpc_headers(tls).await.map(|_| ())
    }

    /// The response headers of a gRPC call.
    async fn grpc_headers(&self, tls: Tls) -> Result<tonic::metadata::MetadataMap, tonic::Status> {
        let options = grpc::Options {
            tls,
            ..grpc::Options::default()
        };
        let channel = grpc::endpoint(&self.server.address.to_string(), &options).unwrap();
        let mut client = LedgerClient::new(channel.connect_lazy());
        client
            .list_ledgers(proto::ListLedgersRequest {})
            .await
            .map(|response| response.metadata().clone())
    }
}

#[tokio::test]
async fn rest_and_grpc_work_over_tls() {
    let node = start(false, |_| {}).await;
    assert_eq!(node.rest_status(node.client_tls()).await, 200);
    node.grpc_list_ledgers(node.client_tls()).await.unwrap();
    node.grpc_list_ledgers(Tls::On(node.credentials.clone()))
        .await
        .unwrap();
}

#[tokio::test]
async fn a_plaintext_client_is_told_to_use_tls() {
    let node = start(false, |_| {}).await;
    let problem = node.server.get("/v1/ledgers").await.problem(400);
    assert_eq!(problem["code"], "API-0020");
    assert!(problem["detail"].as_str().unwrap().contains("https://"));
    let status = node.grpc_list_ledgers(Tls::Off).await.unwrap_err();
    assert_eq!(status.code(), tonic::Code::FailedPrecondition);
    assert!(status.message().contains("https://"), "{status}");
}

#[tokio::test]
async fn plaintext_and_tls_both_work_during_a_migration() {
    let node = start(true, |_| {}).await;
    for tls in [Tls::Off, node.client_tls()] {
        assert_eq!(node.rest_status(tls.clone()).await, 200);
        node.grpc_list_ledgers(tls).await.unwrap();
    }
}

#[tokio::test]
async fn hsts_is_sent_only_by_tls_only_listeners() {
    for (allows_plaintext, expected) in [(false, Some("max-age=31536000")), (true, None)] {
        let node = start(allows_plaintext, |_| {}).await;
        let headers = node.grpc_headers(node.client_tls()).await.unwrap();
        let hsts = headers.get("strict-transport-security");
        assert_eq!(hsts.map(|value| value.to_str().unwrap()), expected);
        assert_eq!(headers.get("x-frame-options").unwrap(), "DENY");
    }
}

#[tokio::test]
async fn versions_below_tls_1_3_are_rejected() {
    let node = start(false, |_| {}).await;
    // A ClientHello that offers at most TLS 1.2: version, random, no session, one cipher suite, no
    // compression, and extensions for its curve and signature algorithm.
    let extensions = [0, 16, 0, 10, 0, 4, 0, 2, 0, 23, 0, 13, 0, 4, 0, 2, 4, 3];
    let body = [&[3, 3][..], &[7; 32], &[0, 0, 2, 0xc0, 0x2b, 1, 0], &extensions].concat();
    let length = u8::try_from(body.len()).unwrap();
    let hello = [&[0x16, 3, 1, 0, length + 4, 1, 0, 0, length][..], &body].concat();
    let mut stream = TcpStream::connect(node.server.address).await.unwrap();
    stream.write_all(&hello).await.unwrap();
    let mut response = Vec::new();
    stream.read_to_end(&mut response).await.unwrap();
    // A fatal (2) alert (21): protocol_version (70).
    assert_eq!((response[0], &response[5..]), (21, &[2, 70][..]));
}

#[tokio::test]
async fn stalled_handshakes_time_out_and_block_no_other_client() {
    let node = start(false, |config| config.head_timeout = Duration::from_millis(300)).await;
    let mut stalled_streams = Vec::new();
    for partial in [&b""[..], &[0x16], &[0x16, 3, 1, 0, 200, 1]] {
        let mut stream = TcpStream::connect(node.server.address).await.unwrap();
        stream.write_all(partial).await.unwrap();
        stalled_streams.push(stream);
    }
    assert_eq!(node.rest_status(node.client_tls()).await, 200);
    for mut stream in stalled_streams {
        let _ = stream.read_to_end(&mut Vec::new()).await;
    }
}

#[tokio::test]
async fn shutdown_does_not_wait_for_stalled_handshakes() {
    let node = start(false, |config| config.head_timeout = TEST_TIMEOUT).await;
    let _silent = TcpStream::connect(node.server.address).await.unwrap();
    assert_eq!(node.rest_status(node.client_tls()).await, 200);
    tokio::time::timeout(TEST_TIMEOUT, node.server.stop())
        .await
        .unwrap();
}

#[tokio::test]
async fn members_forward_over_tls_and_their_port_rejects_clients() {
    let (authority, certificate_dir) = (TestCa::new("bank"), tempfile::tempdir().unwrap());
    let credentials = authority.issue(certificate_dir.path(), &CertificateSpec::default());
    let config = || ApiConfig {
        tls: ServerTls {
            api: None,
            members: Listener::new(&credentials, ClientAuthPolicy::Members),
            outbound: Tls::On(credentials.clone()),
        },
        ..ApiConfig::default()
    };
    let (writer, members_address) = start_member_with_config(WriterLocation::Local, config()).await;
    let location = WriterLocation::Remote(MemberAddress {
        name: "writer".to_owned(),
        api: writer.address.to_string(),
        peer: Some(members_address.to_string()),
    });
    let (follower, _) = start_member_with_config(location, config()).await;
    let accounts = r#"{"accounts":[{"id":1,"ledger":7,"code":1}]}"#;
    follower.post("/v1/accounts", accounts).await.ok();
    assert_eq!(writer.get("/v1/accounts/1").await.ok()["id"], "1");

    let client_dir = tempfile::tempdir().unwrap();
    let client_credentials = authority.issue(
        client_dir.path(),
        &CertificateSpec {
            uri: "shanraq:client/c1",
            ..CertificateSpec::default()
        },
    );
    let options = grpc::Options {
        tls: Tls::On(client_credentials),
        ..grpc::Options::default()
    };
    let channel = grpc::endpoint(&members_address.to_string(), &options)
        .unwrap()
        .connect_lazy();
    let result = LedgerClient::new(channel)
        .list_ledgers(proto::ListLedgersRequest {})
        .await;
    let tls_error = PeerFault::find(&result.unwrap_err()).expect("the failure is a TLS error");
    assert!(
        matches!(tls_error, PeerFault::RefusesOurs(reason) if reason.contains("member")),
        "{tls_error}"
    );
}

/// One client reconnects for each request and another keeps its connection, while certificates rotate
/// continuously.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn certificates_rotate_under_load_without_failed_requests() {
    let node = Arc::new(start(false, |_| {}).await);
    let (is_done, completed) = (Arc::new(AtomicBool::new(false)), Arc::new(AtomicUsize::new(0)));
    let client = node.client_tls();
    let spawn_load = |reuses_connection: bool| {
        let (node, is_done, completed, client) =
            (node.clone(), is_done.clone(), completed.clone(), client.clone());
        tokio::spawn(async move {
            let options = grpc::Options {
                tls: client.clone(),
                ..grpc::Options::default()
            };
            let endpoint = grpc::endpoint(&node.server.address.to_string(), &options).unwrap();
            let mut persistent = LedgerClient::new(endpoint.connect().await.unwrap());
            while !is_done.load(Ordering::Relaxed) {
                match reuses_connection {
                    true => persistent
                        .list_ledgers(proto::ListLedgersRequest {})
                        .await
                        .map(|_| ())
                        .unwrap(),
                    false => node.grpc_list_ledgers(client.clone()).await.unwrap(),
                }
                completed.fetch_add(1, Ordering::Relaxed);
            }
        })
    };
    let load_tasks = [spawn_load(true), spawn_load(false)];
    for serial in 2..22 {
        node.authority.write(
            node.certificate_dir.path(),
            &CertificateSpec {
                serial,
                ..CertificateSpec::default()
            },
        );
        assert!(node.credentials.refresh().unwrap());
        let completed_before = completed.load(Ordering::Relaxed);
        while completed.load(Ordering::Relaxed) < completed_before + 4 {
            tokio::task::yield_now().await;
        }
    }
    is_done.store(true, Ordering::Relaxed);
    for task in load_tasks {
        task.await.unwrap();
    }
}
