//! Runs commands of the `shanraq` binary under test.

use crate::deadlines::OutputWithTimeout as _;
use serde_json::Value;
use std::process::{Command, Output};
use std::sync::LazyLock;

pub use tooling::binary::isolated;

/// The binary under test: that of `cargo xtask --binary`, or else the one that `CARGO_BIN_EXE_shanraq` names. Cargo and
/// nextest set that variable for the tests of `crates/shanraq`.
pub fn path() -> &'static str {
    static PATH: LazyLock<String> = LazyLock::new(|| {
        std::env::var(tooling::binary::OVERRIDE_VARIABLE)
            .or_else(|_| std::env::var("CARGO_BIN_EXE_shanraq"))
            .expect("CARGO_BIN_EXE_shanraq names the binary under test")
    });
    &PATH
}

/// Returns an [`isolated`] command for the binary.
pub fn shanraq() -> Command {
    isolated(path())
}

/// A command's exit code and output.
#[derive(Debug)]
pub struct CommandOutput {
    pub code: i32,
    pub stdout: String,
    pub stderr: String,
}

impl CommandOutput {
    pub fn capture(command: &mut Command) -> Self {
        let Output {
            status,
            stdout,
            stderr,
        } = command.output().expect("the program starts");
        let text = |bytes| String::from_utf8(bytes).expect("the output is UTF-8");
        Self {
            code: status.code().expect("the process was not killed by a signal"),
            stdout: text(stdout),
            stderr: text(stderr),
        }
    }

    /// Asserts the exit code, and that standard error contains each of `parts`.
    #[track_caller]
    pub fn assert_fails(&self, code: i32, parts: &[&str]) {
        assert_eq!(self.code, code, "{self:#?}");
        for part in parts {
            assert!(self.stderr.contains(part), "{part:?} is not in {self:#?}");
        }
    }

    /// Asserts success and parses standard output as JSON.
    #[track_caller]
    pub fn json(&self) -> Value {
        assert_eq!(self.code, 0, "{self:#?}");
        serde_json::from_str(&self.stdout).expect("the output is JSON")
    }
}

/// Runs the binary with space-separated arguments.
pub fn run(line: &str) -> CommandOutput {
    CommandOutput::capture(shanraq().args(line.split(' ')))
}

/// Runs any program, which must succeed.
#[track_caller]
pub fn run_checked(command: &mut Command) -> Output {
    let output = command.output_with_timeout();
    assert!(
        output.status.success(),
        "{}",
        String::from_utf8_lossy(&output.stderr)
    );
    output
}

pub fn stdout(output: &Output) -> String {
    String::from_utf8_lossy(&output.stdout).into_owned()
}
