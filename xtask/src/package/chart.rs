//! Packages the Helm charts.

use super::packages_directory;
use anyhow::{Context, Result};
use std::path::Path;
use std::process::Command;
use tooling::process::run;

pub fn build(source: &Path) -> Result<()> {
    let helm = e2e::kubernetes::helm_binary()?.context("install Helm, or micromamba to have it installed")?;
    let mut package = Command::new(helm);
    package.args(["package", "shanraq", "shanraq-cards", "--destination"]);
    run(package
        .arg(packages_directory())
        .current_dir(source.join("deploy/helm")))
}
