//! Installs the previous release's chart and binary, upgrades and rolls them back under load, and moves the ledger to PostgreSQL 17.

use super::shards::call;
use super::{OLD_IMAGE, Release, SMALL};
use crate::kubernetes::image;
use crate::suite::SETTLE_PERIOD;
use anyhow::{Result, ensure};
use serde_json::json;
use std::path::Path;
use std::time::Duration;
use tooling::chroot::DEBIAN_12;
use tooling::earlier_release::LAST_RELEASE;
use tooling::process::capture;

/// It has PostgreSQL 15, like the old image that is derived from it.
const UPGRADED_IMAGE: &str = "localhost/shanraq-postgres:pg15";

pub(super) fn run(release: &Release, old_binary: &Path) -> Result<()> {
    image::build_on(DEBIAN_12, &release.binaries.shanraq, UPGRADED_IMAGE)?;
    image::replace_binary(UPGRADED_IMAGE, old_binary, OLD_IMAGE)?;
    release.machine.load_image(UPGRADED_IMAGE)?;
    release.machine.load_image(OLD_IMAGE)?;
    let old = release.with_chart_of(LAST_RELEASE)?;
    old.helm(&format!("install {SMALL},image.tag=old"))?;

    let mut clients = release.start_writers()?;
    release.expect_failure(&format!("upgrade {SMALL}"), "check", "major version")?;
    let upgrade = "upgrade --reuse-values --set=image.tag=pg15";
    for (line, image) in [
        (upgrade, UPGRADED_IMAGE),
        ("rollback 1", OLD_IMAGE),
        (upgrade, UPGRADED_IMAGE),
    ] {
        release.helm(line)?;
        let images = release.pod_fields("/spec/containers/0/image")?;
        ensure!(images.iter().eq([image]), "the pods run {images:?}");
        clients.report(&format!("all pods run {image}"), Duration::ZERO)?;
    }
    clients.finish()?;

    release.unpack_keys()?;
    let totals = release.totals()?;
    let next = release.in_new_namespace("ledger-17")?;
    capture(
        next.kubectl_command("create secret generic source --from-file")
            .arg(release.folder.join("keys.json")),
    )?;
    next.helm(&format!("install {SMALL},moveFrom.secret=source"))?;
    // An idle writer notices that it is locked out only when it appends.
    let account = json!({ "id": (1_u128 << 80).to_string(), "ledger": 978, "code": 1000 });
    if let Ok(response) = call(release, "accounts", Some(json!({ "accounts": [account] }))) {
        ensure!(
            response["results"][0]["result"] != "created",
            "the former release still writes: {response}"
        );
    }
    for node in ["node-0", "node-1"] {
        let probe = format!("{}:7400/readyz?role=writer", release.service_address(node)?);
        release
            .machine
            .wait_until(&format!("the former {node} does not write"), || {
                ensure!(release.operator().get(&probe).is_err(), "it is the writer");
                Ok(())
            })?;
    }
    capture(release.helm_command().args(["uninstall", "shanraq"]))?;
    next.unpack_keys()?;
    ensure!(next.totals()? == totals, "the totals differ after the move");
    let mut clients = next.start_writers()?;
    clients.report("the ledger runs on PostgreSQL 17", SETTLE_PERIOD)?;
    clients.finish()
}
