//! Installs what the tests need. The tests themselves install nothing.

use crate::tier::Tier;
use anyhow::{Context, Result};
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;
use tooling::binary::{self, BuildScope};
use tooling::process::{apt_install, cargo, find_program, run, workspace_root};
use tooling::{conda, go, installed, python};

/// Debian packages for the integration tier, each with a program or file that shows that it is installed.
const PACKAGES: &[(&str, &str)] = &[
    ("chromium-headless-shell", "chromium-headless-shell"),
    ("curl", "curl"),
    ("iproute2", "/usr/sbin/ip"),
    ("lego", "lego"),
    ("libfaketime", "/usr/share/doc/libfaketime/copyright"),
    ("nftables", "/usr/sbin/nft"),
    ("nodejs", "node"),
    ("npm", "npm"),
    ("openssl", "openssl"),
    ("pebble", "pebble"),
    ("pgbackrest", "pgbackrest"),
    ("python3-aiosmtpd", "/usr/share/doc/python3-aiosmtpd/copyright"),
    ("softhsm2", "softhsm2-util"),
];

/// The directory that holds the tests' npm projects.
const NPM_PROJECTS: &str = "testing/harness";

/// Installs whatever these tiers need and the machine lacks. Only the fast tier can be set up without root.
pub fn install(tiers: &[Tier]) -> Result<()> {
    install_nextest()?;
    if tiers.iter().all(|tier| *tier == Tier::Fast) {
        return Ok(());
    }
    // The product's own installer keeps Debian from starting these services.
    run(Command::new(binary::build_debug("checks", BuildScope::Workspace)?).arg("install"))?;
    let is_missing = |marker: &str| find_program(marker).is_none() && !Path::new(marker).is_file();
    let missing = PACKAGES.iter().filter(|(_, marker)| is_missing(marker));
    let missing: Vec<&str> = missing.map(|(package, _)| *package).collect();
    if !missing.is_empty() {
        apt_install(&missing)?;
    }
    // The OpenID Connect provider that single sign-on is tested against.
    install_npm_project("identity-provider", &["provider.mjs"])?;
    // The accessibility checker that the console's pages are tested with.
    install_npm_project("axe-core", &[])?;
    go::LOG_CHECKER.install()?;
    conda::VAULT.bin_directory()?;
    install_object_store().map(drop)
}

/// Installs `dig`.
pub fn install_dns_client() -> Result<()> {
    match find_program("dig") {
        Some(_) => Ok(()),
        None => apt_install(&["bind9-dnsutils"]),
    }
}

/// Installs a transparency log witness, and the `ssh-agent` that holds its key. It takes too long to build for CI.
pub fn install_witness() -> Result<()> {
    if find_program("ssh-agent").is_none() {
        apt_install(&["openssh-client"])?;
    }
    go::WITNESS.install()
}

/// The path of `cargo-nextest`. It comes from conda-forge if `micromamba` is installed, and is built from
/// source otherwise.
pub fn install_nextest() -> Result<PathBuf> {
    if let Some(bin_directory) = conda::NEXTEST.bin_directory()? {
        return Ok(bin_directory.join("cargo-nextest"));
    }
    let crate_spec = conda::NEXTEST.spec.replace('=', "@");
    let folder = installed::install_once(conda::NEXTEST.folder, &crate_spec, |folder| {
        run(cargo(&["install", "--locked", "--debug", &crate_spec, "--root"]).arg(folder))
    })?;
    Ok(folder.join("bin/cargo-nextest"))
}

/// The directory with the programs of an S3-compatible object store.
pub fn install_object_store() -> Result<PathBuf> {
    match conda::OBJECT_STORE.bin_directory()? {
        Some(bin_directory) => Ok(bin_directory),
        None => Ok(python::OBJECT_STORE.ensure_installed()?.join("bin")),
    }
}

/// Copies an npm project into the target directory, and installs its pinned dependencies there.
fn install_npm_project(project: &str, sources: &[&str]) -> Result<()> {
    let names = [&[".npmrc", "package.json", "package-lock.json"], sources].concat();
    let read = |name: &str| {
        fs::read_to_string(workspace_root().join(NPM_PROJECTS).join(project).join(name))
            .with_context(|| format!("cannot read {NPM_PROJECTS}/{project}/{name}"))
    };
    let contents = names.iter().copied().map(read).collect::<Result<Vec<_>>>()?;
    installed::install_once(project, &contents.concat(), |folder| {
        fs::create_dir_all(folder)?;
        for (name, text) in names.iter().zip(&contents) {
            fs::write(folder.join(name), text)?;
        }
        let mut npm = Command::new("npm");
        run(npm
            .args(["ci", "--silent", "--no-audit", "--no-fund", "--ignore-scripts"])
            .current_dir(folder))
    })?;
    Ok(())
}
