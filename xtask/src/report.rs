//! Times the steps of a run and prints their summary.

use anyhow::{Result, ensure};
use clap::ValueEnum;
use std::fmt;
use std::time::{Duration, Instant};

/// The result of one step.
#[derive(Clone)]
pub struct StepOutcome {
    pub name: String,
    pub duration: Duration,
    /// The time that the step should take. An overrun is reported, and fails nothing.
    pub budget: Option<Duration>,
    pub verdict: Verdict,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Verdict {
    Passed,
    /// The step ended with this error.
    Failed(String),
    /// The step cannot run, for this reason.
    Skipped(String),
}

impl StepOutcome {
    pub fn skipped(name: String, reason: String) -> Self {
        Self {
            name,
            duration: Duration::ZERO,
            budget: None,
            verdict: Verdict::Skipped(reason),
        }
    }
}

impl fmt::Display for StepOutcome {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        let budget = self
            .budget
            .map(|budget| format!("of {:>4} s", budget.as_secs()))
            .unwrap_or_default();
        write!(
            out,
            "{:<20} {:>5} s {budget:<10} ",
            self.name,
            self.duration.as_secs()
        )?;
        match &self.verdict {
            Verdict::Passed if self.budget.is_some_and(|budget| self.duration > budget) => {
                write!(out, "passed, over its budget")
            }
            Verdict::Passed => write!(out, "passed"),
            Verdict::Failed(_) => write!(out, "FAILED"),
            Verdict::Skipped(reason) => write!(out, "SKIPPED: {reason}"),
        }
    }
}

/// The name of a step or a suite on the command line.
pub fn name_of(value: &impl ValueEnum) -> String {
    value
        .to_possible_value()
        .expect("no value is hidden")
        .get_name()
        .to_owned()
}

/// Runs a step and prints its error, if any.
pub fn run_timed(name: String, budget: Option<Duration>, step: impl FnOnce() -> Result<()>) -> StepOutcome {
    let started = Instant::now();
    let verdict = match step() {
        Ok(()) => Verdict::Passed,
        Err(error) => {
            println!("{name} failed: {error:#}");
            Verdict::Failed(format!("{error:#}"))
        }
    };
    StepOutcome {
        name,
        duration: started.elapsed(),
        budget,
        verdict,
    }
}

/// Prints one line per step. Fails if a step failed, or if one was skipped while `CI=true`.
pub fn summarize(outcomes: &[StepOutcome], total: Duration) -> Result<()> {
    // The end of a long log is often all that is kept.
    for outcome in outcomes {
        if let Verdict::Failed(error) = &outcome.verdict {
            println!("\n{} failed: {error}", outcome.name);
        }
    }
    println!("\n==== Summary");
    for outcome in outcomes {
        println!("{outcome}");
    }
    println!("{:<20} {:>5} s", "all", total.as_secs());
    let is_ci = std::env::var("CI").is_ok_and(|value| value == "true");
    judge(outcomes, is_ci)
}

fn judge(outcomes: &[StepOutcome], is_ci: bool) -> Result<()> {
    let names = |has_verdict: fn(&Verdict) -> bool| -> Vec<&str> {
        outcomes
            .iter()
            .filter(|step| has_verdict(&step.verdict))
            .map(|step| step.name.as_str())
            .collect()
    };
    let passed = names(|verdict| *verdict == Verdict::Passed);
    let failed = names(|verdict| matches!(verdict, Verdict::Failed(_)));
    let skipped = names(|verdict| matches!(verdict, Verdict::Skipped(_)));
    println!(
        "steps: {} passed, {} failed, {} skipped",
        passed.len(),
        failed.len(),
        skipped.len()
    );
    ensure!(failed.is_empty(), "these steps failed: {}", failed.join(", "));
    ensure!(
        skipped.is_empty() || !is_ci,
        "CI must run every step, but skipped {}",
        skipped.join(", ")
    );
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_skip_is_listed_with_its_reason_and_fails_only_in_ci() {
        let outcomes = [
            run_timed("format".into(), None, || Ok(())),
            StepOutcome::skipped("vault".into(), "no tool".into()),
        ];
        assert!(outcomes[1].to_string().ends_with("SKIPPED: no tool"));
        assert!(judge(&outcomes, false).is_ok());
        assert!(judge(&outcomes, true).is_err());
    }

    #[test]
    fn an_overrun_is_reported_and_only_an_error_fails() {
        let mut slow = run_timed("build".into(), Some(Duration::from_secs(1)), || Ok(()));
        slow.duration = Duration::from_secs(2);
        assert!(slow.to_string().contains("over its budget"));
        assert!(judge(&[slow], true).is_ok());
        assert!(
            judge(
                &[run_timed("build".into(), None, || anyhow::bail!("broken"))],
                false
            )
            .is_err()
        );
    }
}
