//! Supply chain checks: audits the dependencies with cargo-deny (`deny.toml`) and cargo-audit, and generates
//! the SBOM (CycloneDX).

use crate::workspace::Workspace;
use anyhow::{Context, Result, ensure};
use serde_json::Value;
use std::collections::BTreeSet;
use std::fs;
use std::path::PathBuf;
use std::process::Command;
use tooling::process::{capture, cargo, run, target_folder, workspace_root};
use tooling::{installed, python};

/// The version of the SBOM generator. No registry offers a prebuilt binary.
const CYCLONEDX_VERSION: &str = "0.5.10";
/// The generator leaves a file with this name next to the manifest of every binary in the workspace.
const OUTPUT_NAME: &str = "left-by-sbom";

/// Options for generating the SBOM.
#[derive(clap::Args, Default)]
pub struct SbomOptions {
    /// The output file. Default: `shanraq.cdx.json` in the target directory.
    #[arg(long, value_name = "FILE")]
    pub out: Option<PathBuf>,
}

/// Options for checking security advisories.
#[derive(clap::Args)]
pub struct AdvisoryOptions {
    /// A local clone of the RustSec database. Default: fetch it from GitHub.
    #[arg(long, value_name = "DIRECTORY")]
    database: Option<PathBuf>,
}

/// Checks licences, bans and sources, which need nothing but the crates themselves.
pub fn check_dependencies() -> Result<()> {
    run(&mut cargo(&["fetch", "--locked", "--quiet"]))?;
    let mut command = Command::new(python::DEPENDENCY_AUDIT.tool_path("cargo-deny")?);
    // When online, cargo-deny would fetch more than just crates.
    command
        .current_dir(workspace_root())
        .args(["--locked", "--offline", "check"]);
    run(command.args(["--hide-inclusion-graph", "bans", "licenses", "sources"]))
}

/// Checks for known vulnerabilities and yanked crates.
pub fn advisories(options: &AdvisoryOptions) -> Result<()> {
    let mut command = Command::new(python::DEPENDENCY_AUDIT.tool_path("cargo-audit")?);
    command
        .current_dir(workspace_root())
        .args(["audit", "--deny", "yanked", "--deny", "unsound"]);
    if let Some(database) = &options.database {
        command.arg("--no-fetch").arg("--db").arg(database);
    }
    run(&mut command)
}

/// Writes the SBOM, after checking it against cargo's dependency tree.
pub fn sbom(options: &SbomOptions) -> Result<()> {
    let out = options.out.clone();
    let out = out.unwrap_or_else(|| target_folder().join("shanraq.cdx.json"));
    let sbom: Value = serde_json::from_str(&generate_sbom()?)?;
    let missing = missing_from_sbom(&sbom, &binary_dependencies()?);
    ensure!(missing.is_empty(), "the SBOM is missing {}", missing.join(", "));
    let text = serde_json::to_string_pretty(&sbom)? + "\n";
    fs::write(&out, text).with_context(|| format!("cannot write {}", out.display()))?;
    println!("{}", out.display());
    Ok(())
}

/// Generates the SBOM of the shipped binary. Paths are relative to the checkout, so that its location is not
/// disclosed.
fn generate_sbom() -> Result<String> {
    let manifest = workspace_root().join("crates/shanraq/Cargo.toml");
    let result = run(
        Command::new(installed::cargo_install("cargo-cyclonedx", CYCLONEDX_VERSION)?)
            .current_dir(workspace_root())
            .args([
                "cyclonedx",
                "--quiet",
                "--format",
                "json",
                "--spec-version",
                "1.6",
            ])
            .args(["--override-filename", OUTPUT_NAME, "--manifest-path"])
            .arg(&manifest),
    );
    let file_name = format!("{OUTPUT_NAME}.json");
    let text = fs::read_to_string(manifest.with_file_name(&file_name));
    for folder in member_directories()? {
        // Not every crate has such a file.
        let _ = fs::remove_file(folder.join(&file_name));
    }
    result?;
    Ok(text?.replace(&format!("file://{}", workspace_root().display()), "file://"))
}

/// The folders of the workspace's crates.
fn member_directories() -> Result<Vec<PathBuf>> {
    let packages = Workspace::read()?.packages;
    Ok(packages.iter().map(|it| it.directory().to_owned()).collect())
}

/// The names and versions of all the binary's dependencies on this platform.
fn binary_dependencies() -> Result<BTreeSet<String>> {
    let tree_args = [
        "tree",
        "--package",
        "shanraq",
        "--edges",
        "normal",
        "--prefix",
        "none",
        "--locked",
    ];
    let tree = capture(&mut cargo(&tree_args))?;
    let name_and_version = |line: &str| {
        let (name, rest) = line.split_once(" v")?;
        Some(format!("{name}@{}", rest.split(' ').next()?))
    };
    Ok(tree.lines().filter_map(name_and_version).collect())
}

fn missing_from_sbom(sbom: &Value, expected: &BTreeSet<String>) -> Vec<String> {
    let components = sbom["components"].as_array().into_iter().flatten();
    let root_component = &sbom["metadata"]["component"];
    let listed: BTreeSet<String> = components
        .chain([root_component])
        .filter_map(|component| {
            Some(format!(
                "{}@{}",
                component["name"].as_str()?,
                component["version"].as_str()?
            ))
        })
        .collect();
    expected.difference(&listed).cloned().collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_crate_missing_from_the_sbom_is_reported_with_its_version() {
        let sbom = r#"{"metadata":{"component":{"name":"shanraq","version":"0.1.0"}},
            "components":[{"name":"tokio","version":"1.2.3"},{"name":"bytes","version":"1.0.0"}]}"#;
        let expected = ["shanraq@0.1.0", "tokio@1.2.4", "bytes@1.0.0"].map(str::to_owned);
        let missing = missing_from_sbom(&serde_json::from_str(sbom).unwrap(), &expected.into());
        assert_eq!(missing, ["tokio@1.2.4"]);
    }
}
