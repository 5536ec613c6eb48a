//! What `cargo xtask test --changed` has to run.

use crate::inputs::{RUNNER, changed_files, has_same_code};
use crate::steps::Step;
use crate::workspace::Workspace;
use anyhow::{Context, Result};
use tooling::process::{git, workspace_root};

/// `HEAD` is no default, because it would leave committed changes untested.
const DEFAULT_REVISIONS: [&str; 2] = ["@{upstream}", "origin/HEAD"];

#[derive(Default)]
pub struct Changes {
    files: Vec<String>,
    /// The files in which more than comments changed.
    code: Vec<String>,
    /// The crates to test and lint.
    pub packages: Vec<String>,
}

impl Changes {
    /// The changes since this branch left `revision`.
    pub fn since(revision: Option<&str>) -> Result<Self> {
        let root = workspace_root();
        let exists = |name: &&str| git(&root, &["rev-parse", "--verify", name]).is_ok();
        let revision = revision.or_else(|| DEFAULT_REVISIONS.into_iter().find(exists))
            .context("--changed: this branch has no upstream, so name a revision; HEAD selects the uncommitted changes")?;
        let base = git(&root, &["merge-base", "--end-of-options", revision, "HEAD"])
            .with_context(|| format!("--changed: cannot compare with {revision:?}"))?;
        let files = changed_files(&root, &base)?;
        println!("files changed since {revision} ({base:.10}): {}", files.len());
        Ok(Self {
            code: files
                .iter()
                .filter(|file| !has_same_code(&root, &base, file))
                .cloned()
                .collect(),
            packages: Workspace::read()?
                .affected_by(&files)?
                .into_iter()
                .map(str::to_owned)
                .collect(),
            files,
        })
    }

    pub fn affect(&self, step: Step) -> bool {
        if step.takes_packages() {
            return !self.packages.is_empty();
        }
        let reads_comments = matches!(step, Step::Format | Step::Documents);
        let files = if reads_comments { &self.files } else { &self.code };
        let mut inputs = step.inputs().iter().chain([&RUNNER]);
        inputs.any(|input| files.iter().any(|file| input.contains(file)))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use clap::ValueEnum as _;

    fn steps_for(file: &str, is_code: bool) -> Vec<Step> {
        let changes = Changes {
            files: vec![file.to_owned()],
            code: Vec::from_iter(is_code.then(|| file.to_owned())),
            ..Changes::default()
        };
        Step::value_variants()
            .iter()
            .copied()
            .filter(|&step| changes.affect(step))
            .collect()
    }

    #[test]
    fn a_file_selects_the_steps_that_read_it() {
        assert_eq!(steps_for("SECURITY.md", true), [Step::Documents]);
        assert_eq!(steps_for("README.md", true), [Step::Documents, Step::Guide]);
        assert_eq!(
            steps_for("clients/go/client.go", true),
            [Step::Documents, Step::Libraries]
        );
        let source = "crates/engine/node/src/node.rs";
        assert_eq!(steps_for(source, false), [Step::Format, Step::Documents]);
        let steps = steps_for(source, true);
        assert!(steps.contains(&Step::Crash) && steps.contains(&Step::Bank) && !steps.contains(&Step::Sbom));
    }
}
