//! Dependencies point inward. Owns: the table of which crate may lean on which, and what the core must never reach.

use crate::process::{capture, cargo};
use anyhow::{Result, ensure};
use serde_json::Value;
use std::collections::BTreeSet;

/// What a crate may reach, of ours, at any depth; and what of others it must never reach.
struct Rule {
    package: &'static str,
    may_reach: &'static [&'static str],
    never: &'static [&'static str],
}

/// I/O, time and randomness: what the pure core must not have.
const IMPURE: &[&str] = &[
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
/// What a synchronous crate has no use for.
const ASYNCHRONOUS: &[&str] = &["tokio", "axum", "tonic", "hyper"];

const RULES: &[Rule] = &[
    Rule {
        package: "ledger",
        may_reach: &[],
        never: IMPURE,
    },
    Rule {
        package: "access",
        may_reach: &["ledger"],
        never: IMPURE,
    },
    Rule {
        package: "baselines",
        may_reach: &[],
        // What it leans on knows `tracing`, which it gives nothing.
        never: &[
            "tokio",
            "rand",
            "rustix",
            "aws-lc-rs",
            "getrandom",
            "libc",
            "axum",
            "tonic",
        ],
    },
    Rule {
        package: "policy",
        may_reach: &["ledger", "access"],
        never: ASYNCHRONOUS,
    },
    Rule {
        package: "state",
        may_reach: &["access", "ledger"],
        never: IMPURE,
    },
    Rule {
        package: "storage",
        may_reach: &[],
        never: ASYNCHRONOUS,
    },
    Rule {
        package: "toml-file",
        may_reach: &[],
        never: ASYNCHRONOUS,
    },
    Rule {
        package: "metrics",
        may_reach: &[],
        never: ASYNCHRONOUS,
    },
    Rule {
        package: "logs",
        may_reach: &[],
        never: ASYNCHRONOUS,
    },
    Rule {
        package: "pki",
        may_reach: &[],
        // It opens no socket either.
        never: &["tokio", "axum", "tonic", "hyper", "rustls", "socket2"],
    },
    Rule {
        package: "connect",
        may_reach: &["toml-file"],
        never: &["axum"],
    },
    Rule {
        package: "identity",
        may_reach: &["ledger", "connect"],
        never: ASYNCHRONOUS,
    },
    Rule {
        package: "journal",
        may_reach: &["access", "ledger", "state", "storage"],
        never: ASYNCHRONOUS,
    },
    Rule {
        package: "archive",
        may_reach: &[
            "access",
            "ledger",
            "state",
            "storage",
            "journal",
            "connect",
            "toml-file",
        ],
        never: &["axum"],
    },
    Rule {
        package: "history",
        may_reach: &["ledger", "storage"],
        never: ASYNCHRONOUS,
    },
    Rule {
        package: "payments",
        may_reach: &["ledger", "toml-file"],
        never: ASYNCHRONOUS,
    },
    Rule {
        package: "journal-postgres",
        may_reach: &["access", "ledger", "state", "storage", "journal", "connect"],
        never: &["axum", "tonic", "hyper"],
    },
    Rule {
        package: "etcd",
        may_reach: &["connect"],
        never: &["axum"],
    },
    Rule {
        package: "configuration",
        may_reach: &["etcd", "connect"],
        never: &["axum"],
    },
    Rule {
        package: "sentinel",
        may_reach: &["etcd", "toml-file", "connect"],
        never: &["axum"],
    },
    Rule {
        package: "election",
        may_reach: &["etcd", "connect"],
        never: &["axum"],
    },
    Rule {
        package: "topology",
        may_reach: &["storage", "toml-file", "pki"],
        // It opens no socket either.
        never: &["tokio", "axum", "tonic", "hyper", "socket2"],
    },
    Rule {
        package: "laboratory",
        may_reach: &["topology", "storage", "toml-file", "connect", "pki"],
        never: ASYNCHRONOUS,
    },
    Rule {
        package: "node",
        may_reach: &[
            "access", "ledger", "state", "storage", "journal", "history", "metrics",
        ],
        never: &["axum", "tonic", "hyper"],
    },
    Rule {
        package: "wire",
        may_reach: &["ledger"],
        never: &["axum"],
    },
    Rule {
        package: "client",
        may_reach: &["ledger", "wire", "connect"],
        // Other people's programs compile all that it reaches.
        never: &["axum", "tokio-postgres", "ureq"],
    },
    Rule {
        package: "auth",
        may_reach: &[
            "access", "policy", "ledger", "state", "wire", "storage", "journal", "history", "metrics",
            "node", "connect", "identity",
        ],
        never: &["axum"],
    },
    Rule {
        package: "api",
        may_reach: &[
            "auth", "access", "policy", "ledger", "state", "wire", "storage", "journal", "history",
            "metrics", "node", "connect", "identity", "traces",
        ],
        never: &[],
    },
    Rule {
        package: "traces",
        may_reach: &["connect", "metrics"],
        never: &["axum"],
    },
    Rule {
        package: "member",
        may_reach: &[
            "access",
            "ledger",
            "state",
            "storage",
            "journal",
            "history",
            "metrics",
            "node",
            "wire",
            "journal-postgres",
            "etcd",
            "election",
            "connect",
        ],
        never: &[],
    },
    Rule {
        package: "xtask",
        may_reach: &[],
        never: &["tokio", "axum", "tonic"],
    },
];

/// Crates that other people's programs build on: what these lean on may be newer there than here.
const LIBRARIES: &[&str] = &["ledger", "wire", "connect", "client"];

/// Checks every rule against what cargo resolves, and that the libraries state ranges.
pub fn check() -> Result<()> {
    let ours = members()?;
    let metadata = capture(&mut cargo(&[
        "metadata",
        "--no-deps",
        "--format-version=1",
        "--locked",
    ]))?;
    let mut broken = pinned(&serde_json::from_str(&metadata)?);
    for rule in RULES {
        ensure!(
            ours.contains(rule.package),
            "the table names `{}`, which is no member of the workspace",
            rule.package
        );
        let reached = reached_by(rule.package)?;
        broken.extend(violations(rule, &ours, &reached));
    }
    ensure!(
        broken.is_empty(),
        "forbidden dependencies:\n  {}",
        broken.join("\n  ")
    );
    println!("{} rules hold", RULES.len());
    Ok(())
}

/// Dependencies of the libraries that admit one version alone. One that is optional binds nobody who does without it.
fn pinned(metadata: &Value) -> Vec<String> {
    let packages = metadata["packages"].as_array().into_iter().flatten();
    let libraries = packages.filter(|package| LIBRARIES.iter().any(|name| package["name"] == *name));
    let pinned = |package: &Value| {
        let dependencies = package["dependencies"].as_array().cloned().unwrap_or_default();
        let name = package["name"].clone();
        dependencies
            .into_iter()
            .filter(|one| one["kind"] != "dev" && one["optional"] != true)
            .filter(|one| one["req"].as_str().is_some_and(|req| req.starts_with('=')))
            .map(move |one| format!("{name} needs {} {} exactly", one["name"], one["req"]))
    };
    libraries.flat_map(pinned).collect()
}

fn violations(rule: &Rule, ours: &BTreeSet<String>, reached: &BTreeSet<String>) -> Vec<String> {
    let inward = reached.iter().filter(|name| {
        ours.contains(*name) && *name != rule.package && !rule.may_reach.contains(&name.as_str())
    });
    let foreign = reached.iter().filter(|name| rule.never.contains(&name.as_str()));
    inward
        .chain(foreign)
        .map(|name| format!("{} reaches {name}", rule.package))
        .collect()
}

fn members() -> Result<BTreeSet<String>> {
    let text = capture(&mut cargo(&[
        "tree",
        "--workspace",
        "--depth",
        "0",
        "--prefix",
        "none",
        "--locked",
        "-e",
        "normal",
    ]))?;
    Ok(names(&text))
}

/// The crate itself and everything it is built with for this machine, build scripts and tests left out.
fn reached_by(package: &str) -> Result<BTreeSet<String>> {
    let text = capture(&mut cargo(&[
        "tree", "-p", package, "-e", "normal", "--prefix", "none", "--locked",
    ]))?;
    let reached = names(&text);
    ensure!(
        reached.contains(package),
        "`cargo tree -p {package}` does not name {package} itself:\n{text}"
    );
    Ok(reached)
}

fn names(tree: &str) -> BTreeSet<String> {
    tree.lines()
        .filter_map(|line| line.split_whitespace().next())
        .map(str::to_owned)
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
        may_reach: &["ledger"],
        never: &["tokio"],
    };

    #[test]
    fn what_a_rule_allows_is_no_violation() {
        let found = violations(
            &RULE,
            &set(&["history", "ledger", "node"]),
            &set(&["history", "ledger", "serde"]),
        );
        assert_eq!(found, Vec::<String>::new());
    }

    #[test]
    fn a_crate_of_ours_further_out_and_a_forbidden_one_are_both_named() {
        let found = violations(
            &RULE,
            &set(&["history", "ledger", "node"]),
            &set(&["history", "node", "tokio"]),
        );
        assert_eq!(found, ["history reaches node", "history reaches tokio"]);
    }

    #[test]
    fn a_library_that_admits_one_version_alone_is_named() {
        let metadata = r#"{"packages":[
            {"name":"client","dependencies":[{"name":"tokio","req":"=1.2.3","kind":null},{"name":"futures","req":"^0.3","kind":null}]},
            {"name":"wire","dependencies":[{"name":"tempfile","req":"=3.1.0","kind":"dev"}]},
            {"name":"connect","dependencies":[{"name":"ureq","req":"=3.6.0","kind":null,"optional":true}]},
            {"name":"node","dependencies":[{"name":"tokio","req":"=1.2.3","kind":null}]}]}"#;
        let found = pinned(&serde_json::from_str(metadata).unwrap());
        assert_eq!(found, [r#""client" needs "tokio" "=1.2.3" exactly"#]);
    }

    #[test]
    fn names_are_read_from_a_tree() {
        let tree = "ledger v0.1.0 (/x/crates/ledger)\nbitflags v2.13.2\nthiserror v2.0.1\nsyn v2.0.0 (*)\n";
        assert_eq!(names(tree), set(&["ledger", "bitflags", "thiserror", "syn"]));
    }
}
