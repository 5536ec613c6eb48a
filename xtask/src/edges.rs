//! Checks the structure of the workspace: dependencies point inward, `crates/` never depends on `testing/`,
//! and no test file is left out of its crate's test binary.

use anyhow::{Result, ensure};
use serde_json::Value;
use std::collections::BTreeSet;
use std::fs;
use std::path::Path;
use tooling::process::{capture, cargo, workspace_root};

/// The allowed dependencies of a crate, direct or transitive. Names omit the `shanraq-` prefix.
struct Rule {
    package: &'static str,
    /// The only workspace crates that it may depend on.
    allowed: &'static [&'static str],
    /// Third-party crates that it must not depend on.
    forbidden: &'static [&'static str],
}

/// The pure core must do no I/O, read no clock and draw no randomness.
const IMPURE_CRATES: &[&str] = &[
    "tokio",
    "rand",
    "rustix",
    "tracing",
    "aws-lc-rs",
    "getrandom",
    "libc",
    "axum",
    "tonic",
];
/// Synchronous crates must not depend on an async runtime.
const ASYNC_CRATES: &[&str] = &["tokio", "axum", "tonic", "hyper"];

const RULES: &[Rule] = &[
    Rule {
        package: "ledger",
        allowed: &[],
        forbidden: IMPURE_CRATES,
    },
    Rule {
        package: "access-state",
        allowed: &["ledger"],
        forbidden: IMPURE_CRATES,
    },
    Rule {
        package: "policy",
        allowed: &["ledger", "access-state", "metrics"],
        forbidden: ASYNC_CRATES,
    },
    Rule {
        package: "state",
        allowed: &["access-state", "controls-state", "ledger", "records", "shards"],
        forbidden: IMPURE_CRATES,
    },
    Rule {
        package: "records",
        allowed: &["ledger"],
        forbidden: IMPURE_CRATES,
    },
    Rule {
        package: "regions",
        allowed: &[],
        forbidden: IMPURE_CRATES,
    },
    Rule {
        package: "shards",
        allowed: &["ledger"],
        forbidden: IMPURE_CRATES,
    },
    Rule {
        package: "controls-state",
        allowed: &["access-state", "ledger"],
        forbidden: IMPURE_CRATES,
    },
    Rule {
        package: "aml",
        allowed: &[],
        forbidden: IMPURE_CRATES,
    },
    Rule {
        package: "autoscale",
        allowed: &[],
        forbidden: IMPURE_CRATES,
    },
    Rule {
        package: "incidents",
        allowed: &[],
        forbidden: IMPURE_CRATES,
    },
    Rule {
        package: "card-numbers",
        allowed: &[],
        forbidden: IMPURE_CRATES,
    },
    // The vault is independent of the ledger, which keeps the nodes out of PCI DSS scope.
    Rule {
        package: "card-vault",
        allowed: &[
            "account-keys",
            "card-numbers",
            "connect",
            "key-providers",
            "logs",
            "metrics",
            "runtime",
            "storage",
            "toml-file",
        ],
        forbidden: &["tonic"],
    },
    Rule {
        package: "controls-report",
        allowed: &[],
        forbidden: IMPURE_CRATES,
    },
    Rule {
        package: "transparency",
        allowed: &[],
        forbidden: ASYNC_CRATES,
    },
    // An auditor's verifier contains no node and cannot use the network.
    Rule {
        package: "evidence",
        allowed: &[
            "access-state",
            "controls-state",
            "ledger",
            "records",
            "shards",
            "state",
            "storage",
            "journal",
            "toml-file",
            "transparency",
        ],
        forbidden: &["tokio", "axum", "tonic", "hyper", "rustls", "socket2", "ureq"],
    },
    // The console reaches the ledger only through the REST API.
    Rule {
        package: "web-console",
        allowed: &[],
        forbidden: &[],
    },
    Rule {
        package: "storage",
        allowed: &[],
        forbidden: ASYNC_CRATES,
    },
    Rule {
        package: "account-keys",
        allowed: &["metrics", "storage"],
        forbidden: ASYNC_CRATES,
    },
    Rule {
        package: "privacy",
        allowed: &[
            "account-keys",
            "access-state",
            "ledger",
            "records",
            "controls-state",
            "shards",
            "state",
            "storage",
            "journal",
            "history",
            "metrics",
            "node",
            "regions",
        ],
        forbidden: &["axum"],
    },
    Rule {
        package: "toml-file",
        allowed: &[],
        forbidden: ASYNC_CRATES,
    },
    Rule {
        package: "metrics",
        allowed: &[],
        forbidden: ASYNC_CRATES,
    },
    Rule {
        package: "logs",
        allowed: &[],
        forbidden: ASYNC_CRATES,
    },
    Rule {
        package: "pki",
        allowed: &[],
        // It must not open sockets either.
        forbidden: &["tokio", "axum", "tonic", "hyper", "rustls", "socket2"],
    },
    Rule {
        package: "connect",
        allowed: &["toml-file"],
        forbidden: &["axum"],
    },
    Rule {
        package: "login-methods",
        allowed: &["ledger", "connect"],
        forbidden: ASYNC_CRATES,
    },
    Rule {
        package: "journal",
        allowed: &[
            "access-state",
            "ledger",
            "records",
            "controls-state",
            "shards",
            "state",
            "storage",
        ],
        forbidden: ASYNC_CRATES,
    },
    Rule {
        package: "archive",
        allowed: &[
            "access-state",
            "ledger",
            "records",
            "controls-state",
            "shards",
            "state",
            "storage",
            "journal",
            "connect",
            "toml-file",
        ],
        forbidden: &["axum"],
    },
    Rule {
        package: "history",
        allowed: &["ledger", "storage"],
        forbidden: ASYNC_CRATES,
    },
    Rule {
        package: "payments",
        allowed: &["ledger", "toml-file"],
        forbidden: ASYNC_CRATES,
    },
    Rule {
        package: "classification",
        allowed: &["ledger"],
        forbidden: ASYNC_CRATES,
    },
    Rule {
        package: "screening",
        allowed: &[],
        forbidden: IMPURE_CRATES,
    },
    Rule {
        package: "reconciliation",
        allowed: &["payments", "ledger", "toml-file"],
        forbidden: ASYNC_CRATES,
    },
    Rule {
        package: "journal-postgres",
        allowed: &[
            "access-state",
            "ledger",
            "records",
            "controls-state",
            "shards",
            "state",
            "storage",
            "journal",
            "connect",
        ],
        forbidden: &["axum", "tonic", "hyper"],
    },
    Rule {
        package: "etcd",
        allowed: &["connect"],
        forbidden: &["axum"],
    },
    Rule {
        package: "live-settings",
        allowed: &["etcd", "connect"],
        forbidden: &["axum"],
    },
    Rule {
        package: "postgres-failover",
        allowed: &["etcd", "toml-file", "connect"],
        forbidden: &["axum"],
    },
    Rule {
        package: "election",
        allowed: &["etcd", "connect"],
        forbidden: &["axum"],
    },
    Rule {
        package: "topology",
        allowed: &["autoscale", "storage", "toml-file", "pki"],
        // It must not open sockets either.
        forbidden: &["tokio", "axum", "tonic", "hyper", "socket2"],
    },
    Rule {
        package: "rollout",
        allowed: &["autoscale", "topology", "storage", "toml-file", "connect", "pki"],
        forbidden: ASYNC_CRATES,
    },
    Rule {
        package: "key-providers",
        allowed: &["metrics", "account-keys", "storage", "connect"],
        forbidden: ASYNC_CRATES,
    },
    Rule {
        package: "key-rotation",
        allowed: &[
            "metrics",
            "autoscale",
            "account-keys",
            "key-providers",
            "rollout",
            "topology",
            "storage",
            "toml-file",
            "connect",
            "pki",
        ],
        forbidden: ASYNC_CRATES,
    },
    Rule {
        package: "local-cluster",
        allowed: &[
            "autoscale",
            "rollout",
            "topology",
            "storage",
            "toml-file",
            "connect",
            "pki",
        ],
        forbidden: ASYNC_CRATES,
    },
    Rule {
        package: "node",
        allowed: &[
            "account-keys",
            "access-state",
            "ledger",
            "records",
            "controls-state",
            "state",
            "storage",
            "journal",
            "history",
            "metrics",
            "regions",
            "shards",
        ],
        forbidden: &["axum", "tonic", "hyper"],
    },
    Rule {
        package: "wire",
        allowed: &["ledger"],
        forbidden: &["axum"],
    },
    Rule {
        package: "client",
        allowed: &["ledger", "wire", "connect"],
        // Applications compile all of its dependencies.
        forbidden: &["axum", "tokio-postgres", "ureq"],
    },
    Rule {
        package: "compliance-jobs",
        allowed: &[
            "account-keys",
            "regions",
            "aml",
            "screening",
            "reconciliation",
            "payments",
            "access-state",
            "ledger",
            "records",
            "controls-state",
            "controls-report",
            "shards",
            "state",
            "storage",
            "journal",
            "history",
            "metrics",
            "node",
            "toml-file",
        ],
        forbidden: &["axum"],
    },
    Rule {
        package: "gateway",
        allowed: &[
            "account-keys",
            "privacy",
            "card-numbers",
            "compliance-jobs",
            "aml",
            "screening",
            "reconciliation",
            "payments",
            "access-state",
            "policy",
            "ledger",
            "records",
            "controls-state",
            "controls-report",
            "shards",
            "state",
            "wire",
            "storage",
            "journal",
            "history",
            "metrics",
            "node",
            "regions",
            "connect",
            "login-methods",
            "audit",
            "evidence",
            "transparency",
            "toml-file",
        ],
        forbidden: &["axum"],
    },
    Rule {
        package: "api",
        allowed: &[
            "account-keys",
            "privacy",
            "card-numbers",
            "compliance-jobs",
            "aml",
            "screening",
            "reconciliation",
            "gateway",
            "audit",
            "evidence",
            "transparency",
            "access-state",
            "policy",
            "ledger",
            "records",
            "controls-state",
            "controls-report",
            "shards",
            "state",
            "wire",
            "storage",
            "journal",
            "history",
            "metrics",
            "node",
            "regions",
            "connect",
            "login-methods",
            "traces",
            "payments",
            "toml-file",
        ],
        forbidden: &[],
    },
    Rule {
        package: "traces",
        allowed: &["connect", "metrics"],
        forbidden: &["axum"],
    },
    Rule {
        package: "member",
        allowed: &[
            "account-keys",
            "access-state",
            "ledger",
            "records",
            "controls-state",
            "shards",
            "state",
            "storage",
            "journal",
            "history",
            "metrics",
            "node",
            "regions",
            "wire",
            "journal-postgres",
            "etcd",
            "election",
            "connect",
        ],
        forbidden: &[],
    },
    Rule {
        package: "xtask",
        allowed: &["tooling", "e2e", "perf"],
        forbidden: &["tokio", "axum", "tonic"],
    },
];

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
    let metadata = capture(&mut cargo(&[
        "metadata",
        "--no-deps",
        "--format-version=1",
        "--locked",
    ]))?;
    let metadata: Value = serde_json::from_str(&metadata)?;
    let mut problems = pinned_dependencies(&metadata);
    problems.extend(dependencies_on_test_code(&metadata, &workspace_root()));
    let members: BTreeSet<&str> = packages(&metadata)
        .filter_map(|package| package["name"].as_str())
        .collect();
    let workspace_crates = members
        .iter()
        .map(|name| name.trim_start_matches(PACKAGE_PREFIX).to_owned())
        .collect();
    for rule in RULES {
        let prefixed = format!("{PACKAGE_PREFIX}{}", rule.package);
        let package = members.get(prefixed.as_str()).unwrap_or(&rule.package);
        problems.extend(violations(
            rule,
            &workspace_crates,
            &transitive_dependencies(package)?,
        ));
    }
    for manifest in packages(&metadata).filter_map(|package| package["manifest_path"].as_str()) {
        problems.extend(undeclared_tests(&Path::new(manifest).with_file_name("tests"))?);
    }
    ensure!(
        problems.is_empty(),
        "the workspace breaks these rules:\n  {}",
        problems.join("\n  ")
    );
    println!("{} dependency rules hold", RULES.len());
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

/// The dependencies of `crates/` on `testing/`.
fn dependencies_on_test_code(metadata: &Value, root: &Path) -> Vec<String> {
    let is_under = |path: &Value, folder| {
        path.as_str()
            .is_some_and(|path| Path::new(path).starts_with(root.join(folder)))
    };
    dependencies(metadata)
        .filter(|(package, dependency)| {
            is_under(&package["manifest_path"], "crates") && is_under(&dependency["path"], "testing")
        })
        .map(|(package, dependency)| {
            format!("{} ships, but depends on {}", package["name"], dependency["name"])
        })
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

fn violations(rule: &Rule, workspace_crates: &BTreeSet<String>, reached: &BTreeSet<String>) -> Vec<String> {
    let disallowed_internal = reached.iter().filter(|name| {
        workspace_crates.contains(*name) && *name != rule.package && !rule.allowed.contains(&name.as_str())
    });
    let forbidden_external = reached
        .iter()
        .filter(|name| rule.forbidden.contains(&name.as_str()));
    disallowed_internal
        .chain(forbidden_external)
        .map(|name| format!("{} reaches {name}", rule.package))
        .collect()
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

    const RULE: Rule = Rule {
        package: "history",
        allowed: &["ledger"],
        forbidden: &["tokio"],
    };

    #[test]
    fn an_allowed_dependency_is_not_reported() {
        let found = violations(
            &RULE,
            &set(&["history", "ledger", "node"]),
            &set(&["history", "ledger", "serde"]),
        );
        assert_eq!(found, Vec::<String>::new());
    }

    #[test]
    fn an_outward_dependency_and_a_forbidden_one_are_both_reported() {
        let found = violations(
            &RULE,
            &set(&["history", "ledger", "node"]),
            &set(&["history", "node", "tokio"]),
        );
        assert_eq!(found, ["history reaches node", "history reaches tokio"]);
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
        let found = dependencies_on_test_code(&serde_json::from_str(metadata).unwrap(), Path::new("/x"));
        assert_eq!(found, [r#""node" ships, but depends on "chaos""#]);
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
