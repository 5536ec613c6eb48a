//! Helpers for commands that act on this machine.

use crate::ClusterError;
use std::path::Path;
use std::process::Command;
use topology::host;

/// Fails unless this process runs as root.
pub fn require_root(reason: &'static str) -> Result<(), ClusterError> {
    if host::is_root() {
        Ok(())
    } else {
        Err(ClusterError::NeedsRoot(reason))
    }
}

/// Runs a command to completion and returns its output.
pub fn run(program: &str, arguments: &[&str]) -> Result<String, ClusterError> {
    let output = Command::new(program)
        .args(arguments)
        .output()
        .map_err(|e| ClusterError::io("run", Path::new(program), e))?;
    if output.status.success() {
        return Ok(String::from_utf8_lossy(&output.stdout).into_owned());
    }
    Err(ClusterError::Program {
        program: format!("{program} {}", arguments.join(" ")),
        status: output.status.to_string(),
        output: String::from_utf8_lossy(&output.stderr).trim().to_owned(),
    })
}
