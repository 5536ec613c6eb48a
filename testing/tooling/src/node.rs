//! Runs the real binary as a standalone node, which a suite can kill and restart on the same files.

use crate::process::capture;
use anyhow::{Context, Result, bail, ensure};
use serde_json::Value;
use std::fs::OpenOptions;
use std::io::{BufRead, BufReader};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::time::{Duration, Instant};
use tempfile::TempDir;

const STOP_TIMEOUT: Duration = Duration::from_secs(120);

/// A node with its files in one folder. Dropping it kills the process.
pub struct Node {
    /// The listen address, as `host:port`. It stays the same across restarts.
    pub address: String,
    pub data_directory: PathBuf,
    binary: PathBuf,
    subcommand: &'static str,
    folder: PathBuf,
    configuration: Option<PathBuf>,
    child: Option<Child>,
    _temporary_folder: Option<TempDir>,
}

impl Node {
    /// A node in `folder` that is not started yet.
    pub fn new(binary: &Path, folder: &Path) -> Self {
        Self {
            address: crate::ports::address(),
            data_directory: folder.join("data"),
            binary: binary.to_owned(),
            subcommand: "serve",
            folder: folder.to_owned(),
            configuration: None,
            child: None,
            _temporary_folder: None,
        }
    }

    /// Starts a node in a temporary folder, and waits until it is serving.
    pub fn start(binary: &Path) -> Result<Self> {
        Self::start_under(binary, &std::env::temp_dir())
    }

    /// Like [`Node::start`], with the temporary folder in `parent`.
    pub fn start_under(binary: &Path, parent: &Path) -> Result<Self> {
        Self::start_temporary(binary, parent, |_| ())
    }

    /// Like [`Node::start`], with a configuration file.
    pub fn start_with(binary: &Path, configuration: &Path) -> Result<Self> {
        Self::start_temporary(binary, &std::env::temp_dir(), |node| {
            node.configuration = Some(configuration.to_owned())
        })
    }

    /// Like [`Node::start`], with the demo bank of `shanraq up`.
    pub fn start_demo(binary: &Path) -> Result<Self> {
        Self::start_temporary(binary, &std::env::temp_dir(), |node| node.subcommand = "up")
    }

    fn start_temporary(binary: &Path, parent: &Path, prepare: impl FnOnce(&mut Self)) -> Result<Self> {
        let folder = TempDir::with_prefix_in("shanraq-check-", parent)?;
        let mut node = Self::new(binary, folder.path());
        node._temporary_folder = Some(folder);
        prepare(&mut node);
        node.spawn()?;
        node.wait_until_ready()?;
        Ok(node)
    }

    /// Replaces the node's TOML configuration, effective from its next start.
    pub fn configure(&mut self, toml: &str) -> Result<()> {
        let path = self.configuration.insert(self.folder.join("config.toml"));
        std::fs::write(&path, toml).with_context(|| format!("cannot write {}", path.display()))
    }

    /// The URL for clients.
    pub fn endpoint(&self) -> String {
        format!("http://{}", self.address)
    }

    /// The file with the node's data keys.
    pub fn key_file(&self) -> PathBuf {
        self.data_directory.join("keys")
    }

    /// Starts the node without waiting for it to be ready.
    pub fn spawn(&mut self) -> Result<()> {
        assert!(self.child.is_none(), "the node is already running");
        let log = OpenOptions::new()
            .create(true)
            .append(true)
            .open(self.folder.join("node.log"))?;
        let mut command = crate::binary::isolated(&self.binary);
        command.args([self.subcommand, "--json", "--listen", &self.address, "--dir"]);
        command.arg(&self.data_directory);
        if let Some(file) = &self.configuration {
            command.arg("--config").arg(file);
        }
        let child = command
            .stdin(Stdio::null())
            .stdout(Stdio::piped())
            .stderr(log)
            .spawn();
        self.child = Some(child.with_context(|| format!("cannot start {}", self.binary.display()))?);
        Ok(())
    }

    /// Waits for the node's startup line and returns how long that took.
    pub fn wait_until_ready(&mut self) -> Result<Duration> {
        let (started, mut line) = (Instant::now(), String::new());
        let output = self.child.as_mut().and_then(|child| child.stdout.take());
        BufReader::new(output.context("the node is not starting")?).read_line(&mut line)?;
        let is_serving = serde_json::from_str::<Value>(&line).is_ok_and(|it| it["address"].is_string());
        ensure!(
            is_serving,
            "the node printed `{}` instead of its address:\n{}",
            line.trim(),
            self.log_tail()
        );
        Ok(started.elapsed())
    }

    /// Kills the node with SIGKILL: as in a power failure, no signal handler runs and nothing is flushed.
    pub fn kill(&mut self) -> Result<()> {
        let mut child = self.take_running()?;
        child.kill()?;
        Ok(child.wait().map(drop)?)
    }

    /// Stops the node with SIGTERM, and checks that it exits cleanly.
    pub fn terminate(&mut self) -> Result<()> {
        let (mut child, deadline) = (self.take_running()?, Instant::now() + STOP_TIMEOUT);
        capture(Command::new("kill").args(["-TERM", &child.id().to_string()]))?;
        while child.try_wait()?.is_none() && Instant::now() < deadline {
            std::thread::sleep(Duration::from_millis(20));
        }
        child.kill()?;
        let status = child.wait()?;
        ensure!(
            status.success(),
            "the node ended with {status} after SIGTERM:\n{}",
            self.log_tail()
        );
        Ok(())
    }

    /// Like [`Node::terminate`], and also checks that the node has logged no errors.
    pub fn stop(mut self) -> Result<()> {
        self.terminate()?;
        self.ensure_no_logged_errors()
    }

    fn take_running(&mut self) -> Result<Child> {
        let mut child = self.child.take().context("the node is not running")?;
        if let Some(status) = child.try_wait()? {
            bail!("the node exited unexpectedly ({status}):\n{}", self.log_tail());
        }
        Ok(child)
    }

    /// Runs `shanraq node verify` on the node's files and returns its output.
    pub fn verify(&self) -> Result<String> {
        self.verify_at(&self.data_directory)
    }

    /// Verifies a copy inside the folder, because verification builds a second index that may not fit on a
    /// small disk.
    pub fn verify_copy(&self) -> Result<String> {
        let copy = self.folder.join("copy");
        capture(Command::new("cp").arg("-a").arg(&self.data_directory).arg(&copy))?;
        self.verify_at(&copy)
    }

    fn verify_at(&self, directory: &Path) -> Result<String> {
        let output = capture(
            crate::binary::isolated(&self.binary)
                .args(["node", "verify", "--json", "--dir"])
                .arg(directory),
        )?;
        Ok(output.trim().to_owned())
    }

    /// Fails if the node logged an error or a panic.
    pub fn ensure_no_logged_errors(&self) -> Result<()> {
        self.ensure_no_logged_errors_except(&[])
    }

    /// Accepts the errors with these codes, which the test has caused.
    pub fn ensure_no_logged_errors_except(&self, codes: &[&str]) -> Result<()> {
        let mut errors = self.logged_errors();
        errors.retain(|line| !codes.iter().any(|code| line.contains(code)));
        ensure!(errors.is_empty(), "the node logged:\n{}", errors.join("\n"));
        Ok(())
    }

    /// The errors and panics in the node's log.
    pub fn logged_errors(&self) -> Vec<String> {
        self.log()
            .lines()
            .filter(|line| is_error(line))
            .map(str::to_owned)
            .collect()
    }

    fn log(&self) -> String {
        std::fs::read_to_string(self.folder.join("node.log")).unwrap_or_default()
    }

    fn log_tail(&self) -> String {
        let log = self.log();
        let lines: Vec<&str> = log.lines().collect();
        lines[lines.len().saturating_sub(20)..].join("\n")
    }
}

impl Drop for Node {
    fn drop(&mut self) {
        let _ = self.kill();
    }
}

/// Whether a log line is an error or a panic, both of which need attention.
fn is_error(line: &str) -> bool {
    line.contains("ERROR") || line.contains("panicked at")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_errors_and_panics_count_as_errors() {
        assert!(is_error(r#"{"level":"ERROR","message":"x"}"#));
        assert!(is_error("thread 'writer' panicked at src/x.rs:1:1:"));
        assert!(!is_error(r#"{"level":"INFO","message":"an error is explained"}"#));
    }
}
