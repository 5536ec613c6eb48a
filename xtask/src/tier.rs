//! The test tiers, and how `cargo-nextest` runs them. `.config/nextest.toml` has their filters, timeouts and
//! concurrency limits.
//!
//! A test that needs more than Rust is marked `#[ignore = "needs …"]`, so that plain `cargo test` passes on
//! any machine.

use crate::setup;
use anyhow::{Context, Result};
use clap::ValueEnum;
use std::path::PathBuf;
use std::process::Command;
use tooling::conda::NEWER_POSTGRES;
use tooling::process::{capture, cargo, run, workspace_root};

/// What a test or a step needs from the machine.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub enum Tier {
    /// Needs only Rust.
    Fast,
    /// Needs the tools that `cargo xtask setup` installs, such as PostgreSQL, etcd and a browser.
    Integration,
    /// Needs root: starts clusters, creates network namespaces and mounts file systems.
    System,
}

/// Runs the Rust tests of these tiers. `filter` is a nextest filterset.
pub fn test(tiers: &[Tier], filter: Option<&str>) -> Result<()> {
    // One run for all tiers lets short tests use the time in which clusters wait.
    let has_all_tiers = Tier::value_variants().iter().all(|tier| tiers.contains(tier));
    let runs: Vec<(&str, &str)> = match has_all_tiers {
        true => vec![("default", "all")],
        false => tiers.iter().map(|tier| tier.profile_and_ignored()).collect(),
    };
    let mut result = Ok(());
    for (profile, run_ignored) in runs {
        let mut command = nextest_command(profile, run_ignored)?;
        if run_ignored != "default" {
            // The object store's directory goes last, because its environment may have its own `python3`.
            command.env(
                "PATH",
                std::env::join_paths(
                    path_entries()?
                        .into_iter()
                        .chain([setup::install_object_store()?]),
                )?,
            );
        }
        command.args(filter.iter().flat_map(|filter| ["--filterset", filter]));
        result = result.and(run(&mut command));
    }
    if tiers.contains(&Tier::Fast) && filter.is_none() {
        result = result.and(run(&mut cargo(&[
            "test",
            "--workspace",
            "--locked",
            "--doc",
            "--quiet",
        ])));
    }
    result
}

/// Runs the cluster tests that do not fit into the merge gate's time.
pub fn test_clusters(filter: Option<&str>) -> Result<()> {
    setup::install(&[Tier::System])?;
    setup::install_witness()?;
    let mut command = nextest_command("clusters", "all")?;
    run(command.args(filter.iter().flat_map(|filter| ["--filterset", filter])))
}

/// Repeats the tests whose queries depend on the PostgreSQL version with a newer server than Debian's.
pub fn test_newer_postgres() -> Result<()> {
    let Some(bin_directory) = NEWER_POSTGRES.bin_directory()? else {
        println!("skipped: a newer PostgreSQL comes from conda-forge, and micromamba is not installed");
        return Ok(());
    };
    let version = capture(Command::new(bin_directory.join("postgres")).arg("--version"))?;
    println!("with {}", version.trim());
    // The tests ask `pg_config` where PostgreSQL is.
    let path = std::env::join_paths([bin_directory].into_iter().chain(path_entries()?))?;
    run(nextest_command("newer-postgres", "all")?.env("PATH", path))
}

impl Tier {
    /// The nextest profile, and the value of `--run-ignored`.
    fn profile_and_ignored(self) -> (&'static str, &'static str) {
        match self {
            Self::Fast => ("default", "default"),
            Self::Integration => ("integration", "only"),
            Self::System => ("system", "only"),
        }
    }
}

fn nextest_command(profile: &str, run_ignored: &str) -> Result<Command> {
    let mut command = Command::new(setup::install_nextest()?);
    command.args([
        "nextest",
        "run",
        "--workspace",
        "--locked",
        "--profile",
        profile,
        "--run-ignored",
        run_ignored,
    ]);
    command.current_dir(workspace_root());
    Ok(command)
}

fn path_entries() -> Result<Vec<PathBuf>> {
    let path = std::env::var_os("PATH").context("PATH is not set")?;
    Ok(std::env::split_paths(&path).collect())
}
