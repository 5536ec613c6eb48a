//! The `shanraq` binary. It adds only the commit to `command-line`, so a new commit recompiles only this file.

// Only its features are needed; see Cargo.toml.
use subtle as _;

fn main() -> std::process::ExitCode {
    command_line::run(env!("BUILD_COMMIT"))
}
