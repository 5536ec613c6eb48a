//! Gives every volume claim a new directory, because the machine has no storage class.

use crate::kubernetes::image::IMAGE_UID;
use crate::kubernetes::machine::Machine;
use anyhow::{Context, Result};
use serde_json::{Value, json};
use std::sync::mpsc::{RecvTimeoutError, channel};
use std::time::Duration;
use tooling::process::capture;

/// Each poll starts `kubectl`, which competes with the pods for CPU.
const POLL_INTERVAL: Duration = Duration::from_secs(4);

pub(super) fn provide_during(machine: &Machine, test: impl FnOnce() -> Result<()>) -> Result<()> {
    std::thread::scope(|scope| {
        let (_running, stopped) = channel::<()>();
        scope.spawn(move || {
            while stopped.recv_timeout(POLL_INTERVAL) == Err(RecvTimeoutError::Timeout) {
                if let Err(error) = provide(machine) {
                    println!("cannot provide volumes: {error:#}");
                }
            }
        });
        test()
    })
}

fn provide(machine: &Machine) -> Result<()> {
    let list = capture(
        machine
            .kubectl()
            .args(["get", "pvc", "--all-namespaces", "--output=json"]),
    )?;
    let list: Value = serde_json::from_str(&list)?;
    let claims = list["items"].as_array().into_iter().flatten();
    let mut volumes = Vec::new();
    for claim in claims.filter(|it| it["spec"]["volumeName"].is_null()) {
        let metadata = &claim["metadata"];
        let uid = metadata["uid"].as_str().context("a claim has no uid")?;
        let path = machine.folder().join("volumes").join(uid);
        std::fs::create_dir_all(&path)?;
        std::os::unix::fs::chown(&path, Some(IMAGE_UID), Some(IMAGE_UID))?;
        volumes.push(json!({
            "apiVersion": "v1",
            "kind": "PersistentVolume",
            "metadata": { "name": uid },
            "spec": {
                "claimRef": { "namespace": metadata["namespace"], "name": metadata["name"], "uid": uid },
                "storageClassName": claim["spec"]["storageClassName"].as_str().unwrap_or_default(),
                "capacity": claim["spec"]["resources"]["requests"],
                "accessModes": claim["spec"]["accessModes"],
                "hostPath": { "path": path },
            },
        }));
    }
    match volumes.is_empty() {
        true => Ok(()),
        false => machine.apply("provided-volumes", &volumes),
    }
}
