//! The long suites: their commands and their inputs.

use crate::inputs::Input::{self, Ending, Product, Under};
use crate::inputs::{BINARY_TESTS, CHAOS, RUNNER};
use clap::ValueEnum;

const E2E: Input = Under(&["testing/e2e/"]);
const PERF: Input = Under(&["testing/perf/", "benchmarks/"]);
/// Every suite on dedicated hosts installs them by this guide.
const HOSTS: Input = Under(&["testing/e2e/", "docs/how-to/deploy-hosts.md"]);
const DEPLOYMENT: Input = Under(&["deploy/", "packaging/"]);

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub enum Suite {
    /// Build the manual's site.
    Book,
    /// Check a node's benchmarks against their budgets.
    Budget,
    /// Compare throughput with the last release.
    Compare,
    /// Offer a cluster twice its capacity.
    Overload,
    /// The same with real payments and every control on.
    OverloadPayments,
    /// Run 200 seeds of the whole-bank test.
    Bank,
    /// Call every operation with its largest input from 64 callers, on a node with 2 GiB.
    Resources,
    /// Run the slowest property tests with all their seeds.
    Properties,
    /// Compare 300 queries of each kind with the reference model.
    Scale,
    /// Send 10 random requests to each operation of the REST API.
    Schemathesis,
    /// Fuzz each parser with coverage guidance.
    GuidedFuzz,
    /// Sign on through a real Keycloak.
    Keycloak,
    /// Run and reboot a host under real systemd.
    Systemd,
    /// Measure recovery, memory and storage at ten times the history.
    Aging,
    /// Check that a node's memory, open files and threads level off within 30 minutes of load.
    Soak,
    /// Run the cluster tests that the merge gate leaves out.
    Clusters,
    /// Build the files of a release, and install and run them.
    Packages,
    /// Upgrade a cluster under load from the last release.
    Upgrade,
    /// Deploy on three dedicated hosts by the manual.
    Hosts,
    /// Move, lose and rejoin the home region on dedicated hosts.
    HostRegions,
    /// Deploy on hosts with Ansible.
    Ansible,
    /// Restore an etcd snapshot, and rebuild all hosts, by the runbooks.
    Recovery,
    /// Upgrade PostgreSQL to a new major version, with interruptions.
    PostgresUpgrade,
    /// Move a cluster from Debian 12 to Debian 13.
    DebianUpgrade,
    /// Install, fail over, scale, upgrade and roll back the Helm chart.
    Helm,
    /// Run the reference deployment.
    Reference,
    /// Inject every fault into a cluster under load.
    Campaign,
    /// Inject every fault into two regions under load.
    Regions,
    /// The same, with TLS and without local failovers.
    RegionsTls,
    /// Saturate the link between two regions with bulk writes.
    RegionsLink,
    /// Inject every fault into a cluster with two shards under load.
    Shards,
    /// Stop the log store under load, and check that no line is lost.
    Logs,
    /// Check that an idle cluster pages nobody, and that a lost host pages once.
    IdleAlerts,
    /// Inject every fault, and check that its alert fires and resolves.
    Alerts,
}

impl Suite {
    /// Whether the suite tests the candidate binary, instead of only the source.
    pub fn runs_binary(self) -> bool {
        !matches!(self, Self::Book | Self::Properties | Self::GuidedFuzz)
    }

    /// Whether a change to this file can change the suite's result.
    pub fn reads(self, file: &str) -> bool {
        let is_book = self == Self::Book;
        if !is_book && file.ends_with("/README.md") && !file.starts_with("docs/") {
            return false;
        }
        RUNNER.contains(file)
            || !is_book && Product.contains(file)
            || self.inputs().iter().any(|it| it.contains(file))
    }

    /// The suite's test code, and the pages whose commands it executes.
    #[rustfmt::skip]
    fn inputs(self) -> &'static [Input] {
        match self {
            Self::Book => &[Under(&["docs/"]), Ending(&[".md"])],
            Self::Bank | Self::Resources => &[BINARY_TESTS],
            Self::Properties => &[Under(&["crates/shanraq-ledger/", "crates/engine/state/", "crates/banking/sql-projection/",
                "testing/harness/", "testing/ledger-model/", ".config/"])],
            Self::Clusters => &[BINARY_TESTS, DEPLOYMENT, Under(&["crates/deployment/", "docs/runbooks/",
                "docs/how-to/rotate-secrets.md", "docs/how-to/manage-data-keys.md"])],
            Self::Budget | Self::Compare => &[PERF],
            Self::OverloadPayments => &[CHAOS, PERF],
            Self::Scale | Self::GuidedFuzz | Self::Aging | Self::Soak | Self::Upgrade | Self::Campaign | Self::Shards
            | Self::IdleAlerts | Self::Alerts | Self::Overload | Self::Regions | Self::RegionsTls | Self::RegionsLink => &[CHAOS],
            Self::Schemathesis | Self::Keycloak | Self::Systemd | Self::Logs => &[E2E],
            Self::Packages => &[E2E, Under(&["packaging/", "clients/", "deploy/helm/", "README.md", "LICENSE", "NOTICE"])],
            Self::Hosts => &[CHAOS, HOSTS, Under(&["docs/how-to/rotate-secrets.md", "docs/how-to/change-hosts.md",
                "docs/how-to/upgrade-postgresql.md"])],
            Self::HostRegions => &[CHAOS, HOSTS, Under(&["docs/how-to/run-two-regions.md", "docs/how-to/upgrade-postgresql.md",
                "docs/runbooks/rebuild.md"])],
            Self::Ansible => &[CHAOS, HOSTS, Under(&["deploy/ansible/", "docs/how-to/deploy-ansible.md"])],
            Self::Recovery => &[CHAOS, HOSTS, Under(&["docs/how-to/etcd-snapshots.md", "docs/runbooks/rebuild.md"])],
            Self::PostgresUpgrade => &[CHAOS, HOSTS, Under(&["docs/how-to/upgrade-postgresql.md"])],
            Self::DebianUpgrade => &[CHAOS, HOSTS, Under(&["docs/how-to/upgrade-debian.md", "docs/how-to/upgrade-postgresql.md"])],
            Self::Helm | Self::Reference => &[CHAOS, E2E, DEPLOYMENT],
        }
    }

    pub fn arguments(self) -> &'static [&'static str] {
        match self {
            Self::Book => &["book"],
            Self::Budget => &["bench", "--budget"],
            Self::Compare => &["compare"],
            Self::Overload => &["overload"],
            Self::OverloadPayments => &[
                "bench",
                "--cluster",
                "--sustained",
                "--rounds=1",
                "--",
                "--variant=overload",
                "--seconds=120",
            ],
            Self::Bank => &["bank"],
            Self::Resources => &["resources"],
            Self::Properties => &["properties"],
            Self::Scale => &["scale", "--transfers", "50000", "--seed", "1"],
            Self::Schemathesis => &["schemathesis", "--examples", "10"],
            Self::GuidedFuzz => &["guided-fuzz"],
            Self::Keycloak => &["keycloak"],
            Self::Systemd => &["systemd"],
            Self::Aging => &["aging"],
            Self::Soak => &["aging", "--soak-minutes", "30"],
            Self::Clusters => &["clusters"],
            Self::Packages => &["package", "--try"],
            Self::Upgrade => &["update"],
            Self::Hosts => &["hosts"],
            Self::HostRegions => &["host-regions"],
            Self::Ansible => &["ansible"],
            Self::Recovery => &["recovery"],
            Self::Helm => &["kubernetes"],
            Self::Reference => &["reference"],
            Self::PostgresUpgrade => &["postgres-upgrade"],
            Self::DebianUpgrade => &["debian-upgrade"],
            Self::Logs => &["logs"],
            Self::IdleAlerts => &["alerts", "--idle-minutes", "10"],
            Self::Alerts => &["alerts"],
            Self::Campaign => &["campaign"],
            Self::Regions => &["regions", "--targets"],
            Self::RegionsTls => &["regions", "--tls", "--local-failover=no"],
            Self::RegionsLink => &["regions", "--saturate-link", "--edges=0"],
            Self::Shards => &["shards", "--cluster", "--tls"],
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use clap::Parser as _;

    #[test]
    #[ignore = "needs git"]
    fn every_input_exists_and_every_page_that_a_suite_executes_is_an_input() {
        let suites = Suite::value_variants();
        for suite in suites {
            crate::inputs::assert_paths_exist(suite.inputs());
        }
        let grep = [
            "grep",
            "-hoE",
            r#"docs/[a-z/-]+\.md""#,
            "testing/chaos",
            "testing/e2e/src",
            ":!*/guide.rs",
        ];
        for literal in tooling::process::git(&tooling::process::workspace_root(), &grep)
            .unwrap()
            .lines()
        {
            let page = literal.trim_end_matches('"');
            assert!(
                suites
                    .iter()
                    .any(|suite| suite.runs_binary() && suite.reads(page)),
                "{page}"
            );
        }
    }

    #[test]
    fn every_suite_is_a_valid_command() {
        for suite in Suite::value_variants() {
            let parsed = crate::Cli::try_parse_from([&["xtask"], suite.arguments()].concat());
            assert!(parsed.is_ok(), "{suite:?}");
        }
    }
}
