//! HAProxy in front of a node, with the configuration rendered for a single-host cluster.

use api::ApiConfig;
use node::{Node, NodeOptions};
use std::net::{Ipv4Addr, SocketAddr};
use std::process::{Child, Command};
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::{Duration, Instant};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpSocket, TcpStream};
use tokio::task::JoinHandle;
use topology::{Machine, Secrets, Topology, host_port};

/// The deadline for every wait. It is far longer than any of them should take.
pub const TIMEOUT: Duration = Duration::from_secs(120);
/// The address of a well-behaved client.
pub const GOOD_CLIENT: Ipv4Addr = Ipv4Addr::new(127, 77, 0, 1);

pub struct Fixture {
    node: Node,
    pub topology: Topology,
    /// HAProxy's API address.
    pub api: SocketAddr,
    /// HAProxy's health and metrics address.
    pub health: SocketAddr,
    server_task: JoinHandle<std::io::Result<()>>,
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

fn topology(directory: &std::path::Path, extra_fields: &str) -> Topology {
    // Each test gets its own loopback subnet.
    static NEXT: AtomicUsize = AtomicUsize::new(0);
    let [.., high, low] = std::process::id().to_be_bytes();
    let number = NEXT.fetch_add(1, Ordering::SeqCst) as u8;
    let address = Ipv4Addr::new(127, 210 + number, high, low.max(2));
    let directory = directory.display();
    let text = format!(
        r#"
name = "shanraq"
durability = {{ mode = "local" }}
{extra_fields}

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
    /// Starts with extra fields in the topology.
    pub async fn start(extra_fields: &str) -> Self {
        Self::start_with_config(extra_fields, str::to_owned).await
    }

    /// Starts an HAProxy that waits an hour for a client's first byte, so that idle connections stay open
    /// however slowly the test creates them.
    pub async fn without_inspect_timeout() -> Self {
        let extend_delay = |file: &str| {
            let delay_line = "tcp-request inspect-delay 5s";
            assert!(file.contains(delay_line));
            file.replace(delay_line, "tcp-request inspect-delay 1h")
        };
        Self::start_with_config("", extend_delay).await
    }

    /// Like [`Self::without_inspect_timeout`], with an API port that is full at ten connections.
    pub async fn with_ten_connections() -> Self {
        let shrink = |file: &str| {
            file.replace("fe_conn gt 4950", "fe_conn gt 10")
                .replace("inspect-delay 5s", "inspect-delay 1h")
        };
        Self::start_with_config("", shrink).await
    }

    /// Starts an HAProxy whose health checks go to port 7499 instead of the node's port.
    pub async fn with_health_checks_on_7499() -> Self {
        let redirect = |file: &str| {
            let redirected = file
                .replace(" check-send-proxy ", " check-send-proxy port 7499 ")
                .replace(" check-proto ", " port 7499 check-proto ");
            assert_ne!(redirected, file);
            redirected
        };
        Self::start_without_waiting("ports.balancer_readers = 7412", redirect).await
    }

    async fn start_with_config(extra_fields: &str, edit_config: fn(&str) -> String) -> Self {
        let fixture = Self::start_without_waiting(extra_fields, edit_config).await;
        fixture.wait_until_served(GOOD_CLIENT).await;
        fixture
    }

    async fn start_without_waiting(extra_fields: &str, edit_config: fn(&str) -> String) -> Self {
        let directory = tempfile::tempdir().unwrap();
        let world_readable = std::os::unix::fs::PermissionsExt::from_mode(0o755);
        std::fs::set_permissions(directory.path(), world_readable).unwrap();
        let topology = topology(directory.path(), extra_fields);
        let host = &topology.hosts[0];
        let mut options = NodeOptions::new(directory.path().join("node"));
        options.disk_reserve_bytes = 1 << 20;
        options.segment_bytes = 1 << 20;
        let node = Node::open(&options, |_, _| {}).unwrap();
        let listener = TcpListener::bind(host_port(host, topology.ports.node))
            .await
            .unwrap();
        let config = ApiConfig {
            load_balancers: host.address.ip().into_iter().collect(),
            requires_owner: false,
            ..ApiConfig::default()
        };
        let server_task = tokio::spawn(api::serve(
            admin_api::complete_api(),
            node.clone(),
            listener,
            config,
            std::future::pending(),
        ));

        let (secrets, _) = Secrets::open(&directory.path().join("secrets")).unwrap();
        let machine = Machine::measure(directory.path()).unwrap();
        let files = topology::render(&topology, host, machine, &secrets);
        let file = files.iter().find(|file| file.path.ends_with("haproxy.cfg"));
        let path = directory.path().join("haproxy.cfg");
        std::fs::write(&path, edit_config(&file.unwrap().text)).unwrap();
        let haproxy = Command::new(&topology.programs.haproxy)
            .args(["-db", "-f"])
            .arg(&path)
            .spawn()
            .unwrap();
        let address_of = |address_of| host_port(host, address_of).parse().unwrap();
        Self {
            node,
            api: address_of(topology.ports.balancer_api),
            health: address_of(topology.ports.balancer_health),
            topology,
            server_task,
            haproxy,
            _directory: directory,
        }
    }

    pub async fn wait_until_served(&self, source: Ipv4Addr) {
        let deadline = Instant::now() + TIMEOUT;
        while self.request_from(source).await != Some(200) {
            assert!(Instant::now() < deadline, "{source} is not served");
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
    }

    pub async fn request_from(&self, source: Ipv4Addr) -> Option<u16> {
        request_status(source, self.api).await
    }

    /// Stops the node from accepting connections.
    pub fn stop_listening(&self) {
        self.server_task.abort();
    }

    /// Returns the number of connections that the limits have rejected.
    pub async fn rejected_connections(&self) -> usize {
        self.metric("haproxy_frontend_denied_connections_total", "api")
            .await
    }

    /// One of HAProxy's metrics of a frontend or backend.
    pub async fn metric(&self, name: &str, proxy: &str) -> usize {
        let mut stream = TcpStream::connect(self.health).await.unwrap();
        let request = b"GET /metrics HTTP/1.0\r\nhost: haproxy\r\n\r\n";
        stream.write_all(request).await.unwrap();
        let metrics = read_all(&mut stream).await;
        let name = format!("{name}{{proxy=\"{proxy}\"}} ");
        let line = metrics.lines().find_map(|line| line.strip_prefix(&name));
        line.expect("HAProxy exports the metric").parse().unwrap()
    }
}

/// Sends a request from a source address. Returns the status, or `None` if the connection is rejected.
pub async fn request_status(source: Ipv4Addr, to: SocketAddr) -> Option<u16> {
    let mut stream = connect(source, to).await.ok()?;
    let request = b"GET /v1/ledgers HTTP/1.1\r\nhost: localhost\r\nconnection: close\r\n\r\n";
    stream.write_all(request).await.ok()?;
    let response = read_all(&mut stream).await;
    response.split(' ').nth(1)?.parse().ok()
}

pub async fn connect(source: Ipv4Addr, to: SocketAddr) -> std::io::Result<TcpStream> {
    let socket = TcpSocket::new_v4()?;
    socket.bind((source, 0).into())?;
    socket.connect(to).await
}

/// Reads until the peer closes the connection.
pub async fn read_all(stream: &mut TcpStream) -> String {
    let mut bytes = Vec::new();
    let read = tokio::time::timeout(TIMEOUT, stream.read_to_end(&mut bytes)).await;
    let _ = read.expect("the peer closes the connection");
    String::from_utf8(bytes).unwrap()
}
