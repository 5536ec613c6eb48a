//! Tests when HAProxy closes the connections of a slow writer, with the rendered configuration and mock nodes.

use crate::balancing::loopback_subnet;
use crate::support;
use std::io::{Read, Write};
use std::net::{Ipv4Addr, TcpListener, TcpStream};
use std::os::unix::net::UnixStream;
use std::process::{Child, Command};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::SeqCst};
use std::time::{Duration, Instant};
use topology::{Machine, host_port, render};

const TIMEOUT: Duration = Duration::from_secs(60);

#[derive(Default)]
struct MockNode {
    is_writer: AtomicBool,
    misses_quick_checks: AtomicBool,
}

impl MockNode {
    fn start(address: &str) -> Arc<Self> {
        let listener = TcpListener::bind(address).unwrap();
        let node = Arc::new(Self::default());
        let serving = node.clone();
        std::thread::spawn(move || {
            for stream in listener.incoming().flatten() {
                let node = serving.clone();
                std::thread::spawn(move || node.serve(stream));
            }
        });
        node
    }

    fn serve(&self, mut stream: TcpStream) -> std::io::Result<()> {
        let mut buffer = [0; 1_024];
        while let count @ 1.. = stream.read(&mut buffer)? {
            let request = String::from_utf8_lossy(&buffer[..count]);
            let is_missed = request.contains("host: quick") && self.misses_quick_checks.load(SeqCst);
            if request.ends_with("PRI") {
                stream.write_all(b"!")?;
            } else if request.contains("/readyz") && !is_missed {
                let is_ready = request.contains("role=reader") || self.is_writer.load(SeqCst);
                let status = if is_ready { 200 } else { 503 };
                write!(stream, "HTTP/1.1 {status} -\r\ncontent-length: 0\r\n\r\n")?;
            }
        }
        Ok(())
    }
}

struct KillOnDrop(Child);

impl Drop for KillOnDrop {
    fn drop(&mut self) {
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

fn wait_for_status(directory: &std::path::Path, server: &str, status: &str) {
    let read_table = || {
        let mut stream = UnixStream::connect(directory.join("haproxy.sock"))?;
        stream.write_all(b"show stat\n")?;
        std::io::read_to_string(stream)
    };
    let is_expected =
        |row: &str| row.starts_with(&format!("{server},")) && row.contains(&format!(",{status},"));
    let deadline = Instant::now() + TIMEOUT;
    while !read_table().is_ok_and(|table| table.lines().any(is_expected)) {
        assert!(Instant::now() < deadline, "{server} is not {status}");
        std::thread::sleep(Duration::from_millis(20));
    }
}

fn is_answered(stream: &mut TcpStream) -> bool {
    stream.set_read_timeout(Some(TIMEOUT)).unwrap();
    stream.write_all(b"PRI").is_ok() && stream.read_exact(&mut [0]).is_ok()
}

#[test]
#[ignore = "needs root and the cluster's services"]
fn a_slow_writer_keeps_its_connections_until_it_is_replaced() {
    let [a, b, c] = loopback_subnet();
    let directory = tempfile::tempdir().unwrap();
    let directory = directory.path();
    support::make_world_writable(directory);
    let mut topology = support::three_hosts();
    topology.virtual_ip = None;
    let mut nodes = Vec::new();
    for (number, host) in (1..).zip(&mut topology.hosts) {
        host.address = Ipv4Addr::new(a, b, c, number).into();
        host.directories.run = directory.to_owned();
        nodes.push(MockNode::start(&host_port(host, topology.ports.node)));
    }
    nodes[0].is_writer.store(true, SeqCst);
    let host = &topology.hosts[0];
    let machine = Machine::measure(directory).unwrap();
    let files = render(&topology, host, machine, &support::fixed_secrets());
    let config = files.iter().find(|file| file.path.ends_with("haproxy.cfg"));
    let path = directory.join("haproxy.cfg");
    std::fs::write(&path, &config.unwrap().text).unwrap();
    let mut command = Command::new(&topology.programs.haproxy);
    let _haproxy = KillOnDrop(command.args(["-db", "-f"]).arg(&path).spawn().unwrap());
    wait_for_status(directory, "writer,h2", "DOWN");
    wait_for_status(directory, "writer,h3", "DOWN");
    let connect = || TcpStream::connect(host_port(host, topology.ports.balancer_api)).unwrap();
    let mut earlier = connect();
    assert!(is_answered(&mut earlier));

    nodes[0].misses_quick_checks.store(true, SeqCst);
    wait_for_status(directory, "verdict,h1", "NOLB");
    let mut later = connect();
    assert!(is_answered(&mut earlier) && is_answered(&mut later));

    nodes[1].is_writer.store(true, SeqCst);
    wait_for_status(directory, "verdict,h1", "DOWN");
    for mut stream in [earlier, later] {
        let end = stream.read(&mut [0]).map_err(|error| error.kind());
        assert!(
            matches!(end, Ok(0) | Err(std::io::ErrorKind::ConnectionReset)),
            "{end:?}"
        );
    }
    assert!(is_answered(&mut connect()));
}
