//! One serving process of the binary under test.

use crate::binary::{run_checked, shanraq};
use crate::client::Client;
use crate::deadlines::{TIMEOUT, read_lines};
use serde_json::Value;
use std::fs::File;
use std::ops::Deref;
use std::path::Path;
use std::process::{Child, Command, Stdio};
use std::time::Duration;
use tempfile::TempDir;

/// A node that serves until it is dropped. It dereferences to a client without credentials.
pub struct Node {
    pub child: Child,
    client: Client,
    _directory: Option<TempDir>,
}

/// The command that serves a data directory on a free port.
pub fn serve_command(directory: &Path) -> Command {
    let mut command = shanraq();
    command
        .args(["serve", "--json", "--listen", "127.0.0.1:0", "--dir"])
        .arg(directory);
    command
}

impl Node {
    /// Starts a node in a new temporary directory.
    pub fn temporary() -> Self {
        let directory = tempfile::tempdir().expect("the directory is created");
        let mut node = Self::start_in(&directory.path().join("data"));
        node._directory = Some(directory);
        node
    }

    pub fn start_in(directory: &Path) -> Self {
        Self::start(&mut serve_command(directory))
    }

    /// Like [`Node::start`], but logs to a file.
    pub fn start_with_log(command: &mut Command, log: &Path) -> Self {
        command.stderr(File::create(log).expect("the log file is created"));
        Self::try_start(command, TIMEOUT).unwrap_or_else(|| {
            let text = std::fs::read_to_string(log).unwrap_or_default();
            panic!("the node printed no address; {}:\n{text}", log.display())
        })
    }

    /// Starts any command that prints its address as JSON once it serves, and waits for that.
    pub fn start(command: &mut Command) -> Self {
        Self::start_within(command, TIMEOUT)
    }

    /// Like [`Node::start`], for a start that replays a large ledger.
    pub fn start_within(command: &mut Command, timeout: Duration) -> Self {
        Self::try_start(command, timeout).expect("the node prints its address")
    }

    fn try_start(command: &mut Command, timeout: Duration) -> Option<Self> {
        let mut child = command
            .stdout(Stdio::piped())
            .spawn()
            .expect("the program starts");
        let mut lines = read_lines(child.stdout.take().expect("stdout is piped")).with_timeout(timeout);
        let Ok(listening) = serde_json::from_str::<Value>(&lines.next().unwrap_or_default()) else {
            let _ = child.kill();
            let _ = child.wait();
            return None;
        };
        Some(Self {
            child,
            client: Client::new(listening["address"].as_str().expect("the address is a string")),
            _directory: None,
        })
    }

    /// Sends a signal by its name, such as `STOP`.
    pub fn signal(&self, name: &str) {
        run_checked(Command::new("kill").args([format!("-{name}"), self.child.id().to_string()]));
    }

    /// Kills the process, unless it has exited. Everything that it acknowledged is durable.
    pub fn kill(&mut self) {
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}

impl Deref for Node {
    type Target = Client;

    fn deref(&self) -> &Client {
        &self.client
    }
}

impl Drop for Node {
    fn drop(&mut self) {
        self.kill();
    }
}
