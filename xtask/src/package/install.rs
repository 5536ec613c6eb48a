//! Checks that `cargo install --git` works from a clone of the last commit, without any other file of this
//! checkout.

use super::{Commit, packages_directory};
use anyhow::{Result, ensure};
use e2e::guide;
use std::path::Path;
use std::process::Command;
use tooling::node::Node;
use tooling::process::{capture, cargo, run, target_folder, workspace_root};

/// Installs the binary into its own directory, and runs the quick start with it.
pub fn install_and_test() -> Result<()> {
    let prefix = packages_directory().join("install");
    let commit = format!("commit {:.10}", Commit::head()?.hash);
    let repository_url = format!("file://{}", workspace_root().display());
    // Cargo assumes that sources from Git never change, so it would install any earlier build in a used directory.
    let build_directory = tempfile::tempdir_in(target_folder())?;
    let mut install = cargo(&[
        "install",
        "--locked",
        "--quiet",
        "--force",
        "--git",
        &repository_url,
        "shanraq",
        "--root",
    ]);
    install.arg(&prefix).env_remove("SHANRAQ_COMMIT");
    run(install.arg("--target-dir").arg(build_directory.path()))?;
    let shanraq = prefix.join("bin/shanraq");
    let version = capture(Command::new(&shanraq).arg("--version"))?;
    ensure!(
        version.contains(&commit),
        "`cargo install` installed {}, instead of {commit}",
        version.trim()
    );
    run_quick_start(&shanraq)?;
    println!("{}", shanraq.display());
    Ok(())
}

/// Runs the README's commands with this binary, outside the checkout.
pub fn run_quick_start(shanraq: &Path) -> Result<()> {
    let place = tempfile::tempdir()?;
    run(tooling::binary::isolated(shanraq)
        .args(["up", "--once"])
        .current_dir(place.path()))?;
    let node = Node::start_demo(shanraq)?;
    guide::run_readme(
        tooling::binary::isolated("bash").current_dir(place.path()),
        &node.address,
    )?;
    node.stop()
}
