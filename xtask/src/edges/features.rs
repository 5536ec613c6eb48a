//! Checks that the binary, one crate's tests and the whole workspace give each dependency the same features. Otherwise that
//! dependency, and everything above it, would be compiled once for each.

use crate::targets::UNIFIED_FEATURES;
use anyhow::Result;
use std::collections::BTreeSet;
use tooling::process::{capture, cargo};

pub(super) fn differences() -> Result<Vec<String>> {
    let workspace = variants(&["--workspace", "--edges=normal,build,dev"])?;
    let mut problems = Vec::new();
    for package in ["shanraq", UNIFIED_FEATURES] {
        let own = variants(&["--package", package, "--edges=normal,build"])?;
        for variant in own.difference(&workspace) {
            problems.push(format!(
                "{package} uses {variant}, but the workspace enables more features; enable them in the manifest of {package}"
            ));
        }
    }
    Ok(problems)
}

/// Every crate of a selection, with its version and features.
fn variants(selection: &[&str]) -> Result<BTreeSet<String>> {
    let tree = capture(cargo(&["tree", "--locked", "--prefix=none", "--format={p} [{f}]"]).args(selection))?;
    Ok(tree
        .lines()
        .map(|line| line.trim_end_matches(" (*)").to_owned())
        .collect())
}
