//! The committed record of the long suites' results. A pass counts until one of its suite's inputs changes.

use super::suites::Suite;
use crate::inputs::{changed_files, has_same_code};
use crate::report::name_of;
use anyhow::{Context, Result};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::path::PathBuf;
use tooling::process::git;

pub const FILE: &str = "testing/nightly.toml";
const HEADER: &str = "# `cargo xtask nightly` writes this file: each long suite's last pass, and its failure since then, if any.\n";

/// The status file of the checkout in `root`.
pub struct StatusFile {
    pub root: PathBuf,
    /// The SHA-256 of `--binary`, if that was given.
    pub supplied_binary: Option<String>,
}

#[derive(Default, Deserialize, Serialize)]
#[serde(deny_unknown_fields)]
struct Entry {
    passed: Option<Run>,
    /// The latest run, if that failed.
    failed: Option<Run>,
}

#[derive(Default, Deserialize, Serialize)]
#[serde(deny_unknown_fields)]
pub struct Run {
    pub commit: String,
    pub duration_s: Option<u64>,
    /// The binary that was tested, if the suite runs one.
    pub binary_sha256: Option<String>,
    /// Whether the run built that binary from the commit. Otherwise the result says nothing about any other binary.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_own_build: bool,
}

impl StatusFile {
    pub fn head(&self) -> Result<String> {
        git(&self.root, &["rev-parse", "--short=12", "HEAD"])
    }

    /// One of the suite's inputs that differs from a commit in more than comments.
    pub fn changed_input(&self, suite: Suite, commit: &str) -> Result<Option<String>> {
        let mut files = changed_files(&self.root, commit)?.into_iter();
        Ok(files.find(|file| suite.reads(file) && !has_same_code(&self.root, commit, file)))
    }

    /// Whether the suite's latest run passed with today's inputs.
    pub fn is_current(&self, suite: Suite) -> Result<bool> {
        let entry = self.read()?.remove(&name_of(&suite)).unwrap_or_default();
        Ok(entry.failed.is_none()
            && entry
                .passed
                .is_some_and(|run| self.why_outdated(suite, &run).is_none()))
    }

    pub fn describe(&self, suite: Suite) -> Result<String> {
        let entry = self.read()?.remove(&name_of(&suite)).unwrap_or_default();
        let last_pass = match entry.passed {
            None => "no pass is recorded".to_owned(),
            Some(run) => match self.why_outdated(suite, &run) {
                None => format!("passed {run}, with these inputs"),
                Some(reason) => format!("passed {run}, but {reason}"),
            },
        };
        Ok(match entry.failed {
            Some(run) => format!("FAILED {run}; {last_pass}"),
            None => last_pass,
        })
    }

    pub fn record(&self, suite: Suite, run: Run, has_passed: bool) -> Result<()> {
        let mut entries = self.read()?;
        let entry = entries.entry(name_of(&suite)).or_default();
        match has_passed {
            true => (entry.passed, entry.failed) = (Some(run), None),
            false => entry.failed = Some(run),
        }
        let text = format!("{HEADER}\n{}", toml::to_string(&entries)?);
        std::fs::write(self.root.join(FILE), text).with_context(|| format!("cannot write {FILE}"))
    }

    fn why_outdated(&self, suite: Suite, run: &Run) -> Option<String> {
        match self.changed_input(suite, &run.commit) {
            Err(_) => Some("that commit is not in this clone".to_owned()),
            Ok(Some(file)) => Some(format!("{file} has changed since")),
            Ok(None) if !suite.runs_binary() => None,
            Ok(None) if self.supplied_binary.is_some() => {
                (run.binary_sha256 != self.supplied_binary).then(|| "--binary is another one".to_owned())
            }
            Ok(None) => (!run.is_own_build).then(|| "it counts only with that --binary".to_owned()),
        }
    }

    fn read(&self) -> Result<BTreeMap<String, Entry>> {
        let text =
            std::fs::read_to_string(self.root.join(FILE)).with_context(|| format!("cannot read {FILE}"))?;
        toml::from_str(&text).with_context(|| format!("{FILE} is invalid"))
    }
}

impl std::fmt::Display for Run {
    fn fmt(&self, out: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(out, "at {}", self.commit)?;
        if let Some(seconds) = self.duration_s {
            write!(out, " in {seconds} s")?;
        }
        if let Some(hash) = &self.binary_sha256 {
            write!(out, " on binary {hash:.12}")?;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use tempfile::TempDir;

    const SOURCE: &str = "crates/engine/node/src/lib.rs";

    fn write(status: &StatusFile, name: &str, text: &str) {
        let path = status.root.join(name);
        std::fs::create_dir_all(path.parent().unwrap()).unwrap();
        std::fs::write(path, text).unwrap();
    }

    fn commit(status: &StatusFile) {
        git(&status.root, &["add", "."]).unwrap();
        git(
            &status.root,
            &[
                "-c",
                "user.name=test",
                "-c",
                "user.email=test@localhost",
                "commit",
                "-m",
                "Test",
            ],
        )
        .unwrap();
    }

    fn checkout() -> (TempDir, StatusFile) {
        let folder = tempfile::tempdir().unwrap();
        let status = StatusFile {
            root: folder.path().to_owned(),
            supplied_binary: None,
        };
        git(&status.root, &["init"]).unwrap();
        write(&status, FILE, "");
        write(&status, SOURCE, "fn a() {}");
        commit(&status);
        (folder, status)
    }

    fn record(status: &StatusFile, suite: Suite, has_passed: bool) {
        let run = Run {
            commit: status.head().unwrap(),
            duration_s: Some(75),
            binary_sha256: Some("aa".to_owned()),
            is_own_build: status.supplied_binary.is_none(),
        };
        status.record(suite, run, has_passed).unwrap();
    }

    #[test]
    #[ignore = "needs git"]
    fn a_pass_counts_until_an_input_changes_or_the_suite_fails() {
        let (_folder, status) = checkout();
        let current = || [Suite::Logs, Suite::Hosts].map(|suite| status.is_current(suite).unwrap());
        record(&status, Suite::Logs, true);
        assert_eq!(current(), [true, false]);
        record(&status, Suite::Hosts, true);
        record(&status, Suite::Logs, false);
        assert_eq!(current(), [false, true]);
        let last_pass = format!("passed at {} in 75 s", status.head().unwrap());
        assert!(status.describe(Suite::Logs).unwrap().contains(&last_pass));
        record(&status, Suite::Logs, true);

        for (file, text, expected) in [
            (SOURCE, "/// A comment.\nfn a() {}", [true, true]),
            ("docs/README.md", "", [true, true]),
            ("docs/how-to/deploy-hosts.md", "", [true, false]),
            (SOURCE, "fn b() {}", [false, false]),
        ] {
            write(&status, file, text);
            assert_eq!(current(), expected, "{file}");
            commit(&status);
            assert_eq!(current(), expected, "{file}, committed");
        }
    }

    #[test]
    #[ignore = "needs git"]
    fn a_pass_of_a_supplied_binary_counts_for_no_other() {
        let (_folder, mut status) = checkout();
        status.supplied_binary = Some("aa".to_owned());
        record(&status, Suite::Logs, true);
        for (binary, counts) in [(Some("aa"), true), (Some("bb"), false), (None, false)] {
            status.supplied_binary = binary.map(str::to_owned);
            assert_eq!(status.is_current(Suite::Logs).unwrap(), counts, "{binary:?}");
        }
    }
}
