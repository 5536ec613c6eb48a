//! If a node commits a transfer and dies before responding, a client behind the real HAProxy must never be
//! told that nothing was done. The node is real, and is reached through a link that the test cuts at exactly
//! that point.

use api::ApiConfig;
use client::Client;
use ledger::{CreateTransferResult, Transfer, TransferFlags, TransferId};
use node::{Node, NodeOptions};
use std::io::ErrorKind;
use std::net::{Ipv4Addr, SocketAddr, TcpStream as Connection};
use std::process::{Child, Command};
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::time::{Duration, Instant};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::watch;
use tonic::Status;
use tonic::transport::{Channel, Endpoint};
use topology::{Machine, Secrets, Topology, host_port};
use wire::v1::CreateTransfersRequest;
use wire::v1::ledger_client::LedgerClient;
use wire::{OUTCOME, convert};

/// The deadline for every wait. It is far longer than any of them should take.
const TIMEOUT: Duration = Duration::from_secs(120);
/// Marks, in its metadata, a transfer whose response is to be lost.
const DROP_MARKER: &str = "the host is lost after this";

/// The state of the link to the host.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum LinkState {
    Open,
    /// Responses to marked requests, and all later ones on the same connection, are dropped.
    DropResponses,
    /// New connections are refused and existing ones are closed.
    Lost,
}

/// HAProxy in front of a node, with the configuration rendered for a single-host cluster.
struct Fixture {
    node: Node,
    /// HAProxy's API address.
    address: SocketAddr,
    link: watch::Sender<LinkState>,
    haproxy: Child,
    _directory: tempfile::TempDir,
}

impl Drop for Fixture {
    fn drop(&mut self) {
        let _ = self.haproxy.kill();
        let _ = self.haproxy.wait();
        // Stop the node before its directory is removed.
        self.node.stop();
    }
}

/// Gives each test its own loopback subnet.
fn host_address() -> Ipv4Addr {
    static NEXT: AtomicUsize = AtomicUsize::new(0);
    let [.., high, low] = std::process::id().to_be_bytes();
    let number = NEXT.fetch_add(1, Ordering::SeqCst) as u8;
    Ipv4Addr::new(127, 220 + number, high, low.max(2))
}

fn topology(directory: &std::path::Path) -> Topology {
    let (address, directory) = (host_address(), directory.display());
    let text = format!(
        r#"
name = "shanraq"
durability = {{ mode = "local" }}

[[hosts]]
name = "h1"
address = "{address}"
roles = ["etcd", "postgres", "node", "balancer"]
directories = {{ config = "{directory}", data = "{directory}/data", run = "{directory}", log = "{directory}" }}
"#
    );
    let topology: Topology = toml::from_str(&text).unwrap();
    topology.check().unwrap();
    topology
}

impl Fixture {
    async fn start() -> Self {
        let directory = tempfile::tempdir().unwrap();
        let world_readable = std::os::unix::fs::PermissionsExt::from_mode(0o755);
        std::fs::set_permissions(directory.path(), world_readable).unwrap();
        let topology = topology(directory.path());
        let host = &topology.hosts[0];

        let mut options = NodeOptions::new(directory.path().join("node"));
        options.disk_reserve_bytes = 1 << 20;
        options.segment_bytes = 1 << 20;
        let node = Node::open(&options, |_, _| {}).unwrap();
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let node_address = listener.local_addr().unwrap();
        // Connections through the link come from localhost and carry HAProxy's PROXY header.
        let config = ApiConfig {
            load_balancers: vec![Ipv4Addr::LOCALHOST.into()],
            requires_owner: false,
            ..ApiConfig::default()
        };
        tokio::spawn(api::serve(
            admin_api::complete_api(),
            node.clone(),
            listener,
            config,
            std::future::pending(),
        ));
        let (link, link_state) = watch::channel(LinkState::Open);
        let listen = host_port(host, topology.ports.node)
            .parse::<SocketAddr>()
            .unwrap();
        tokio::spawn(run_link(listen, node_address, link_state));

        let (secrets, _) = Secrets::open(&directory.path().join("secrets")).unwrap();
        let machine = Machine::measure(directory.path()).unwrap();
        let files = topology::render(&topology, host, machine, &secrets);
        let file = files.iter().find(|file| file.path.ends_with("haproxy.cfg"));
        let path = directory.path().join("haproxy.cfg");
        std::fs::write(&path, &file.unwrap().text).unwrap();
        let haproxy = Command::new(&topology.programs.haproxy)
            .args(["-db", "-f"])
            .arg(&path)
            .spawn()
            .unwrap();
        let fixture = Self {
            node,
            address: host_port(host, topology.ports.balancer_api).parse().unwrap(),
            link,
            haproxy,
            _directory: directory,
        };
        fixture
            .wait_until("HAProxy listens", || Connection::connect(fixture.address).is_ok())
            .await;
        let accounts = [1, 2].map(fixtures::account);
        let client = fixture.client().await;
        client.submit_accounts(accounts.to_vec()).await.unwrap();
        fixture
    }

    async fn client(&self) -> Client {
        Client::connect(&format!("http://{}", self.address))
            .await
            .unwrap()
    }

    async fn wait_until(&self, what: &str, mut condition: impl FnMut() -> bool) {
        let deadline = Instant::now() + TIMEOUT;
        while !condition() {
            assert!(Instant::now() < deadline, "{what}: not within {TIMEOUT:?}");
            tokio::time::sleep(Duration::from_millis(5)).await;
        }
    }

    async fn is_booked(&self, id: u128) -> bool {
        !self
            .node
            .transfers(vec![TransferId(id)])
            .await
            .unwrap()
            .is_empty()
    }

    /// Cuts the link once the ledger has committed the transfers, whose responses were dropped.
    async fn lose_host_after(&self, ids: impl IntoIterator<Item = u128>) {
        assert_eq!(*self.link.borrow(), LinkState::DropResponses);
        let deadline = Instant::now() + TIMEOUT;
        for id in ids {
            while !self.is_booked(id).await {
                assert!(Instant::now() < deadline, "{id} is not booked");
                tokio::time::sleep(Duration::from_millis(5)).await;
            }
        }
        self.link.send_replace(LinkState::Lost);
    }

    /// Restores the link and waits until HAProxy has noticed.
    async fn bring_host_back(&self) {
        self.link.send_replace(LinkState::Open);
        let deadline = Instant::now() + TIMEOUT;
        for protocol in ["--http1.1", "--http2-prior-knowledge"] {
            while !self
                .curl(&[protocol, &self.url("/readyz")])
                .await
                .ends_with(" 200")
            {
                assert!(Instant::now() < deadline, "the host is not back");
                tokio::time::sleep(Duration::from_millis(20)).await;
            }
        }
    }

    fn url(&self, path: &str) -> String {
        format!("http://{}{path}", self.address)
    }

    /// Returns curl's output: each response's body, followed by a space and its status.
    async fn curl(&self, args: &[&str]) -> String {
        let mut command = Command::new("curl");
        command.args(["--silent", "--max-time", "60", "--write-out", " %{http_code}"]);
        command.args(args);
        let output = tokio::task::spawn_blocking(move || command.output().unwrap());
        String::from_utf8(output.await.unwrap().stdout).unwrap()
    }
}

/// Forwards connections to the node while the link is up.
async fn run_link(listen: SocketAddr, server: SocketAddr, mut link: watch::Receiver<LinkState>) {
    loop {
        if link.wait_for(|link| *link != LinkState::Lost).await.is_err() {
            return;
        }
        // Another process's outgoing connection may have taken the port in the meantime.
        let listener = loop {
            match TcpListener::bind(listen).await {
                Err(error) if error.kind() == ErrorKind::AddrInUse => {
                    tokio::time::sleep(Duration::from_millis(20)).await;
                }
                bound => break bound.unwrap(),
            }
        };
        loop {
            let accepted = tokio::select! {
                accepted = listener.accept() => accepted,
                _ = link.wait_for(|link| *link == LinkState::Lost) => break,
            };
            let (client, _) = accepted.unwrap();
            let mut link = link.clone();
            tokio::spawn(async move {
                tokio::select! {
                    _ = forward(client, server, link.clone()) => {}
                    _ = link.wait_for(|link| *link == LinkState::Lost) => {}
                }
            });
        }
    }
}

async fn forward(
    client: TcpStream,
    server: SocketAddr,
    link: watch::Receiver<LinkState>,
) -> std::io::Result<()> {
    let (mut from_client, mut to_client) = client.into_split();
    let (mut from_server, mut to_server) = TcpStream::connect(server).await?.into_split();
    let drops_responses = AtomicBool::new(false);
    let forward_requests = async {
        let (mut received, mut buffer) = (Vec::new(), vec![0; 1 << 16]);
        loop {
            let count = from_client.read(&mut buffer).await?;
            if count == 0 {
                return to_server.shutdown().await;
            }
            received.extend_from_slice(&buffer[..count]);
            let is_marked = received
                .windows(DROP_MARKER.len())
                .any(|part| part == DROP_MARKER.as_bytes());
            if is_marked && *link.borrow() == LinkState::DropResponses {
                drops_responses.store(true, Ordering::SeqCst);
            }
            to_server.write_all(&buffer[..count]).await?;
        }
    };
    let forward_responses = async {
        let mut buffer = vec![0; 1 << 16];
        loop {
            let count = from_server.read(&mut buffer).await?;
            if count == 0 {
                return to_client.shutdown().await;
            }
            if !drops_responses.load(Ordering::SeqCst) {
                to_client.write_all(&buffer[..count]).await?;
            }
        }
    };
    tokio::try_join!(forward_requests, forward_responses).map(|_| ())
}

fn transfer_body(id: u128, note: &str) -> String {
    format!(
        r#"{{"transfers":[{{"id":{id},"debit_account_id":1,"credit_account_id":2,"amount":1,"ledger":1,"code":1,"metadata":{{"note":"{note}"}}}}]}}"#
    )
}

fn transfer(id: u128) -> Transfer {
    fixtures::transfer(id, 1)
}

const JSON_HEADER: [&str; 2] = ["--header", "content-type: application/json"];

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs root and the cluster's services"]
async fn over_http_1_the_outcome_is_unknown_on_the_first_request_and_on_later_ones() {
    let fixture = Fixture::start().await;
    let url = fixture.url("/v1/transfers");
    for (id, reuses_connection) in [(11, false), (12, true)] {
        let (unmarked, marked) = (
            transfer_body(id + 100, "of no interest"),
            transfer_body(id, DROP_MARKER),
        );
        let mut args = Vec::new();
        if reuses_connection {
            args.extend([&JSON_HEADER[..], &["--http1.1", "--data", &unmarked, &url]].concat());
            args.extend(["--next", "--silent", "--write-out", " %{http_code}"]);
        }
        args.extend([&JSON_HEADER[..], &["--http1.1", "--data", &marked, &url]].concat());
        fixture.link.send_replace(LinkState::DropResponses);
        let (output, ()) = tokio::join!(fixture.curl(&args), fixture.lose_host_after([id]));
        assert_eq!(output.contains("\"created\""), reuses_connection, "{output}");
        assert!(
            output.contains("API-0013") && output.contains("\"outcome\":\"unknown\""),
            "{output}"
        );
        assert!(output.ends_with(" 502"), "{output}");
        fixture.bring_host_back().await;
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs root and the cluster's services"]
async fn over_http_2_a_committed_transfer_is_never_reported_as_unprocessed() {
    let fixture = Fixture::start().await;
    // curl automatically resends a stream that is reported as unprocessed.
    let (url, marked) = (fixture.url("/v1/transfers"), transfer_body(20, DROP_MARKER));
    let args = [
        &JSON_HEADER[..],
        &["--http2-prior-knowledge", "--data", &marked, &url],
    ]
    .concat();
    fixture.link.send_replace(LinkState::DropResponses);
    let (output, ()) = tokio::join!(fixture.curl(&args), fixture.lose_host_after([20]));
    assert_eq!(output, " 000", "there is no response");
    fixture.bring_host_back().await;

    // Test one stream, then several at once, on a connection that has been used before.
    let channel = Endpoint::from_shared(fixture.url(""))
        .unwrap()
        .connect()
        .await
        .unwrap();
    for ids in [30..31, 40..48] {
        create_transfer(&channel, ids.start + 100, "of no interest")
            .await
            .unwrap();
        fixture.link.send_replace(LinkState::DropResponses);
        let calls: Vec<_> = ids
            .clone()
            .map(|id| {
                let channel = channel.clone();
                tokio::spawn(async move { create_transfer(&channel, id, DROP_MARKER).await })
            })
            .collect();
        fixture.lose_host_after(ids).await;
        for call in calls {
            let status = call.await.unwrap().unwrap_err();
            assert_ne!(outcome(&status), Some("nothing_done"), "{status:?}");
            let text = format!("{status:?}").to_lowercase();
            assert!(!text.contains("refused"), "{text}");
        }
        // Once HAProxy knows that no node is up, it reports `nothing_done` for new requests.
        let deadline = Instant::now() + TIMEOUT;
        loop {
            let status = create_transfer(&channel, 200, "nobody is there")
                .await
                .unwrap_err();
            if outcome(&status) == Some("nothing_done") {
                break;
            }
            assert!(Instant::now() < deadline, "{status:?}");
        }
        assert!(!fixture.is_booked(200).await);
        fixture.bring_host_back().await;
    }
}

/// Creates one transfer over gRPC.
async fn create_transfer(channel: &Channel, id: u128, note: &str) -> Result<(), Status> {
    let mut transfer = convert::transfer_to_wire(&transfer(id));
    transfer.metadata_json = format!(r#"{{"note":"{note}"}}"#);
    let request = CreateTransfersRequest {
        transfers: vec![transfer],
    };
    let mut grpc = LedgerClient::new(channel.clone());
    grpc.create_transfers(request).await.map(|_| ())
}

fn outcome(status: &Status) -> Option<&str> {
    status.metadata().get(OUTCOME)?.to_str().ok()
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs root and the cluster's services"]
async fn the_client_library_reports_transfers_committed_by_the_lost_host_as_existing() {
    let fixture = Fixture::start().await;
    let client = fixture.client().await.with_timeout(TIMEOUT);
    let linked = Transfer {
        flags: TransferFlags::LINKED,
        ..transfer(50)
    };
    let metadata = vec![(0, format!(r#"{{"note":"{DROP_MARKER}"}}"#))];
    fixture.link.send_replace(LinkState::DropResponses);
    let chain = client.submit_transfers_with_metadata(vec![linked, transfer(51)], metadata);
    let lose_and_restore_host = async {
        fixture.lose_host_after([50, 51]).await;
        fixture.bring_host_back().await;
    };
    let (replies, ()) = tokio::join!(chain, lose_and_restore_host);
    let results: Vec<_> = replies.unwrap().iter().map(|reply| reply.result).collect();
    assert_eq!(results, [CreateTransferResult::Exists; 2]);
}
