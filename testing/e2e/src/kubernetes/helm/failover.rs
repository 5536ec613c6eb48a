//! Deletes and kills the pods of the writer and the primary under load. Each returns with another IP address, where the
//! other pods and the clients must find it through its Service.

use super::{Release, SMALL};
use crate::suite::RECOVERY_PERIOD;
use anyhow::{Context, Result, ensure};
use std::time::Duration;
use tooling::process::capture;

pub(super) fn run(release: &Release) -> Result<()> {
    release.helm(&format!("install {SMALL},node.replicas=3"))?;
    let mut clients = release.start_writers()?;
    let mut status = release.wait_until_healthy()?;
    for role in ["writer", "primary"] {
        for (verb, is_killed) in [("deleted", false), ("killed", true)] {
            let pod = status[role].as_str().context("no pod has that role")?.to_owned();
            let address = || release.kubectl(&format!("get pod {pod} --output=jsonpath={{.status.podIP}}"));
            let former_address = address()?;
            match is_killed {
                true => kill(release, &pod)?,
                false => release.delete_pods(&format!("pod {pod}"), &[])?,
            }
            clients.report(&format!("the {role}'s pod {pod} is {verb}"), RECOVERY_PERIOD)?;
            status = release.wait_until_healthy()?;
            ensure!(address()? != former_address, "{pod} has not moved");
            clients.report(&format!("{pod} is back"), Duration::ZERO)?;
        }
    }
    clients.finish()
}

/// Kills the pod's processes at once, as the loss of its machine would.
fn kill(release: &Release, pod: &str) -> Result<()> {
    let ids = release.kubectl(&format!(
        "get pod {pod} --output=jsonpath={{.status.containerStatuses[*].containerID}}"
    ))?;
    for id in ids.split_whitespace() {
        let kill = [
            "tasks",
            "kill",
            "--signal=KILL",
            id.trim_start_matches("containerd://"),
        ];
        capture(release.machine.ctr().args(kill))?;
    }
    release.delete_pods(&format!("pod {pod}"), &["--grace-period=0", "--force"])
}
