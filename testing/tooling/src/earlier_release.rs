//! Builds the binaries of earlier commits, once per machine.

use crate::installed::install_once;
use crate::process::{capture, cargo, git, run, workspace_root};
use anyhow::{Context, Result};
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

/// The commit of the last release.
pub const LAST_RELEASE: &str = "03a8c76f";

/// The binary that a commit's packages ship. It is cached with the tools, by the commit's hash and the compiler.
pub fn binary(revision: &str) -> Result<PathBuf> {
    let name = format!("{revision}^{{commit}}");
    let commit = git(
        &workspace_root(),
        &["rev-parse", "--verify", "--end-of-options", &name],
    )
    .with_context(|| format!("{revision} is not a commit of this clone"))?;
    let compiler = capture(Command::new("rustc").arg("--version"))?;
    let folder = install_once(&format!("shanraq/{commit}"), &compiler, |folder| {
        build(&commit, folder)
    })?;
    Ok(folder.join("shanraq"))
}

fn build(commit: &str, folder: &Path) -> Result<()> {
    let source = folder.join("source");
    run(Command::new("git")
        .args(["clone", "--quiet", "--shared", "--no-checkout"])
        .arg(workspace_root())
        .arg(&source))?;
    git(&source, &["checkout", "--quiet", "--detach", commit])?;
    let has_dist = fs::read_to_string(source.join("Cargo.toml"))?.contains("[profile.dist]");
    let profile = if has_dist { "dist" } else { "release" };
    let mut build = cargo(&[
        "build",
        "--locked",
        "-p",
        "shanraq",
        "--target-dir=target",
        "--profile",
        profile,
    ]);
    let built = crate::binary::build_with("shanraq", build.current_dir(&source))?;
    fs::rename(built, folder.join("shanraq"))?;
    Ok(fs::remove_dir_all(source)?)
}
