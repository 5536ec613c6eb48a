//! Checks that `cargo install --git` works from a clone of the last commit, without any other file of this
//! checkout.

use super::packages_directory;
use anyhow::Result;
use e2e::guide;
use std::path::{Path, PathBuf};
use std::process::Command;
use tooling::node::Node;
use tooling::process::{cargo, run, target_folder, workspace_root};

/// Installs the binary into its own directory, runs the quick start with it, and returns its path.
pub fn install_and_test() -> Result<PathBuf> {
    let prefix = packages_directory().join("install");
    let repository_url = format!("file://{}", workspace_root().display());
    // Share the target directory, so that dependencies are compiled once for all packages.
    let mut install = cargo(&[
        "install",
        "--locked",
        "--quiet",
        "--force",
        "--profile=dist",
        "--git",
        &repository_url,
        "shanraq",
        "--root",
    ]);
    run(install.arg(&prefix).arg("--target-dir").arg(target_folder()))?;
    let shanraq = prefix.join("bin/shanraq");
    run_quick_start(&shanraq)?;
    println!("{}", shanraq.display());
    Ok(shanraq)
}

/// Runs the README's commands with this binary, outside the checkout.
pub fn run_quick_start(shanraq: &Path) -> Result<()> {
    let place = tempfile::tempdir()?;
    run(Command::new(shanraq)
        .args(["up", "--once"])
        .current_dir(place.path()))?;
    let node = Node::start_demo(shanraq)?;
    guide::run_readme(Command::new("bash").current_dir(place.path()), &node.address)?;
    node.stop()
}
