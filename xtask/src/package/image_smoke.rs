//! Tests the container image with hardened settings. The node must work with only its volume writable, become
//! healthy, stop on SIGTERM and keep its ledger across a restart.

use super::sample_data::{KEY_FILE, check_balance, create_transfer, run_readme};
use anyhow::{Result, ensure};
use std::process::Command;
use std::time::{Duration, Instant};
use tooling::process::{capture, run};

const TIMEOUT: Duration = Duration::from_secs(60);

/// A container that is removed with its volume on drop.
struct Container(String);

/// Runs the test.
pub fn test(image: &str) -> Result<()> {
    let container = Container(format!("shanraq-trial-{}", std::process::id()));
    let name = container.0.as_str();
    let volume = format!("{name}:/var/lib/shanraq");
    let mut start = podman(&["run", "--detach", "--name", name, "--volume", &volume]);
    // The container needs no network beyond its own loopback.
    start.args(["--network", "none", "--read-only", "--read-only-tmpfs=false"]);
    start.args([
        "--cap-drop",
        "all",
        "--security-opt",
        "no-new-privileges",
        "--ulimit",
        "nofile=1024:1024",
    ]);
    // Podman's default limits may exceed what a machine allows if it is itself a container.
    start.args(["--ulimit", "nproc=1024:1024"]);
    run(start.arg(image))?;
    let shanraq = |arguments: &[&str]| {
        let mut command = podman(&[
            "exec",
            "--env",
            &format!("SHANRAQ_KEY_FILE={KEY_FILE}"),
            name,
            "/usr/bin/shanraq",
        ]);
        capture(command.args(arguments))
    };
    wait_until_healthy(name)?;
    // The image has neither a shell nor curl, so this machine's run in the container's network.
    let process_id = capture(&mut podman(&["inspect", "--format", "{{.State.Pid}}", name]))?;
    let mut bash = Command::new("nsenter");
    bash.args(["--net", "--target", process_id.trim(), "bash"]);
    let key_file = format!("/proc/{}/root{KEY_FILE}", process_id.trim());
    run_readme(&mut bash, e2e::guide::DOCUMENTED_ADDRESS, key_file.as_ref())?;
    stop(name)?;
    run(&mut podman(&["start", name]))?;
    wait_until_healthy(name)?;
    check_balance(&shanraq, 1)?;
    create_transfer(&shanraq, 2)?;
    check_balance(&shanraq, 2)?;
    stop(name)?;
    println!("{image} created transfers, restarted and kept its ledger");
    Ok(())
}

/// Polls the health check, as Podman does automatically under systemd.
fn wait_until_healthy(name: &str) -> Result<()> {
    let deadline = Instant::now() + TIMEOUT;
    while let Err(error) = capture(&mut podman(&["healthcheck", "run", name])) {
        ensure!(
            Instant::now() < deadline,
            "{name} did not become healthy: {error:#}\n{}",
            container_log(name)
        );
        std::thread::sleep(Duration::from_millis(100));
    }
    Ok(())
}

/// Stops the container with SIGTERM. A node that ignores it is eventually killed and exits with a nonzero
/// code.
fn stop(name: &str) -> Result<()> {
    run(&mut podman(&["stop", "--time", "60", name]))?;
    let code = capture(&mut podman(&["inspect", "--format", "{{.State.ExitCode}}", name]))?;
    ensure!(
        code.trim() == "0",
        "{name} exited with {}\n{}",
        code.trim(),
        container_log(name)
    );
    Ok(())
}

fn container_log(name: &str) -> String {
    let output = podman(&["logs", name]).output();
    output.map_or_else(
        |error| error.to_string(),
        |output| String::from_utf8_lossy(&output.stderr).into_owned(),
    )
}

fn podman(arguments: &[&str]) -> Command {
    let mut command = Command::new("podman");
    command.args(["--runtime", "runc"]).args(arguments);
    command
}

impl Drop for Container {
    fn drop(&mut self) {
        let _ = podman(&["rm", "--force", &self.0]).output();
        let _ = podman(&["volume", "rm", "--force", &self.0]).output();
    }
}
