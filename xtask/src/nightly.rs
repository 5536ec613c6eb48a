//! The suites that take too long for the merge gate. They need root and a machine that does nothing else.

use crate::report::{StepOutcome, run_timed, summarize};
use anyhow::Result;
use clap::ValueEnum;
use std::process::Command;
use std::time::Instant;
use tooling::process::run as run_command;

#[derive(clap::Args)]
pub struct Options {
    /// Run only this suite. May be repeated.
    #[arg(long, value_enum, value_name = "SUITE")]
    only: Vec<Suite>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
enum Suite {
    /// Run the cluster tests that the merge gate leaves out.
    Clusters,
    /// Install, upgrade and remove the Debian package and the container image.
    Packages,
    /// Upgrade a cluster under load from the last release.
    Upgrade,
    /// Deploy on three dedicated hosts by the manual.
    Hosts,
    /// Deploy on hosts with Ansible.
    Ansible,
    /// Restore an etcd snapshot, and rebuild all hosts, by the runbooks.
    Recovery,
    /// Deploy on Kubernetes.
    Kubernetes,
    /// Install, upgrade and roll back the Helm chart.
    Helm,
    /// Inject every fault into a cluster under load.
    Campaign,
    /// Inject every fault into two regions under load.
    Regions,
    /// Inject every fault into a cluster with two shards under load.
    Shards,
}

/// Runs every selected suite, even after a failure.
pub fn run(options: &Options) -> Result<()> {
    let started = Instant::now();
    let selected = Suite::value_variants()
        .iter()
        .filter(|suite| options.only.is_empty() || options.only.contains(suite));
    let outcomes: Vec<StepOutcome> = selected
        .map(|suite| {
            println!("\n==== {suite:?}");
            run_timed(format!("{suite:?}"), || {
                run_command(Command::new("/proc/self/exe").args(suite.arguments()))
            })
        })
        .collect();
    summarize(&outcomes, started.elapsed())
}

impl Suite {
    fn arguments(self) -> &'static [&'static str] {
        match self {
            Self::Clusters => &["clusters"],
            Self::Packages => &["package", "--try"],
            Self::Upgrade => &["update"],
            Self::Hosts => &["hosts"],
            Self::Ansible => &["ansible"],
            Self::Recovery => &["recovery"],
            Self::Helm => &["kubernetes", "--helm"],
            Self::Kubernetes => &["kubernetes"],
            Self::Campaign => &["campaign", "--release"],
            Self::Regions => &["regions", "--release", "--targets"],
            Self::Shards => &["shards", "--release", "--cluster"],
        }
    }
}
