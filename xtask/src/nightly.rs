//! The suites that take too long for the merge gate. They need root and a machine that does nothing else.

mod status;
mod suites;

use crate::report::{StepOutcome, Verdict, name_of, run_timed, summarize};
use anyhow::Result;
use clap::ValueEnum;
use status::{Run, StatusFile};
use std::io::Write;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Instant;
use suites::Suite;
use tempfile::TempDir;
use tooling::binary;
use tooling::process::{capture, run as run_command, workspace_root};

#[derive(clap::Args)]
pub struct Options {
    /// Run only this suite. May be repeated.
    #[arg(long, value_enum, value_name = "SUITE")]
    only: Vec<Suite>,
    /// Also run the suites that have already passed with their current inputs.
    #[arg(long)]
    again: bool,
    /// Run nothing, and show each suite's last result and whether it still counts.
    #[arg(long, conflicts_with = "again")]
    status: bool,
}

/// A copy of the binary that all suites of a run test, which no build can replace.
struct Candidate {
    path: PathBuf,
    sha256: String,
    _folder: TempDir,
}

impl Candidate {
    fn copy(original: &Path) -> Result<Self> {
        // A cluster runs it as the user `postgres`.
        let folder = tempfile::Builder::new()
            .prefix("shanraq-candidate-")
            .tempdir_in("/var/tmp")?;
        perf::bench::make_traversable(folder.path())?;
        let path = folder.path().join("shanraq");
        std::fs::copy(original, &path)?;
        Ok(Self {
            sha256: sha256(&path)?,
            path,
            _folder: folder,
        })
    }
}

fn sha256(file: &Path) -> Result<String> {
    Ok(format!(
        "{:.64}",
        capture(Command::new("sha256sum").arg("--zero").arg(file))?
    ))
}

/// Runs every selected suite that has not yet passed with its current inputs, even after a failure.
pub fn run(options: &Options) -> Result<()> {
    let started = Instant::now();
    let status = StatusFile {
        root: workspace_root(),
        supplied_binary: binary::supplied().map(sha256).transpose()?,
    };
    if !options.status {
        tooling::process::install_packages(&[("git", "git")])?;
    }
    let commit = status.head()?;
    let mut due = Vec::new();
    for &suite in Suite::value_variants()
        .iter()
        .filter(|suite| options.only.is_empty() || options.only.contains(suite))
    {
        if options.status || status.is_current(suite)? && !options.again {
            writeln!(
                std::io::stdout(),
                "{:<20} {}",
                name_of(&suite),
                status.describe(suite)?
            )?;
        } else {
            // This is checked before the build, because the candidate would keep an edit that is undone later.
            due.push((suite, is_recordable(suite, &commit, &status)?));
        }
    }
    if due.is_empty() {
        return Ok(());
    }
    let needs_binary = due.iter().any(|(suite, _)| suite.runs_binary());
    let candidate = needs_binary
        .then(|| Candidate::copy(&binary::candidate()?))
        .transpose()?;
    let mut outcomes = Vec::new();
    for (suite, was_recordable) in due {
        let candidate = candidate.as_ref().filter(|_| suite.runs_binary());
        let was_recordable = was_recordable && is_recordable(suite, &commit, &status)?;
        let outcome = run_suite(suite, candidate);
        if was_recordable && is_recordable(suite, &commit, &status)? {
            let run = Run {
                commit: commit.clone(),
                duration_s: Some(outcome.duration.as_secs()),
                binary_sha256: candidate.map(|it| it.sha256.clone()),
                is_own_build: candidate.is_some() && binary::supplied().is_none(),
            };
            status.record(suite, run, outcome.verdict == Verdict::Passed)?;
            println!("recorded the result; commit {}", status::FILE);
        }
        outcomes.push(outcome);
    }
    summarize(&outcomes, started.elapsed())
}

/// Whether the suite's inputs are those of the commit. Prints the reason if they are not.
fn is_recordable(suite: Suite, commit: &str, status: &StatusFile) -> Result<bool> {
    let changed = status.changed_input(suite, commit)?;
    if let Some(file) = &changed {
        println!(
            "the result of {} is not recorded, because {file} differs from commit {commit}",
            name_of(&suite)
        );
    }
    Ok(changed.is_none())
}

fn run_suite(suite: Suite, candidate: Option<&Candidate>) -> StepOutcome {
    let name = name_of(&suite);
    println!("\n==== {name}");
    let mut command = Command::new("/proc/self/exe");
    if let Some(candidate) = candidate {
        command.arg("--binary").arg(&candidate.path);
    }
    run_timed(name, None, || run_command(command.args(suite.arguments())))
}
