//! Tests the container health check and the manual pages.

use crate::command_line::certificates::{CertificateSpec, TestCa};
use harness::binary::{CommandOutput, shanraq};
use harness::node::Node;
use std::net::TcpListener;

#[test]
#[ignore = "slow: runs the binary"]
fn a_running_node_is_healthy_and_a_stopped_one_is_not() {
    let node = Node::temporary();
    assert!(node.run_ok("node health").stdout.contains("is up"));
    assert!(node.run_ok("node health --ready").stdout.contains("is ready"));
    assert_eq!(node.run_ok("node health --ready --json").json()["ready"], true);
    let address = node.address.clone();
    drop(node);
    let output = CommandOutput::capture(shanraq().args(["node", "health", "--address", &address]));
    output.assert_fails(1, &["no response from a node at", &address]);
}

#[test]
#[ignore = "slow: runs the binary"]
fn the_health_check_takes_address_and_certificates_from_the_configuration() {
    let files = tempfile::tempdir().expect("the directory is created");
    TestCa::new("bank").write(files.path(), &CertificateSpec::default());
    let port = TcpListener::bind("127.0.0.1:0").and_then(|it| it.local_addr());
    let listen = port.expect("a port is free");
    let config = files.path().join("node.toml");
    let text = format!(
        "[server]\nlisten = \"{listen}\"\n[tls]\nauthorities = \"authorities.pem\"\ncertificate = \"certificate.pem\"\nkey = \"key.pem\"\n"
    );
    std::fs::write(&config, text).expect("the file is written");
    let check = || CommandOutput::capture(shanraq().args(["node", "health", "--config"]).arg(&config));
    check().assert_fails(1, &["no response from a node at"]);
    let mut serve = shanraq();
    serve.args(["serve", "--json", "--config"]).arg(&config);
    serve.arg("--dir").arg(files.path().join("data"));
    let _node = Node::start_with_log(&mut serve, &files.path().join("log"));
    let output = check();
    assert_eq!(
        (output.code, output.stdout),
        (0, format!("{listen} is up\n")),
        "{}",
        output.stderr
    );
}

#[test]
#[ignore = "slow: runs the binary"]
fn every_command_has_a_manual_page() {
    let dir = tempfile::tempdir().expect("the directory is created");
    let directory = dir.path().join("man1");
    assert_eq!(
        CommandOutput::capture(shanraq().args(["tools", "man"]).arg(&directory)).code,
        0
    );
    for (page, part) in [
        ("shanraq.1", "trial"),
        ("shanraq-serve.1", "SIGTERM"),
        ("shanraq-account-create.1", "ledger"),
    ] {
        let text = std::fs::read_to_string(directory.join(page)).expect(page);
        assert!(text.starts_with(".ie") && text.contains(part), "{page}: {text}");
    }
}
