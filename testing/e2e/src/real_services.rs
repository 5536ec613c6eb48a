//! Installs what the suites against a real Keycloak and a real systemd need, and runs their scripts.

use anyhow::Result;
use std::fs;
use std::path::Path;
use std::process::Command;
use tooling::process::{install_packages, run, workspace_root};
use tooling::{binary, chroot, installed};

/// The directory of the suites' scripts.
pub const SCRIPTS: &str = "testing/e2e/python";
const KEYCLOAK_VERSION: &str = "26.7.3";

/// Signs on through Keycloak, which comes from its makers' Maven artifact.
pub fn keycloak() -> Result<()> {
    install_packages(&[
        ("chromium-headless-shell", "chromium-headless-shell"),
        ("maven", "mvn"),
        ("nodejs", "node"),
        ("python3", "python3"),
    ])?;
    let home = installed::install_once("keycloak", KEYCLOAK_VERSION, |folder| {
        fs::create_dir_all(folder)?;
        run(Command::new("mvn")
            .args([
                "--batch-mode",
                "--quiet",
                "dependency:copy",
                "-DoutputDirectory=.",
            ])
            .arg(format!(
                "-Dartifact=org.keycloak:keycloak-quarkus-dist:{KEYCLOAK_VERSION}:tar.gz"
            ))
            .current_dir(folder))?;
        let archive = folder.join(format!("keycloak-quarkus-dist-{KEYCLOAK_VERSION}.tar.gz"));
        run(Command::new("tar")
            .args(["--strip-components=1", "-xzf"])
            .arg(&archive)
            .current_dir(folder))?;
        Ok(fs::remove_file(archive)?)
    })?;
    run_script("keycloak_login.py", &binary::candidate()?, &home)
}

/// Installs and reboots a Debian 13 host in QEMU.
pub fn systemd() -> Result<()> {
    install_packages(&[
        ("e2fsprogs", "/usr/sbin/mkfs.ext4"),
        ("openssh-client", "ssh"),
        ("python3", "python3"),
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
        .args(["-B", "-E"])
        .arg(workspace_root().join(SCRIPTS).join(name))
        .args([shanraq, installation]))
}
