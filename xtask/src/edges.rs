//! Checks the structure of the workspace: dependencies point inward, `crates/` never depends on `testing/`,
//! money code never reads the wall clock, only replay tests for old rules versions, and no test file is left out of its
//! crate's test binary.

mod features;
mod layers;
mod rules;
mod rules_floor;
mod wall_clock;

use anyhow::{Result, ensure};
use rules::{BANS, Ban, FOLDERS, LAYERS, PUBLIC};
use serde_json::Value;
use std::collections::BTreeSet;
use std::fs;
use std::path::Path;
use tooling::process::{capture, cargo, workspace_root};

/// Crates that applications depend on. They must accept newer versions of their own dependencies.
const PUBLIC_LIBRARIES: &[&str] = &[
    "shanraq-ledger",
    "shanraq-wire",
    "shanraq-connect",
    "shanraq-client",
];
const PACKAGE_PREFIX: &str = "shanraq-";

/// Checks every rule against what Cargo resolves.
pub fn check() -> Result<()> {
    let metadata = crate::workspace::metadata()?;
    let mut problems = pinned_dependencies(&metadata);
    problems.extend(folder_violations(&metadata, &workspace_root()));
    problems.extend(features::differences()?);
    problems.extend(wall_clock::readings()?);
    problems.extend(rules_floor::old_versions()?);
    for (folder, layers) in LAYERS {
        problems.extend(layers::violations(&workspace_root().join(folder), layers)?);
    }
    let members: BTreeSet<&str> = packages(&metadata)
        .filter_map(|package| package["name"].as_str())
        .collect();
    for ban in BANS {
        for name in ban.packages {
            let prefixed = format!("{PACKAGE_PREFIX}{name}");
            let package = members.get(prefixed.as_str()).unwrap_or(name);
            problems.extend(ban_violations(ban, name, &transitive_dependencies(package)?));
        }
    }
    for manifest in packages(&metadata).filter_map(|package| package["manifest_path"].as_str()) {
        problems.extend(undeclared_tests(&Path::new(manifest).with_file_name("tests"))?);
    }
    ensure!(
        problems.is_empty(),
        "the workspace breaks these rules:\n  {}",
        problems.join("\n  ")
    );
    println!("the dependency rules hold for {} crates", members.len());
    Ok(())
}

fn packages(metadata: &Value) -> impl Iterator<Item = &Value> {
    metadata["packages"].as_array().into_iter().flatten()
}

/// Every dependency that is not a dev-dependency, with the package that has it.
fn dependencies(metadata: &Value) -> impl Iterator<Item = (&Value, &Value)> {
    let all = packages(metadata).flat_map(|package| {
        package["dependencies"]
            .as_array()
            .into_iter()
            .flatten()
            .map(move |dependency| (package, dependency))
    });
    all.filter(|(_, dependency)| dependency["kind"] != "dev")
}

/// The required dependencies that a public library pins to one version.
fn pinned_dependencies(metadata: &Value) -> Vec<String> {
    dependencies(metadata)
        .filter(|(package, _)| PUBLIC_LIBRARIES.iter().any(|name| package["name"] == *name))
        .filter(|(_, dependency)| {
            dependency["optional"] != true
                && dependency["req"].as_str().is_some_and(|req| req.starts_with('='))
        })
        .map(|(package, dependency)| {
            format!(
                "{} needs {} {} exactly",
                package["name"], dependency["name"], dependency["req"]
            )
        })
        .collect()
}

/// The folder of the crate in a directory. `None` if the crate does not ship.
fn folder_of<'a>(directory: &'a Path, root: &Path) -> Option<&'a str> {
    let folder = directory
        .strip_prefix(root.join("crates"))
        .ok()?
        .parent()?
        .to_str()?;
    Some(if folder.is_empty() { PUBLIC } else { folder })
}

/// The direct dependencies of shipped crates that no rule allows.
fn folder_violations(metadata: &Value, root: &Path) -> Vec<String> {
    let rank = |folder: &str| FOLDERS.iter().position(|it| *it == folder);
    let violation = |(package, dependency): (&Value, &Value)| {
        let name = package["name"].as_str()?;
        let folder = folder_of(Path::new(package["manifest_path"].as_str()?).parent()?, root)?;
        let target = dependency["name"].as_str()?;
        let Some(target_folder) = folder_of(Path::new(dependency["path"].as_str()?), root) else {
            return Some(format!("{name} ships, but depends on {target}"));
        };
        let ranks = rank(folder).zip(rank(target_folder));
        let is_allowed = name == "shanraq" || ranks.is_some_and(|(own, target)| target <= own);
        (!is_allowed).then(|| format!("{folder}/{name} depends on {target_folder}/{target}"))
    };
    dependencies(metadata).filter_map(violation).collect()
}

fn ban_violations(ban: &Ban, package: &str, reached: &BTreeSet<String>) -> Vec<String> {
    ban.forbidden
        .iter()
        .filter(|name| reached.contains(**name))
        .map(|name| format!("{package} reaches {name}, but {}", ban.reason))
        .collect()
}

/// The files beside `tests/main.rs` that it does not declare as modules. Cargo would silently skip their
/// tests.
fn undeclared_tests(folder: &Path) -> Result<Vec<String>> {
    let Ok(main) = fs::read_to_string(folder.join("main.rs")) else {
        return Ok(Vec::new());
    };
    let mut undeclared = Vec::new();
    for entry in fs::read_dir(folder)? {
        let path = entry?.path();
        let name = path.file_stem().unwrap_or_default().to_string_lossy();
        let is_module =
            path.extension().is_some_and(|extension| extension == "rs") || path.join("mod.rs").exists();
        if is_module && name != "main" && !main.contains(&format!("mod {name};")) {
            undeclared.push(format!("{} is not a module of main.rs", path.display()));
        }
    }
    Ok(undeclared)
}

/// The crate and all its normal dependencies on this platform.
fn transitive_dependencies(package: &str) -> Result<BTreeSet<String>> {
    let tree = capture(&mut cargo(&[
        "tree", "-p", package, "-e", "normal", "--prefix", "none", "--locked",
    ]))?;
    ensure!(
        tree.starts_with(package),
        "`cargo tree -p {package}` does not list {package} itself:\n{tree}"
    );
    Ok(crate_names(&tree))
}

fn crate_names(tree: &str) -> BTreeSet<String> {
    let names = tree.lines().filter_map(|line| line.split_whitespace().next());
    names
        .map(|name| name.trim_start_matches(PACKAGE_PREFIX).to_owned())
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn set(names: &[&str]) -> BTreeSet<String> {
        names.iter().map(|name| (*name).to_owned()).collect()
    }

    #[test]
    fn only_a_banned_dependency_is_reported() {
        let ban = Ban {
            reason: "it blocks",
            packages: &[],
            forbidden: &["axum", "tokio"],
        };
        assert_eq!(
            ban_violations(&ban, "history", &set(&["serde", "tokio"])),
            ["history reaches tokio, but it blocks"]
        );
    }

    #[test]
    fn dependencies_between_folders_point_inward() {
        for (from, to, is_allowed) in [
            ("engine/node", "engine/state", true),
            ("serving/api", "engine/node", true),
            ("engine/node", "serving/api", false),
            ("cluster/backup", "serving/gateway", false),
            ("serving/server", "cluster/etcd", true),
            ("shanraq-client", "engine/storage", false),
            ("unlisted/tool", "base/metrics", false),
            ("shanraq", "cli/bench", true),
        ] {
            let dependency =
                serde_json::json!({ "name": to.rsplit('/').next(), "path": format!("/x/crates/{to}") });
            let metadata = serde_json::json!({ "packages": [{ "name": from.rsplit('/').next(),
                "manifest_path": format!("/x/crates/{from}/Cargo.toml"), "dependencies": [dependency] }] });
            assert_eq!(
                folder_violations(&metadata, Path::new("/x")).is_empty(),
                is_allowed,
                "{from} to {to}"
            );
        }
    }

    #[test]
    fn a_public_library_with_a_pinned_dependency_is_reported() {
        let metadata = r#"{"packages":[
            {"name":"shanraq-client","dependencies":[{"name":"tokio","req":"=1.2.3","kind":null},{"name":"futures","req":"^0.3","kind":null}]},
            {"name":"shanraq-wire","dependencies":[{"name":"tempfile","req":"=3.1.0","kind":"dev"}]},
            {"name":"shanraq-connect","dependencies":[{"name":"ureq","req":"=3.6.0","kind":null,"optional":true}]},
            {"name":"node","dependencies":[{"name":"tokio","req":"=1.2.3","kind":null}]}]}"#;
        let found = pinned_dependencies(&serde_json::from_str(metadata).unwrap());
        assert_eq!(found, [r#""shanraq-client" needs "tokio" "=1.2.3" exactly"#]);
    }

    #[test]
    fn only_tests_of_shipped_crates_may_use_test_code() {
        let metadata = r#"{"packages":[{"name":"node","manifest_path":"/x/crates/engine/node/Cargo.toml","dependencies":[
            {"name":"harness","path":"/x/testing/harness","kind":"dev"},{"name":"chaos","path":"/x/testing/chaos","kind":null}]}]}"#;
        let found = folder_violations(&serde_json::from_str(metadata).unwrap(), Path::new("/x"));
        assert_eq!(found, ["node ships, but depends on chaos"]);
    }

    #[test]
    fn a_test_file_that_main_does_not_declare_is_reported() {
        let folder = tempfile::tempdir().unwrap();
        for (name, text) in [
            ("main.rs", "mod known;"),
            ("known.rs", ""),
            ("forgotten.rs", ""),
            ("data.txt", ""),
        ] {
            fs::write(folder.path().join(name), text).unwrap();
        }
        let found = undeclared_tests(folder.path()).unwrap();
        assert!(
            matches!(&found[..], [one] if one.contains("forgotten.rs")),
            "{found:?}"
        );
    }

    #[test]
    fn names_are_read_from_a_tree() {
        let tree = "shanraq-ledger v0.1.0 (/x/crates/shanraq-ledger)\nbitflags v2.13.2\nthiserror v2.0.1\nsyn v2.0.0 (*)\n";
        assert_eq!(
            crate_names(tree),
            set(&["ledger", "bitflags", "thiserror", "syn"])
        );
    }
}
