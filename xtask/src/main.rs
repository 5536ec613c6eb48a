//! The development commands: `cargo xtask …`.
//!
//! This crate must not depend on the product's crates, because it is compiled first and should start quickly.
//! Checks that need them are in `testing/chaos`. A step fails if its tool fails or is missing; nothing is
//! skipped silently.

mod aging;
mod book;
mod campaigns;
mod dashboards;
mod documents;
mod edges;
mod gate;
mod guided_fuzz;
mod inputs;
mod manifests;
mod markdown;
mod nightly;
mod package;
mod report;
mod requirements;
mod setup;
mod steps;
mod supply_chain;
mod targets;
mod tier;
mod workspace;

use clap::{Parser, Subcommand};
use e2e::{clients, hosts, kubernetes, log_shipping, real_services, schemathesis, screenshots, suite};
use perf::{bench, compare, dist, measure};
use std::path::PathBuf;
use std::process::ExitCode;
use tooling::{binary, earlier_release};

/// Shanraq's development commands. Exit codes: 0 success, 1 a check failed, 2 invalid command line.
#[derive(Parser)]
#[command(name = "cargo xtask", bin_name = "cargo xtask")]
struct Cli {
    #[command(subcommand)]
    task: Task,
    /// Test, measure or package this `shanraq` wherever one would be built.
    #[arg(long, global = true, value_name = "FILE", value_parser = binary::parse_path)]
    binary: Option<PathBuf>,
}

#[derive(Subcommand)]
enum Task {
    /// Run the merge gate, as CI does, and report the time of each step. Its system tier requires root.
    Test(gate::Options),
    /// Build the debug binary that the tests run, and print its path.
    Build,
    /// Install everything that the Rust tests need. Requires root.
    Setup,
    /// Run the whole-bank test: every control, money route and kind of change, with kills, restores and replays.
    Bank {
        /// The first seed.
        #[arg(long, default_value_t = 0)]
        first: u64,
        /// The number of seeds.
        #[arg(long, default_value_t = 200, value_parser = clap::value_parser!(u64).range(1..))]
        seeds: u64,
    },
    /// Run the slowest property tests with all their seeds.
    Properties,
    /// Call every operation with its largest input from 64 callers, on a node with 2 GiB.
    Resources,
    /// Run the cluster tests that the merge gate leaves out, such as the migration to TLS. Requires root.
    Clusters {
        /// Run only the tests that match this nextest filterset.
        #[arg(long, short = 'E', value_name = "FILTERSET")]
        filter: Option<String>,
    },
    /// Run the long suites that have not yet passed with this code, or show their status. Requires root.
    Nightly(nightly::Options),
    /// Write the benchmarks page, measure a whole cluster, or compare a node with its budgets or with a PostgreSQL ledger.
    Bench(bench::Options),
    /// Build the `dist` profile, optionally with link-time and profile-guided optimization, and print the path of the binary.
    Dist(dist::Options),
    /// Kill a node repeatedly under load, and check that no acknowledged write is lost, changed or duplicated.
    Crash(campaigns::CrashOptions),
    /// Fill a node's disk, and check that it rejects writes, serves reads and recovers by itself. Requires root.
    FullDisk(campaigns::FullDiskOptions),
    /// Run every kind of query on a long history, and compare the results with the reference model.
    Scale(campaigns::ScaleOptions),
    /// Check that recovery, memory and storage meet their targets at ten times the history.
    Aging(aging::Options),
    /// Inject faults into a cluster under load, and compare the clients' responses with the ledger. Requires root.
    Campaign(campaigns::CampaignOptions),
    /// Inject faults into a cluster, and check that each alert fires in time and resolves. Requires root.
    Alerts(campaigns::AlertsOptions),
    /// Inject faults into two regions under load, or measure them. Requires root.
    Regions(campaigns::LayoutOptions),
    /// Add shards and inject faults under cross-shard load. With `--cluster`, it requires root.
    Shards(campaigns::LayoutOptions),
    /// Overload a cluster, and check that no request is cut off and no failover happens. Requires root.
    Overload(campaigns::LayoutOptions),
    /// Upgrade a cluster under load from an earlier release, host by host, and check the clients' responses. Requires root.
    Update(campaigns::UpdateOptions),
    /// Compare performance with an earlier commit in alternating runs, and report the noise.
    Compare(compare::CompareOptions),
    /// Take the long measurements of a cluster: its operations, catching up and failover times. Takes hours.
    Measure(measure::Options),
    /// Measure how long a standby takes to catch up on 5 million transfers.
    CatchUp,
    /// Stop a cluster's OpenSearch under load, and check that no log line is lost or duplicated. Requires root.
    Logs(log_shipping::Options),
    /// Install and operate the Helm chart on a local Kubernetes, under load. Requires root.
    Kubernetes(kubernetes::Options),
    /// Run the reference deployment through a lost region, its rejoin, a switchover and an upgrade. Requires root.
    Reference(suite::Options),
    /// Deploy on three dedicated hosts by the manual, then upgrade and lose hosts under load. Requires root.
    Hosts(suite::Options),
    /// Deploy two regions on simulated hosts, then move, lose and rejoin the home under load. Requires root.
    HostRegions(suite::Options),
    /// Deploy on simulated hosts with Ansible, and change them under load. Requires root.
    Ansible(suite::Options),
    /// Restore an etcd snapshot on simulated hosts, and rebuild them all, by the runbooks. Requires root.
    Recovery(suite::Options),
    /// Upgrade PostgreSQL to a new major version on simulated hosts, at two sizes and with interruptions. Requires root.
    PostgresUpgrade(suite::Options),
    /// Move simulated hosts from the last release on Debian 12 to Debian 13, under load. Requires root.
    DebianUpgrade {
        #[command(flatten)]
        options: suite::Options,
        /// Start from this `shanraq` instead of building the last release.
        #[arg(long, value_name = "FILE")]
        old: Option<PathBuf>,
        /// Only upgrade Shanraq, roll it back and upgrade it again, on Debian 12.
        #[arg(long)]
        shanraq_only: bool,
    },
    /// Fuzz every parser of untrusted input.
    Fuzz(campaigns::FuzzOptions),
    /// Fuzz the same parsers with coverage guidance, in an instrumented build of their own.
    GuidedFuzz(guided_fuzz::Options),
    /// Sign on through a real Keycloak in a browser, with a group and a second factor.
    Keycloak,
    /// Run a host's units, sandbox and firewall under real systemd in QEMU, and reboot it. Requires root.
    Systemd,
    /// Send requests generated from the OpenAPI specification to a node.
    Schemathesis(schemathesis::Options),
    /// Write the software bill of materials (CycloneDX).
    Sbom(supply_chain::SbomOptions),
    /// Check dependencies for known vulnerabilities. Needs the RustSec database, from GitHub or a clone.
    Advisories(supply_chain::AdvisoryOptions),
    /// Generate clients from the OpenAPI specification, compile them, and run them against a node.
    Clients,
    /// Take the screenshots of the console for the manual and the README.
    Screenshots(screenshots::Options),
    /// Build the manual into a searchable site in `target/book/site`.
    Book,
    /// Build the files of a release into `target/packages`.
    Package(package::Options),
}

fn main() -> ExitCode {
    let cli = Cli::parse();
    if let Some(path) = cli.binary {
        binary::supply(path);
    }
    let result = match cli.task {
        Task::Test(options) => gate::run(options),
        Task::Build => binary::under_test().map(|path| println!("{}", path.display())),
        Task::Setup => setup::install(),
        Task::Bank { first, seeds } => tier::test_bank(first, seeds),
        Task::Resources => tier::test_resources(),
        Task::Properties => tier::test_properties(),
        Task::Clusters { filter } => tier::test_clusters(filter.as_deref()),
        Task::Nightly(options) => nightly::run(&options),
        // Timing single sign-on needs the tests' identity provider.
        Task::Bench(options) if options.cluster_options.operations => {
            setup::install_tools(&[tier::Tier::System]).and_then(|()| bench::run(&options))
        }
        Task::Bench(options) => bench::run(&options),
        Task::Dist(options) => dist::run(&options),
        Task::Crash(options) => campaigns::crash(&options),
        Task::FullDisk(options) => campaigns::full_disk(&options),
        Task::Scale(options) => campaigns::scale(&options),
        Task::Aging(options) => aging::run(&options),
        Task::Campaign(options) => campaigns::campaign(&options),
        Task::Alerts(options) => campaigns::alerts(&options),
        Task::Shards(options) => campaigns::shards(&options),
        Task::Overload(options) => campaigns::overload(&options),
        Task::Regions(options) => campaigns::regions(&options),
        Task::Update(options) => campaigns::update(&options),
        Task::Compare(options) => compare::compare(&options),
        Task::Measure(options) => measure::measure(&options),
        Task::CatchUp => measure::catch_up(),
        Task::Logs(options) => log_shipping::run_test(&options),
        Task::Kubernetes(options) => kubernetes::run(&options),
        Task::Reference(options) => kubernetes::reference(options),
        Task::Ansible(options) => hosts::ansible::run(&options),
        Task::Recovery(options) => hosts::recovery::run(&options),
        Task::PostgresUpgrade(options) => hosts::postgres_upgrade::run(&options),
        Task::DebianUpgrade {
            options,
            old,
            shanraq_only,
        } => old
            .map_or_else(|| earlier_release::binary(earlier_release::LAST_RELEASE), Ok)
            .and_then(|old| hosts::debian_upgrade::run(&options, &old, shanraq_only)),
        Task::Hosts(options) => hosts::run(&options),
        Task::Fuzz(options) => campaigns::fuzz(&options),
        Task::HostRegions(options) => hosts::regions::run(&options),
        Task::GuidedFuzz(options) => guided_fuzz::run(&options),
        Task::Keycloak => real_services::keycloak(),
        Task::Systemd => real_services::systemd(),
        Task::Schemathesis(options) => schemathesis::run(&options),
        Task::Sbom(options) => supply_chain::sbom(&options),
        Task::Advisories(options) => supply_chain::advisories(&options),
        Task::Clients => clients::run(),
        Task::Screenshots(options) => screenshots::run(&options),
        Task::Book => book::build(),
        Task::Package(options) => package::run(&options),
    };
    match result {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            eprintln!("error: {error:#}");
            ExitCode::FAILURE
        }
    }
}
