//! Builds the archive of the binaries, for a machine without a package manager.

use super::{install, pack, release_of, unpack};
use anyhow::{Context, Result, ensure};
use std::fs;
use std::path::{Path, PathBuf};
use tooling::binary;
use tooling::process::workspace_root;

const VERIFIER: &str = "shanraq-verify";

/// Returns the archive's path. It has one directory, with the archive's own name.
pub fn build(shanraq: &Path, sbom: &Path) -> Result<PathBuf> {
    let verifier = match binary::supplied().map(|path| path.with_file_name(VERIFIER)) {
        Some(beside) if beside.exists() => beside,
        _ => binary::build_dist(VERIFIER)?,
    };
    let release = release_of(shanraq)?;
    ensure!(
        release_of(&verifier)? == release,
        "{} is not of release {release}",
        verifier.display()
    );
    let name = format!("shanraq-{release}-linux-{}", std::env::consts::ARCH);
    let staging = tempfile::tempdir()?;
    let folder = staging.path().join(&name);
    fs::create_dir(&folder)?;
    fs::copy(shanraq, folder.join("shanraq"))?;
    fs::copy(verifier, folder.join(VERIFIER))?;
    fs::copy(sbom, folder.join("shanraq.cdx.json"))?;
    for file in ["LICENSE", "NOTICE"] {
        fs::copy(workspace_root().join(file), folder.join(file))?;
    }
    pack(&folder, &format!("{name}.tar.gz"))
}

/// Unpacks the archive outside the checkout, and runs the quick start.
pub fn test(archive: &Path) -> Result<()> {
    let place = tempfile::tempdir()?;
    unpack(archive, place.path())?;
    let folder = fs::read_dir(place.path())?
        .next()
        .context("the archive is empty")??
        .path();
    release_of(&folder.join(VERIFIER))?;
    install::run_quick_start(&folder.join("shanraq"))
}
