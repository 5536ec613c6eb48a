//! Installs what the tests need. The tests themselves install nothing.

use crate::tier::Tier;
use anyhow::{Context, Result};
use std::fs;
use std::path::PathBuf;
use std::process::Command;
use tooling::binary;
use tooling::process::{install_packages, run, workspace_root};
use tooling::toolchains::Toolchain;
use tooling::{conda, go, installed, python};

/// Debian packages for the integration tier, each with a program or file that shows that it is installed.
const PACKAGES: &[(&str, &str)] = &[
    DNS_CLIENT,
    ("ca-certificates", "/usr/sbin/update-ca-certificates"),
    ("chromium-headless-shell", "chromium-headless-shell"),
    ("curl", "curl"),
    ("e2fsprogs", "/usr/sbin/mkfs.ext4"),
    ("git", "git"),
    ("hledger", "hledger"),
    ("iproute2", "/usr/sbin/ip"),
    ("lego", "lego"),
    ("libfaketime", "/usr/share/doc/libfaketime/copyright"),
    ("linux-perf", "perf"),
    ("locales", "/usr/share/i18n/locales/de_DE"),
    ("nftables", "/usr/sbin/nft"),
    ("openssh-client", "ssh-keygen"),
    ("openssl", "openssl"),
    ("strace", "strace"),
    ("pebble", "pebble"),
    ("procps", "pkill"),
    ("python3-aiosmtpd", "/usr/share/doc/python3-aiosmtpd/copyright"),
    ("python3-venv", "/usr/share/doc/python3-venv/copyright"),
    ("softhsm2", "softhsm2-util"),
    ("systemd", "systemd-analyze"),
    ("valgrind", "valgrind"),
];

pub const DNS_CLIENT: (&str, &str) = ("bind9-dnsutils", "dig");

/// The directory that holds the tests' npm projects.
const NPM_PROJECTS: &str = "testing/harness";

/// Installs everything that the Rust tests need.
pub fn install() -> Result<()> {
    install_tools(&[Tier::System])?;
    install_services(&[Tier::System])
}

/// Installs the tools that these tiers need and the machine lacks. Only the fast tier can be set up without root.
pub fn install_tools(tiers: &[Tier]) -> Result<()> {
    if tiers.iter().all(|tier| *tier == Tier::Fast) {
        return install_nextest().map(drop);
    }
    install_packages(PACKAGES)?;
    install_nextest()?;
    // The OpenID Connect provider that single sign-on is tested against.
    install_npm_project("identity-provider", &["provider.mjs"])?;
    // The accessibility checker that the console's pages are tested with.
    install_npm_project("axe-core", &[])?;
    go::LOG_CHECKER.install()?;
    python::DUCKDB.ensure_installed()?;
    conda::VAULT.bin_directory()?;
    install_object_store().map(drop)
}

/// Installs the services of a cluster with the product's own installer, which keeps Debian from starting them.
pub fn install_services(tiers: &[Tier]) -> Result<()> {
    if tiers.iter().all(|tier| *tier == Tier::Fast) {
        return Ok(());
    }
    run(Command::new(binary::build_debug("checks")?).arg("install"))?;
    install_packages(&[("pgbackrest", "pgbackrest")])?;
    Ok(fs::write(services_marker(), "")?)
}

/// Like [`install_services`], but only once per machine, because building the installer compiles most of the product.
pub fn install_services_once(tiers: &[Tier]) -> Result<()> {
    match services_marker().exists() {
        true => Ok(()),
        false => install_services(tiers),
    }
}

fn services_marker() -> PathBuf {
    installed::tools_folder().join("services-installed")
}

/// The path of `cargo-nextest`. It comes from conda-forge if `micromamba` is installed, and is built from
/// source otherwise.
pub fn install_nextest() -> Result<PathBuf> {
    if let Some(bin_directory) = conda::NEXTEST.bin_directory()? {
        return Ok(bin_directory.join("cargo-nextest"));
    }
    let (name, version) = conda::NEXTEST
        .spec
        .split_once('=')
        .context("the version is pinned")?;
    installed::cargo_install(name, version)
}

/// The directory with the programs of an S3-compatible object store.
pub fn install_object_store() -> Result<PathBuf> {
    match conda::OBJECT_STORE.bin_directory()? {
        Some(bin_directory) => Ok(bin_directory),
        None => Ok(python::OBJECT_STORE.ensure_installed()?.join("bin")),
    }
}

/// Copies an npm project into the tool cache, and installs its pinned dependencies there.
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
        let mut npm = Toolchain::NodeJs.command("npm")?;
        run(npm
            .args(["ci", "--silent", "--no-audit", "--no-fund", "--ignore-scripts"])
            .current_dir(folder))
    })?;
    Ok(())
}
