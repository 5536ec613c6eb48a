//! The workspace's crates, and which of them a change affects.

use crate::inputs::{Input, affects_dependents};
use anyhow::{Context, Result, ensure};
use serde::Deserialize;
use serde_json::Value;
use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::process::Command;
use tooling::process::{capture, cargo, workspace_root};

/// What `cargo metadata` says about the workspace's own crates.
pub fn metadata() -> Result<Value> {
    let text = capture(&mut cargo(&[
        "metadata",
        "--no-deps",
        "--format-version=1",
        "--locked",
    ]))?;
    Ok(serde_json::from_str(&text)?)
}

#[derive(Deserialize)]
pub struct Workspace {
    pub packages: Vec<Package>,
}

#[derive(Deserialize)]
pub struct Package {
    name: String,
    manifest_path: PathBuf,
    dependencies: Vec<Dependency>,
}

#[derive(Deserialize)]
struct Dependency {
    name: String,
    /// `dev`, `build`, or none for a normal dependency.
    kind: Option<String>,
}

impl Package {
    pub fn directory(&self) -> &Path {
        self.manifest_path.parent().expect("a manifest is in a directory")
    }
}

impl Workspace {
    pub fn read() -> Result<Self> {
        Ok(serde_json::from_value(metadata()?)?)
    }

    pub fn ensure_has(&self, name: &str) -> Result<()> {
        let names: BTreeSet<&str> = self.packages.iter().map(|it| it.name.as_str()).collect();
        ensure!(
            names.contains(name),
            "no crate is named {name:?}; choose from {}",
            Vec::from_iter(names).join(", ")
        );
        Ok(())
    }

    /// The crates whose tests can notice a change to these files.
    pub fn affected_by(&self, files: &[String]) -> Result<BTreeSet<&str>> {
        if files
            .iter()
            .any(|file| Input::BuildSettings.contains(file) || file.starts_with(".config/"))
        {
            return Ok(self.packages.iter().map(|it| it.name.as_str()).collect());
        }
        let (mut rebuilt, mut tested) = (BTreeSet::new(), BTreeSet::new());
        let mut test_data = BTreeSet::new();
        for file in files {
            match self.owner_of(file) {
                Some(owner) if affects_dependents(file) => rebuilt.extend([owner.name.as_str()]),
                Some(owner) => {
                    tested.insert(owner.name.as_str());
                    let folder = owner.directory().file_name().unwrap_or_default();
                    test_data.insert(format!("{}/tests/", folder.display()));
                }
                None if Input::Product.contains(file) => {
                    rebuilt.extend(self.mentioning(path_literals(file))?)
                }
                None => test_data.extend(path_literals(file)),
            }
        }
        tested.extend(self.mentioning(test_data)?);
        let mut queue = Vec::from_iter(rebuilt.clone());
        while let Some(changed) = queue.pop() {
            for package in &self.packages {
                for dependency in package.dependencies.iter().filter(|it| it.name == changed) {
                    tested.insert(&package.name);
                    if dependency.kind.as_deref() != Some("dev") && rebuilt.insert(&package.name) {
                        queue.push(&package.name);
                    }
                }
            }
        }
        Ok(&tested | &rebuilt)
    }

    /// The crates whose Rust source contains one of these texts.
    pub fn mentioning(&self, texts: impl IntoIterator<Item = String>) -> Result<BTreeSet<&str>> {
        let patterns: Vec<String> = texts.into_iter().map(|text| format!("-e{text}")).collect();
        if patterns.is_empty() {
            return Ok(BTreeSet::new());
        }
        let mut grep = Command::new("git");
        grep.args(["grep", "--untracked", "-lF"])
            .args(patterns)
            .args(["--", "*.rs"]);
        let output = grep
            .current_dir(workspace_root())
            .output()
            .context("cannot start git")?;
        // Status 1 means that nothing matches.
        ensure!(
            matches!(output.status.code(), Some(0 | 1)),
            "`git grep` failed: {}",
            String::from_utf8_lossy(&output.stderr)
        );
        let files = String::from_utf8(output.stdout)?;
        Ok(files
            .lines()
            .filter_map(|file| Some(self.owner_of(file)?.name.as_str()))
            .collect())
    }

    fn owner_of(&self, file: &str) -> Option<&Package> {
        let path = workspace_root().join(file);
        self.packages.iter().find(|it| path.starts_with(it.directory()))
    }
}

/// The endings of the string literals that name a file or one of its directories.
fn path_literals(file: &str) -> impl Iterator<Item = String> {
    let directories = file
        .match_indices('/')
        .flat_map(|(at, _)| [&file[..at], &file[..=at]]);
    directories
        .chain([file])
        .flat_map(|path| [format!("\"{path}\""), format!("../{path}\"")])
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    #[ignore = "needs git"]
    fn a_change_affects_its_crate_its_dependents_and_the_tests_that_read_it() {
        let workspace = Workspace::read().unwrap();
        for (file, affected, unaffected) in [
            ("crates/serving/gateway/src/lib.rs", "shanraq", "node"),
            ("crates/engine/node/tests/node.rs", "node", "gateway"),
            ("crates/deployment/topology/tests/golden/new", "server", "node"),
            (
                "testing/ledger-model/src/model.rs",
                "shanraq-ledger",
                "shanraq-wire",
            ),
            ("docs/reference/ledger.md", "shanraq-ledger", "node"),
            ("docs/runbooks/new.md", "command-line", "node"),
            ("deploy/helm/shanraq/dashboards/new.json", "rollout", "node"),
        ] {
            let found = workspace.affected_by(&[file.to_owned()]).unwrap();
            assert!(
                found.contains(affected) && !found.contains(unaffected),
                "{file}: {found:?}"
            );
        }
        assert_eq!(
            workspace.affected_by(&["Cargo.lock".to_owned()]).unwrap().len(),
            workspace.packages.len()
        );
        assert!(workspace.affected_by(&[]).unwrap().is_empty());
    }
}
