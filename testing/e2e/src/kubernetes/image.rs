//! Builds the image for the test's pods from `packaging/postgres`.

use anyhow::Result;
use std::fs;
use std::path::Path;
use std::process::{Command, Stdio};
use tooling::chroot;
use tooling::process::{capture, run, target_folder, workspace_root};

pub const IMAGE_NAME: &str = "localhost/shanraq-postgres:trial";
/// The user id in the image.
pub const IMAGE_UID: u32 = 65_532;
/// This machine's pip configuration and CA bundle, which the build needs too, at paths that no package
/// overwrites.
const PIP_FILES: [(&str, &str); 2] = [
    ("/etc/pip.conf", "/etc/pip.conf"),
    ("/etc/ssl/certs/ca-certificates.crt", CA_BUNDLE),
];
const CA_BUNDLE: &str = "/run/authorities.pem";

/// Builds the image with the given binary.
pub fn build(shanraq: &Path) -> Result<()> {
    build_on(chroot::DEBIAN_13, shanraq, IMAGE_NAME)
}

/// Builds an image that differs from `base` only in its binary.
pub fn replace_binary(base: &str, shanraq: &Path, name: &str) -> Result<()> {
    let context = tempfile::tempdir()?;
    fs::copy(shanraq, context.path().join("shanraq"))?;
    fs::write(
        context.path().join("Containerfile"),
        format!("FROM {base}\nCOPY shanraq /usr/bin/shanraq\n"),
    )?;
    run(Command::new("podman")
        .args(["build", "--quiet", "--tag", name])
        .arg(context.path()))
}

/// Builds an image on a minimal local Debian of this release, instead of one from a registry.
pub fn build_on(codename: &str, shanraq: &Path, name: &str) -> Result<()> {
    let base = chroot::root_of(codename)?;
    let base_image = format!("localhost/debian:{codename}");
    if capture(Command::new("podman").args(["image", "exists", &base_image])).is_err() {
        let mut tar = Command::new("tar");
        let tar_args = [
            "--create",
            "--exclude=./proc/*",
            "--exclude=./sys/*",
            "--exclude=./dev/*",
            ".",
        ];
        let mut tar = tar
            .arg("--directory")
            .arg(base)
            .args(tar_args)
            .stdout(Stdio::piped())
            .spawn()?;
        let tar_output = tar.stdout.take().map_or(Stdio::null(), Stdio::from);
        run(Command::new("podman")
            .args(["import", "--quiet", "-", &base_image])
            .stdin(tar_output))?;
        tar.wait()?;
    }
    let context = target_folder().join("kubernetes/image");
    fs::create_dir_all(&context)?;
    let packaging = workspace_root().join("packaging/postgres");
    fs::copy(packaging.join("programs.toml"), context.join("programs.toml"))?;
    fs::copy(shanraq, context.join("shanraq"))?;
    let mut build = Command::new("podman");
    build.args(["--runtime", "runc", "build", "--quiet", "--network", "host"]);
    build.args(["--ulimit", "nofile=1024:1024", "--ulimit", "nproc=1024:1024"]);
    for (source, destination) in PIP_FILES.iter().filter(|(source, _)| Path::new(source).exists()) {
        build.arg(format!("--volume={source}:{destination}:ro"));
    }
    build.args(["--build-arg", &format!("PIP_CERT={CA_BUNDLE}")]);
    build.args(["--build-arg", &format!("BASE={base_image}"), "--tag", name]);
    run(build
        .arg("--file")
        .arg(packaging.join("Containerfile"))
        .arg(context))
}
