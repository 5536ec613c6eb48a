//! Helpers that run the binary and start a node for a test.

use serde_json::Value;
use std::fs::File;
use std::io::{Read, Write};
use std::net::TcpStream;
use std::path::Path;
use std::process::{Child, Command, Output, Stdio};
use tempfile::TempDir;

/// Returns a command for the binary, ignoring any address set in the developer's shell.
pub fn shanraq() -> Command {
    let mut command = Command::new(env!("CARGO_BIN_EXE_shanraq"));
    command.env_remove("SHANRAQ_ADDRESS");
    command
}

/// A command's exit code and output.
#[derive(Debug)]
pub struct CommandOutput {
    pub code: i32,
    pub stdout: String,
    pub stderr: String,
}

impl CommandOutput {
    pub fn capture(command: &mut Command) -> Self {
        let Output {
            status,
            stdout,
            stderr,
        } = command.output().expect("the program starts");
        let text = |bytes| String::from_utf8(bytes).expect("the output is UTF-8");
        Self {
            code: status.code().expect("the process was not killed by a signal"),
            stdout: text(stdout),
            stderr: text(stderr),
        }
    }

    /// Asserts the exit code, and that standard error contains each of `parts`.
    #[track_caller]
    pub fn assert_fails(&self, code: i32, parts: &[&str]) {
        assert_eq!(self.code, code, "{self:#?}");
        for part in parts {
            assert!(self.stderr.contains(part), "{part:?} is not in {self:#?}");
        }
    }

    /// Asserts success and parses standard output as JSON.
    #[track_caller]
    pub fn json(&self) -> Value {
        assert_eq!(self.code, 0, "{self:#?}");
        serde_json::from_str(&self.stdout).expect("the output is JSON")
    }
}

/// Runs the binary with space-separated arguments.
pub fn run(line: &str) -> CommandOutput {
    CommandOutput::capture(shanraq().args(line.split(' ')))
}

/// A node that serves until it is dropped.
pub struct Node {
    child: Child,
    pub address: String,
    _directory: Option<TempDir>,
}

impl Node {
    /// Starts a node in a new temporary directory.
    pub fn new() -> Self {
        let directory = tempfile::tempdir().expect("the directory is created");
        let mut node = Self::start_in(&directory.path().join("data"));
        node._directory = Some(directory);
        node
    }

    pub fn start_in(directory: &Path) -> Self {
        let mut command = shanraq();
        command
            .args(["serve", "--json", "--listen", "127.0.0.1:0", "--dir"])
            .arg(directory);
        Self::spawn(&mut command, Stdio::null())
    }

    /// Starts a node with any `serve --json` command, logging to a file.
    pub fn start_with_log(command: &mut Command, log: &Path) -> Self {
        let log = File::create(log).expect("the log file is created");
        Self::spawn(command, log.into())
    }

    fn spawn(command: &mut Command, log: Stdio) -> Self {
        let spawned = command.stdout(Stdio::piped()).stderr(log).spawn();
        let mut child = spawned.expect("the program starts");
        let output = child.stdout.take().expect("stdout is piped");
        let line = harness::deadlines::read_lines(output).next().unwrap_or_default();
        let listening: Value = serde_json::from_str(&line).expect("the node prints its address");
        Self {
            child,
            address: listening["address"]
                .as_str()
                .expect("the address is a string")
                .to_owned(),
            _directory: None,
        }
    }

    pub fn process_id(&self) -> u32 {
        self.child.id()
    }

    /// Runs a command against this node.
    pub fn run(&self, line: &str) -> CommandOutput {
        CommandOutput::capture(
            shanraq()
                .args(line.split(' '))
                .env("SHANRAQ_ADDRESS", &self.address),
        )
    }

    /// Runs a command that must succeed.
    #[track_caller]
    pub fn run_ok(&self, line: &str) -> CommandOutput {
        let output = self.run(line);
        assert_eq!(output.code, 0, "{line}: {output:#?}");
        output
    }

    /// Sends a REST request with a key, unless that is empty, and returns the status and the body.
    pub fn request(&self, key: &str, method: &str, path: &str, body: &Value) -> (u16, Value) {
        let request = ureq::http::Request::builder()
            .method(method)
            .uri(format!("http://{}{path}", self.address))
            .header("content-type", "application/json");
        let request = match key {
            "" => request,
            key => request.header("authorization", format!("Bearer {key}")),
        };
        let request = request.body(body.to_string()).expect("the request is valid");
        let agent = ureq::Agent::config_builder()
            .http_status_as_error(false)
            .proxy(None);
        let mut response = agent.build().new_agent().run(request).expect("the node responds");
        let body = response.body_mut().read_to_string().expect("the body is read");
        (
            response.status().as_u16(),
            serde_json::from_str(&body).expect("the body is JSON"),
        )
    }

    /// Sends a REST GET request and parses the JSON response.
    #[track_caller]
    pub fn get(&self, path: &str) -> Value {
        serde_json::from_str(&self.get_text(path)).expect("the body is JSON")
    }

    /// Sends a REST GET request and returns the body.
    #[track_caller]
    pub fn get_text(&self, path: &str) -> String {
        let head = format!(
            "GET {path} HTTP/1.1\r\nhost: {}\r\nconnection: close\r\n\r\n",
            self.address
        );
        let response = self.send_raw(&head);
        let (_, body) = response.split_once("\r\n\r\n").expect("the response has a body");
        body.to_owned()
    }

    /// Sends a REST POST request that must succeed.
    #[track_caller]
    pub fn post(&self, path: &str, body: &str) {
        self.post_with_headers("", path, body);
    }

    /// Like `post`, with an idempotency key.
    #[track_caller]
    pub fn post_idempotent(&self, path: &str, body: &str, key: &str) {
        self.post_with_headers(&format!("idempotency-key: {key}\r\n"), path, body);
    }

    #[track_caller]
    fn post_with_headers(&self, extra_headers: &str, path: &str, body: &str) {
        let head = format!(
            "POST {path} HTTP/1.1\r\nhost: {}\r\n{extra_headers}content-type: application/json\r\ncontent-length: {}\r\nconnection: close\r\n\r\n",
            self.address,
            body.len()
        );
        self.send_raw(&(head + body));
    }

    #[track_caller]
    fn send_raw(&self, request: &str) -> String {
        let mut socket = TcpStream::connect(&self.address).expect("the node is listening");
        socket.write_all(request.as_bytes()).expect("the request is sent");
        let mut response = String::new();
        socket.read_to_string(&mut response).expect("the node responds");
        assert!(response.starts_with("HTTP/1.1 200"), "{response:.300}");
        response
    }
}

impl Drop for Node {
    fn drop(&mut self) {
        // Killing is safe, because everything acknowledged is durable.
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}

/// Polls until the condition holds, and fails the test after two minutes.
#[track_caller]
pub fn eventually(mut condition: impl FnMut() -> bool) {
    let started = std::time::Instant::now();
    while !condition() {
        assert!(started.elapsed().as_secs() < 120, "the condition never held");
        std::thread::sleep(std::time::Duration::from_millis(20));
    }
}
