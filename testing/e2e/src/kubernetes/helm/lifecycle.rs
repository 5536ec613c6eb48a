//! Tests the Helm chart under load: installs it with its default values, upgrades it, rolls it back, and installs it
//! again on the volumes that it left.

use super::{DEFAULT_IMAGE, NEXT_IMAGE, Release, SHORT_WATCH, start_vault};
use crate::steady::SteadyLoad;
use anyhow::{Context, Result, ensure};
use serde_json::{Value, json};
use std::fs;
use std::time::Duration;
use tooling::process::{capture, run as run_command};

pub(super) fn run(release: &Release) -> Result<()> {
    release.helm("install")?;
    let mut clients = release.start_writers()?;
    release.check_authentication()?;
    upgrade_and_roll_back(release, &mut clients)?;
    fail_to_upgrade(release, &mut clients)?;
    refuse_older_binary(release)?;
    let vault = start_vault(release)?;
    let upgrade = format!("upgrade {SHORT_WATCH} {vault} --set=reader.replicas=1,projection.replicas=1");
    release.expect_failure(
        &format!("{upgrade},keyProvider.vault.key=other"),
        "check",
        "HTTP 403",
    )?;
    release.expect_failure("upgrade --set=rulesVersion=1000", "check", "can activate only")?;
    release.helm(&upgrade)?;
    clients.report("Vault, a reader and the projection are added", Duration::ZERO)?;
    clients.finish()?;
    release.unpack_keys()?;
    let key_file = fs::read_to_string(release.folder.join("secrets/ledger-keys"))?;
    ensure!(key_file.contains("vault:v1:"), "the data keys are not wrapped");
    release.expect_failure("rollback", "check", "keyProvider.vault")?;
    release.clear_refused_rollback()?;
    reinstall(release, &vault)
}

fn upgrade_and_roll_back(release: &Release, clients: &mut SteadyLoad) -> Result<()> {
    let upgrade = format!("upgrade {SHORT_WATCH} --set=image.tag=next");
    for (command, image) in [(upgrade.as_str(), NEXT_IMAGE), ("rollback 1", DEFAULT_IMAGE)] {
        release.helm(command)?;
        let images = release.pod_fields("/spec/containers/0/image")?;
        ensure!(images.iter().eq([image]), "the pods run {images:?}");
        clients.report(&format!("all pods run {image}"), Duration::ZERO)?;
    }
    let pods = release.pod_fields("/metadata/uid")?;
    let renewal = "create job renewal --from=cronjob/shanraq-renewal";
    release.kubectl(renewal)?;
    release.kubectl("wait job/renewal --for=condition=Complete --timeout=300s")?;
    ensure!(
        release.pod_fields("/metadata/uid")? == pods,
        "pods were replaced although nothing had changed"
    );
    Ok(())
}

fn fail_to_upgrade(release: &Release, clients: &mut SteadyLoad) -> Result<()> {
    let pods = release.pod_fields("/metadata/uid")?;
    release.expect_failure(
        "upgrade --set=etcd.replicas=5",
        "check",
        "their number cannot change",
    )?;
    release.expect_failure(
        "upgrade --set=topology.traces.unknown=1",
        "check",
        "unknown field",
    )?;
    ensure!(
        release.pod_fields("/metadata/uid")? == pods,
        "a refused upgrade replaced pods"
    );
    // Kubernetes rejects this StatefulSet, so the release's job waits in vain. It must not hold up the next ones.
    ensure!(
        release.helm("upgrade --set=node.storage.sizeGi=30").is_err(),
        "a volume template was changed"
    );
    // The image does not exist, and its registry is this machine.
    let broken = format!("upgrade {SHORT_WATCH} --set=postgres.image.tag=none,rollout.timeoutSeconds=60");
    release.expect_failure(&broken, "setup", "is not ready")?;
    let kept = release.pod_fields("/metadata/uid")?.intersection(&pods).count();
    ensure!(
        kept + 1 == pods.len(),
        "the rollout went on after a pod had failed to start"
    );
    release.helm("rollback 1")?;
    clients
        .report("four upgrades fail, and one is rolled back", Duration::ZERO)
        .map(drop)
}

/// The test has only one binary, so it makes that one the older by recording newer rules.
fn refuse_older_binary(release: &Release) -> Result<()> {
    let decoded =
        "get secret shanraq-keys --output=go-template={{index\t.data\t\"record.json\"|base64decode}}";
    let record: Value = serde_json::from_str(&release.kubectl(decoded)?)?;
    let store = |record: &Value| {
        let patch = json!({ "stringData": { "record.json": record.to_string() } }).to_string();
        capture(
            release
                .kubectl_command("patch secret shanraq-keys --patch")
                .arg(patch),
        )
    };
    let mut newer = record.clone();
    newer["versions"]["rules"] = (record["versions"]["rules"]
        .as_u64()
        .context("no rules are recorded")?
        + 1)
    .into();
    store(&newer)?;
    release.expect_failure("rollback 1", "check", "use a newer image")?;
    store(&record)?;
    release.clear_refused_rollback()
}

fn reinstall(release: &Release, values: &str) -> Result<()> {
    let before = release.totals()?;
    let uninstall = || -> Result<()> {
        run_command(
            release
                .helm_command()
                .args(["uninstall", "shanraq", "--wait", "--cascade=foreground"]),
        )?;
        release
            .kubectl("wait pods --selector=controller-revision-hash --for=delete --timeout=300s")
            .map(drop)
    };
    uninstall()?;
    release.kubectl("delete secret shanraq-keys")?;
    release.expect_failure("install", "setup", "new keys could not read the ledger")?;
    uninstall()?;
    // Without the Services too, their addresses must come from the restored Secret.
    release.kubectl("delete services --selector=app.kubernetes.io/name=shanraq")?;
    capture(
        release
            .kubectl_command("create --filename")
            .arg(release.folder.join("keys.json")),
    )?;
    release.helm(&format!("install {values}"))?;
    ensure!(
        release.totals()? == before,
        "the totals differ after the reinstallation"
    );
    println!("the reinstalled cluster has the same totals: {before}");
    Ok(())
}
