//! Selects and schedules the steps of `cargo xtask test`, which is the merge gate.

mod changes;

use crate::report::{StepOutcome, Verdict, name_of, run_timed, summarize};
use crate::steps::{Lane, Scope, Step};
use crate::targets::Targets;
use crate::tier::Tier;
use crate::workspace::Workspace;
use anyhow::{Result, ensure};
use changes::Changes;
use clap::ValueEnum;
use std::process::Command;
use std::time::Instant;
use tooling::process::{run_buffered, run_parallel};

/// Selects what to run. Without options, everything runs.
#[derive(clap::Args, Default)]
pub struct Options {
    /// Run only this tier. May be repeated.
    #[arg(long, value_enum)]
    tier: Vec<Tier>,
    /// Run only this step, after the steps that it needs. May be repeated.
    #[arg(long, value_enum, value_name = "STEP")]
    only: Vec<Step>,
    /// Run only the Rust tests that match this nextest filterset, such as 'test(failover)'. Add `-p` to build less.
    #[arg(long, short = 'E', value_name = "FILTERSET", conflicts_with = "only")]
    filter: Option<String>,
    #[command(flatten)]
    targets: Targets,
    /// Run only the steps and crates whose inputs changed since this branch left REVISION. Default: the upstream
    /// branch, or origin/HEAD if there is none.
    #[arg(long, value_name = "REVISION", conflicts_with_all = ["packages", "lib", "test", "filter"])]
    changed: Option<Option<String>>,
    /// Show the selected steps and crates, and run nothing.
    #[arg(long)]
    dry_run: bool,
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
            && (!self.is_for_rust_tests() || step == Step::Test)
    }

    fn is_for_rust_tests(&self) -> bool {
        self.only.is_empty() && (self.filter.is_some() || !self.targets.is_workspace())
    }

    fn scope(&self) -> Scope<'_> {
        Scope {
            steps: self.steps(),
            tiers: self.tiers(),
            targets: &self.targets,
            filter: self.filter.as_deref(),
        }
    }

    /// Drops the steps and crates that the changes do not affect. Returns whether a step remains.
    fn limit_to(&mut self, changes: Changes) -> bool {
        let selected = Step::value_variants().iter().filter(|&&step| self.selects(step));
        let (affected, mut unchanged): (Vec<Step>, Vec<Step>) = selected.partition(|&&step| {
            changes.affect(step)
                || step == Step::Build && self.only.contains(&step) && !changes.packages.is_empty()
        });
        unchanged.retain(|step| !matches!(step, Step::Build | Step::Tools | Step::Services));
        if !unchanged.is_empty() {
            println!("unchanged, and not run: {}", names_of(&unchanged));
        }
        self.only = affected;
        self.targets.packages = changes.packages;
        !self.only.is_empty()
    }

    /// Checks the crates' names. If all their tests need only Rust, selects the fast tier, which installs no servers.
    fn resolve_packages(&mut self) -> Result<()> {
        let workspace = Workspace::read()?;
        let packages = &self.targets.packages;
        if let Err(error) = packages.iter().try_for_each(|name| workspace.ensure_has(name)) {
            exit_with_usage_error(&format!("--package: {error}"));
        }
        let needing_tools = workspace.mentioning(["#[ignore".to_owned()])?;
        if self.tier.is_empty() && !packages.iter().any(|name| needing_tools.contains(name.as_str())) {
            self.tier = vec![Tier::Fast];
        }
        Ok(())
    }

    fn conflict(&self) -> Option<String> {
        // Nextest runs once for each tier, and fails if a run matches nothing.
        if self.filter.is_some() && self.tier.len() > 1 {
            return Some("--filter: give at most one --tier".to_owned());
        }
        if !self.targets.is_workspace()
            && let Some(step) = self.only.iter().find(|step| !step.takes_packages())
        {
            return Some(format!(
                "--package: the step {} cannot be limited to a crate",
                name_of(step)
            ));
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
                || step == Step::Test && !self.is_for_rust_tests() && self.tiers().contains(&Tier::System)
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

fn names_of(steps: &[Step]) -> String {
    steps.iter().map(name_of).collect::<Vec<_>>().join(", ")
}

fn exit_with_usage_error(message: &str) -> ! {
    clap::Error::raw(clap::error::ErrorKind::ArgumentConflict, format!("{message}\n")).exit()
}

pub fn run(mut options: Options) -> Result<()> {
    if let Some(step) = options.child {
        return step.execute(&options.scope());
    }
    if let Some(conflict) = options.conflict() {
        exit_with_usage_error(&conflict);
    }
    if !options.targets.is_workspace() {
        options.resolve_packages()?;
    }
    if let Some(revision) = options.changed.take()
        && !options.limit_to(Changes::since(revision.as_deref())?)
    {
        println!("nothing to run");
        return Ok(());
    }
    println!("selected: {}", names_of(&options.steps()));
    if !options.targets.is_workspace() {
        println!("crates: {}", options.targets.packages.join(", "));
    }
    match options.dry_run {
        true => Ok(()),
        false => run_steps(&options),
    }
}

/// Runs every selected step whose prerequisites have passed, even after another step has failed.
fn run_steps(options: &Options) -> Result<()> {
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
    let mut outcomes = Vec::new();
    for lane in [Lane::Prepare, Lane::Install, Lane::Alone] {
        outcomes.extend(run_lane(lane, &outcomes));
    }
    let prepared = outcomes.clone();
    std::thread::scope(|scope| {
        let background = scope.spawn(|| run_lane(Lane::Background, &prepared));
        for lane in [Lane::Exclusive, Lane::Shared] {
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
        if matches!(step, Step::Build | Step::Test) || options.only == [step] {
            println!("\n==== {name}");
            return step.execute(&options.scope());
        }
        let mut child = Command::new("nice");
        child.args(["-n", if plan.lane == Lane::Background { "15" } else { "0" }]);
        let xtask = tooling::binary::xtask();
        child
            .arg(xtask.get_program())
            .args(xtask.get_args())
            .args(["test", "--child", &name]);
        child.args(
            options
                .targets
                .packages
                .iter()
                .map(|package| format!("--package={package}")),
        );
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
            only: steps.to_vec(),
            ..Options::default()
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
    fn a_crate_selects_its_rust_tests_and_limits_only_steps_that_can_be_limited() {
        let for_node = |steps| Options {
            targets: Targets::all_tests(&["node"]),
            ..only(steps)
        };
        assert_eq!(
            for_node(&[]).steps(),
            [Step::Build, Step::Tools, Step::Services, Step::Test]
        );
        assert_eq!(for_node(&[Step::Lint]).steps(), [Step::Build, Step::Lint]);
        assert!(for_node(&[Step::Crash]).conflict().is_some());
    }

    #[test]
    fn without_a_change_nothing_remains_to_run() {
        assert!(!only(&[]).limit_to(Changes::default()));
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
