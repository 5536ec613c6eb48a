//! Installs the pinned tools that the Kubernetes test needs.

use anyhow::{Context, Result};
use std::path::PathBuf;
use tooling::conda::Package;
use tooling::process::{find_program, install_packages};

const SERVER: Package = Package {
    folder: "kubernetes/server",
    spec: "kubernetes-server=1.34.3",
};
const NODE: Package = Package {
    folder: "kubernetes/node",
    spec: "kubernetes-node=1.34.3",
};
const CLIENT: Package = Package {
    folder: "kubernetes/client",
    spec: "kubernetes-client=1.34.3",
};
const HELM: Package = Package {
    folder: "kubernetes/helm",
    spec: "kubernetes-helm=4.2.0",
};
const GO: Package = Package {
    folder: "kubernetes/go",
    spec: "go=1.26",
};
/// Debian packages, each with a file that shows whether it is installed.
const DEBIAN_PACKAGES: [(&str, &str); 9] = [
    ("containerd", "/usr/bin/containerd"),
    ("runc", "/usr/sbin/runc"),
    ("containernetworking-plugins", "/usr/lib/cni/ptp"),
    ("conntrack", "/usr/sbin/conntrack"),
    ("iptables", "/usr/sbin/iptables"),
    ("iproute2", "/usr/sbin/ip"),
    ("etcd-server", "/usr/bin/etcd"),
    ("podman", "/usr/bin/podman"),
    ("debootstrap", "/usr/sbin/debootstrap"),
];

pub const MICROMAMBA_REQUIRED: &str =
    "micromamba is required to install the Kubernetes binaries from conda-forge";

/// The directories of the Kubernetes binaries.
#[derive(Clone)]
pub struct KubernetesBinaries {
    pub server: PathBuf,
    pub node: PathBuf,
    pub client: PathBuf,
}

impl KubernetesBinaries {
    /// Installs any missing tools.
    pub fn install() -> Result<Self> {
        install_packages(&DEBIAN_PACKAGES)?;
        let install_package = |package: &Package| {
            let programs = package.bin_directory()?;
            programs.context(MICROMAMBA_REQUIRED)
        };
        Ok(Self {
            server: install_package(&SERVER)?,
            node: install_package(&NODE)?,
            client: install_package(&CLIENT)?,
        })
    }
}

/// Installs Helm, and returns its path. Returns `None` if the machine has neither Helm nor `micromamba`.
pub fn helm_binary() -> Result<Option<PathBuf>> {
    match find_program("helm") {
        Some(helm) => Ok(Some(helm)),
        None => Ok(HELM.bin_directory()?.map(|directory| directory.join("helm"))),
    }
}

/// The Go toolchain, for building the autoscalers.
pub fn go_binary() -> Result<PathBuf> {
    match find_program("go") {
        Some(go) => Ok(go),
        None => Ok(GO.bin_directory()?.context(MICROMAMBA_REQUIRED)?.join("go")),
    }
}
