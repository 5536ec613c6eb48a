//! The development commands, `cargo xtask …`.
//!
//! Owns: which checks CI runs and in which order, and the benchmark against a peer. Must not: depend on the crates of the
//! product (it is compiled first, and starts fast); what needs them lives in `crates/campaign` and
//! is run from here.
//! A step whose tool fails or is missing fails; nothing is skipped silently.

mod bench;
mod binary;
mod budget;
mod campaigns;
mod chroot;
mod clients;
mod closed;
mod conda;
mod dashboards;
mod documents;
mod earlier;
mod edges;
mod guide;
mod hosts;
mod installed;
mod kernel;
mod kubernetes;
mod log_campaign;
mod machine;
mod manifests;
mod markdown;
mod measure;
mod newer_postgres;
mod node;
mod one_machine;
mod operator;
mod package;
mod peer;
mod postgres;
mod process;
mod python;
mod replicated;
mod requirements;
mod schemathesis;
mod steady;
mod steps;
mod supply_chain;
mod test_programs;
mod trial;

use binary::Beside;
use clap::{Parser, Subcommand};
use std::process::ExitCode;

/// Shanraq's development commands. Exit code 0: all is well; 1: something failed; 2: the command line is wrong.
#[derive(Parser)]
#[command(name = "cargo xtask", bin_name = "cargo xtask")]
struct Cli {
    #[command(subcommand)]
    task: Task,
}

#[derive(Subcommand)]
enum Task {
    /// Everything that CI runs, step by step, with the time that each step takes.
    Test(steps::Options),
    /// Shanraq against its budgets, or against a peer under the same load, on this machine.
    Bench(bench::Options),
    /// Kills a real node again and again under load, and looks for anything acknowledged that was lost, changed or doubled.
    Crash(campaigns::CrashOptions),
    /// Fills a small disk under a running node, and looks whether it refuses clearly, reads on, and resumes by itself.
    FullDisk(campaigns::FullDiskOptions),
    /// Asks a node with much history every kind of question, and compares with what a naive model says.
    Scale(campaigns::ScaleOptions),
    /// Disturbs a whole cluster under load, fault by fault, and holds everything that clients heard against its books.
    Campaign(campaigns::CampaignOptions),
    /// Disturbs a cluster fault by fault, and looks whether people are told in time, and of nothing any more when it is healed.
    Alerts(campaigns::AlertsOptions),
    /// Updates a cluster under load from an earlier program to this one, host by host, and checks what clients heard.
    Update(campaigns::UpdateOptions),
    /// This program against an earlier one in speed, in turns.
    Compare(earlier::CompareOptions),
    /// Everything that docs/benchmarks.md tells of a cluster, one after the other, for hours.
    Measure(measure::Options),
    /// How long a standby takes that was away for 5 million transfers.
    CatchUp,
    /// A cluster under load whose store of logs, a real OpenSearch, is away for a while: no line may be missing afterwards, or be there twice.
    Logs(log_campaign::Options),
    /// The pods of a cluster on a real Kubernetes of this machine: books transfers while pods are killed, and counts them afterwards. As root.
    Kubernetes(kubernetes::Options),
    /// A cluster on three hosts of its own, made by the manual's steps: an update and lost hosts while clients book. As root.
    Hosts(trial::Options),
    /// Feeds mutated inputs to every reader of foreign bytes, and looks for a panic.
    Fuzz(campaigns::FuzzOptions),
    /// Requests drawn from the OpenAPI description against a running node.
    Schemathesis(schemathesis::Options),
    /// Writes down every crate that the program is built from, with version, licence and hash (CycloneDX).
    Sbom(supply_chain::SbomOptions),
    /// Asks whether flaws are known in any of them. Needs the RustSec database, from GitHub or from a clone.
    Advisories(supply_chain::AdvisoryOptions),
    /// Makes clients from the OpenAPI description, compiles them, and lets them talk to a running node.
    Clients,
    /// Builds what users install, into `target/packages`.
    Package(package::Options),
}

fn main() -> ExitCode {
    let done = match Cli::parse().task {
        Task::Test(options) => steps::run(&options),
        Task::Bench(options) => bench::run(&options),
        Task::Crash(options) => campaigns::crash(&options, Beside::Nothing),
        Task::FullDisk(options) => campaigns::full_disk(&options, Beside::Nothing),
        Task::Scale(options) => campaigns::scale(&options, Beside::Nothing),
        Task::Campaign(options) => campaigns::campaign(&options),
        Task::Alerts(options) => campaigns::alerts(&options),
        Task::Update(options) => campaigns::update(&options),
        Task::Compare(options) => earlier::compare(&options),
        Task::Measure(options) => measure::measure(&options),
        Task::CatchUp => measure::catch_up(),
        Task::Logs(options) => log_campaign::campaign(&options),
        Task::Kubernetes(options) => kubernetes::run(&options),
        Task::Hosts(options) => hosts::run(&options),
        Task::Fuzz(options) => campaigns::fuzz(&options, Beside::Nothing),
        Task::Schemathesis(options) => schemathesis::run(&options, Beside::Nothing),
        Task::Sbom(options) => supply_chain::sbom(&options),
        Task::Advisories(options) => supply_chain::advisories(&options),
        Task::Clients => clients::run(Beside::Nothing),
        Task::Package(options) => package::run(&options),
    };
    match done {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            eprintln!("error: {error:#}");
            ExitCode::FAILURE
        }
    }
}
