//! Builds the Debian package with debhelper from `packaging/debian`, including its version and generated
//! documentation.

use super::{Commit, packages_directory, release_of};
use anyhow::Result;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;
use tooling::process::{apt_install, capture, find_program, run, workspace_root};

/// Each shell with the file name that it expects for its completion script.
const SHELLS: &[(&str, &str)] = &[("bash", "shanraq"), ("zsh", "_shanraq"), ("fish", "shanraq.fish")];

/// Packages the binary with the given Debian revision, and returns the package's path.
pub fn build(shanraq: &Path, sbom: &Path, revision: &str) -> Result<PathBuf> {
    if find_program("dh").is_none() || find_program("dpkg-buildpackage").is_none() {
        apt_install(&["debhelper", "dpkg-dev"])?;
    }
    let staging = packages_directory().join("deb");
    if staging.exists() {
        fs::remove_dir_all(&staging)?;
    }
    fs::create_dir_all(&staging)?;
    let packaging = workspace_root().join("packaging");
    run(Command::new("cp")
        .arg("--recursive")
        .arg(packaging.join("debian"))
        .arg(&staging))?;
    fs::copy(shanraq, staging.join("shanraq"))?;
    fs::copy(packaging.join("shanraq.toml"), staging.join("shanraq.toml"))?;
    fs::copy(workspace_root().join("NOTICE"), staging.join("NOTICE"))?;
    fs::copy(sbom, staging.join("shanraq.cdx.json"))?;
    generate_docs(shanraq, &staging)?;
    let version = format!("{}-{revision}", release_of(shanraq)?);
    let commit = Commit::head()?;
    fs::write(staging.join("debian/changelog"), changelog(&version, &commit))?;
    run(Command::new("dpkg-buildpackage")
        .args(["--build=binary", "--no-sign"])
        .current_dir(&staging)
        // Packaging the debug symbols takes longer than everything else.
        .env("DEB_BUILD_OPTIONS", "noautodbgsym")
        .env("SOURCE_DATE_EPOCH", &commit.unix_time))?;
    let architecture = capture(Command::new("dpkg").arg("--print-architecture"))?;
    let package = packages_directory().join(format!("shanraq_{version}_{}.deb", architecture.trim()));
    // Only Debian's own archive needs these files.
    for extension in ["buildinfo", "changes"] {
        fs::remove_file(package.with_extension(extension))?;
    }
    println!("{}", package.display());
    Ok(package)
}

/// Generates the manual pages and shell completions.
fn generate_docs(shanraq: &Path, staging: &Path) -> Result<()> {
    run(Command::new(shanraq)
        .args(["tools", "man"])
        .arg(staging.join("man")))?;
    let completions = staging.join("completions");
    fs::create_dir(&completions)?;
    for (shell, file) in SHELLS {
        let script = capture(Command::new(shanraq).args(["tools", "completion", shell]))?;
        fs::write(completions.join(file), script)?;
    }
    Ok(())
}

/// The Debian changelog, which also sets the package version.
fn changelog(version: &str, commit: &Commit) -> String {
    let Commit { hash, date, .. } = commit;
    format!(
        "shanraq ({version}) bookworm; urgency=medium\n\n  * Built from commit {hash}.\n\n \
         -- Shanraq maintainers <shanraq@localhost>  {date}\n"
    )
}
