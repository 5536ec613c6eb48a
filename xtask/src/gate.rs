//! Selects and schedules the steps of `cargo xtask test`, which is the merge gate.

use crate::report::{StepOutcome, Verdict, name_of, run_timed, summarize};
use crate::steps::{Lane, Step};
use crate::tier::Tier;
use anyhow::{Result, ensure};
use clap::ValueEnum;
use std::process::Command;
use std::time::Instant;
use tooling::process::{run_buffered, run_parallel};

/// Selects what to run. Without options, everything runs.
#[derive(clap::Args)]
pub struct Options {
    /// Run only this tier. May be repeated.
    #[arg(long, value_enum)]
    tier: Vec<Tier>,
    /// Run only this step, after the steps that it needs. May be repeated.
    #[arg(long, value_enum, value_name = "STEP")]
    only: Vec<Step>,
    /// Run only the Rust tests that match this nextest filterset, such as 'package(node)' or 'test(failover)'.
    #[arg(long, short = 'E', value_name = "FILTERSET", conflicts_with = "only")]
    filter: Option<String>,
    /// Execute this step for a parent process, which schedules and reports it.
    #[arg(long, value_enum, hide = true)]
    child: Option<Step>,
}

impl Options {
    fn tiers(&self) -> &[Tier] {
        match self.tier.is_empty() {
            true => Tier::value_variants(),
            false => &self.tier,
        }
    }

    fn selects(&self, step: Step) -> bool {
        step.plan().tier.is_none_or(|tier| self.tiers().contains(&tier))
            && (self.only.is_empty() || self.only.contains(&step))
            && (self.filter.is_none() || step == Step::Test)
    }

    fn conflict(&self) -> Option<String> {
        // Nextest runs once for each tier, and fails if a run matches nothing.
        if self.filter.is_some() && self.tier.len() > 1 {
            return Some("--filter: give at most one --tier".to_owned());
        }
        let step = self.only.iter().find(|step| !self.selects(**step))?;
        Some(format!(
            "--only: {} does not belong to the selected tier",
            name_of(step)
        ))
    }

    fn needs_root(&self) -> bool {
        self.steps().into_iter().any(|step| {
            step.plan().tier == Some(Tier::System)
                || step == Step::Test && self.filter.is_none() && self.tiers().contains(&Tier::System)
        })
    }

    /// The selected steps and their prerequisites.
    fn steps(&self) -> Vec<Step> {
        let all = || Step::value_variants().iter().copied();
        let is_needed = |step| all().any(|other| self.selects(other) && other.plan().needs.contains(&step));
        all()
            .filter(|&step| self.selects(step) || is_needed(step))
            .collect()
    }
}

/// Runs every selected step whose prerequisites have passed, even after another step has failed.
pub fn run(options: &Options) -> Result<()> {
    if let Some(step) = options.child {
        return step.execute(options.tiers(), None);
    }
    if let Some(conflict) = options.conflict() {
        clap::Error::raw(clap::error::ErrorKind::ArgumentConflict, conflict + "\n").exit();
    }
    ensure!(
        !options.needs_root() || tooling::process::is_root(),
        "the system tier needs root; without root, run `cargo test` or `cargo xtask test --tier fast`"
    );
    let started = Instant::now();
    let steps = options.steps();
    let run_lane = |lane: Lane, earlier: &[StepOutcome]| {
        let members: Vec<Step> = steps
            .iter()
            .copied()
            .filter(|step| step.plan().lane == lane)
            .collect();
        let concurrency = if matches!(lane, Lane::Prepare | Lane::Shared) {
            2
        } else {
            1
        };
        run_parallel(concurrency, &members, |&step| run_step(step, options, earlier))
    };
    let prepared = run_lane(Lane::Prepare, &[]);
    let mut outcomes = prepared.clone();
    std::thread::scope(|scope| {
        let background = scope.spawn(|| run_lane(Lane::Background, &prepared));
        for lane in [Lane::Install, Lane::Exclusive, Lane::Shared] {
            outcomes.extend(run_lane(lane, &outcomes));
        }
        outcomes.extend(background.join().expect("a lane does not panic"));
    });
    outcomes.sort_by_key(|outcome| steps.iter().position(|step| name_of(step) == outcome.name));
    summarize(&outcomes, started.elapsed())
}

fn run_step(step: Step, options: &Options, earlier: &[StepOutcome]) -> StepOutcome {
    let name = name_of(&step);
    let plan = step.plan();
    let has_passed = |need: &String| {
        earlier
            .iter()
            .any(|it| it.name == *need && it.verdict == Verdict::Passed)
    };
    if let Some(need) = plan.needs.iter().map(name_of).find(|need| !has_passed(need)) {
        return StepOutcome::skipped(name, format!("the step {need} did not pass"));
    }
    if let Some(reason) = step.unavailable_reason() {
        return StepOutcome::skipped(name, reason);
    }
    run_timed(name.clone(), Some(plan.budget), || {
        // One step at a time shows its progress. The others print their output in one piece when they end.
        if matches!(step, Step::Build | Step::Test) || plan.lane == Lane::Exclusive || options.only == [step]
        {
            println!("\n==== {name}");
            return step.execute(options.tiers(), options.filter.as_deref());
        }
        let mut child = Command::new("nice");
        child.args(["-n", if plan.lane == Lane::Background { "15" } else { "0" }]);
        // The build may have replaced the file that this process was started from.
        child
            .arg(format!("/proc/{}/exe", std::process::id()))
            .args(["test", "--child", &name]);
        run_buffered(
            &name,
            child.args(
                options
                    .tier
                    .iter()
                    .map(|tier| format!("--tier={}", name_of(tier))),
            ),
        )
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn only(steps: &[Step]) -> Options {
        Options {
            tier: Vec::new(),
            only: steps.to_vec(),
            filter: None,
            child: None,
        }
    }

    #[test]
    fn a_selected_step_brings_its_prerequisites() {
        assert_eq!(only(&[]).steps(), Step::value_variants());
        assert_eq!(only(&[Step::Format]).steps(), [Step::Format]);
        assert_eq!(
            only(&[Step::Failover]).steps(),
            [Step::Build, Step::Tools, Step::Services, Step::Failover]
        );
    }

    #[test]
    fn impossible_selections_are_known_before_the_build() {
        let fast = |step| Options {
            tier: vec![Tier::Fast],
            ..only(&[step])
        };
        assert!(fast(Step::Failover).conflict().is_some() && fast(Step::Test).conflict().is_none());
        assert!(
            only(&[Step::Test]).needs_root()
                && !fast(Step::Test).needs_root()
                && !only(&[Step::Lint]).needs_root()
        );
    }

    #[test]
    fn a_step_is_skipped_after_its_prerequisite_has_failed() {
        let build = run_timed(name_of(&Step::Build), None, || anyhow::bail!("broken"));
        assert!(matches!(
            run_step(Step::Up, &only(&[]), &[build]).verdict,
            Verdict::Skipped(_)
        ));
    }
}
