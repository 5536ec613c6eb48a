//! Controls the clients that write or read during an end-to-end test, and collects their statistics.

use anyhow::{Context, Result, ensure};
use serde_json::Value;
use std::io::{BufRead, BufReader, Write};
use std::path::Path;
use std::process::{Child, ChildStdin, ChildStdout, Command, Stdio};
use std::time::Duration;

/// What the clients do.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Workload {
    Write,
    /// Write, after booking this many thousands of transfers at once.
    WriteAfterBacklog(u32),
    /// Read from any node.
    Read,
}

/// The clients' address and credentials.
pub struct Endpoint<'a> {
    pub address: &'a str,
    pub ca_file: &'a Path,
    pub key_file: Option<&'a Path>,
}

pub struct SteadyLoad {
    workload: Workload,
    process: Child,
    stdin: ChildStdin,
    stdout: BufReader<ChildStdout>,
    /// The number of calls that failed after all the client library's retries.
    failed_calls: usize,
}

impl SteadyLoad {
    /// Starts the clients. `checks` is the command for the `checks` binary, which implements them. It must
    /// run where their address is reachable.
    pub fn start(
        mut checks: Command,
        clients: u16,
        workload: Workload,
        endpoint: &Endpoint<'_>,
    ) -> Result<Self> {
        checks.args(["steady", "--clients", &clients.to_string()]);
        checks.args(["--address", endpoint.address, "--ca-file"]);
        checks.arg(endpoint.ca_file);
        if workload == Workload::Read {
            checks.arg("--read");
        }
        if let Workload::WriteAfterBacklog(thousands) = workload {
            checks.args(["--backlog-thousands", &thousands.to_string()]);
        }
        if let Some(key_file) = endpoint.key_file {
            checks.arg("--key-file").arg(key_file);
        }
        let mut process = checks.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn()?;
        let stdin = process.stdin.take().context("stdin is not piped")?;
        let stdout = BufReader::new(process.stdout.take().context("stdout is not piped")?);
        Ok(Self {
            workload,
            process,
            stdin,
            stdout,
            failed_calls: 0,
        })
    }

    /// Waits for `duration`, then prints the statistics since the previous report. Returns the longest period
    /// without a response, in ms.
    pub fn report(&mut self, label: &str, duration: Duration) -> Result<u64> {
        std::thread::sleep(duration);
        writeln!(self.stdin)?;
        let stats = self.read_stats()?;
        let failed = stats["failed"].as_array().map_or(0, Vec::len);
        let answered = &stats["answered"];
        let pause_ms = stats["pause_ms"]
            .as_u64()
            .context("the clients' statistics have no pause_ms")?;
        let unit = match self.workload {
            Workload::Write | Workload::WriteAfterBacklog(_) => "transfers",
            Workload::Read => "reads",
        };
        println!("{label}: {answered} {unit}, {failed} failed, longest pause {pause_ms} ms");
        for error in stats["failed"].as_array().into_iter().flatten().take(3) {
            println!("  {error}");
        }
        self.failed_calls += failed;
        Ok(pause_ms)
    }

    fn read_stats(&mut self) -> Result<Value> {
        let mut line = String::new();
        self.stdout.read_line(&mut line)?;
        serde_json::from_str(&line).context("the clients exited unexpectedly")
    }

    /// Like [`Self::report`], for planned downtime: calls that time out during it do not count as failures.
    pub fn report_planned_downtime(&mut self, label: &str, duration: Duration) -> Result<u64> {
        let failed_before = self.failed_calls;
        let pause_ms = self.report(label, duration)?;
        self.failed_calls = failed_before;
        Ok(pause_ms)
    }

    /// Stops the clients and prints the totals. Fails if the ledger disagrees with them or a call failed.
    pub fn finish(mut self) -> Result<()> {
        drop(self.stdin);
        let mut line = String::new();
        self.stdout.read_line(&mut line)?;
        self.process.wait()?;
        let summary: Value =
            serde_json::from_str(&line).context("the clients' final check of the ledger failed")?;
        match self.workload {
            Workload::Write | Workload::WriteAfterBacklog(_) => println!(
                "{} transfers were acknowledged, and each is in the ledger exactly once",
                summary["booked"]
            ),
            Workload::Read => println!("{} reads succeeded", summary["read"]),
        }
        ensure!(self.failed_calls == 0, "{} calls failed", self.failed_calls);
        Ok(())
    }
}
