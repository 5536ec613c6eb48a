//! Runs the fuzz targets of `testing/chaos` under libFuzzer. Each target's corpus grows from run to run.

use anyhow::{Result, ensure};
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;
use tooling::process::{capture, cargo, install_packages, run as run_command, target_folder, workspace_root};

const PACKAGE_DIRECTORY: &str = "testing/chaos/guided-fuzz";
const TARGET_VARIABLE: &str = "FUZZ_TARGET";
/// The instrumentation of `cargo fuzz`, without the sanitizers, which need a nightly compiler.
const RUSTFLAGS: &str = "-Cpasses=sancov-module -Cllvm-args=-sanitizer-coverage-level=4 \
    -Cllvm-args=-sanitizer-coverage-inline-8bit-counters -Cllvm-args=-sanitizer-coverage-pc-table \
    -Cllvm-args=-sanitizer-coverage-trace-compares";

#[derive(clap::Args)]
pub struct Options {
    /// Run time for each target.
    #[arg(long, default_value_t = 60, value_parser = clap::value_parser!(u64).range(1..))]
    seconds: u64,
    /// Fuzz only this target.
    #[arg(long)]
    target: Option<String>,
}

pub fn run(options: &Options) -> Result<()> {
    let folder = target_folder().join("guided-fuzz");
    let fuzzer = build(&folder.join("build"))?;
    let names = capture(
        Command::new(&fuzzer)
            .env_remove(TARGET_VARIABLE)
            .current_dir(&folder),
    )?;
    let is_selected = |name: &&str| options.target.as_deref().is_none_or(|only| only == *name);
    let selected: Vec<&str> = names.lines().filter(is_selected).collect();
    ensure!(!selected.is_empty(), "--target must be one of:\n{names}");
    let mut failed = Vec::new();
    for name in selected {
        println!("==== {name}");
        let mut command = Command::new(&fuzzer);
        command
            .args(["corpus", "-dict=dictionary", "-timeout=20", "-rss_limit_mb=4096"])
            .args(["-verbosity=0", "-print_funcs=0", "-print_final_stats=1"])
            .arg(format!("-max_total_time={}", options.seconds))
            .env(TARGET_VARIABLE, name)
            .current_dir(folder.join(name));
        if !command.status()?.success() {
            failed.push(name);
        }
    }
    ensure!(
        failed.is_empty(),
        "{} failed; the inputs are under {}",
        failed.join(", "),
        folder.display()
    );
    Ok(())
}

fn build(target_directory: &Path) -> Result<PathBuf> {
    install_packages(&[("g++", "c++")])?;
    let package = workspace_root().join(PACKAGE_DIRECTORY);
    // Cargo keeps the versions that ship, and adds libFuzzer.
    fs::copy(workspace_root().join("Cargo.lock"), package.join("Cargo.lock"))?;
    // With an explicit target, build scripts and macros are not instrumented.
    let host = capture(Command::new("rustc").args(["--print", "host-tuple"]))?;
    run_command(
        cargo(&["build", "--release", "--target", host.trim(), "--target-dir"])
            .arg(target_directory)
            .env("RUSTFLAGS", RUSTFLAGS)
            .current_dir(package),
    )?;
    Ok(target_directory.join(host.trim()).join("release/guided-fuzz"))
}
