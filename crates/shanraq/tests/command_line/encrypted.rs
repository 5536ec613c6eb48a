//! Tests how commands connect to a node over TLS, and their errors when they cannot.

use crate::command_line::certificates::{CertificateSpec, TestCa};
use harness::binary::{CommandOutput, shanraq};
use harness::node::Node;
use std::path::Path;
use tempfile::TempDir;

const TLS_CONFIG: &str =
    "[tls]\nca_file = \"authorities.pem\"\ncertificate = \"certificate.pem\"\nkey = \"key.pem\"\n";

struct TlsFixture {
    node: Node,
    files: TempDir,
}

impl TlsFixture {
    fn new(ca: &TestCa) -> Self {
        let files = tempfile::tempdir().expect("the directory is created");
        ca.write(files.path(), &CertificateSpec::default());
        let config = files.path().join("node.toml");
        std::fs::write(&config, TLS_CONFIG).expect("the file is written");
        let mut command = shanraq();
        command.args(["serve", "--json", "--listen", "127.0.0.1:0", "--config"]);
        command.arg(&config).arg("--dir").arg(files.path().join("data"));
        let node = Node::start_with_log(&mut command, &files.path().join("log"));
        Self { node, files }
    }

    fn run(&self, line: &str, scheme: &str, ca_bundle: Option<&Path>) -> CommandOutput {
        let mut command = shanraq();
        let address = format!("{scheme}{}", self.node.address);
        command.args(line.split(' ')).env("SHANRAQ_ADDRESS", address);
        if let Some(file) = ca_bundle {
            command.env("SHANRAQ_CA_FILE", file);
        }
        CommandOutput::capture(&mut command)
    }
}

#[test]
#[ignore = "slow: runs the binary"]
fn commands_connect_over_tls_and_explain_certificate_errors() {
    let ca = TestCa::new("bank");
    let setup = TlsFixture::new(&ca);
    let ca_bundle = setup.files.path().join("authorities.pem");
    let create = "account create --id 7 --ledger 978 --code 1";
    for scheme in ["https://", ""] {
        let output = setup.run(create, scheme, Some(&ca_bundle));
        assert_eq!(output.code, 0, "{output:#?}");
    }
    let plaintext_error = ["TLS only", "https://"];
    setup
        .run(create, "http://", Some(&ca_bundle))
        .assert_fails(1, &plaintext_error);
    setup.run(create, "", None).assert_fails(1, &plaintext_error);
    let unknown_ca_error = ["--address", "TLS-0011"];
    setup
        .run(create, "https://", None)
        .assert_fails(1, &unknown_ca_error);
    let missing = setup.files.path().join("gone.pem");
    setup
        .run(create, "https://", Some(&missing))
        .assert_fails(1, &["TLS-0001", "gone.pem"]);

    let plaintext_node = Node::temporary();
    let output = CommandOutput::capture(
        shanraq()
            .args(create.split(' '))
            .env("SHANRAQ_ADDRESS", format!("https://{}", plaintext_node.address))
            .env("SHANRAQ_CA_FILE", &ca_bundle),
    );
    output.assert_fails(1, &["TLS-0010", "http://"]);
}

#[test]
#[ignore = "slow: runs the binary"]
fn a_node_reloads_new_certificates_automatically() {
    let first = TestCa::new("bank");
    let setup = TlsFixture::new(&first);
    let second = TestCa::new("bank, later");
    second.write(setup.files.path(), &CertificateSpec::default());
    let ca_bundle = setup.files.path().join("authorities.pem");
    let started = std::time::Instant::now();
    while setup.run("account list", "https://", Some(&ca_bundle)).code != 0 {
        let log = std::fs::read_to_string(setup.files.path().join("log")).expect("the log is readable");
        assert!(started.elapsed().as_secs() < 280, "{log}");
    }
}

#[test]
#[ignore = "slow: runs the binary"]
fn a_configuration_with_unusable_certificates_is_rejected_by_field() {
    let files = tempfile::tempdir().expect("the directory is created");
    TestCa::new("bank").write(files.path(), &CertificateSpec::default());
    let config = files.path().join("node.toml");
    let check = |text: &str| {
        std::fs::write(&config, text).expect("the file is written");
        CommandOutput::capture(shanraq().args(["node", "config", "check"]).arg(&config))
    };
    let non_loopback = format!("[server]\nlisten = \"192.0.2.1:7400\"\n{TLS_CONFIG}");
    assert_eq!(check(&non_loopback).code, 0);
    check("[server]\nlisten = \"192.0.2.1:7400\"\n").assert_fails(1, &["server.listen", "[tls]"]);
    check("[server]\ncertificate = \"certificate.pem\"\n").assert_fails(1, &["server.key: is required"]);
    check(&TLS_CONFIG.replace("key.pem", "gone.pem")).assert_fails(1, &["tls", "TLS-0001", "gone.pem"]);
    check(&TLS_CONFIG.replace("\"key.pem", "\"certificate.pem"))
        .assert_fails(1, &["TLS-0002", "certificate.pem", "no key"]);
}
