//! Offers the chart's pods twice their capacity in real payments. Unlike services on hosts, they have no raised priority.

use super::restore::{ACCESS_KEY, create_archive_secret, store_values};
use super::{Release, start_vault};
use crate::kubernetes::object_store::ObjectStore;
use anyhow::{Context, Result, ensure};
use serde_json::Value;

const SERVED_PERCENT_MIN: f64 = 80.0;
const LOAD: &str = "tools bench --json --workload real-payments --variant overload --seconds 120 --accounts 100000 --transfers 200000";

pub(super) fn run(release: &Release) -> Result<()> {
    let store = ObjectStore::start(release.machine, &[ACCESS_KEY])?;
    start_vault(release)?;
    create_archive_secret(release, &store)?;
    release.helm(&format!("install --set={}", store_values()))?;
    release.unpack_keys()?;
    let before = leaders(release)?;
    let secrets = release.folder.join("secrets");
    let mut load = release.machine.command_inside(&release.binaries.shanraq);
    load.args(LOAD.split(' '))
        .arg(format!("--address={}", release.api_address()?));
    load.arg("--key-file").arg(secrets.join("administrator"));
    load.arg("--ca-file")
        .arg(secrets.join("pki/issued/client/operator/authorities.pem"));
    let output = load.output()?;
    println!("{}", String::from_utf8_lossy(&output.stdout));
    let after = leaders(release)?;
    ensure!(
        before == after,
        "a failover happened: {before:?} became {after:?}"
    );
    ensure!(
        output.status.success(),
        "the load failed: {}",
        String::from_utf8_lossy(&output.stderr)
    );
    let report: Value = serde_json::from_slice(&output.stdout)?;
    let served_percent = report["served_percent"]
        .as_f64()
        .context("the report is incomplete")?;
    ensure!(
        served_percent >= SERVED_PERCENT_MIN,
        "the pods served too few requests"
    );
    Ok(())
}

fn leaders(release: &Release) -> Result<[Value; 3]> {
    let mut status = release.machine.command_inside(&release.binaries.shanraq);
    status
        .args(["cluster", "status", "--json", "--topology"])
        .arg(release.folder.join("cluster.toml"));
    let status: Value = serde_json::from_slice(&status.output()?.stdout)?;
    Ok(["writer", "epoch", "primary"].map(|field| status[field].clone()))
}
