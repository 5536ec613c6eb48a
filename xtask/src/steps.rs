//! The steps of `cargo xtask test`, which is the merge gate.

use crate::campaigns::{self, CrashOptions, FullDiskOptions, FuzzOptions, LayoutOptions, ScaleOptions};
use crate::report::{StepOutcome, run_timed, summarize};
use crate::supply_chain::SbomOptions;
use crate::tier::{self, Tier};
use crate::{dashboards, documents, edges, manifests, setup, supply_chain};
use anyhow::{Context, Result, ensure};
use clap::ValueEnum;
use e2e::{clients, guide, libraries, schemathesis};
use std::process::Command;
use std::time::Instant;
use tooling::binary::{self, BuildScope};
use tooling::process::{cargo, run as run_command, run_buffered, run_parallel};

/// Clippy checks everything that `cargo test` builds.
const CLIPPY_ARGS: &[&str] = &["clippy", "--workspace", "--all-targets", "--locked", "--quiet"];

/// How many of the steps after [`Step::RegionFailover`] run at once. Each has its own directories and ports, and
/// everything is built by then.
const PARALLEL_STEPS: usize = 2;

/// Selects what to run. Without options, everything runs.
#[derive(clap::Args)]
pub struct Options {
    /// Run only this tier. May be repeated.
    #[arg(long, value_enum)]
    tier: Vec<Tier>,
    /// Run only this step. May be repeated.
    #[arg(long, value_enum, value_name = "STEP")]
    only: Vec<Step>,
    /// Run only the Rust tests that match this nextest filterset, such as 'package(node)' or 'test(failover)'.
    #[arg(long, short = 'E', value_name = "FILTERSET", conflicts_with = "only")]
    filter: Option<String>,
}

/// The steps in the order in which they run. The quickest to fail come first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
enum Step {
    /// Check that every file is formatted.
    Format,
    /// Check the allowed dependencies between crates, and that every test file is compiled.
    Edges,
    /// Check the links, paths, error codes and metrics in the documentation.
    Documents,
    /// Check the licences and sources of dependencies.
    Crates,
    /// Run Clippy, with warnings as errors.
    Lint,
    /// Install what the tests need, and run the Rust tests.
    Test,
    /// Lose a whole region under load, fail over, and bring it back.
    RegionFailover,
    /// Build the client libraries, and run their tutorials, the conformance suite and the wallet example.
    Libraries,
    /// Send requests generated from the OpenAPI specification to a node.
    Schemathesis,
    /// Compare every kind of query over 50,000 transfers with the reference model.
    Scale,
    /// Fill the disk of a running node.
    FullDisk,
    /// Generate clients from the OpenAPI specification, compile them, and run them against a node.
    Clients,
    /// Repeat the version-dependent tests with a newer PostgreSQL.
    NewerPostgres,
    /// Generate the software bill of materials and check that it is complete.
    Sbom,
    /// Run the quick start twice in the same directory.
    Up,
    /// Simulate 1,000 seeds of a node, 3,000 of a cluster, 2,000 of regions, and the regression seeds.
    Simulate,
    /// Run the fuzzers briefly.
    Fuzz,
    /// Validate the dashboards against Grafana's types.
    Dashboards,
    /// Lint the Helm chart and the Ansible playbook, and validate the Kubernetes objects.
    Manifests,
    /// Run the examples of the manual.
    Guide,
    /// Kill a node twenty times under load, and then the shards of a ledger.
    Crash,
}

impl Step {
    fn belongs_to(self, tier: Tier) -> bool {
        match self {
            Self::Test => true,
            Self::Format | Self::Edges | Self::Documents => tier == Tier::Fast,
            Self::FullDisk | Self::Crash | Self::RegionFailover => tier == Tier::System,
            _ => tier == Tier::Integration,
        }
    }
}

impl Options {
    fn tiers(&self) -> &[Tier] {
        match self.tier.is_empty() {
            true => Tier::value_variants(),
            false => &self.tier,
        }
    }

    fn selects(&self, step: Step) -> bool {
        self.tiers().iter().any(|tier| step.belongs_to(*tier))
            && (self.only.is_empty() || self.only.contains(&step))
            && (self.filter.is_none() || step == Step::Test)
    }
}

/// Runs every selected step, even after a failure.
pub fn run(options: &Options) -> Result<()> {
    let steps: Vec<Step> = Step::value_variants()
        .iter()
        .copied()
        .filter(|step| options.selects(*step))
        .collect();
    ensure!(
        !steps.is_empty(),
        "--only: none of these steps belongs to the selected tier"
    );
    let serial_count = match steps.len() {
        1 => 1,
        _ => steps.partition_point(|&step| step as usize <= Step::RegionFailover as usize),
    };
    let (serial, parallel) = steps.split_at(serial_count);
    let started = Instant::now();
    let mut outcomes: Vec<StepOutcome> = serial.iter().map(|&step| run_in_process(step, options)).collect();
    outcomes.extend(run_parallel(PARALLEL_STEPS, parallel, |&step| run_in_child(step)));
    summarize(&outcomes, started.elapsed())
}

fn run_in_process(step: Step, options: &Options) -> StepOutcome {
    println!("\n==== {step:?}");
    run_timed(format!("{step:?}"), || execute(step, options))
}

/// Runs a step in a child process, so that its output can be printed in one piece.
fn run_in_child(step: Step) -> StepOutcome {
    run_timed(format!("{step:?}"), || {
        let name = step.to_possible_value().context("every step has a name")?;
        // An earlier step may have rebuilt the file that this process was started from.
        let mut command = Command::new("/proc/self/exe");
        run_buffered(name.get_name(), command.args(["test", "--only", name.get_name()]))
    })
}

fn execute(step: Step, options: &Options) -> Result<()> {
    match step {
        Step::Format => run_command(&mut cargo(&["fmt", "--all", "--check"])),
        Step::Edges => edges::check(),
        Step::Documents => documents::check(),
        Step::Crates => supply_chain::check_dependencies(),
        Step::Lint => run_command(cargo(CLIPPY_ARGS).args(["--", "-D", "warnings"])),
        Step::Test => {
            setup::install(options.tiers())?;
            tier::test(options.tiers(), options.filter.as_deref())
        }
        Step::RegionFailover => {
            let arguments = ["--faults", "home-kill", "--local-failover", "no", "--edges", "0"];
            let options = LayoutOptions {
                release: false,
                arguments: arguments.map(str::to_owned).to_vec(),
            };
            campaigns::regions(&options, BuildScope::Workspace)
        }
        Step::NewerPostgres => tier::test_newer_postgres(),
        Step::Sbom => supply_chain::sbom(&SbomOptions::default()),
        Step::Up => run_quick_start_twice(),
        Step::Simulate => {
            let simulator = binary::build_debug("simulator", BuildScope::Workspace)?;
            run_command(Command::new(&simulator).args(["--seeds", "1000"]))?;
            run_command(Command::new(&simulator).args(["--regions", "--seeds", "2000"]))?;
            run_command(Command::new(&simulator).args(["--cluster", "--seeds", "3000"]))
        }
        Step::Fuzz => campaigns::fuzz(
            &FuzzOptions {
                seconds: 20,
                seed: Some(1),
            },
            BuildScope::Workspace,
        ),
        Step::Schemathesis => {
            let options = schemathesis::Options {
                examples: 25,
                seed: 1,
                path: None,
            };
            schemathesis::run(&options, BuildScope::Workspace)
        }
        Step::Dashboards => dashboards::check(),
        Step::Manifests => manifests::check(),
        Step::Clients => clients::run(BuildScope::Workspace),
        Step::Libraries => libraries::run(),
        Step::Guide => guide::run(),
        Step::Scale => {
            let options = ScaleOptions {
                transfers: 50_000,
                questions: 100,
                seed: Some(1),
                release: false,
            };
            campaigns::scale(&options, BuildScope::Workspace)
        }
        Step::FullDisk => {
            let options = FullDiskOptions { seed: Some(1) };
            campaigns::full_disk(&options, BuildScope::Workspace)
        }
        Step::Crash => {
            let options = CrashOptions {
                kills: 20,
                seed: None,
                release: false,
            };
            campaigns::crash(&options, BuildScope::Workspace)?;
            let options = LayoutOptions {
                release: false,
                arguments: Vec::new(),
            };
            campaigns::shards(&options, BuildScope::Workspace)
        }
    }
}

/// Runs the quick start twice. The first run books the bundled payments. The second finds them booked and
/// must verify too.
fn run_quick_start_twice() -> Result<()> {
    let binary = binary::build_debug("shanraq", BuildScope::Workspace)?;
    let folder = tempfile::tempdir()?;
    for _ in 0..2 {
        run_command(
            Command::new(&binary)
                .args(["up", "--once", "--dir"])
                .arg(folder.path().join("data")),
        )?;
    }
    Ok(())
}
