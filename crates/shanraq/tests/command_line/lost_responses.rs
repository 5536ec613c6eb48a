//! Tests administrative commands during a writer change: they retry if nothing was done, and report an
//! unknown outcome otherwise.

use harness::binary::{CommandOutput, shanraq};
use harness::node::Node;
use std::io::{BufRead, BufReader, Read, Write};
use std::net::{TcpListener, TcpStream};
use tempfile::TempDir;

/// What the proxy does with a request.
#[derive(Clone, Copy)]
enum ProxyAction {
    /// Responds with this status and body, without forwarding the request.
    Reject(u16, &'static str),
    /// Forwards the request and drops the response.
    DropResponse,
    Forward,
}

/// A node with an administrator.
struct AdminFixture {
    node: Node,
    home: TempDir,
}

impl AdminFixture {
    fn new() -> Self {
        let home = tempfile::tempdir().expect("the directory is created");
        let node = Node::start_in(&home.path().join("data"));
        let init = format!("access init --key-file {}/data/keys", home.path().display());
        let fixture = Self { node, home };
        assert_eq!(fixture.run_at(&fixture.node.address, &init).code, 0);
        fixture
    }

    /// Runs a command as the administrator.
    fn run_at(&self, address: &str, line: &str) -> CommandOutput {
        let mut command = shanraq();
        command.args(line.split(' ')).env("SHANRAQ_ADDRESS", address);
        CommandOutput::capture(command.env("XDG_CONFIG_HOME", self.home.path()))
    }

    /// Runs a command through a proxy that applies these actions to its requests, in order.
    fn run_through_proxy(&self, actions: &'static [ProxyAction], line: &str) -> CommandOutput {
        let listener = TcpListener::bind("127.0.0.1:0").expect("a port is free");
        let address = listener.local_addr().expect("the listener has an address");
        let node = self.node.address.clone();
        let key_addresses = self.home.path().join("shanraq/key.addresses");
        std::fs::write(key_addresses, format!("{node}\n{address}\n")).expect("the file is written");
        std::thread::spawn(move || {
            for (action, client) in actions.iter().zip(listener.incoming()) {
                proxy_request(client.expect("a client connects"), *action, &node);
            }
        });
        self.run_at(&address.to_string(), line)
    }

    fn has_user(&self, name: &str) -> bool {
        self.run_at(&self.node.address, "access user list")
            .stdout
            .contains(name)
    }
}

fn proxy_request(mut client: TcpStream, action: ProxyAction, node: &str) {
    let request = read_request(&client);
    let response = match action {
        ProxyAction::Reject(status, body) => {
            let length = body.len();
            format!("HTTP/1.1 {status} No\r\ncontent-length: {length}\r\n\r\n{body}").into_bytes()
        }
        ProxyAction::DropResponse | ProxyAction::Forward => {
            let mut node = TcpStream::connect(node).expect("the node is listening");
            node.write_all(&request).expect("the bytes are sent");
            let mut response = Vec::new();
            node.read_to_end(&mut response).expect("the node responds");
            response
        }
    };
    if !matches!(action, ProxyAction::DropResponse) {
        client.write_all(&response).expect("the bytes are sent");
    }
}

fn read_request(client: &TcpStream) -> Vec<u8> {
    let mut reader = BufReader::new(client);
    let mut head = String::new();
    while !head.ends_with("\r\n\r\n") {
        assert!(
            reader.read_line(&mut head).expect("the header line is read") > 0,
            "{head}"
        );
    }
    let length = head
        .lines()
        .find_map(|line| line.strip_prefix("content-length: "));
    let mut body = vec![0; length.map_or(0, |length| length.parse().expect("the number parses"))];
    reader.read_exact(&mut body).expect("the body is read");
    [head.into_bytes(), body].concat()
}

const ADD_USER: &str = "access user add anna --role teller";
const UNKNOWN_OUTCOME_MESSAGE: &str = "the change may have been made";
const NO_WRITER: ProxyAction = ProxyAction::Reject(503, r#"{"code":"API-0010","outcome":"nothing_done"}"#);
const UNKNOWN_OUTCOME: ProxyAction = ProxyAction::Reject(504, r#"{"code":"API-0013","outcome":"unknown"}"#);

#[test]
#[ignore = "slow: runs the binary"]
fn a_change_is_retried_until_there_is_a_writer() {
    let fixture = AdminFixture::new();
    let output = fixture.run_through_proxy(&[NO_WRITER, NO_WRITER, ProxyAction::Forward], ADD_USER);
    assert_eq!(output.code, 0, "{output:#?}");
    assert!(fixture.has_user("anna"));
}

#[test]
#[ignore = "slow: runs the binary"]
fn a_change_with_a_lost_response_is_not_retried_and_has_an_unknown_outcome() {
    let fixture = AdminFixture::new();
    fixture
        .run_through_proxy(&[ProxyAction::DropResponse], ADD_USER)
        .assert_fails(1, &[UNKNOWN_OUTCOME_MESSAGE, "no response from a node"]);
    assert!(fixture.has_user("anna"));
    fixture
        .run_through_proxy(&[UNKNOWN_OUTCOME], ADD_USER)
        .assert_fails(1, &[UNKNOWN_OUTCOME_MESSAGE]);
    let proxy_error = &[ProxyAction::Reject(502, "<h1>Bad Gateway</h1>")];
    fixture
        .run_through_proxy(proxy_error, ADD_USER)
        .assert_fails(1, &[UNKNOWN_OUTCOME_MESSAGE, "not JSON"]);
}

#[test]
#[ignore = "slow: runs the binary"]
fn a_missing_field_is_an_error_that_leaves_only_a_change_in_doubt() {
    let fixture = AdminFixture::new();
    for (line, is_change) in [
        ("ledger reconcile status", false),
        ("account freeze 1 --reason fraud", true),
    ] {
        let output = fixture.run_through_proxy(&[ProxyAction::Reject(200, "{}")], line);
        output.assert_fails(1, &["missing field"]);
        assert_eq!(
            output.stderr.contains(UNKNOWN_OUTCOME_MESSAGE),
            is_change,
            "{output:#?}"
        );
    }
}

#[test]
#[ignore = "slow: runs the binary"]
fn a_read_or_an_unsent_change_never_has_an_unknown_outcome() {
    let fixture = AdminFixture::new();
    let read = fixture.run_through_proxy(&[ProxyAction::DropResponse], "access user list");
    let stopped_node_address = Node::temporary().address.clone();
    let change = fixture.run_at(&stopped_node_address, ADD_USER);
    for output in [read, change] {
        output.assert_fails(1, &["no response from a node"]);
        assert!(!output.stderr.contains(UNKNOWN_OUTCOME_MESSAGE), "{output:#?}");
    }
}
