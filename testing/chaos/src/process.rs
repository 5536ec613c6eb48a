//! The process of the node under test, which can be started, killed and restarted on the same files.

use anyhow::{Context, Result, bail, ensure};
use std::fs::{File, OpenOptions};
use std::io::{BufRead, BufReader};
use std::net::TcpListener;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::time::{Duration, Instant};

/// A node with its files in one folder. Dropping it kills the process.
pub struct NodeProcess {
    binary: PathBuf,
    data_directory: PathBuf,
    config_path: PathBuf,
    log_path: PathBuf,
    port: u16,
    child: Option<Child>,
}

impl NodeProcess {
    /// Picks a port that stays fixed across restarts, so that clients can reconnect. Does not start the node.
    pub fn new(binary: &Path, folder: &Path) -> Result<Self> {
        let port = TcpListener::bind("127.0.0.1:0")?.local_addr()?.port();
        let node = Self {
            binary: binary.to_path_buf(),
            data_directory: folder.join("data"),
            config_path: folder.join("config.toml"),
            log_path: folder.join("node.log"),
            port,
            child: None,
        };
        node.configure("")?;
        Ok(node)
    }

    /// Uses a data directory outside the folder.
    #[must_use]
    pub fn with_data_directory(mut self, data_directory: &Path) -> Self {
        self.data_directory = data_directory.to_path_buf();
        self
    }

    /// Replaces the node's TOML configuration, effective from its next start.
    pub fn configure(&self, toml: &str) -> Result<()> {
        std::fs::write(&self.config_path, toml)
            .with_context(|| format!("cannot write {}", self.config_path.display()))
    }

    /// The node's address as `host:port`.
    pub fn address(&self) -> String {
        format!("127.0.0.1:{}", self.port)
    }

    /// The URL for clients.
    pub fn endpoint(&self) -> String {
        format!("http://{}", self.address())
    }

    /// Starts the node without waiting for it to be ready.
    pub fn spawn(&mut self) -> Result<()> {
        assert!(self.child.is_none(), "the node is already running");
        let log = OpenOptions::new()
            .create(true)
            .append(true)
            .open(&self.log_path)?;
        let mut command = Command::new(&self.binary);
        command
            .args(["serve", "--json", "--listen", &self.address(), "--dir"])
            .arg(&self.data_directory)
            .arg("--config")
            .arg(&self.config_path)
            .stdin(Stdio::null())
            .stdout(Stdio::piped())
            .stderr(log);
        let child = command
            .spawn()
            .with_context(|| format!("cannot start {}", self.binary.display()))?;
        self.child = Some(child);
        Ok(())
    }

    /// Waits for the node's startup line and returns how long that took.
    pub fn wait_until_ready(&mut self) -> Result<Duration> {
        let started = Instant::now();
        let child = self.child.as_mut().context("the node is not running")?;
        let output = child
            .stdout
            .take()
            .context("the node's startup line was already read")?;
        let mut line = String::new();
        BufReader::new(output).read_line(&mut line)?;
        if !line.contains("\"address\"") {
            let status = child.wait()?;
            bail!(
                "the node did not start ({status}); it printed `{}`:\n{}",
                line.trim(),
                self.log_tail()
            );
        }
        Ok(started.elapsed())
    }

    /// Kills the node with SIGKILL: as in a power failure, no signal handler runs and nothing is flushed.
    pub fn kill(&mut self) -> Result<()> {
        let mut child = self.child.take().context("the node is not running")?;
        if let Some(status) = child.try_wait()? {
            bail!("the node exited unexpectedly ({status}):\n{}", self.log_tail());
        }
        child.kill()?;
        child.wait()?;
        Ok(())
    }

    /// Stops the node with SIGTERM and checks that it exits cleanly.
    pub fn stop(&mut self) -> Result<()> {
        let mut child = self.child.take().context("the node is not running")?;
        let kill_status = Command::new("kill")
            .arg("-TERM")
            .arg(child.id().to_string())
            .status()?;
        ensure!(kill_status.success(), "the node has already exited");
        let status = child.wait()?;
        ensure!(
            status.success(),
            "the node exited with {status} after SIGTERM:\n{}",
            self.log_tail()
        );
        Ok(())
    }

    /// Runs `shanraq verify` on the node's files and returns its output.
    pub fn verify(&self) -> Result<String> {
        self.verify_at(&self.data_directory)
    }

    /// Verifies a copy inside the folder, because verification builds a second index that may not fit on a
    /// small disk.
    pub fn verify_copy(&self) -> Result<String> {
        let copy = self.log_path.with_file_name("copy");
        let copy_status = Command::new("cp")
            .arg("-a")
            .arg(&self.data_directory)
            .arg(&copy)
            .status()?;
        ensure!(
            copy_status.success(),
            "cannot copy {}: {copy_status}",
            self.data_directory.display()
        );
        self.verify_at(&copy)
    }

    fn verify_at(&self, data_directory: &Path) -> Result<String> {
        let log = self.log_path.with_file_name("verify.log");
        let mut command = Command::new(&self.binary);
        command
            .args(["verify", "--json", "--dir"])
            .arg(data_directory)
            .stderr(File::create(&log)?);
        let output = command.output()?;
        let stdout = String::from_utf8_lossy(&output.stdout).trim().to_owned();
        ensure!(
            output.status.success(),
            "`shanraq verify` failed ({}): {stdout}\n{}",
            output.status,
            std::fs::read_to_string(&log).unwrap_or_default()
        );
        Ok(stdout)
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
        let log = std::fs::read_to_string(&self.log_path).unwrap_or_default();
        let is_error = |line: &&str| line.contains("ERROR") || line.contains("panicked at");
        log.lines().filter(is_error).map(str::to_owned).collect()
    }

    fn log_tail(&self) -> String {
        let log = std::fs::read_to_string(&self.log_path).unwrap_or_default();
        let lines: Vec<&str> = log.lines().collect();
        lines[lines.len().saturating_sub(20)..].join("\n")
    }
}

impl Drop for NodeProcess {
    fn drop(&mut self) {
        if let Some(child) = &mut self.child {
            let _ = child.kill();
            let _ = child.wait();
        }
    }
}
