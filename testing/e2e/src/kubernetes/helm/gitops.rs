//! Operates a cluster as a GitOps tool does that never prunes: it only applies the output of `helm template`.

use super::{DEFAULT_IMAGE, NEXT_IMAGE, Release, SMALL};
use anyhow::{Context, Result, ensure};
use std::fs;
use std::time::Duration;
use tooling::process::capture;

/// Loses a volume of etcd and one of PostgreSQL, and reverts an upgrade.
pub(super) fn lose_volumes_and_revert(release: &Release) -> Result<()> {
    sync(release, "")?;
    let mut clients = release.start_writers()?;
    release.kubectl("delete pvc data-etcd-1 data-postgres-1 --wait=false")?;
    release.delete_pods("pods etcd-1 postgres-1", &[])?;
    release.kubectl("create job repair --from=cronjob/shanraq-renewal")?;
    let log = wait_for_job(release, "job/repair")?;
    ensure!(log.contains("etcd-1 has a new volume"), "no member was replaced");
    clients.report("two volumes are replaced", Duration::ZERO)?;
    let images = || release.pod_fields("/spec/containers/0/image");
    sync(release, ",node.image.tag=next")?;
    ensure!(images()?.contains(NEXT_IMAGE), "the nodes were not upgraded");
    sync(release, "")?;
    ensure!(
        images()?.iter().eq([DEFAULT_IMAGE]),
        "the upgrade was not reverted"
    );
    clients.report("an upgrade is reverted", Duration::ZERO)?;
    clients.finish()
}

/// Kills a rotation, reverts its values, and applies them again. Each secret must change exactly once.
pub(super) fn rotate(release: &Release) -> Result<()> {
    const ROTATION: &str = ",rotation.passwords=1,rotation.dataKey=1";
    let secret = |name: &str| {
        release.kubectl(&format!(
            "get secret shanraq-keys --output=go-template={{{{index\t.data\t{name:?}|base64decode}}}}"
        ))
    };
    sync(release, "")?;
    let mut clients = release.start_writers()?;
    let first_password = secret("writer")?;
    let first_keys = secret("ledger-keys")?;
    let job = apply(release, ROTATION)?;
    release.machine.wait_until("the rotation has begun", || {
        let log = release.kubectl(&format!("logs {job}"))?;
        ensure!(log.contains("changing the passwords"), "{log}");
        Ok(())
    })?;
    release.kubectl(&format!("delete {job} --cascade=foreground"))?;
    sync(release, "")?;
    let password = secret("writer")?;
    ensure!(password != first_password, "the rotation was abandoned");
    ensure!(
        secret("ledger-keys")? == first_keys,
        "a reverted value changed the data key"
    );
    clients.report("the passwords are rotated", Duration::ZERO)?;
    ensure!(
        sync(release, ROTATION)?.contains("data key 2 is current"),
        "the data key was not rotated"
    );
    let keys = secret("ledger-keys")?;
    sync(release, "")?;
    sync(release, ROTATION)?;
    ensure!(
        secret("writer")? == password && secret("ledger-keys")? == keys,
        "a rotation was repeated"
    );
    clients.report("the data key is rotated", Duration::ZERO)?;
    clients.finish()
}

/// Returns the log of the setup job.
fn sync(release: &Release, more_values: &str) -> Result<String> {
    wait_for_job(release, &apply(release, more_values)?)
}

/// Returns the name of the setup job.
fn apply(release: &Release, more_values: &str) -> Result<String> {
    let mut template = release.helm_command();
    template
        .args(["template", "shanraq", "--no-hooks"])
        .arg(&release.chart);
    let file = release.machine.folder().join("release.yaml");
    fs::write(&file, capture(template.arg(format!("{SMALL}{more_values}")))?)?;
    let names = capture(
        release
            .kubectl_command("apply --output=name --filename")
            .arg(file),
    )?;
    let job = names.lines().find(|name| name.starts_with("job.batch/"));
    Ok(job.context("the chart has no job")?.to_owned())
}

fn wait_for_job(release: &Release, job: &str) -> Result<String> {
    let follow = format!("logs --follow {job}");
    release.machine.wait_until("the job has ended", || {
        ensure!(!release.kubectl(&follow)?.is_empty(), "its pod has not started");
        Ok(())
    })?;
    let log = release.kubectl(&follow)?;
    println!("{log}");
    release.kubectl(&format!("wait {job} --for=condition=Complete --timeout=60s"))?;
    Ok(log)
}
