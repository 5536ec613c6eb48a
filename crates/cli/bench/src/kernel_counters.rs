//! What the kernel counts during a measurement: loopback traffic, and a process's system calls.

use anyhow::{Context, Result, bail};
use rustix::process::{Pid, Signal, kill_process};
use std::io::{BufRead, BufReader, Read, Write};
use std::process::{Child, ChildStdout, Command, Stdio};

/// The bytes that have crossed the loopback interface in both directions, including TCP/IP headers and the traffic of
/// other processes.
pub fn loopback_bytes() -> u64 {
    let interfaces = std::fs::read_to_string("/proc/net/dev").unwrap_or_default();
    let counters = interfaces
        .lines()
        .find_map(|line| line.trim_start().strip_prefix("lo:"));
    counters
        .and_then(|it| it.split_whitespace().next()?.parse().ok())
        .unwrap_or(0)
}

/// Counts the system calls of a process with `perf stat`.
pub struct SystemCallCounter {
    perf: Child,
    /// Stays open, so that `perf` can write to it.
    _acknowledgements: BufReader<ChildStdout>,
}

impl SystemCallCounter {
    /// Returns once counting has begun.
    pub fn start(process_id: u32) -> Result<Self> {
        let mut perf = Command::new("perf")
            .args([
                "stat",
                "-x,",
                "--event=raw_syscalls:sys_enter",
                "--delay=-1",
                "--control=fd:0,1",
            ])
            .arg(format!("--pid={process_id}"))
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .stderr(Stdio::piped())
            .spawn()
            .context("--system-calls: cannot run `perf`; on Debian, install linux-perf")?;
        let mut acknowledgements = BufReader::new(perf.stdout.take().expect("stdout is piped"));
        // If `perf` has exited, no acknowledgement follows.
        let _ = perf
            .stdin
            .as_mut()
            .expect("stdin is piped")
            .write_all(b"enable\n");
        if acknowledgements.read_line(&mut String::new())? == 0 {
            let message = String::from_utf8_lossy(&perf.wait_with_output()?.stderr).into_owned();
            bail!(
                "--system-calls: `perf stat` failed, and usually needs root: {}",
                message.trim()
            );
        }
        Ok(Self {
            perf,
            _acknowledgements: acknowledgements,
        })
    }

    pub fn finish(mut self) -> Result<u64> {
        kill_process(Pid::from_child(&self.perf), Signal::INT)?;
        let mut output = String::new();
        self.perf
            .stderr
            .as_mut()
            .expect("stderr is piped")
            .read_to_string(&mut output)?;
        let count = output
            .lines()
            .find_map(|line| line.split_once(',')?.0.parse().ok());
        count.with_context(|| format!("--system-calls: `perf stat` printed no count: {}", output.trim()))
    }
}

impl Drop for SystemCallCounter {
    fn drop(&mut self) {
        let _ = self.perf.kill();
        let _ = self.perf.wait();
    }
}
