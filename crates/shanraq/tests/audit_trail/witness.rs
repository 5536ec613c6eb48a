//! Tests cosigning with a real witness, `litewitness`. Only `cargo xtask clusters` installs it and runs these.

use super::go_checker::Checker;
use super::support::{call, case_kinds, checkpoint, enable_audit, get, pay_singly, size_of, text};
use crate::on_postgres::members::wait_for_writer;
use crate::on_postgres::support::{Fixture, Payments as _};
use harness::binary::{run_checked, shanraq, stdout};
use harness::etcd::Servers;
use harness::node::{Node, serve_command};
use harness::wait::wait_for;
use serde_json::{Value, json};
use std::fs::{self, File};
use std::net::TcpStream;
use std::os::unix::net::UnixStream;
use std::path::Path;
use std::process::{Child, Command, Stdio};

const NAME: &str = "localhost/witness";

/// A process that is killed when dropped.
struct Process(Child);

impl Drop for Process {
    fn drop(&mut self) {
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

struct Witness {
    server: Option<Process>,
    _agent: Process,
    address: String,
    directory: tempfile::TempDir,
}

impl Witness {
    fn new() -> Self {
        let directory = tempfile::tempdir().unwrap();
        let (key, socket) = (directory.path().join("key"), directory.path().join("agent.sock"));
        run_checked(
            Command::new("ssh-keygen")
                .args(["-q", "-t", "ed25519", "-N", "", "-f"])
                .arg(&key),
        );
        let mut agent = Command::new("ssh-agent");
        let agent = Process(
            agent
                .args(["-D", "-a"])
                .arg(&socket)
                .stdout(Stdio::null())
                .spawn()
                .unwrap(),
        );
        wait_for("ssh-agent listens", || UnixStream::connect(&socket).ok());
        run_checked(Command::new("ssh-add").arg(&key).env("SSH_AUTH_SOCK", &socket));
        let address = format!("127.0.0.1:{}", harness::ports::reserve(1));
        let mut witness = Self {
            server: None,
            _agent: agent,
            address,
            directory,
        };
        witness.start();
        witness
    }

    fn command(&self, program: &str) -> Command {
        let mut command = Command::new(harness::installed_tool(&format!("witness/{program}")));
        command.current_dir(&self.directory);
        command
    }

    fn start(&mut self) {
        let listed = stdout(&run_checked(
            Command::new("ssh-keygen")
                .arg("-lf")
                .arg(self.directory.path().join("key.pub")),
        ));
        let fingerprint = listed.split(' ').nth(1).unwrap();
        let mut command = self.command("litewitness");
        command.args([
            "-name",
            NAME,
            "-ssh-agent",
            "agent.sock",
            "-key",
            fingerprint,
            "-listen",
            &self.address,
        ]);
        command.stderr(File::create(self.directory.path().join("log")).unwrap());
        self.server = Some(Process(command.spawn().unwrap()));
        wait_for("the witness listens", || TcpStream::connect(&self.address).ok());
    }

    /// Makes the node ask this witness.
    fn add_to(&self, node: &Node) {
        let log = fs::read_to_string(self.directory.path().join("log")).unwrap();
        let key = log
            .lines()
            .find_map(|line| line.split_once("vkeys="))
            .unwrap()
            .1
            .trim_matches('"');
        let witnesses = json!([{ "url": format!("http://{}", self.address), "key": key }]);
        call(node, "", "PUT", "/v1/audit", &json!({ "witnesses": witnesses }));
    }

    fn trust(&self, log_key: &str) {
        let origin = log_key.split('+').next().unwrap();
        run_checked(self.command("witnessctl").args(["add-log", "-origin", origin]));
        run_checked(
            self.command("witnessctl")
                .args(["add-key", "-origin", origin, "-key", log_key]),
        );
    }

    /// The size and root that the witness has stored for its only log.
    fn tree_head(&self) -> (u64, String) {
        let log: Value =
            serde_json::from_str(&stdout(&run_checked(self.command("witnessctl").arg("list-logs")))).unwrap();
        (log["size"].as_u64().unwrap(), text(&log["root_hash"]).to_owned())
    }
}

fn is_cosigned(checkpoint: &str) -> bool {
    checkpoint.contains(&format!("\n\u{2014} {NAME} "))
}

/// Retries, because a request to the witness may time out on a slow machine.
fn cosigned_checkpoint(node: &Node) -> String {
    wait_for("the witness cosigns", || {
        Some(checkpoint(node)).filter(|it| is_cosigned(it))
    })
}

/// Asserts that the witness does not cosign, and waits until its reported problem contains `expected`.
fn assert_witness_fails(node: &Node, expected: &str) {
    wait_for(&format!("the witness's problem says {expected:?}"), || {
        assert!(!is_cosigned(&checkpoint(node)));
        let witness = &get(node, "/v1/audit")["witnesses"][0];
        assert_eq!(witness["cosigned"], false);
        text(&witness["problem"]).contains(expected).then_some(())
    });
}

#[test]
#[ignore = "needs PostgreSQL and litewitness"]
fn a_witness_cosigns_across_a_failover_and_its_outage_stops_no_write() {
    let (fixture, etcd, mut witness) = (Fixture::start(0), Servers::start(1), Witness::new());
    let mut nodes: Vec<Node> = ["a", "b"]
        .map(|name| fixture.serve_member(name, &etcd.endpoints()))
        .into();
    let writer = nodes.remove(wait_for_writer(&nodes));
    writer.open_accounts();
    let key = enable_audit(&writer);
    witness.add_to(&writer);
    assert_witness_fails(&writer, "does not know this log");
    witness.trust(&key);
    pay_singly(&writer, 1..10);
    let before = cosigned_checkpoint(&writer);

    drop(writer);
    let node = &nodes[wait_for_writer(&nodes)];
    pay_singly(node, 10..20);
    let after = cosigned_checkpoint(node);
    assert_eq!(get(node, "/v1/audit")["key"], key);
    assert!(size_of(&after) > size_of(&before) && witness.tree_head().0 >= size_of(&after));
    let checker = Checker {
        key: &key,
        directory: &fixture.path("checker"),
    };
    checker.assert_extends(node, &before, &after);

    witness.server = None;
    pay_singly(node, 20..30);
    assert_witness_fails(node, "refused");
    witness.start();
    checker.assert_extends(node, &after, &cosigned_checkpoint(node));
    assert_eq!(get(node, "/v1/audit")["witnesses"][0]["problem"], Value::Null);
    assert_eq!(case_kinds(node, ""), [""; 0]);
}

fn copy_directory(from: &Path, to: &Path) {
    run_checked(Command::new("cp").arg("--archive").args([from, to]));
}

#[test]
#[ignore = "needs litewitness"]
fn a_witness_refuses_a_shorter_and_a_longer_fork_and_each_opens_a_case() {
    let (folder, mut witness) = (tempfile::tempdir().unwrap(), Witness::new());
    let path = |name: &str| folder.path().join(name);
    let serve = |name: &str| Node::start_in(&path(name));
    let original = serve("original");
    original.open_accounts();
    witness.trust(&enable_audit(&original));
    witness.add_to(&original);
    cosigned_checkpoint(&original);
    drop(original);
    copy_directory(&path("original"), &path("shorter"));
    copy_directory(&path("original"), &path("longer"));

    let original = serve("original");
    pay_singly(&original, 1..200);
    cosigned_checkpoint(&original);
    assert_eq!(case_kinds(&original, ""), [""; 0]);
    drop(original);
    let seen = witness.tree_head();

    let shorter = serve("shorter");
    assert_witness_fails(&shorter, "but this ledger has only");
    assert_eq!(case_kinds(&shorter, ""), ["fork"]);
    drop(shorter);

    // The witness must first see this copy when it is already longer.
    witness.server = None;
    let longer = serve("longer");
    pay_singly(&longer, 1_000..1_000 + seen.0 as u32);
    assert_eq!(case_kinds(&longer, ""), [""; 0]);
    witness.start();
    assert_witness_fails(&longer, "another history");
    assert_eq!(case_kinds(&longer, ""), ["fork"]);
    assert_eq!(witness.tree_head(), seen);
    cosigned_checkpoint(&serve("original"));

    // The runbook's way out of a fork.
    witness.trust(text(
        &call(&longer, "", "PUT", "/v1/audit", &json!({ "new_key": true }))["key"],
    ));
    cosigned_checkpoint(&longer);
}

#[test]
#[ignore = "needs litewitness"]
fn a_restored_ledger_continues_under_a_new_origin_instead_of_forking() {
    let (folder, witness) = (tempfile::tempdir().unwrap(), Witness::new());
    let path = |name: &str| folder.path().join(name);
    let url = format!("file://{}", path("archive").display());
    fs::create_dir(path("archive")).unwrap();
    fs::write(path("node.toml"), format!("[archive]\nurl = {url:?}\n")).unwrap();
    let original = Node::start(
        serve_command(&path("original"))
            .arg("--config")
            .arg(path("node.toml")),
    );
    original.open_accounts();
    let old_key = enable_audit(&original);
    witness.trust(&old_key);
    witness.add_to(&original);
    pay_singly(&original, 1..20);
    let size = size_of(&cosigned_checkpoint(&original));
    wait_for("the archive has all cosigned blocks", || {
        let listed = shanraq()
            .args(["backup", "list", "--json", "--from", &url])
            .output()
            .unwrap();
        let timelines: Value = serde_json::from_slice(&listed.stdout).ok()?;
        (timelines[0]["height"].as_str()?.parse::<u64>().ok()? >= size).then_some(())
    });
    drop(original);

    let mut restore = shanraq();
    restore.args([
        "backup",
        "restore",
        "--from",
        &url,
        "--after-transfer",
        "5",
        "--key-file",
    ]);
    run_checked(
        restore
            .arg(path("original/keys"))
            .arg("--to")
            .arg(path("restored")),
    );
    let restored = Node::start_in(&path("restored"));
    assert_witness_fails(&restored, "does not know this log");
    let status = get(&restored, "/v1/audit");
    assert_eq!(status["earlier_keys"], json!([old_key]));
    assert_ne!(text(&status["key"]).split('+').next(), old_key.split('+').next());
    witness.trust(text(&status["key"]));
    cosigned_checkpoint(&restored);
    assert_eq!(case_kinds(&restored, ""), ["restore"]);
}
