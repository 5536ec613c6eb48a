//! What CI runs, step by step. Owns: the list of steps and their order.

use crate::binary::{self, Beside};
use crate::campaigns::{self, CrashOptions, FullDiskOptions, FuzzOptions, ScaleOptions};
use crate::process::{cargo, run as run_command, run_quietly, side_by_side};
use crate::supply_chain::SbomOptions;
use crate::{
    clients, dashboards, documents, edges, guide, manifests, newer_postgres, schemathesis, supply_chain,
    test_programs,
};
use anyhow::{Context, Result, bail};
use clap::ValueEnum;
use std::process::Command;
use std::time::{Duration, Instant};

/// Clippy over everything that cargo test builds.
const LINT: &[&str] = &["clippy", "--workspace", "--all-targets", "--locked", "--quiet"];

/// Which steps to run.
#[derive(clap::Args)]
pub struct Options {
    /// Only this step; may be given more than once.
    #[arg(long, value_enum, value_name = "STEP")]
    only: Vec<Step>,
}

/// The steps, in the order in which they run: the quickest to fail first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
enum Step {
    /// Every file is formatted.
    Format,
    /// No crate leans on one that it must not.
    Edges,
    /// Documents name what exists; every requirement is listed.
    Documents,
    /// Crates of others have licences that we may use, come from crates.io, and are none that we ban.
    Crates,
    /// Clippy finds nothing, warnings included.
    Lint,
    /// Every test of the workspace.
    Test,
    /// The tests whose questions depend on PostgreSQL's version, with a newer one than Debian's.
    NewerPostgres,
    /// The list of everything that the program is built from is complete.
    Sbom,
    /// The quick start, twice on the same folder.
    Up,
    /// The simulator over a thousand seeds of a node and three thousand of a cluster, and those that once failed.
    Simulate,
    /// A short run of the fuzzers.
    Fuzz,
    /// Requests drawn from the OpenAPI description against a running node.
    Schemathesis,
    /// Grafana knows every field of the dashboards.
    Dashboards,
    /// Kubernetes knows every field of what is rendered for it.
    Manifests,
    /// Clients made from the OpenAPI description compile, and talk to a running node.
    Clients,
    /// The manual's examples do what their pages show.
    Guide,
    /// Every kind of question to a node with 50,000 transfers, against the naive model.
    Scale,
    /// A small disk that fills up under a running node.
    FullDisk,
    /// Twenty kills of a running node under load.
    Crash,
}

/// How many steps run at once, of those after [`Step::Test`]: each has folders and ports of its own, and all is built.
const SIDE_BY_SIDE: usize = 2;

/// A step, how long it took, and whether it passed.
type Done = (Step, Duration, bool);

/// Runs them all, however many fail, and says which did.
pub fn run(options: &Options) -> Result<()> {
    let is_chosen = |step: &&Step| options.only.is_empty() || options.only.contains(step);
    let steps: Vec<Step> = Step::value_variants().iter().filter(is_chosen).copied().collect();
    let first_together = match steps.len() {
        1 => 1,
        _ => steps.partition_point(|&step| step as usize <= Step::Test as usize),
    };
    let (alone, together) = steps.split_at(first_together);
    let began = Instant::now();
    let mut done: Vec<Done> = alone.iter().map(|&step| run_here(step)).collect();
    done.extend(side_by_side(SIDE_BY_SIDE, together, |&step| run_apart(step)));
    summarize(&mut done, began.elapsed())
}

fn run_here(step: Step) -> Done {
    println!("\n==== {step:?}");
    timed(step, || carry_out(step))
}

/// In a process of its own, so that what it says can be printed whole.
fn run_apart(step: Step) -> Done {
    timed(step, || {
        let name = step.to_possible_value().context("every step has a name")?;
        // This very program, though an earlier step may have built it anew at its place.
        let mut command = Command::new("/proc/self/exe");
        run_quietly(name.get_name(), command.args(["test", "--only", name.get_name()]))
    })
}

fn timed(step: Step, run: impl FnOnce() -> Result<()>) -> Done {
    let began = Instant::now();
    let result = run();
    if let Err(error) = &result {
        println!("{step:?} failed: {error:#}");
    }
    (step, began.elapsed(), result.is_ok())
}

fn carry_out(step: Step) -> Result<()> {
    match step {
        Step::Format => run_command(&mut cargo(&["fmt", "--all", "--check"])),
        Step::Edges => edges::check(),
        Step::Documents => documents::check(),
        Step::Crates => supply_chain::judge(),
        Step::Lint => run_command(cargo(LINT).args(["--", "-D", "warnings"])),
        Step::Test => test_programs::all(),
        Step::NewerPostgres => newer_postgres::test(),
        Step::Sbom => supply_chain::sbom(&SbomOptions::default()),
        Step::Up => up_twice(),
        Step::Simulate => {
            let simulator = binary::debug("simulator", Beside::Workspace)?;
            run_command(Command::new(&simulator).args(["--seeds", "1000"]))?;
            run_command(Command::new(&simulator).args(["--cluster", "--seeds", "3000"]))
        }
        Step::Fuzz => campaigns::fuzz(
            &FuzzOptions {
                seconds: 20,
                seed: Some(1),
            },
            Beside::Workspace,
        ),
        Step::Schemathesis => {
            let options = schemathesis::Options {
                examples: 50,
                seed: 1,
                path: None,
            };
            schemathesis::run(&options, Beside::Workspace)
        }
        Step::Dashboards => dashboards::check(),
        Step::Manifests => manifests::check(),
        Step::Clients => clients::run(Beside::Workspace),
        Step::Guide => guide::run(),
        Step::Scale => {
            let options = ScaleOptions {
                transfers: 50_000,
                questions: 100,
                seed: Some(1),
                release: false,
            };
            campaigns::scale(&options, Beside::Workspace)
        }
        Step::FullDisk => {
            let options = FullDiskOptions { seed: Some(1) };
            campaigns::full_disk(&options, Beside::Workspace)
        }
        Step::Crash => {
            let options = CrashOptions {
                kills: 20,
                seed: None,
                release: false,
            };
            campaigns::crash(&options, Beside::Workspace)
        }
    }
}

/// The first run settles the bundled payments; the second finds them settled and must verify just as well.
fn up_twice() -> Result<()> {
    let binary = binary::debug("shanraq", Beside::Workspace)?;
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

fn summarize(done: &mut [Done], took: Duration) -> Result<()> {
    done.sort_by_key(|(step, ..)| *step as usize);
    println!("\n==== Summary");
    for (step, took, passed) in &*done {
        let name = format!("{step:?}");
        println!(
            "{name:<14} {:>7.1} s  {}",
            took.as_secs_f64(),
            if *passed { "passed" } else { "FAILED" }
        );
    }
    println!("{:<14} {:>7.1} s", "all", took.as_secs_f64());
    let failed: Vec<String> = done
        .iter()
        .filter(|(_, _, passed)| !passed)
        .map(|(step, _, _)| format!("{step:?}"))
        .collect();
    if failed.is_empty() {
        return Ok(());
    }
    bail!(
        "{} of {} steps failed: {}",
        failed.len(),
        done.len(),
        failed.join(", ")
    )
}
