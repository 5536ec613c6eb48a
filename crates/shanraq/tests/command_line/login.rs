//! Tests a user's invitation and login on the command line, and that the session survives a node restart.

use harness::binary::{CommandOutput, shanraq};
use harness::deadlines::Lines;
use harness::node::Node;
use harness::totp::totp_code;
use std::io::Write as _;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

pub const PASSWORD: &str = "nine herons over Tengiz";

/// A CLI user, identified by the path of their key file.
pub struct CliUser(pub PathBuf);

impl CliUser {
    /// The key in their key file.
    pub fn key(&self) -> String {
        std::fs::read_to_string(&self.0)
            .expect("the key file is readable")
            .trim()
            .to_owned()
    }

    pub fn command(&self, node: &Node, line: &str) -> Command {
        let mut command = shanraq();
        command
            .args(line.split(' '))
            .env("SHANRAQ_ADDRESS", &node.address)
            .env("SHANRAQ_KEY_FILE", &self.0);
        command
    }

    #[track_caller]
    pub fn run_ok(&self, node: &Node, line: &str) -> CommandOutput {
        let output = CommandOutput::capture(&mut self.command(node, line));
        assert_eq!(output.code, 0, "{line}: {output:#?}");
        output
    }

    /// Runs a command, answers its prompts and returns the rest of its standard error. The callback may
    /// supply one more answer that depends on the output so far.
    #[track_caller]
    pub fn run_with_input(
        &self,
        node: &Node,
        line: &str,
        answers: &[&str],
        next_answer: impl FnOnce(&mut Lines) -> Option<String>,
    ) -> String {
        let mut command = self.command(node, line);
        let piped = command.stdin(Stdio::piped()).stderr(Stdio::piped());
        let mut child = piped.spawn().expect("the program starts");
        let mut input = child.stdin.take().expect("stdin is piped");
        let mut stderr = harness::deadlines::read_lines(child.stderr.take().expect("stderr is piped"));
        writeln!(input, "{}", answers.join("\n")).expect("stdin is open");
        if let Some(answer) = next_answer(&mut stderr) {
            writeln!(input, "{answer}").expect("stdin is open");
        }
        drop(input);
        let rest: String = stderr.map(|line| line + "\n").collect();
        let status = harness::deadlines::wait_for_exit(&mut child);
        assert!(status.success(), "{line}: {rest}");
        rest
    }
}

/// Extracts the authenticator secret that the CLI prints.
pub fn read_totp_secret(stderr: &mut Lines) -> String {
    let mut secrets = stderr.filter_map(|line| Some(line.split_once("or enter ")?.1.to_owned()));
    secrets.next().expect("the secret is printed")
}

#[test]
#[ignore = "slow: runs the binary"]
fn a_lost_administrator_key_is_recovered_with_the_ledgers_key_file() {
    let folder = tempfile::tempdir().expect("the directory is created");
    let (data, log) = (folder.path().join("data"), folder.path().join("log"));
    let mut serve = shanraq();
    serve.args(["serve", "--json", "--listen", "127.0.0.1:0", "--dir"]);
    let node = Node::start_with_log(serve.arg(&data), &log);
    let (root, keys) = (CliUser(folder.path().join("root")), data.join("keys"));
    root.run_ok(&node, &format!("access init --key-file {}", keys.display()));
    std::fs::remove_file(&root.0).expect("the key file exists");
    CommandOutput::capture(&mut root.command(&node, "access user list"))
        .assert_fails(1, &["SHANRAQ_KEY_FILE"]);

    let other = folder.path().join("other");
    drop(Node::start_in(&other));
    let recover_with_foreign_keys = format!("access recover --key-file {}", other.join("keys").display());
    CommandOutput::capture(&mut root.command(&node, &recover_with_foreign_keys))
        .assert_fails(1, &["proof", "this ledger's key file"]);
    root.run_ok(
        &node,
        &format!("access recover --key-file {} --revoke-others", keys.display()),
    );
    let remaining_keys = root.run_ok(&node, "access key list --json").json();
    assert_eq!(
        remaining_keys.as_array().map(Vec::len),
        Some(1),
        "{remaining_keys}"
    );
    let log = std::fs::read_to_string(log).expect("the log is readable");
    assert!(log.contains("API-0023"), "{log}");
}

/// A node with authentication enabled, and its administrator.
pub fn node_with_authentication(data: &Path, folder: &Path) -> (Node, CliUser) {
    let (node, root) = (Node::start_in(data), CliUser(folder.join("root")));
    let keys = data.join("keys");
    root.run_ok(&node, &format!("access init --key-file {}", keys.display()));
    (node, root)
}

#[test]
#[ignore = "slow: runs the binary"]
fn an_invited_user_logs_in_and_the_session_survives_a_restart() {
    let folder = tempfile::tempdir().expect("the directory is created");
    let data = folder.path().join("data");
    let (node, root) = node_with_authentication(&data, folder.path());
    let aida = CliUser(folder.path().join("aida"));
    root.run_ok(&node, "access user add aida --role teller");
    let invitation = root.run_ok(&node, "access user invite aida").stdout;

    let mut secret = String::new();
    let answers = [invitation.trim(), PASSWORD, PASSWORD];
    let stderr = aida.run_with_input(&node, "login --invited", &answers, |stderr| {
        secret = read_totp_secret(stderr);
        Some(totp_code(&secret, 0))
    });
    assert!(stderr.contains("allows one login without the app"), "{stderr}");
    let code = totp_code(&secret, 1);
    aida.run_with_input(&node, "login aida", &[PASSWORD, &code], |_| None);
    drop(node);

    let node = Node::start_in(&data);
    let me = aida.run_ok(&node, "access show --json").json();
    assert!(me.to_string().contains("\"aida\""), "{me}");
    let sessions = aida.run_ok(&node, "access session list --json").json();
    let sessions = sessions.as_array().expect("the output is an array");
    assert_eq!(sessions.len(), 2, "{sessions:?}");
    for session in sessions {
        let id = session["id"].as_str().expect("the id is a string");
        CommandOutput::capture(&mut aida.command(&node, &format!("access session revoke {id}")));
    }
    CommandOutput::capture(&mut aida.command(&node, "access session list")).assert_fails(1, &["revoked"]);
}
