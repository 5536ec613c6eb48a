//! Runs the real binary as a temporary node for a check.

use crate::process::format_command;
use anyhow::{Context, Result, bail, ensure};
use serde_json::Value;
use std::fs::File;
use std::io::{BufRead, BufReader};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::time::{Duration, Instant};
use tempfile::TempDir;

/// A running node; dropping it kills it.
pub struct Node {
    process: Child,
    folder: TempDir,
    /// The listen address, as `host:port`.
    pub address: String,
}

impl Node {
    /// Starts a node on a free port and waits until it is serving.
    pub fn start(binary: &Path) -> Result<Self> {
        Self::start_with(binary, None)
    }

    /// Like [`Node::start`], with an optional configuration file.
    pub fn start_with(binary: &Path, configuration: Option<&Path>) -> Result<Self> {
        Self::spawn(binary, "serve", configuration, &std::env::temp_dir())
    }

    /// Like [`Node::start`], with the node's temporary directory in `parent`.
    pub fn start_under(binary: &Path, parent: &Path) -> Result<Self> {
        Self::spawn(binary, "serve", None, parent)
    }

    /// Starts a node with the demo bank of `shanraq up`.
    pub fn start_demo(binary: &Path) -> Result<Self> {
        Self::spawn(binary, "up", None, &std::env::temp_dir())
    }

    fn spawn(binary: &Path, subcommand: &str, configuration: Option<&Path>, parent: &Path) -> Result<Self> {
        let folder = tempfile::Builder::new()
            .prefix("shanraq-check-")
            .tempdir_in(parent)?;
        let mut command = Command::new(binary);
        command
            .args([subcommand, "--json", "--listen", "127.0.0.1:0", "--dir"])
            .arg(folder.path().join("data"));
        if let Some(file) = configuration {
            command.arg("--config").arg(file);
        }
        let log = File::create(folder.path().join("log"))?;
        command.stdin(Stdio::null()).stdout(Stdio::piped()).stderr(log);
        let mut process = command
            .spawn()
            .with_context(|| format!("cannot start `{}`", format_command(&command)))?;
        let mut line = String::new();
        let output = process.stdout.take().expect("stdout is piped");
        BufReader::new(output).read_line(&mut line)?;
        let mut node = Self {
            process,
            folder,
            address: String::new(),
        };
        match serde_json::from_str::<Value>(&line)
            .ok()
            .as_ref()
            .and_then(|startup| startup["address"].as_str())
        {
            Some(address) => node.address = address.to_owned(),
            None => bail!(
                "`{}` printed `{}` instead of its address:\n{}",
                format_command(&command),
                line.trim(),
                node.log()
            ),
        }
        Ok(node)
    }

    /// The file with the node's data keys.
    pub fn key_file(&self) -> PathBuf {
        self.folder.path().join("data/keys")
    }

    /// Stops the node with SIGTERM, and checks that it exits cleanly and logged no errors.
    pub fn stop(mut self) -> Result<()> {
        self.stop_and_keep_files().map(drop)
    }

    /// Like [`Node::stop`]. The returned directory has the ledger in `data` until the node is dropped.
    pub fn stop_and_keep_files(&mut self) -> Result<&Path> {
        let kill_status = Command::new("kill")
            .arg("-TERM")
            .arg(self.process.id().to_string())
            .status()?;
        ensure!(
            kill_status.success(),
            "the node has already exited:\n{}",
            self.log()
        );
        let deadline = Instant::now() + Duration::from_secs(30);
        let status = loop {
            if let Some(status) = self.process.try_wait()? {
                break status;
            }
            ensure!(
                Instant::now() < deadline,
                "the node did not stop in time:\n{}",
                self.log()
            );
            std::thread::sleep(Duration::from_millis(20));
        };
        let log = self.log();
        ensure!(status.success(), "the node exited with {status}:\n{log}");
        let errors: Vec<&str> = log.lines().filter(|line| is_error(line)).collect();
        ensure!(errors.is_empty(), "the node logged:\n{}", errors.join("\n"));
        Ok(self.folder.path())
    }

    fn log(&self) -> String {
        std::fs::read_to_string(self.folder.path().join("log")).unwrap_or_default()
    }
}

impl Drop for Node {
    fn drop(&mut self) {
        let _ = self.process.kill();
        let _ = self.process.wait();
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
