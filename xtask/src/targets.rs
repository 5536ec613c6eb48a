//! Builds, lints and selects the tests of some crates, with the features that the whole workspace uses.

use anyhow::{Result, ensure};
use serde_json::Value;
use std::collections::BTreeSet;
use std::process::Command;
use tooling::binary::{self, with_clippy};
use tooling::process::{capture, cargo, run};

/// Cargo unifies features among the selected packages. This one enables them all, and has nothing to build.
pub const UNIFIED_FEATURES: &str = "unified-features";

/// The crates and test executables to build.
#[derive(clap::Args, Clone, Default)]
pub struct Targets {
    /// Build and run only this crate's Rust tests. May be repeated. Also limits `--only lint` and `--only doctests`.
    #[arg(long = "package", short, value_name = "CRATE")]
    pub packages: Vec<String>,
    /// Build only the crate's unit tests.
    #[arg(long, requires = "packages", conflicts_with = "test")]
    pub lib: bool,
    /// Build only this integration test executable of the crate, which is usually `main`.
    #[arg(long, value_name = "NAME", requires = "packages")]
    pub test: Option<String>,
}

impl Targets {
    pub fn all_tests(packages: &[&str]) -> Self {
        Self {
            packages: packages.iter().map(|name| (*name).to_owned()).collect(),
            ..Self::default()
        }
    }

    pub fn is_workspace(&self) -> bool {
        self.packages.is_empty()
    }

    /// The arguments that select the test executables, for Cargo and nextest.
    pub fn test_arguments(&self) -> Vec<String> {
        let mut arguments = self.package_arguments();
        arguments.push(match &self.test {
            Some(name) => format!("--test={name}"),
            None if self.lib => "--lib".to_owned(),
            None => "--tests".to_owned(),
        });
        arguments
    }

    pub fn build_tests(&self) -> Result<()> {
        run(with_clippy(&mut cargo(&["test", "--no-run", "--locked"])).args(self.test_arguments()))?;
        // These tests also run another crate's program.
        if self.packages.iter().any(|name| name == "shanraq") {
            binary::build_debug("shanraq-verify")?;
        }
        Ok(())
    }

    /// Also builds the examples and the programs.
    pub fn build_all(&self) -> Result<()> {
        run(&mut self.cargo(&["build", "--all-targets"]))
    }

    /// Fails if the build has any warning. Cargo repeats the warnings of crates that are already built.
    pub fn check_lints(&self) -> Result<()> {
        let messages = capture(&mut self.cargo(&["build", "--all-targets", "--message-format=json"]))?;
        let warnings: BTreeSet<String> = messages
            .lines()
            .filter_map(|line| serde_json::from_str::<Value>(line).ok())
            .filter_map(|line| line["message"]["rendered"].as_str().map(str::to_owned))
            .collect();
        ensure!(
            warnings.is_empty(),
            "the build has warnings:\n{}",
            String::from_iter(warnings)
        );
        Ok(())
    }

    pub fn run_doctests(&self) -> Result<()> {
        let mut command = self.cargo(&["test", "--doc"]);
        // Cargo refuses a selection without a library, such as the binary alone. This one is small.
        run(command.args((!self.is_workspace()).then_some("--package=tooling")))
    }

    fn cargo(&self, arguments: &[&str]) -> Command {
        let mut command = cargo(arguments);
        with_clippy(&mut command)
            .args(["--locked", "--quiet"])
            .args(self.package_arguments());
        command
    }

    fn package_arguments(&self) -> Vec<String> {
        if self.is_workspace() {
            return vec!["--workspace".to_owned()];
        }
        let names = self.packages.iter().map(String::as_str).chain([UNIFIED_FEATURES]);
        names.map(|name| format!("--package={name}")).collect()
    }
}
