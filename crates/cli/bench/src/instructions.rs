//! Counts a server's instructions with Callgrind. Unlike a time, the count hardly depends on what else the machine does.

use anyhow::{Context, Result, ensure};
use std::ffi::OsString;
use std::path::{Path, PathBuf};
use std::process::Command;
use tempfile::TempDir;

/// Counts the instructions of all threads of one process.
pub struct InstructionCounter {
    profile: PathBuf,
    /// Holds the pipes that control Callgrind, and the profile unless it is kept.
    directory: TempDir,
}

impl InstructionCounter {
    pub fn new(kept_profile: Option<&Path>) -> Result<Self> {
        let directory = tempfile::tempdir().context("cannot make a temporary directory")?;
        Ok(Self {
            profile: kept_profile.map_or_else(|| directory.path().join("profile"), Path::to_owned),
            directory,
        })
    }

    /// A command that runs `binary`, and counts nothing yet.
    pub fn command(&self, binary: &Path) -> Command {
        let mut valgrind = Command::new("valgrind");
        valgrind
            .args([
                "--quiet",
                "--tool=callgrind",
                "--instr-atstart=no",
                "--combine-dumps=yes",
                "--fair-sched=yes",
            ])
            .arg(path_option("--callgrind-out-file=", &self.profile))
            .arg(self.pipes_option())
            .arg(binary);
        valgrind
    }

    /// Starts counting from zero.
    pub fn start(&self) -> Result<()> {
        self.send(&["instrumentation", "on"])?;
        self.send(&["zero"])
    }

    /// Writes the profile, and returns the count since [`Self::start`].
    pub fn finish(&self) -> Result<u64> {
        self.send(&["dump"])?;
        let profile = std::fs::read_to_string(&self.profile)
            .with_context(|| format!("--instructions: cannot read {}", self.profile.display()))?;
        let total = profile
            .lines()
            .find_map(|it| it.strip_prefix("totals: ")?.parse().ok());
        total.context("--instructions: Callgrind's profile has no total")
    }

    fn pipes_option(&self) -> OsString {
        path_option("--vgdb-prefix=", &self.directory.path().join("pipe"))
    }

    fn send(&self, request: &[&str]) -> Result<()> {
        let output = Command::new("vgdb")
            .arg(self.pipes_option())
            .arg("--max-invoke-ms=0")
            .args(request)
            .output()
            .context("--instructions: cannot run `vgdb`; on Debian, install valgrind")?;
        ensure!(
            output.status.success(),
            "--instructions: `vgdb` failed: {}",
            String::from_utf8_lossy(&output.stderr).trim()
        );
        Ok(())
    }
}

fn path_option(name: &str, path: &Path) -> OsString {
    OsString::from_iter([name.as_ref(), path.as_os_str()])
}
