//! Installs what the suites against a real Keycloak and a real systemd need, and runs their scripts.

use anyhow::Result;
use std::fs;
use std::path::Path;
use std::process::Command;
use tooling::process::{install_packages, run, workspace_root};
use tooling::toolchains::{self, Toolchain};
use tooling::{binary, chroot, installed};

/// The directory of the suites' scripts.
pub const SCRIPTS: &str = "testing/e2e/python";
const KEYCLOAK_VERSION: &str = "26.7.3";

/// Signs on through Keycloak, which comes from its makers' Maven artifact.
pub fn keycloak() -> Result<()> {
    install_packages(&[("chromium-headless-shell", "chromium-headless-shell")])?;
    let home = installed::install_once("keycloak", KEYCLOAK_VERSION, |folder| {
        let artifact = format!("org.keycloak:keycloak-quarkus-dist:{KEYCLOAK_VERSION}:tar.gz");
        toolchains::unpack_maven_artifact(Toolchain::Maven.command("mvn")?, &artifact, folder)
    })?;
    run_script("keycloak_login.py", &binary::candidate()?, &home)
}

/// Installs and reboots a Debian 13 host in QEMU.
pub fn systemd() -> Result<()> {
    install_packages(&[
        ("e2fsprogs", "/usr/sbin/mkfs.ext4"),
        ("openssh-client", "ssh"),
        ("qemu-system-x86", "qemu-system-x86_64"),
    ])?;
    let shanraq = binary::candidate()?;
    let recipe = workspace_root().join(SCRIPTS).join("systemd");
    // The guest cannot download anything, so other Patroni pins need a new image.
    let inputs = [
        recipe.join("image.sh"),
        recipe.join("cluster.toml"),
        workspace_root().join("crates/deployment/topology/tools/patroni.txt"),
    ];
    let version = inputs
        .iter()
        .map(fs::read_to_string)
        .collect::<Result<String, _>>()?;
    let image = installed::install_once("systemd-guest", &version, |folder| {
        run(Command::new("unshare")
            .args(["--mount", "bash"])
            .arg(recipe.join("image.sh"))
            .arg(chroot::root_of(chroot::DEBIAN_13)?)
            .arg(&shanraq)
            .arg(folder))
    })?;
    run_script("systemd_host.py", &shanraq, &image)
}

fn run_script(name: &str, shanraq: &Path, installation: &Path) -> Result<()> {
    // `-E` ignores PYTHONOPTIMIZE, which would remove the assertions.
    run(Command::new("python3")
        .env("PATH", toolchains::search_path()?)
        .args(["-B", "-E"])
        .arg(workspace_root().join(SCRIPTS).join(name))
        .args([shanraq, installation]))
}
