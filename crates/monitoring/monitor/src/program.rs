//! Runs an operator's program, such as a scaling hook, with a time limit.

use anyhow::{Context, Result, bail, ensure};
use rustix::process::{Pid, Signal, kill_process_group};
use std::ffi::OsStr;
use std::os::unix::process::CommandExt as _;
use std::path::Path;
use std::process::{Command, Stdio};
use std::time::{Duration, Instant};

const POLL_INTERVAL: Duration = Duration::from_millis(50);

/// Succeeds if the program exits with 0 in time. Its output goes to this service's log. After the timeout, it is
/// killed together with its children.
pub(crate) fn run(program: &Path, arguments: &[&OsStr], timeout: Duration) -> Result<()> {
    let mut command = Command::new(program);
    command.args(arguments).stdin(Stdio::null()).process_group(0);
    let name = program.display();
    let mut child = command.spawn().with_context(|| format!("cannot run {name}"))?;
    let deadline = Instant::now() + timeout;
    while Instant::now() < deadline {
        if let Some(status) = child.try_wait()? {
            ensure!(status.success(), "{name} failed ({status})");
            return Ok(());
        }
        std::thread::sleep(POLL_INTERVAL);
    }
    kill_process_group(Pid::from_child(&child), Signal::KILL)?;
    child.wait()?;
    bail!("{name} did not finish within {} s", timeout.as_secs())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn failures_and_timeouts_are_errors() {
        let shell = |script: &str, timeout_s| {
            let arguments = ["-c", script].map(OsStr::new);
            run(Path::new("/bin/sh"), &arguments, Duration::from_secs(timeout_s)).map_err(|it| it.to_string())
        };
        assert_eq!(shell("true", 60), Ok(()));
        assert!(shell("exit 3", 60).unwrap_err().contains("exit status: 3"));
        assert!(
            shell("tail -f /dev/null", 0)
                .unwrap_err()
                .contains("did not finish")
        );
    }
}
