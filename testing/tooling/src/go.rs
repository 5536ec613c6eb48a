//! Builds the Go programs that tests run. Each module's `go.sum` pins its dependencies.

use crate::installed;
use crate::process::{run, workspace_root};
use crate::toolchains::Toolchain;
use anyhow::{Context, Result};
use std::fs;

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
            let mut build = Toolchain::Go.command("go")?;
            build
                .args(["build", "-buildvcs=false", "-mod=readonly", "-o"])
                .arg(folder)
                .arg(self.packages);
            run(build.env("GOTOOLCHAIN", "local").current_dir(&source))
        })?;
        Ok(())
    }
}
