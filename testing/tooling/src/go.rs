//! Builds the Go programs that tests run. Each module's `go.sum` pins its dependencies.

use crate::process::{capture, find_program, run, workspace_root};
use crate::{installed, python};
use anyhow::{Context, Result};
use std::fs;
use std::path::PathBuf;
use std::process::Command;

/// The modules need Go 1.24, which is newer than Debian's.
const MINOR_VERSION_MIN: u32 = 24;

/// A Go module in `testing/harness`. Its programs are installed in the directory of the same name in the tool cache.
pub struct Module {
    folder: &'static str,
    /// The pattern of the packages to build.
    packages: &'static str,
    files: &'static [&'static str],
}

/// Verifies checkpoints, proofs and tiles with Go's `sumdb` packages.
pub const LOG_CHECKER: Module = Module {
    folder: "log-checker",
    packages: ".",
    files: &["go.mod", "go.sum", "main.go"],
};
/// `litewitness` and `witnessctl`.
pub const WITNESS: Module = Module {
    folder: "witness",
    packages: "tool",
    files: &["go.mod", "go.sum"],
};

impl Module {
    /// Builds the programs, unless they were built from the same files.
    pub fn install(&self) -> Result<()> {
        let source = workspace_root().join("testing/harness").join(self.folder);
        let read = |name| {
            fs::read_to_string(source.join(name))
                .with_context(|| format!("cannot read {name} in {}", source.display()))
        };
        let contents = self.files.iter().map(read).collect::<Result<String>>()?;
        installed::install_once(self.folder, &contents, |folder| {
            fs::create_dir_all(folder)?;
            let mut build = Command::new(toolchain()?);
            build
                .args(["build", "-buildvcs=false", "-mod=readonly", "-o"])
                .arg(folder)
                .arg(self.packages);
            run(build.env("GOTOOLCHAIN", "local").current_dir(&source))
        })?;
        Ok(())
    }
}

/// The machine's Go if it is new enough, and a pinned one otherwise.
pub fn toolchain() -> Result<PathBuf> {
    let minor_version = |go: &PathBuf| {
        let version = capture(Command::new(go).args(["env", "GOVERSION"])).ok()?;
        version.trim().split('.').nth(1)?.parse::<u32>().ok()
    };
    match find_program("go").filter(|go| minor_version(go) >= Some(MINOR_VERSION_MIN)) {
        Some(go) => Ok(go),
        None => python::GO.tool_path("go"),
    }
}
