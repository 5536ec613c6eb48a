//! Keeps rules versions up to the floor out of the code that serves. Only replay and verification meet such versions.

use anyhow::{Context as _, Result};
use std::collections::BTreeSet;
use std::process::Command;
use tooling::process::{capture, workspace_root};

/// The code that replays, encodes or verifies stored blocks and snapshots, by the start of its path.
const REPLAY_CODE: &[&str] = &[
    "crates/shanraq-ledger/src/",
    "crates/engine/access-state/src/",
    "crates/engine/controls-state/src/",
    "crates/engine/journal/src/draft.rs",
    "crates/engine/records/src/",
    "crates/engine/shards/src/",
    "crates/engine/state/src/",
    "crates/banking/sql-projection/src/replica.rs",
    "crates/compliance/evidence/src/",
    "crates/cluster/backup/src/restore/outline.rs",
];

/// The lines of other shipped code that name such a version.
pub(super) fn old_versions() -> Result<Vec<String>> {
    let mut grep = Command::new("grep");
    grep.current_dir(workspace_root());
    grep.args([
        "-rnE",
        "--include=*.rs",
        "--exclude-dir=tests",
        "--exclude-dir=target",
    ]);
    violations(&capture(grep.args(["_SINCE|RULES_|rules", "crates"]))?)
}

/// `lines` has the form `path:number:text`.
fn violations(lines: &str) -> Result<Vec<String>> {
    let code: Vec<(&str, Vec<&str>)> = lines
        .lines()
        .filter_map(|line| Some((line, words(line.splitn(3, ':').nth(2)?))))
        .collect();
    let constants = || code.iter().filter_map(|(_, words)| constant(words));
    let (_, floor) = constants()
        .find(|(name, _)| *name == "RULES_FLOOR")
        .context("no crate defines RULES_FLOOR")?;
    let old_names: BTreeSet<&str> = constants()
        .filter(|(name, version)| {
            *version <= floor && (name.ends_with("_SINCE") || name.contains("RULES_VERSION"))
        })
        .map(|(name, _)| name)
        .collect();
    let mut found = Vec::new();
    for (line, words) in &code {
        let is_old =
            words.iter().any(|word| old_names.contains(word)) || compares_with_old_number(words, floor);
        if is_old && !REPLAY_CODE.iter().any(|path| line.starts_with(path)) {
            found.push(format!(
                "{line}: a writer serves under rules version {floor} or newer, so only replay may test for this one"
            ));
        }
    }
    Ok(found)
}

/// The identifiers, numbers and comparison operators of a line, without its comment.
fn words(text: &str) -> Vec<&str> {
    let code = text.split_once("//").map_or(text, |(code, _)| code);
    code.split(|it: char| !it.is_alphanumeric() && !"_<>=!".contains(it))
        .filter(|word| !word.is_empty())
        .collect()
}

/// The name and value in `const NAME: TYPE = NUMBER`.
fn constant<'a>(words: &[&'a str]) -> Option<(&'a str, u32)> {
    match words {
        [.., "const", name, _, "=", value] => Some((*name, value.parse().ok()?)),
        _ => None,
    }
}

/// Whether the line compares a rules version with a number up to the floor.
fn compares_with_old_number(words: &[&str], floor: u32) -> bool {
    words.windows(3).any(|it| {
        let is_old_version = |name: &str, number: &str| {
            (name == "rules" || name.ends_with("rules_version"))
                && number
                    .parse()
                    .is_ok_and(|version: u32| (1..=floor).contains(&version))
        };
        ["<", "<=", ">", ">=", "==", "!="].contains(&it[1])
            && (is_old_version(it[0], it[2]) || is_old_version(it[2], it[0]))
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    const DEFINITIONS: &str = "crates/shanraq-ledger/src/lib.rs:1:pub const RULES_FLOOR: u32 = 10;
crates/shanraq-ledger/src/lib.rs:2:pub const RULES_VERSION: u32 = 11;
crates/shanraq-ledger/src/lib.rs:3:pub const PARTIES_SINCE: u32 = 10;
crates/shanraq-ledger/src/lib.rs:4:pub const DEFAULTS_SINCE: u32 = 11;
";

    #[test]
    fn only_replay_may_test_for_a_version_up_to_the_floor() {
        for (text, is_old) in [
            ("if node.rules_version() >= ledger::PARTIES_SINCE {", true),
            ("self.require_rules(PARTIES_SINCE)?;", true),
            ("const SUMS_SINCE: u32 = 9;", true),
            ("const RULES_VERSION_MIN: u32 = 9;", true),
            ("if node.rules_version() < 10 {", true),
            ("if 9 <= block_rules_version {", true),
            ("if node.rules_version() >= 11 {", false),
            ("if node.rules_version() >= DEFAULTS_SINCE {", false),
            ("if state.rules_version() < ledger::RULES_FLOOR {", false),
            ("let known = ledger::RULES_VERSION; // not PARTIES_SINCE", false),
            ("rules_version: 1,", false),
        ] {
            let found = |path: &str| {
                violations(&format!("{DEFINITIONS}{path}:7:    {text}"))
                    .unwrap()
                    .len()
            };
            assert_eq!(
                found("crates/serving/gateway/src/login.rs"),
                usize::from(is_old),
                "{text}"
            );
            assert_eq!(found("crates/engine/state/src/lib.rs"), 0, "{text}");
        }
    }
}
