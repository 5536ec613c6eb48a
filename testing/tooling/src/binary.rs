//! Builds the programs that checks run, and chooses the `shanraq` that they test.

use crate::process::{cargo, format_command};
use anyhow::{Context, Result, ensure};
use serde_json::Value;
use std::ffi::OsStr;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::sync::{LazyLock, OnceLock};

/// The environment variable that makes the Rust tests run another `shanraq` than the one that Cargo built for them.
pub const OVERRIDE_VARIABLE: &str = "XTASK_TESTED_BINARY";

static SUPPLIED: OnceLock<PathBuf> = OnceLock::new();

/// Parses an argument that names a `shanraq` binary into its absolute path.
pub fn parse_path(text: &str) -> Result<PathBuf> {
    let path = Path::new(text).canonicalize()?;
    let version = Command::new(&path).arg("--version").output()?.stdout;
    ensure!(version.starts_with(b"shanraq "), "it is not a shanraq binary");
    Ok(path)
}

/// Makes every check of this process test this binary instead of building one.
pub fn supply(path: PathBuf) {
    SUPPLIED.set(path).expect("only one binary is supplied");
}

/// The binary of `--binary`, if that was given.
pub fn supplied() -> Option<&'static Path> {
    SUPPLIED.get().map(PathBuf::as_path)
}

/// Returns a command for a `shanraq`, or for a shell that runs one, which sees neither the user's home directory nor
/// the address and the key file of their shell. The commands of one process share a home, which exists once they save a key.
pub fn isolated(program: impl AsRef<OsStr>) -> Command {
    static HOME: LazyLock<PathBuf> = LazyLock::new(|| {
        let unused = tempfile::tempdir().expect("a temporary directory can be created");
        unused.path().to_owned()
    });
    let mut command = Command::new(program);
    command.env("HOME", &*HOME);
    for name in [
        "XDG_CONFIG_HOME",
        "SHANRAQ_ADDRESS",
        "SHANRAQ_KEY_FILE",
        "SHANRAQ_ALLOW_PLAINTEXT",
    ] {
        command.env_remove(name);
    }
    command
}

/// Builds a command that runs this program again, with the same `--binary`.
pub fn xtask() -> Command {
    // A build may have replaced the file that this process was started from.
    let mut command = Command::new(format!("/proc/{}/exe", std::process::id()));
    if let Some(path) = supplied() {
        command.arg("--binary").arg(path);
    }
    command
}

/// The `shanraq` for benchmarks and long suites: the supplied one, or else the one that `cargo run --release` runs.
pub fn candidate() -> Result<PathBuf> {
    supplied().map_or_else(|| build_release("shanraq"), |path| Ok(path.to_owned()))
}

/// The `shanraq` for checks in which speed does not matter: the supplied one, or else a debug build.
pub fn under_test() -> Result<PathBuf> {
    supplied().map_or_else(|| build_debug("shanraq"), |path| Ok(path.to_owned()))
}

/// Builds one program in the debug profile, and returns its path.
pub fn build_debug(name: &str) -> Result<PathBuf> {
    build_with(name, with_clippy(&mut build_command("--bin", name)))
}

/// Builds one example in the debug profile, and returns its path.
pub fn build_example(name: &str) -> Result<PathBuf> {
    build_with(name, with_clippy(&mut build_command("--example", name)))
}

/// Builds one program in the release profile, and returns its path.
pub fn build_release(name: &str) -> Result<PathBuf> {
    build_with(name, build_command("--bin", name).arg("--release"))
}

/// Builds one program for a package, and returns its path.
pub fn build_dist(name: &str) -> Result<PathBuf> {
    build_with(name, build_command("--bin", name).arg("--profile=dist"))
}

/// Selecting the workspace gives every program the same features, so that they share their compiled dependencies.
fn build_command(kind: &str, name: &str) -> Command {
    cargo(&["build", "--locked", "--workspace", kind, name])
}

/// Makes a Cargo command compile our crates with Clippy's driver, so that linting needs no second compilation. Every
/// lint is a warning there, which the gate's `lint` step rejects.
pub fn with_clippy(command: &mut Command) -> &mut Command {
    command
        .env("RUSTC_WORKSPACE_WRAPPER", "clippy-driver")
        .env("CLIPPY_ARGS", "--cap-lints=warn")
}

/// Runs a `cargo build` command, and returns the path of the named binary.
pub fn build_with(name: &str, command: &mut Command) -> Result<PathBuf> {
    let messages = run_for_messages(command)?;
    find_executable(&messages, name)
        .with_context(|| format!("`{}` produced no binary named {name}", format_command(command)))
}

/// Runs a build and returns cargo's JSON messages, one per line. Diagnostics go to standard error.
pub fn run_for_messages(build: &mut Command) -> Result<String> {
    build
        .arg("--message-format=json-render-diagnostics")
        .stderr(Stdio::inherit());
    eprintln!("$ {}", format_command(build));
    let output = build.output().context("cannot start cargo")?;
    ensure!(
        output.status.success(),
        "`{}` failed: {}",
        format_command(build),
        output.status
    );
    Ok(String::from_utf8(output.stdout)?)
}

/// Finds the named binary in cargo's messages, skipping the unit test executable of the same name.
fn find_executable(messages: &str, name: &str) -> Option<PathBuf> {
    messages
        .lines()
        .filter_map(|line| serde_json::from_str::<Value>(line).ok())
        .filter(|message| message["target"]["name"] == name)
        .filter(|message| message["profile"]["test"] == false)
        .find_map(|message| message["executable"].as_str().map(PathBuf::from))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_binary_is_found_and_its_test_executable_is_skipped() {
        let messages = r#"{"reason":"compiler-artifact","target":{"name":"checks","kind":["lib"]},"profile":{"test":false},"executable":null}
{"reason":"compiler-artifact","target":{"name":"checks","kind":["bin"]},"profile":{"test":true},"executable":"/x/deps/checks-1"}
{"reason":"compiler-artifact","target":{"name":"other","kind":["bin"]},"profile":{"test":false},"executable":"/x/other"}
{"reason":"compiler-artifact","target":{"name":"checks","kind":["bin"]},"profile":{"test":false},"executable":"/x/checks"}
{"reason":"build-finished","success":true}"#;
        assert_eq!(
            find_executable(messages, "checks"),
            Some(PathBuf::from("/x/checks"))
        );
        assert_eq!(find_executable("", "checks"), None);
    }
}
