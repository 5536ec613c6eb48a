//! A log that cannot be written, few file descriptors, and SIGHUP.

use super::{memory_setting, metric, take_peak_mib};
use harness::environment::{Environment, Layout};
use harness::node::{Node, serve_command};
use harness::wait::wait_until;
use serde_json::json;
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

#[test]
fn up_serves_although_its_output_cannot_be_written() {
    let directory = tempfile::tempdir().unwrap();
    let address = harness::ports::address();
    let mut up = harness::binary::shanraq();
    up.args(["up", "--empty", "--listen", &address, "--dir"])
        .arg(directory.path().join("data"));
    let mut child = up
        .stdout(std::fs::File::create("/dev/full").unwrap())
        .spawn()
        .unwrap();
    // The handler is installed directly before the output is written.
    wait_until("the process handles SIGTERM", || {
        let status = std::fs::read_to_string(format!("/proc/{}/status", child.id())).unwrap();
        let caught = status
            .split_whitespace()
            .skip_while(|it| *it != "SigCgt:")
            .nth(1)
            .unwrap();
        u64::from_str_radix(caught, 16).unwrap() & (1 << 14) != 0
    });
    Command::new("kill").arg(child.id().to_string()).status().unwrap();
    assert!(child.wait().unwrap().success());
}

#[test]
fn the_fields_of_a_console_form_are_counted_before_they_are_stored() {
    let node = Node::temporary();
    let headers = "sec-fetch-site: same-origin\ncontent-type: application/x-www-form-urlencoded";
    let post = |fields| {
        node.send("POST", "/console/preferences", headers, &"a&".repeat(fields))
            .unwrap()
            .0
    };
    assert_eq!(post(5_001), 413);
    assert_ne!(post(5_000), 413);
}

#[test]
fn stalled_uploads_stay_within_the_budget_and_a_cut_one_is_invalid() {
    let environment = Environment::start_with(Layout::Node, &[], |_| memory_setting(256));
    let client = &environment.admin;
    let start = format!(
        "POST /v1/accounts HTTP/1.0\r\ncontent-type: application/json\r\ncontent-length: 1000000\r\n\r\n{}",
        " ".repeat(900_000)
    );
    let stall = |_| {
        let mut connection = TcpStream::connect(&client.address).unwrap();
        // Once memory is short, the node refuses an upload without reading it.
        let _ = connection.write_all(start.as_bytes());
        connection
    };
    let accounts = [1, 2].map(|id| json!({ "id": id, "ledger": 1, "code": 1 }));
    client.post("/v1/accounts", &json!({ "accounts": accounts }).to_string());
    let uploads: Vec<_> = (0..300).map(stall).collect();
    let transfer =
        json!({ "debit_account_id": 1, "credit_account_id": 2, "amount": 1, "ledger": 1, "code": 1 });
    assert_eq!(client.request("", "PUT", "/v1/transfers/1", &transfer).0, 201);
    uploads[0].shutdown(std::net::Shutdown::Write).unwrap();
    assert!(std::io::read_to_string(&uploads[0]).unwrap().contains("API-0001"));
    assert!(take_peak_mib(client) <= 256);
}
