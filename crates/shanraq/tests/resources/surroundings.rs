//! A log that cannot be written, few file descriptors, and SIGHUP.

use super::metric;
use harness::node::{Node, serve_command};
use harness::wait::wait_until;
use std::io::Write as _;
use std::net::TcpStream;
use std::os::fd::OwnedFd;
use std::os::unix::net::UnixStream;
use std::process::{Command, Stdio};

const ACCOUNT: &str = r#"{"accounts":[{"id":1,"ledger":1,"code":1}]}"#;

#[test]
fn a_log_that_is_full_closed_or_stalled_is_dropped_and_counted() {
    let full = std::fs::File::create("/dev/full").unwrap();
    let (_, closed) = std::io::pipe().unwrap();
    let (_unread, mut stalled) = UnixStream::pair().unwrap();
    stalled.set_nonblocking(true).unwrap();
    while stalled.write(&[0; 4_096]).is_ok() {}
    stalled.set_nonblocking(false).unwrap();
    for log in [Stdio::from(full), closed.into(), OwnedFd::from(stalled).into()] {
        let directory = tempfile::tempdir().unwrap();
        let node = Node::start(serve_command(&directory.path().join("data")).stderr(log));
        node.post("/v1/accounts", ACCOUNT);
        assert!(metric(&node, "shanraq_log_lines_dropped_total") > 0.0);
    }
}

#[test]
fn sighup_does_not_end_a_node_without_certificates() {
    let directory = tempfile::tempdir().unwrap();
    let log = directory.path().join("log");
    let node = Node::start_with_log(&mut serve_command(&directory.path().join("data")), &log);
    node.signal("HUP");
    wait_until("the signal is logged", || {
        std::fs::read_to_string(&log).unwrap().contains("SIGHUP")
    });
    node.post("/v1/accounts", ACCOUNT);
}

#[test]
fn the_file_limit_is_raised_and_connections_get_half_of_it() {
    let directory = tempfile::tempdir().unwrap();
    let serve = serve_command(&directory.path().join("data"));
    let node = Node::start(
        Command::new("prlimit")
            .arg("--nofile=64:160")
            .arg(serve.get_program())
            .args(serve.get_args()),
    );
    assert_eq!(metric(&node, "process_max_fds"), 160.0);
    let open_files = || {
        std::fs::read_dir(format!("/proc/{}/fd", node.child.id()))
            .unwrap()
            .count()
    };
    let mut connections: Vec<_> = (0..180)
        .map(|_| TcpStream::connect(&node.address).unwrap())
        .collect();
    wait_until("the node accepts connections", || open_files() > 80);
    // This check writes a file.
    let mut first = connections.remove(0);
    first.write_all(b"GET /healthz/deep HTTP/1.0\r\n\r\n").unwrap();
    assert!(std::io::read_to_string(first).unwrap().contains("200 OK"));
    assert!(open_files() < 130);
    drop(connections);
    node.post("/v1/accounts", ACCOUNT);
}
