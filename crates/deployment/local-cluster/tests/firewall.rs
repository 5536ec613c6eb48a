//! Tests that a host's rendered firewall admits exactly the sources in the manual's table of ports, using
//! real packets between isolated network namespaces.

use crate::support;

use rustix::thread::{LinkNameSpaceType, move_into_link_name_space};
use socket2::{Domain, Protocol, SockAddr, Socket, Type};
use std::collections::BTreeMap;
use std::fs::File;
use std::io::{Read, Write};
use std::mem::MaybeUninit;
use std::net::{Ipv4Addr, SocketAddr, TcpListener, TcpStream, UdpSocket};
use std::os::fd::AsFd;
use std::path::Path;
use std::process::Command;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::thread;
use std::time::{Duration, Instant};
use support::fixed_secrets;
use topology::{Host, HostName, Machine, Role, Topology, render};

/// Far longer than any step needs.
const TIMEOUT: Duration = Duration::from_secs(60);
/// A port on the host that does not belong to the cluster, like that of SSH.
const UNRELATED_PORT: u16 = 2222;

const TOPOLOGY: &str = r#"
name = "shanraq"
projection = true

[ports]
members = 7401
balancer_readers = 7412

[virtual_ip]
address = "10.130.0.100"

[network]
applications = ["10.131.0.0/16", "10.131.7.0/24", "fd00::/8"]
administrators = ["10.132.0.1"]
prometheus = ["10.133.0.1"]

[[hosts]]
name = "h1"
address = "10.130.0.1"
roles = ["etcd", "postgres", "node", "balancer", "pooler"]

[[hosts]]
name = "h2"
address = "10.130.0.2"
roles = ["etcd", "postgres", "balancer"]

[[hosts]]
name = "h3"
address = "10.130.0.3"
roles = ["etcd", "postgres", "node", "monitor"]

[[hosts]]
name = "h4"
address = "10.130.0.4"
roles = ["postgres", "monitor"]
"#;

/// Sources outside the cluster.
const OUTSIDERS: [(&str, Ipv4Addr); 4] = [
    ("applications", Ipv4Addr::new(10, 131, 7, 1)),
    ("administrators", Ipv4Addr::new(10, 132, 0, 1)),
    ("Prometheus", Ipv4Addr::new(10, 133, 0, 1)),
    ("nobody", Ipv4Addr::new(10, 132, 0, 2)),
];

fn topology() -> Topology {
    let topology: Topology = toml::from_str(TOPOLOGY).unwrap();
    topology.check().unwrap();
    topology
}

/// One network namespace per name, joined by a bridge in another namespace.
struct Namespaces {
    prefix: String,
    names: Vec<String>,
}

impl Namespaces {
    fn create(members: &[(&str, Ipv4Addr)]) -> Self {
        static NEXT: AtomicUsize = AtomicUsize::new(0);
        let number = NEXT.fetch_add(1, Ordering::SeqCst);
        let mut namespaces = Self {
            prefix: format!("shq-fw{}-{number}-", std::process::id()),
            names: Vec::new(),
        };
        let switch = namespaces.add("switch");
        ip(&["-n", &switch, "link", "add", "bridge", "type", "bridge"]);
        ip(&["-n", &switch, "link", "set", "bridge", "up"]);
        for (index, (name, address)) in members.iter().enumerate() {
            let (namespace, port) = (namespaces.add(name), format!("port{index}"));
            let link = [
                "link", "add", &port, "type", "veth", "peer", "name", "eth0", "netns", &namespace,
            ];
            ip(&[&["-n", &switch][..], &link].concat());
            ip(&["-n", &switch, "link", "set", &port, "master", "bridge", "up"]);
            ip(&[
                "-n",
                &namespace,
                "address",
                "add",
                &format!("{address}/8"),
                "dev",
                "eth0",
            ]);
            ip(&["-n", &namespace, "link", "set", "eth0", "up"]);
            ip(&["-n", &namespace, "link", "set", "lo", "up"]);
        }
        namespaces
    }

    fn add(&mut self, name: &str) -> String {
        let name = format!("{}{name}", self.prefix);
        ip(&["netns", "add", &name]);
        self.names.push(name.clone());
        name
    }

    /// Runs `work` inside the named namespace.
    fn run_in<T: Send>(&self, name: &str, work: impl FnOnce() -> T + Send) -> T {
        let path = Path::new("/run/netns").join(format!("{}{name}", self.prefix));
        let enter_and_work = || {
            let network = File::open(path).unwrap();
            move_into_link_name_space(network.as_fd(), Some(LinkNameSpaceType::Network)).unwrap();
            work()
        };
        thread::scope(|scope| scope.spawn(enter_and_work).join()).unwrap()
    }

    /// Loads a host's rendered rules, as its unit does.
    fn load_firewall(&self, topology: &Topology, host: &Host) {
        let rules = rendered_file(topology, host, "nftables.conf");
        let output = self.run_in(&host.name.0, || nft(&["-f", "-"], &rules));
        assert_eq!(output, "");
    }

    /// How many packets a host has dropped.
    fn dropped_packets(&self, host: &Host) -> usize {
        let table = self.run_in(&host.name.0, || {
            nft(&["list", "table", "inet", "shanraq_firewall"], "")
        });
        let counters = table.split("counter packets ").skip(1);
        counters
            .map(|text| text.split(' ').next().unwrap().parse::<usize>().unwrap())
            .sum()
    }

    fn wait_for_drops(&self, host: &Host, count: usize, what: &str) {
        let deadline = Instant::now() + TIMEOUT;
        while self.dropped_packets(host) < count {
            assert!(
                Instant::now() < deadline,
                "{what}: {} of {count} dropped",
                self.dropped_packets(host)
            );
            thread::sleep(Duration::from_millis(10));
        }
    }
}

impl Drop for Namespaces {
    fn drop(&mut self) {
        for name in &self.names {
            let _ = Command::new("ip").args(["netns", "delete", name]).status();
        }
    }
}

fn ip(arguments: &[&str]) {
    let output = Command::new("ip").args(arguments).output().unwrap();
    let stderr = String::from_utf8_lossy(&output.stderr);
    assert!(output.status.success(), "ip {}: {stderr}", arguments.join(" "));
}

/// Runs `nft` and returns its output.
fn nft(arguments: &[&str], input: &str) -> String {
    let mut rules = tempfile::tempfile().unwrap();
    rules.write_all(input.as_bytes()).unwrap();
    std::io::Seek::rewind(&mut rules).unwrap();
    let output = Command::new("/usr/sbin/nft")
        .args(arguments)
        .stdin(rules)
        .output()
        .unwrap();
    let stderr = String::from_utf8_lossy(&output.stderr);
    assert!(
        output.status.success(),
        "nft {}: {stderr}\n{input}",
        arguments.join(" ")
    );
    String::from_utf8(output.stdout).unwrap()
}

/// One of a host's rendered files.
fn rendered_file(topology: &Topology, host: &Host, name: &str) -> String {
    let machine = Machine {
        memory_bytes: 1 << 30,
        disk_bytes: 1 << 30,
    };
    let files = render(topology, host, machine, &fixed_secrets());
    let file = files.into_iter().find(|file| file.path.ends_with(name));
    file.expect("the topology has a [network]").text
}

/// The manual's table of ports: for each port, the role of the hosts that listen on it and who must reach it.
fn documented_ports() -> BTreeMap<u16, (String, String)> {
    let page = concat!(env!("CARGO_MANIFEST_DIR"), "/../../../docs/reference/ports.md");
    let page = std::fs::read_to_string(page).unwrap();
    let section = page.split_once("\n## Cluster ports\n").unwrap().1;
    let section = section.split("\n## ").next().unwrap();
    let mut rows = BTreeMap::new();
    for line in section.lines().filter(|line| line.starts_with("| ")) {
        let cells: Vec<&str> = line.split('|').map(str::trim).collect();
        for port in cells[1].split(", ").filter_map(|port| port.parse().ok()) {
            rows.insert(port, (cells[2].to_owned(), cells[3].to_owned()));
        }
    }
    rows
}

/// Whether the manual allows `source` to reach a host's port.
fn is_allowed(row: &(String, String), host: &Host, source: &str, source_host: Option<&Host>) -> bool {
    let roles = [
        ("`etcd`", Role::Etcd),
        ("`postgres`", Role::Postgres),
        ("`node`", Role::Node),
        ("`balancer`", Role::Balancer),
        ("`pooler`", Role::Pooler),
        ("`monitor`", Role::Monitor),
    ];
    let role_named_in = |text: &str| {
        roles
            .iter()
            .find(|(name, _)| text.contains(name))
            .map(|(_, role)| *role)
    };
    let (process, sources) = row;
    let is_listening = process.contains("all") || role_named_in(process).is_some_and(|role| host.has(role));
    let is_listed = sources.split(", ").any(|group| match source_host {
        Some(_) if group.ends_with("(only to a monitoring host)") && !host.has(Role::Monitor) => false,
        Some(source_host) => {
            group == "cluster" || role_named_in(group).is_some_and(|role| source_host.has(role))
        }
        None => group == source,
    });
    is_listening && is_listed
}

#[test]
#[ignore = "needs root and the cluster's services"]
fn each_port_is_reachable_only_from_the_sources_in_the_manual() {
    let topology = topology();
    let documented = documented_ports();
    let mut ports: Vec<u16> = documented.keys().copied().collect();
    ports.push(UNRELATED_PORT);
    assert_eq!(ports.len(), 23, "every port of a cluster: {ports:?}");
    let address = |host: &Host| host.address.to_string().parse::<Ipv4Addr>().unwrap();
    let hosts = topology
        .hosts
        .iter()
        .map(|host| (host.name.0.as_str(), address(host)));
    let members: Vec<_> = hosts.chain(OUTSIDERS).collect();
    let namespaces = Namespaces::create(&members);
    for host in &topology.hosts {
        let listen = |port: &u16| TcpListener::bind((Ipv4Addr::UNSPECIFIED, *port)).unwrap();
        let _listeners: Vec<_> = namespaces.run_in(&host.name.0, || ports.iter().map(listen).collect());
        namespaces.load_firewall(&topology, host);
        for (source, _) in members.iter().filter(|(source, _)| *source != host.name.0) {
            let source_host = topology.host(&HostName((*source).to_owned())).ok();
            let is_open = |port: &u16| match documented.get(port) {
                Some(row) => is_allowed(row, host, source, source_host),
                None => true,
            };
            let (open, closed): (Vec<u16>, Vec<u16>) = ports.iter().partition(|port| is_open(port));
            namespaces.run_in(source, || {
                for port in open {
                    let to = SocketAddr::from((address(host), port));
                    let reached = TcpStream::connect_timeout(&to, TIMEOUT);
                    assert!(
                        reached.is_ok(),
                        "{source} cannot reach port {port} on {}: {reached:?}",
                        host.name
                    );
                }
            });
            let dropped_before = namespaces.dropped_packets(host);
            let attempts = namespaces.run_in(source, || {
                closed
                    .iter()
                    .map(|port| start_connect((address(host), *port).into()))
                    .collect::<Vec<_>>()
            });
            namespaces.wait_for_drops(
                host,
                dropped_before + closed.len(),
                &format!("from {source} to {closed:?} of {}", host.name),
            );
            for (port, socket) in closed.iter().zip(&attempts) {
                assert!(
                    socket.peer_addr().is_err(),
                    "{source} can reach port {port} on {}",
                    host.name
                );
            }
        }
    }
}

/// Starts a non-blocking connection attempt.
fn start_connect(to: SocketAddr) -> Socket {
    let socket = Socket::new(Domain::IPV4, Type::STREAM, None).unwrap();
    socket.set_nonblocking(true).unwrap();
    assert!(
        socket.connect(&to.into()).is_err(),
        "the connection cannot be established yet"
    );
    socket
}

#[test]
#[ignore = "needs root and the cluster's services"]
fn removed_source_is_cut_off_and_outsiders_cannot_claim_the_virtual_ip() {
    let mut topology = topology();
    let host = topology.hosts[0].clone();
    let host_address = Ipv4Addr::new(10, 130, 0, 1);
    let namespaces = Namespaces::create(&[
        ("h1", host_address),
        ("h2", Ipv4Addr::new(10, 130, 0, 2)),
        OUTSIDERS[0],
    ]);
    namespaces.load_firewall(&topology, &host);
    let port = topology.ports.balancer_api;
    let listener = namespaces.run_in("h1", || TcpListener::bind((host_address, port)).unwrap());
    let mut client = namespaces.run_in("applications", || {
        TcpStream::connect((host_address, port)).unwrap()
    });
    let (mut server_side, _) = listener.accept().unwrap();
    client.write_all(b"1").unwrap();
    server_side.read_exact(&mut [0]).unwrap();

    topology.network.as_mut().unwrap().applications.clear();
    namespaces.load_firewall(&topology, &host);
    client.write_all(b"2").unwrap();
    namespaces.wait_for_drops(&host, 1, "data on an existing connection");
    server_side.set_nonblocking(true).unwrap();
    assert!(server_side.read(&mut [0]).is_err(), "the data was not blocked");

    // VRRP, which keepalived uses, is accepted only from another balancer.
    namespaces.load_firewall(&topology, &host);
    drop(client);
    let vrrp = || Socket::new(Domain::IPV4, Type::RAW, Some(Protocol::from(112))).unwrap();
    let receiver = namespaces.run_in("h1", vrrp);
    receiver.set_read_timeout(Some(TIMEOUT)).unwrap();
    let to = SockAddr::from(SocketAddr::from((host_address, 0)));
    for source in ["applications", "h2"] {
        namespaces.run_in(source, || vrrp().send_to(&[0; 20], &to).unwrap());
    }
    let (_, from) = receiver.recv_from(&mut [MaybeUninit::uninit(); 64]).unwrap();
    assert_eq!(from.as_socket().unwrap().ip(), Ipv4Addr::new(10, 130, 0, 2));
}

#[test]
#[ignore = "needs root and the cluster's services"]
fn only_monitors_gossip_by_udp() {
    let topology = topology();
    let [h2, h3, h4] = [2, 3, 4].map(|number| Ipv4Addr::new(10, 130, 0, number));
    let namespaces = Namespaces::create(&[("h2", h2), ("h3", h3), ("h4", h4)]);
    namespaces.load_firewall(&topology, &topology.hosts[3]);
    let gossip = (h4, topology.monitor().ports.gossip);
    let receiver = namespaces.run_in("h4", || UdpSocket::bind(gossip).unwrap());
    receiver.set_read_timeout(Some(TIMEOUT)).unwrap();
    let send = |source, from| namespaces.run_in(source, || UdpSocket::bind((from, 0))?.send_to(b"1", gossip));
    send("h2", h2).unwrap();
    namespaces.wait_for_drops(&topology.hosts[3], 1, "gossip from a host that is not a monitor");
    send("h3", h3).unwrap();
    assert_eq!(receiver.recv_from(&mut [0]).unwrap().1.ip(), h3);
}

#[test]
#[ignore = "needs root and the cluster's services"]
fn systemd_accepts_the_firewall_unit() {
    let topology = topology();
    let directory = tempfile::tempdir().unwrap();
    let name = "shanraq-firewall.service";
    let unit = directory.path().join(name);
    std::fs::write(&unit, rendered_file(&topology, &topology.hosts[0], name)).unwrap();
    let output = Command::new("systemd-analyze")
        .arg("verify")
        .arg(&unit)
        .output()
        .unwrap();
    let stderr = String::from_utf8_lossy(&output.stderr);
    assert!(output.status.success() && !stderr.contains(name), "{stderr}");
}
