//! Deploys the manifests that release 0.5.0 renders, and hands the running cluster to the chart as the manual says.

use super::{OLD_IMAGE, Release, SMALL};
use crate::kubernetes::image;
use crate::kubernetes::machine::write_private;
use crate::steady::Workload;
use crate::suite::{WRITE_CLIENTS, recreate_directory};
use anyhow::{Result, ensure};
use std::fs;
use std::path::Path;
use std::time::Duration;
use tooling::process::capture;

/// The last release that renders manifests.
pub(super) const COMMIT: &str = "03a8c76f";
const TOPOLOGY: &str = include_str!("adoption.toml");
const HANDOVER: [&str; 5] = [
    "delete statefulsets --selector=app.kubernetes.io/name=shanraq --cascade=orphan",
    "delete poddisruptionbudgets,networkpolicies,jobs --selector=app.kubernetes.io/name=shanraq",
    "delete secret shanraq-schema",
    "annotate secrets --selector=app.kubernetes.io/name=shanraq kubectl.kubernetes.io/last-applied-configuration-",
    r#"patch service shanraq --type=merge --patch={"spec":{"selector":{"app.kubernetes.io/instance":null}}}"#,
];

pub(super) fn run(release: &Release, base_image: &str, old_binary: &Path) -> Result<()> {
    image::replace_binary(base_image, old_binary, OLD_IMAGE)?;
    release.machine.load_image(OLD_IMAGE)?;
    recreate_directory(&release.folder)?;
    let (file, rendered) = (
        release.folder.join("cluster.toml"),
        release.folder.join("rendered"),
    );
    fs::write(&file, TOPOLOGY)?;
    let cluster_command = |binary: &Path, args: &[&str]| {
        let mut command = release.machine.command_with_kubectl(binary);
        capture(command.arg("cluster").args(args).arg("--topology").arg(&file))
    };
    cluster_command(old_binary, &["render", &format!("--out={}", rendered.display())])?;
    capture(release.kubectl_command("apply --filename").arg(&rendered))?;
    release.wait_until_healthy()?;
    // This enables etcd's authentication.
    cluster_command(old_binary, &["apply", "--namespace", release.namespace])?;
    let mut clients = release.start_clients(WRITE_CLIENTS, Workload::Write)?;
    let pods = release.pod_fields("/metadata/uid")?;

    let keys = release.machine.folder().join("adopted.json");
    write_private(
        &keys,
        &cluster_command(&release.binaries.shanraq, &["helm", "adopt"])?,
    )?;
    capture(release.kubectl_command("create --filename").arg(keys))?;
    for line in HANDOVER {
        release.kubectl(line)?;
    }
    release.helm(&format!(
        "install --take-ownership {SMALL},node.replicas=3,projection.replicas=1"
    ))?;
    ensure!(
        release.pod_fields("/metadata/uid")?.is_disjoint(&pods),
        "some pods are still those of the manifests"
    );
    clients.report("the chart has taken over", Duration::ZERO)?;
    clients.finish()?;
    release.unpack_keys()?;
    release.check_authentication()
}
