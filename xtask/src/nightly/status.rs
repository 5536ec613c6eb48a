//! The committed record of the long suites' results. A result counts only for the commit whose files were tested.

use anyhow::{Context, Result};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::path::PathBuf;
use std::process::Command;
use tooling::process::capture;

pub const FILE: &str = "testing/nightly.toml";
const HEADER: &str =
    "# `cargo xtask nightly` writes this file: the commit at which each long suite last passed.\n";

/// The status file of the checkout in `root`.
pub struct StatusFile {
    pub root: PathBuf,
}

#[derive(Default, Deserialize, Serialize)]
#[serde(deny_unknown_fields)]
struct Entry {
    passed: Option<String>,
    /// The commit of the latest run, if that failed.
    failed: Option<String>,
}

impl StatusFile {
    /// The checked-out commit, unless the files differ from it.
    pub fn clean_commit(&self) -> Result<Option<String>> {
        let commit = self.git(&["rev-parse", "--short=12", "HEAD"])?;
        Ok(self.has_files_of(&commit).then_some(commit))
    }

    /// Whether the suite's latest run passed with the files that are checked out.
    pub fn is_current(&self, suite: &str) -> Result<bool> {
        let entry = self.read()?.remove(suite).unwrap_or_default();
        Ok(entry.failed.is_none() && entry.passed.is_some_and(|commit| self.has_files_of(&commit)))
    }

    pub fn describe(&self, suite: &str) -> Result<String> {
        let entry = self.read()?.remove(suite).unwrap_or_default();
        let last_pass = match entry.passed {
            None => "no pass is recorded".to_owned(),
            Some(commit) if self.has_files_of(&commit) => format!("passed at {commit}, with this code"),
            Some(commit) => match self.git(&["log", "-1", "--format=%cs", "--end-of-options", &commit, "--"])
            {
                Ok(date) => format!("passed at {commit} of {date}; the code has changed since"),
                Err(_) => format!("passed at {commit}, which is not in this clone"),
            },
        };
        Ok(match entry.failed {
            Some(commit) => format!("FAILED at {commit}; {last_pass}"),
            None => last_pass,
        })
    }

    /// Records the result of a run that began at `commit`. Returns false instead if files have changed meanwhile.
    pub fn record(&self, suite: &str, commit: String, has_passed: bool) -> Result<bool> {
        if !self.has_files_of(&commit) {
            return Ok(false);
        }
        let mut entries = self.read()?;
        let entry = entries.entry(suite.to_owned()).or_default();
        match has_passed {
            true => {
                *entry = Entry {
                    passed: Some(commit),
                    failed: None,
                }
            }
            false => entry.failed = Some(commit),
        }
        let text = format!("{HEADER}\n{}", toml::to_string(&entries)?);
        std::fs::write(self.root.join(FILE), text).with_context(|| format!("cannot write {FILE}"))?;
        Ok(true)
    }

    fn read(&self) -> Result<BTreeMap<String, Entry>> {
        let text =
            std::fs::read_to_string(self.root.join(FILE)).with_context(|| format!("cannot read {FILE}"))?;
        toml::from_str(&text).with_context(|| format!("{FILE} is invalid"))
    }

    /// The status file itself does not count, so that committing it outdates nothing.
    fn has_files_of(&self, commit: &str) -> bool {
        let changed = self.git(&["diff", "--name-only", "--end-of-options", commit, "--"]);
        let untracked = self.git(&["ls-files", "--others", "--exclude-standard"]);
        [changed, untracked]
            .into_iter()
            .all(|files| files.is_ok_and(|files| files.lines().all(|file| file == FILE)))
    }

    fn git(&self, arguments: &[&str]) -> Result<String> {
        Ok(
            capture(Command::new("git").args(arguments).current_dir(&self.root))?
                .trim()
                .to_owned(),
        )
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    #[ignore = "needs git"]
    fn a_pass_counts_until_the_code_changes_or_the_suite_fails() {
        let folder = tempfile::tempdir().unwrap();
        let status = StatusFile {
            root: folder.path().to_owned(),
        };
        let write = |name: &str| std::fs::write(folder.path().join(name), "").unwrap();
        let commit = || {
            status.git(&["add", "."]).unwrap();
            status
                .git(&[
                    "-c",
                    "user.name=test",
                    "-c",
                    "user.email=test@localhost",
                    "commit",
                    "-m",
                    "Test",
                ])
                .unwrap();
            status.clean_commit().unwrap().unwrap()
        };
        status.git(&["init"]).unwrap();
        std::fs::create_dir(folder.path().join("testing")).unwrap();
        write(FILE);
        let first = commit();
        assert!(status.record("logs", first.clone(), true).unwrap());
        let second = commit();
        assert!(status.is_current("logs").unwrap() && !status.is_current("hosts").unwrap());

        status.record("logs", second.clone(), false).unwrap();
        assert!(!status.is_current("logs").unwrap());
        assert!(status.describe("logs").unwrap().contains(&first));
        status.record("logs", second.clone(), true).unwrap();
        assert!(status.is_current("logs").unwrap());

        write("new.rs");
        assert_eq!(status.clean_commit().unwrap(), None);
        assert!(!status.record("hosts", second, true).unwrap());
        commit();
        assert!(!status.is_current("logs").unwrap());
    }
}
