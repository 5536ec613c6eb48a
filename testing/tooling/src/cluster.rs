//! A cluster on this machine, driven through `shanraq cluster`. It keeps running unless [`Cluster::down`] is called.

use crate::process::capture;
use anyhow::{Context, Result, ensure};
use serde_json::Value;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::{Duration, Instant};

/// The administrator's key of every cluster that the fault campaigns create. A ledger without an administrator ignores it.
pub const TEST_KEY: &str =
    "shq_7e577e577e57_7e577e577e577e577e577e577e577e577e577e577e577e577e577e577e577e57";

/// Makes a cluster that has not started yet use [`TEST_KEY`].
pub fn use_test_key(directory: &Path) -> Result<()> {
    use std::os::unix::fs::{DirBuilderExt as _, OpenOptionsExt as _};
    let secrets = directory.join("secrets");
    std::fs::create_dir_all(directory)?;
    std::fs::DirBuilder::new()
        .recursive(true)
        .mode(0o700)
        .create(&secrets)?;
    let mut options = std::fs::File::options();
    let mut file = options
        .write(true)
        .create(true)
        .truncate(true)
        .mode(0o600)
        .open(secrets.join("administrator"))?;
    Ok(std::io::Write::write_all(&mut file, TEST_KEY.as_bytes())?)
}

#[derive(Clone)]
pub struct Cluster {
    pub program: PathBuf,
    pub directory: PathBuf,
}

/// Stops a cluster when it is dropped.
pub struct StopOnDrop<'a>(pub &'a Cluster);

impl Drop for StopOnDrop<'_> {
    fn drop(&mut self) {
        let _ = self.0.down();
    }
}

impl Cluster {
    pub fn new(program: &Path, directory: &Path) -> Self {
        Self {
            program: program.to_owned(),
            directory: directory.to_owned(),
        }
    }

    /// The file with the first administrator's key.
    pub fn key_file(&self) -> PathBuf {
        self.directory.join("secrets/administrator")
    }

    /// `shanraq`, run by the first administrator.
    pub fn as_administrator(&self) -> Command {
        let mut command = crate::binary::isolated(&self.program);
        command.env("SHANRAQ_KEY_FILE", self.key_file());
        command.env("SHANRAQ_ALLOW_PLAINTEXT", "1");
        command
    }

    /// `shanraq cluster` with these space-separated arguments.
    pub fn command(&self, line: &str) -> Command {
        let mut command = crate::binary::isolated(&self.program);
        command.arg("cluster").args(line.split_whitespace());
        command.arg("--dir").arg(&self.directory);
        command
    }

    /// Runs a command that must succeed, and returns its output.
    pub fn run(&self, line: &str) -> Result<String> {
        capture(&mut self.command(line))
    }

    /// Starts or grows the cluster, and waits until it is healthy. Returns each host's name and API address.
    pub fn up(&self, options: &str) -> Result<Vec<(String, String)>> {
        // A failed start continues in the background, and would take the CPU from later tests.
        let output = self
            .run(&format!("up --detach {options}"))
            .inspect_err(|_| _ = self.down())?;
        let api = |line: &str| {
            let (host, rest) = line.split_once(" API ")?;
            let first_word = |text: &str| text.split_whitespace().next().map(str::to_owned);
            first_word(host).zip(first_word(rest))
        };
        Ok(output.lines().filter_map(api).collect())
    }

    /// Stops every process, and keeps the data.
    pub fn down(&self) -> Result<()> {
        self.run("down").map(drop).context("the cluster did not stop")
    }

    /// Returns the first status that is healthy.
    pub fn wait_until_healthy(&self, timeout: Duration) -> Result<Value> {
        let started = Instant::now();
        loop {
            let output = self.command("status --json").output()?;
            let status: Value = serde_json::from_slice(&output.stdout).unwrap_or_default();
            if status["healthy"] == true {
                return Ok(status);
            }
            ensure!(
                started.elapsed() < timeout,
                "the cluster is not healthy: {}",
                status["problems"]
            );
            std::thread::sleep(Duration::from_millis(200));
        }
    }
}
