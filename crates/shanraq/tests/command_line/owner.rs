//! A ledger without an administrator serves only its owner, and a saved key goes only to its ledger.

use harness::binary::{CommandOutput, shanraq};
use harness::node::Node;
use serde_json::json;
use std::io::{Read as _, Write as _};
use std::net::TcpStream;
use std::os::unix::process::CommandExt as _;
use std::path::Path;
use std::process::Command;

const NOBODY: u32 = 65_534;

fn run(home: &Path, address: &str, line: &str) -> CommandOutput {
    let mut command = shanraq();
    command.args(line.split(' ')).current_dir(home);
    CommandOutput::capture(command.env("HOME", home).env("SHANRAQ_ADDRESS", address))
}

fn status_under_host(node: &Node, host: &str, path: &str) -> String {
    let mut stream = TcpStream::connect(&node.address).unwrap();
    write!(
        stream,
        "GET {path} HTTP/1.1\r\nhost: {host}\r\nconnection: close\r\n\r\n"
    )
    .unwrap();
    let mut line = [0; 12];
    stream.read_exact(&mut line).unwrap();
    String::from_utf8_lossy(&line[9..]).into_owned()
}

#[test]
#[ignore = "slow: runs the binary"]
fn a_foreign_host_name_gets_only_the_health_checks() {
    let node = Node::temporary();
    for path in ["/v1/ledgers", "/metrics", "/console"] {
        assert_eq!(status_under_host(&node, "pages.example", path), "403", "{path}");
    }
    assert_eq!(status_under_host(&node, "pages.example", "/healthz"), "200");
    assert_eq!(status_under_host(&node, "localhost", "/v1/ledgers"), "200");
}

#[test]
#[ignore = "needs root"]
fn another_unix_user_started_by_root_is_refused() {
    let node = Node::temporary();
    let (host, port) = node.address.split_once(':').unwrap();
    let script = format!(
        "exec 3<>/dev/tcp/{host}/{port}; printf 'GET /v1/ledgers HTTP/1.0\\r\\nhost: localhost\\r\\n\\r\\n' >&3; head -n 1 <&3"
    );
    for (user, status) in [(NOBODY, " 403 "), (0, " 200 ")] {
        let output = CommandOutput::capture(
            Command::new("bash")
                .args(["-c", &script])
                .uid(user)
                .current_dir("/"),
        );
        assert!(output.stdout.contains(status), "{user}: {output:?}");
    }
}

#[test]
#[ignore = "slow: runs the binary"]
fn only_the_key_file_makes_the_first_administrator() {
    let home = tempfile::tempdir().unwrap();
    let node = Node::start_in(&home.path().join("data"));
    let user = json!({ "name": "helpdesk", "kind": "program", "roles": ["administrator"] });
    for (method, path, body) in [
        ("POST", "/v1/access/actors", user),
        ("POST", "/v1/access/keys", json!({ "name": "helpdesk" })),
        ("PUT", "/v1/access/policies", json!({ "policies": "" })),
    ] {
        let (status, problem) = node.request("", method, path, &body);
        assert!(
            status == 422 && problem.to_string().contains("access init"),
            "{status} {problem}"
        );
    }
    assert_eq!(
        run(home.path(), &node.address, "access init --key-file data/keys").code,
        0
    );
}

/// The node stops before it binds the address.
#[test]
#[ignore = "slow: runs the binary"]
fn a_ledger_without_an_administrator_does_not_listen_beyond_loopback() {
    let home = tempfile::tempdir().unwrap();
    std::fs::write(
        home.path().join("node.toml"),
        "[server]\nlisten = '0.0.0.0:0'\nplain_network = true",
    )
    .unwrap();
    run(home.path(), "", "serve --dir data --config node.toml")
        .assert_fails(1, &["server.listen", "access init"]);
}

#[test]
#[ignore = "slow: runs the binary"]
fn a_saved_key_goes_only_to_the_addresses_that_are_listed_for_it() {
    let home = tempfile::tempdir().unwrap();
    let home = home.path();
    let mut node = Node::start_in(&home.join("data"));
    assert_eq!(
        run(home, &node.address, "access init --key-file data/keys").code,
        0
    );
    let by_name = node.address.replace("127.0.0.1", "http://localhost");
    for address in [&node.address, &by_name] {
        assert_eq!(run(home, address, "access user list").code, 0, "{address}");
    }

    node.kill();
    let _taken = std::net::TcpListener::bind(&node.address);
    let moved = Node::start_in(&home.join("data"));
    run(home, &moved.address, "access user list").assert_fails(1, &["key.addresses", "a key is required"]);
    let warnings = run(home, &moved.address, "status").stderr;
    assert_eq!(
        warnings.matches("not sending the saved key").count(),
        1,
        "{warnings}"
    );
    run(home, &moved.address, "logout").assert_fails(1, &["--address"]);
    let listed = format!("{}\r\n{}\r\n", node.address, moved.address);
    std::fs::write(home.join(".config/shanraq/key.addresses"), listed).unwrap();
    assert_eq!(run(home, &moved.address, "access user list").code, 0);
}
