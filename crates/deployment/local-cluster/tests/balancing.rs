//! Tests each load-balancing algorithm by observing where HAProxy routes connections with the rendered
//! configuration. The mock servers only send their names.

use socket2::{Domain, Socket, Type};
use std::collections::{BTreeMap, BTreeSet};
use std::io::{Read, Write};
use std::net::{Ipv4Addr, SocketAddr, SocketAddrV4, TcpListener, TcpStream};
use std::process::{Child, Command};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::thread;
use std::time::{Duration, Instant};
use topology::{
    BalanceAlgorithm, Directories, DurabilityMode, HostName, Machine, Topology, host_port, render,
};

use crate::support;

/// Far longer than any step needs.
const TIMEOUT: Duration = Duration::from_secs(60);
const SERVERS: u8 = 3;

/// A mock of a PostgreSQL server and its Patroni, as a load balancer sees them.
#[derive(Clone, Default)]
struct MockServer {
    /// Whether Patroni fails its health checks.
    is_down: Arc<AtomicBool>,
    is_primary: bool,
    /// Whether PostgreSQL accepts writes. Until then its Patroni only holds the leader key.
    is_promoted: Arc<AtomicBool>,
    /// The number of health checks served.
    health_checks: Arc<AtomicUsize>,
    /// The number of open PostgreSQL connections.
    open_connections: Arc<AtomicUsize>,
}

impl MockServer {
    fn start(address: Ipv4Addr, topology: &Topology, name: u8) -> Self {
        let server = Self {
            is_primary: topology.hosts.len() == 1,
            ..Self::default()
        };
        let listen = |port| TcpListener::bind((address, port)).unwrap();
        let (patroni, postgres) = (listen(topology.ports.patroni), listen(topology.ports.postgres));
        let for_checks = server.clone();
        thread::spawn(move || {
            patroni
                .incoming()
                .for_each(|stream| for_checks.respond_to_check(&mut stream.unwrap()))
        });
        let for_sessions = server.clone();
        thread::spawn(move || {
            for stream in postgres.incoming() {
                let (server, mut stream) = (for_sessions.clone(), stream.unwrap());
                server.open_connections.fetch_add(1, Ordering::SeqCst);
                thread::spawn(move || {
                    // The client may have disconnected already.
                    let _ = stream.write_all(&[name]);
                    let _ = stream.read(&mut [0]);
                    server.open_connections.fetch_sub(1, Ordering::SeqCst);
                });
            }
        });
        server
    }

    fn respond_to_check(&self, stream: &mut TcpStream) {
        let mut request = [0; 1_024];
        let _ = stream.read(&mut request);
        let fails_replica_check = self.is_primary && request.starts_with(b"GET /replica ");
        let status = if fails_replica_check || self.is_down.load(Ordering::SeqCst) {
            "503 Service Unavailable"
        } else {
            "200 OK"
        };
        let role = if self.is_promoted.load(Ordering::SeqCst) {
            "primary"
        } else {
            "replica"
        };
        let body = format!(r#"{{"state": "running", "role": "{role}", "server_version": 150018}}"#);
        let length = body.len();
        let response =
            format!("HTTP/1.1 {status}\r\nContent-Length: {length}\r\nConnection: close\r\n\r\n{body}");
        let _ = stream.write_all(response.as_bytes());
        self.health_checks.fetch_add(1, Ordering::SeqCst);
    }
}

/// HAProxy in front of the mock servers.
struct Balancer {
    replicas_address: SocketAddr,
    /// The address for SQL writes.
    primary_address: SocketAddr,
    servers: Vec<MockServer>,
    process: Child,
    _directory: tempfile::TempDir,
}

impl Drop for Balancer {
    fn drop(&mut self) {
        let _ = self.process.kill();
        let _ = self.process.wait();
    }
}

/// A loopback subnet reserved for this test.
pub fn loopback_subnet() -> [u8; 3] {
    static NEXT: AtomicUsize = AtomicUsize::new(0);
    let [.., high, low] = std::process::id().to_be_bytes();
    [
        127,
        100 + high % 100,
        low.wrapping_add(30 * NEXT.fetch_add(1, Ordering::SeqCst) as u8),
    ]
}

impl Balancer {
    fn start(algorithm: BalanceAlgorithm, server_count: u8) -> Self {
        let [a, b, c] = loopback_subnet();
        let directory = tempfile::tempdir().unwrap();
        support::make_world_writable(directory.path());
        let mut topology = support::three_hosts();
        topology.nodes = false;
        topology.projection = false;
        topology.virtual_ip = None;
        topology.balance.replicas = algorithm;
        topology.hosts.truncate(server_count.into());
        if server_count == 1 {
            topology.durability.mode = DurabilityMode::Local;
        }
        for (number, host) in (1..).zip(&mut topology.hosts) {
            host.address = Ipv4Addr::new(a, b, c, number).into();
            let host_dir = directory.path().join(host.name.to_string());
            std::fs::create_dir(&host_dir).unwrap();
            host.directories = Directories {
                config: host_dir.clone(),
                data: host_dir.join("data"),
                wal: None,
                run: host_dir.clone(),
                log: host_dir,
            };
        }
        topology.check().unwrap();
        let servers: Vec<_> = (1..=server_count)
            .map(|number| MockServer::start(Ipv4Addr::new(a, b, c, number), &topology, number))
            .collect();
        let host = topology.host(&HostName("h1".to_owned())).unwrap();
        let machine = Machine {
            memory_bytes: 1 << 30,
            disk_bytes: 1 << 30,
        };
        let files = render(&topology, host, machine, &support::fixed_secrets());
        let config = files
            .iter()
            .find(|file| file.path.ends_with("haproxy.cfg"))
            .unwrap();
        let path = directory.path().join("haproxy.cfg");
        std::fs::write(&path, &config.text).unwrap();
        let process = Command::new(&topology.programs.haproxy)
            .args(["-db", "-f"])
            .arg(&path)
            .spawn()
            .unwrap();
        let balancer = Self {
            replicas_address: host_port(host, topology.ports.balancer_replicas).parse().unwrap(),
            primary_address: host_port(host, topology.ports.balancer_primary).parse().unwrap(),
            servers,
            process,
            _directory: directory,
        };
        // A server counts a connection before it sends its name.
        balancer.wait_until("HAProxy listens", || {
            TcpStream::connect(balancer.replicas_address)
                .is_ok_and(|mut stream| stream.read_exact(&mut [0]).is_ok())
        });
        balancer.wait_until_idle();
        balancer
    }

    /// Connects from `source`, and returns the server's name and the connection.
    fn connect_from(&self, source: Ipv4Addr) -> (u8, TcpStream) {
        let socket = Socket::new(Domain::IPV4, Type::STREAM, None).unwrap();
        socket
            .bind(&SocketAddr::V4(SocketAddrV4::new(source, 0)).into())
            .unwrap();
        socket.connect(&self.replicas_address.into()).unwrap();
        let mut stream = TcpStream::from(socket);
        let mut name = [0];
        stream.read_exact(&mut name).unwrap();
        (name[0], stream)
    }

    fn connect(&self) -> (u8, TcpStream) {
        self.connect_from(Ipv4Addr::LOCALHOST)
    }

    fn wait_until(&self, what: &str, mut condition: impl FnMut() -> bool) {
        let deadline = Instant::now() + TIMEOUT;
        while !condition() {
            assert!(Instant::now() < deadline, "{what}: timed out after {TIMEOUT:?}");
            thread::sleep(Duration::from_millis(10));
        }
    }

    fn wait_until_idle(&self) {
        let is_idle = |server: &MockServer| server.open_connections.load(Ordering::SeqCst) == 0;
        self.wait_until("no connection is open", || self.servers.iter().all(is_idle));
    }
}

/// The number of connections per server.
fn connections_per_server(connections: &[(u8, TcpStream)]) -> [usize; SERVERS as usize] {
    std::array::from_fn(|index| {
        connections
            .iter()
            .filter(|(name, _)| usize::from(*name) == index + 1)
            .count()
    })
}

#[test]
#[ignore = "needs root and the cluster's services"]
fn round_robin_rotates_servers_regardless_of_open_connections() {
    let balancer = Balancer::start(BalanceAlgorithm::Roundrobin, SERVERS);
    let mut open: Vec<_> = (0..12).map(|_| balancer.connect()).collect();
    open.retain(|(name, _)| *name != 3);
    balancer.wait_until("one server is free", || {
        balancer.servers[2].open_connections.load(Ordering::SeqCst) == 0
    });
    let new_connections: Vec<_> = (0..9).map(|_| balancer.connect()).collect();
    // Least-connections would send at least five to the free server. HAProxy may restart its rotation once.
    assert!(
        connections_per_server(&new_connections)
            .iter()
            .all(|count| (2..=4).contains(count)),
        "{:?}",
        connections_per_server(&new_connections)
    );
}

#[test]
#[ignore = "needs root and the cluster's services"]
fn least_connections_evens_out_open_connections() {
    let balancer = Balancer::start(BalanceAlgorithm::Leastconn, SERVERS);
    let mut open: Vec<_> = (0..6).map(|_| balancer.connect()).collect();
    assert_eq!(connections_per_server(&open), [2, 2, 2]);
    open.retain(|(name, _)| *name == 3);
    let is_free = |index: usize| balancer.servers[index].open_connections.load(Ordering::SeqCst) == 0;
    balancer.wait_until("two servers are free", || is_free(0) && is_free(1));
    open.extend((0..7).map(|_| balancer.connect()));
    // Round robin would give the third server at least four.
    assert_eq!(connections_per_server(&open), [3, 3, 3]);
}

#[test]
#[ignore = "needs root and the cluster's services"]
fn consistent_hashing_keeps_callers_and_moves_only_those_of_a_lost_server() {
    let balancer = Balancer::start(BalanceAlgorithm::ConsistentHash, SERVERS);
    let callers = || (1..=60).map(|number| Ipv4Addr::new(127, 99, 0, number));
    let assignments = || -> BTreeMap<_, _> {
        let assign = |caller| (caller, balancer.connect_from(caller).0);
        callers().map(assign).collect()
    };
    let before = assignments();
    assert_eq!(before.values().collect::<BTreeSet<_>>().len(), 3, "{before:?}");
    assert_eq!(assignments(), before, "each caller returns to the same server");

    let lost_server = before[&Ipv4Addr::new(127, 99, 0, 1)];
    balancer.servers[usize::from(lost_server) - 1]
        .is_down
        .store(true, Ordering::SeqCst);
    let has_moved = || balancer.connect_from(Ipv4Addr::new(127, 99, 0, 1)).0 != lost_server;
    balancer.wait_until("a health check marks the server down", has_moved);
    let after = assignments();
    assert!(after.values().all(|server| *server != lost_server), "{after:?}");
    for (caller, server) in before.into_iter().filter(|(_, server)| *server != lost_server) {
        assert_eq!(after[&caller], server, "{caller} had no reason to move");
    }
}

#[test]
#[ignore = "needs root and the cluster's services"]
fn readers_reach_a_single_server_although_it_is_not_a_replica() {
    let balancer = Balancer::start(BalanceAlgorithm::Roundrobin, 1);
    // HAProxy considers a server up until two checks fail, and has processed both when it sends a third.
    balancer.wait_until("checks are done", || {
        balancer.servers[0].health_checks.load(Ordering::SeqCst) >= 3
    });
    assert_eq!(balancer.connect().0, 1);
}

#[test]
#[ignore = "needs root and the cluster's services"]
fn writers_reach_a_server_only_after_promotion_not_when_it_takes_the_leader_key() {
    let balancer = Balancer::start(BalanceAlgorithm::Roundrobin, 1);
    let is_reached = || {
        TcpStream::connect(balancer.primary_address)
            .is_ok_and(|mut stream| stream.read_exact(&mut [0]).is_ok())
    };
    balancer.wait_until("the checks have found a replica", || !is_reached());
    balancer.servers[0].is_promoted.store(true, Ordering::SeqCst);
    balancer.wait_until("the checks have found a primary", is_reached);
}
