//! The steps of the merge gate: what each does, what it needs, and how long it should take.

mod dependencies;

use crate::campaigns::{self, CrashOptions, FullDiskOptions, FuzzOptions, LayoutOptions, ScaleOptions};
use crate::supply_chain::SbomOptions;
use crate::targets::Targets;
use crate::tier::{self, Tier};
use crate::{aging, dashboards, documents, edges, manifests, setup, supply_chain};
use anyhow::Result;
use clap::ValueEnum;
use e2e::{clients, guide, libraries, schemathesis};
use std::process::Command;
use std::time::Duration;
use tooling::binary;
use tooling::process::{cargo, find_program, run as run_command};

/// The steps, in the order in which they start within their lanes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub enum Step {
    /// Compile what the other selected steps run, or everything.
    Build,
    /// Install the test tools.
    Tools,
    /// Check that every file is formatted.
    Format,
    /// Check the allowed dependencies between crates, and that every test file is compiled.
    Edges,
    /// Check the links, paths, error codes and metrics in the documentation.
    Documents,
    /// Install PostgreSQL, Patroni, etcd and the other services of a cluster.
    Services,
    /// Lose a whole region under load, fail over, and bring it back.
    RegionFailover,
    /// Kill the writer, kill the primary and silence a host under load, and check the history.
    Failover,
    /// Run the Rust tests that start a whole cluster.
    ClusterTests,
    /// Run the Rust tests that no other step runs.
    Test,
    /// Build the client libraries, and run their tutorials, the conformance suite, the recipes and the marketplace example.
    Libraries,
    /// Generate clients from the OpenAPI specification, compile them, and run them against a node.
    Clients,
    /// Run the first seeds of the whole-bank test.
    Bank,
    /// Compare every kind of query over 50,000 transfers with the reference model.
    Scale,
    /// Check that replays and storage stay bounded at ten times a small history.
    Aging,
    /// Fill the disk of a running node.
    FullDisk,
    /// Kill a node twenty times under load, and then the shards of a ledger.
    Crash,
    /// Repeat the version-dependent tests with a newer PostgreSQL.
    NewerPostgres,
    /// Run the Rust tests that need Vault.
    Vault,
    /// Run the fuzzers briefly.
    Fuzz,
    /// Run the examples of the manual.
    Guide,
    /// Run the quick start twice in the same directory.
    Up,
    /// Check that neither the compiler nor Clippy warned during the build.
    Lint,
    /// Send requests generated from the OpenAPI specification to a node.
    Schemathesis,
    /// Run the examples in doc comments.
    Doctests,
    /// Check the licences and sources of dependencies.
    Crates,
    /// Simulate 300 seeds of a node, 100 of orders, 1,000 of a cluster, 600 of regions, and the regression seeds.
    Simulate,
    /// Validate the dashboards against Grafana's types.
    Dashboards,
    /// Lint the Ansible playbook.
    Playbook,
    /// Lint the Helm chart, and validate its objects.
    Chart,
    /// Lint the GitHub workflows.
    Workflows,
    /// Generate the software bill of materials and check that it is complete.
    Sbom,
}

/// When a step runs. The first five lanes follow each other.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Lane {
    /// The build, and what runs beside it.
    Prepare,
    /// The installation that needs the build.
    Install,
    /// With nothing beside it, because seven hosts take two whole cores.
    Alone,
    /// One at a time, because a cluster that is short of CPU never becomes healthy.
    Exclusive,
    /// Two at a time, each with its own directories and ports.
    Shared,
    /// At a low priority, in the time that the two lanes above spend waiting.
    Background,
}

pub struct Plan {
    /// `None` if the step belongs to every tier.
    pub tier: Option<Tier>,
    pub lane: Lane,
    /// The steps that must have passed, in an earlier lane.
    pub needs: &'static [Step],
    /// The time on 2 cores with empty caches, while the whole gate runs.
    pub budget: Duration,
}

/// What one run of the gate covers.
pub struct Scope<'a> {
    pub steps: Vec<Step>,
    pub tiers: &'a [Tier],
    pub targets: &'a Targets,
    /// A nextest filterset for [`Step::Test`].
    pub filter: Option<&'a str>,
}

impl Scope<'_> {
    fn build(&self) -> Result<()> {
        // One build of everything keeps the cores busier than a build for each step.
        if self.steps == [Step::Build] || self.steps.contains(&Step::Lint) && self.targets.is_workspace() {
            return self.targets.build_all();
        }
        self.steps.iter().try_for_each(|step| step.build(self.targets))
    }
}

const ANY: Option<Tier> = None;
const FAST: Option<Tier> = Some(Tier::Fast);
const INTEGRATION: Option<Tier> = Some(Tier::Integration);
const SYSTEM: Option<Tier> = Some(Tier::System);

const NOTHING: &[Step] = &[];
const BUILD: &[Step] = &[Step::Build];
const TOOLS: &[Step] = &[Step::Tools];
const BUILD_AND_TOOLS: &[Step] = &[Step::Build, Step::Tools];
const SERVICES: &[Step] = &[Step::Build, Step::Tools, Step::Services];

impl Step {
    pub fn plan(self) -> Plan {
        let (tier, lane, needs, budget_s) = match self {
            Self::Build => (ANY, Lane::Prepare, NOTHING, 900),
            Self::Tools => (ANY, Lane::Prepare, NOTHING, 180),
            Self::Format => (FAST, Lane::Prepare, NOTHING, 20),
            Self::Edges => (FAST, Lane::Prepare, NOTHING, 30),
            Self::Services => (ANY, Lane::Install, BUILD_AND_TOOLS, 60),
            Self::RegionFailover => (SYSTEM, Lane::Alone, SERVICES, 180),
            Self::Failover => (SYSTEM, Lane::Exclusive, SERVICES, 180),
            Self::ClusterTests => (SYSTEM, Lane::Exclusive, SERVICES, 300),
            Self::Test => (ANY, Lane::Shared, SERVICES, 1000),
            Self::Libraries => (INTEGRATION, Lane::Shared, BUILD_AND_TOOLS, 750),
            Self::Clients => (INTEGRATION, Lane::Shared, BUILD_AND_TOOLS, 200),
            Self::Scale => (INTEGRATION, Lane::Shared, BUILD_AND_TOOLS, 150),
            Self::Aging => (INTEGRATION, Lane::Shared, SERVICES, 45),
            Self::FullDisk => (SYSTEM, Lane::Shared, BUILD_AND_TOOLS, 120),
            Self::Bank => (INTEGRATION, Lane::Shared, BUILD_AND_TOOLS, 240),
            Self::Crash => (SYSTEM, Lane::Shared, BUILD_AND_TOOLS, 90),
            Self::NewerPostgres => (INTEGRATION, Lane::Shared, SERVICES, 90),
            Self::Vault => (INTEGRATION, Lane::Shared, SERVICES, 60),
            Self::Fuzz => (INTEGRATION, Lane::Shared, BUILD, 30),
            Self::Guide => (INTEGRATION, Lane::Shared, BUILD_AND_TOOLS, 30),
            Self::Up => (INTEGRATION, Lane::Shared, BUILD, 20),
            // It uses git, which a minimal machine gets from `Tools`.
            Self::Documents => (FAST, Lane::Background, NOTHING, 20),
            Self::Lint => (FAST, Lane::Background, BUILD, 10),
            Self::Schemathesis => (INTEGRATION, Lane::Background, BUILD_AND_TOOLS, 240),
            Self::Doctests => (FAST, Lane::Background, BUILD, 40),
            Self::Crates => (INTEGRATION, Lane::Background, TOOLS, 30),
            Self::Simulate => (INTEGRATION, Lane::Background, BUILD, 40),
            Self::Dashboards => (INTEGRATION, Lane::Background, TOOLS, 60),
            Self::Playbook => (INTEGRATION, Lane::Background, TOOLS, 60),
            Self::Chart => (INTEGRATION, Lane::Background, BUILD_AND_TOOLS, 40),
            Self::Workflows => (INTEGRATION, Lane::Background, TOOLS, 20),
            Self::Sbom => (INTEGRATION, Lane::Background, NOTHING, 400),
        };
        Plan {
            tier,
            lane,
            needs,
            budget: Duration::from_secs(budget_s),
        }
    }

    /// Why this machine cannot run the step, if it cannot.
    pub fn unavailable_reason(self) -> Option<String> {
        let tool = match self {
            Self::Vault => "Vault",
            Self::NewerPostgres => "a newer PostgreSQL",
            Self::Workflows => "actionlint",
            Self::Chart if find_program("helm").is_none() => "Helm",
            _ => return None,
        };
        find_program("micromamba")
            .is_none()
            .then(|| format!("{tool} comes from conda-forge, and micromamba is not installed"))
    }

    /// Does the step's work.
    pub fn execute(self, scope: &Scope) -> Result<()> {
        match self {
            Self::Format => run_command(&mut cargo(&["fmt", "--all", "--check"])),
            Self::Edges => edges::check(),
            Self::Documents => documents::check(),
            Self::Crates => supply_chain::check_dependencies(),
            Self::Build => scope.build(),
            Self::Lint => scope.targets.check_lints(),
            Self::Tools => setup::install_tools(scope.tiers),
            Self::Services if scope.targets.is_workspace() => setup::install_services(scope.tiers),
            Self::Services => setup::install_services_once(scope.tiers),
            Self::Test => tier::test(scope.tiers, scope.targets, scope.filter),
            Self::Bank => tier::test_bank(0, 24),
            Self::ClusterTests => tier::test_gate_clusters(),
            Self::Vault => tier::test_with_vault(),
            Self::Doctests => scope.targets.run_doctests(),
            Self::Failover => campaigns::failover(),
            Self::Chart => manifests::check_helm_chart(),
            Self::Workflows => manifests::lint_workflows(),
            Self::RegionFailover => {
                let arguments = ["--faults", "home-kill", "--local-failover", "no", "--edges", "0"];
                let options = LayoutOptions {
                    release: false,
                    arguments: arguments.map(str::to_owned).to_vec(),
                };
                campaigns::regions(&options)
            }
            Self::NewerPostgres => tier::test_newer_postgres(),
            Self::Sbom => supply_chain::sbom(&SbomOptions::default()),
            Self::Up => run_quick_start_twice(),
            Self::Simulate => {
                let simulator = binary::build_debug("simulator")?;
                run_command(Command::new(&simulator).args(["--seeds", "300"]))?;
                run_command(Command::new(&simulator).args(["--orders", "--seeds", "100"]))?;
                run_command(Command::new(&simulator).args(["--regions", "--seeds", "600"]))?;
                run_command(Command::new(&simulator).args(["--cluster", "--seeds", "1000"]))
            }
            Self::Fuzz => campaigns::fuzz(&FuzzOptions {
                seconds: 20,
                seed: Some(1),
            }),
            Self::Schemathesis => {
                let options = schemathesis::Options {
                    examples: 3,
                    seed: 1,
                    path: None,
                };
                schemathesis::run(&options)
            }
            Self::Dashboards => dashboards::check(),
            Self::Playbook => manifests::lint_playbook(),
            Self::Clients => clients::run(),
            Self::Libraries => libraries::run(),
            Self::Aging => aging::run_small(),
            Self::Guide => guide::run(),
            Self::Scale => {
                let options = ScaleOptions {
                    transfers: 50_000,
                    questions: 30,
                    seed: Some(1),
                    release: false,
                };
                campaigns::scale(&options)
            }
            Self::FullDisk => {
                let options = FullDiskOptions { seed: Some(1) };
                campaigns::full_disk(&options)
            }
            Self::Crash => {
                let options = CrashOptions {
                    kills: 20,
                    seed: None,
                    release: false,
                };
                campaigns::crash(&options)?;
                let options = LayoutOptions {
                    release: false,
                    arguments: Vec::new(),
                };
                campaigns::shards(&options)
            }
        }
    }
}

/// Runs the quick start twice. The first run books the bundled payments. The second finds them booked and
/// must verify too.
fn run_quick_start_twice() -> Result<()> {
    let binary = binary::under_test()?;
    let folder = tempfile::tempdir()?;
    for _ in 0..2 {
        run_command(
            binary::isolated(&binary)
                .args(["up", "--once", "--dir"])
                .arg(folder.path().join("data")),
        )?;
    }
    Ok(())
}
