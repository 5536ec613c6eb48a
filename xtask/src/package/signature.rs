//! Signs a release: writes the checksums of its files and signs that list with `ssh-keygen`, which every user
//! already has.

use super::{list_packages, packages_directory};
use anyhow::{Context, Result};
use std::fs::{self, File};
use std::path::Path;
use std::process::Command;
use tooling::process::{capture, run};

const CHECKSUMS_FILE: &str = "SHA256SUMS";
/// The signature namespace, which prevents a signature made for another purpose from being accepted.
const SIGNATURE_NAMESPACE: &str = "shanraq-release";

/// Removes the checksums and the signature of an earlier run.
pub fn remove() -> Result<()> {
    let checksums = packages_directory().join(CHECKSUMS_FILE);
    for file in [checksums.with_extension("sig"), checksums]
        .iter()
        .filter(|file| file.exists())
    {
        fs::remove_file(file)?;
    }
    Ok(())
}

pub fn write_checksums() -> Result<()> {
    let checksums = capture(
        Command::new("sha256sum")
            .args(list_packages()?)
            .current_dir(packages_directory()),
    )?;
    print!("{checksums}");
    Ok(fs::write(packages_directory().join(CHECKSUMS_FILE), checksums)?)
}

/// Signs the checksums with an SSH key.
pub fn sign(key: &Path) -> Result<()> {
    let mut sign = Command::new("ssh-keygen");
    sign.args(["-Y", "sign", "-q", "-n", SIGNATURE_NAMESPACE, "-f"])
        .arg(key);
    run(sign.arg(packages_directory().join(CHECKSUMS_FILE)))?;
    verify_signature(key)
}

/// Verifies the signature and checksums as a user with the public key would.
fn verify_signature(key: &Path) -> Result<()> {
    let public_key = capture(Command::new("ssh-keygen").arg("-y").arg("-f").arg(key))?;
    let signers = tempfile::NamedTempFile::new()?;
    fs::write(signers.path(), format!("release {public_key}"))?;
    let checksums = packages_directory().join(CHECKSUMS_FILE);
    let mut verify = Command::new("ssh-keygen");
    verify
        .args(["-Y", "verify", "-I", "release", "-n", SIGNATURE_NAMESPACE, "-f"])
        .arg(signers.path());
    verify
        .arg("-s")
        .arg(checksums.with_extension("sig"))
        .stdin(File::open(&checksums)?);
    run(&mut verify).context("the signature does not verify")?;
    run(Command::new("sha256sum")
        .args(["--check", "--quiet", CHECKSUMS_FILE])
        .current_dir(packages_directory()))
}
