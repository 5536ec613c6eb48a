//! The files that each step reads, and the executables that it runs.

use super::Step;
use crate::inputs::Input::{self, BuildSettings, Ending, Everything, Product, Under};
use crate::inputs::{BINARY_TESTS, CHAOS};
use crate::targets::Targets;
use crate::tier;
use anyhow::Result;
use tooling::binary;

const E2E: Input = Under(&["testing/e2e/src/", "testing/e2e/Cargo.toml"]);
/// What a client sees of the server. Other steps test the code behind it.
const API: Input = Under(&[
    "openapi/",
    "crates/serving/api/",
    "crates/http/api-types/",
    "crates/shanraq-wire/",
]);
const LIBRARIES: Input = Under(&[
    "clients/",
    "LICENSE",
    "NOTICE",
    "examples/",
    "crates/shanraq-client/",
    "crates/shanraq-connect/",
    "crates/shanraq-ledger/",
]);

impl Step {
    /// Whether the step can be limited to some crates.
    pub fn takes_packages(self) -> bool {
        matches!(self, Self::Test | Self::Lint | Self::Doctests)
    }

    /// The files whose change makes `--changed` run the step.
    #[rustfmt::skip]
    pub fn inputs(self) -> &'static [Input] {
        match self {
            // These run when another step needs them, or for the affected crates.
            Self::Build | Self::Tools | Self::Services | Self::Test | Self::Lint | Self::Doctests => &[],
            Self::Format => &[Ending(&[".rs", "rustfmt.toml"])],
            Self::Edges => &[Ending(&[".rs", "Cargo.toml", "Cargo.lock"])],
            Self::Crates | Self::Sbom => &[Ending(&["Cargo.toml", "Cargo.lock", "deny.toml"])],
            Self::Documents => &[Everything],
            Self::Up => &[Product],
            Self::Failover | Self::RegionFailover | Self::Scale | Self::Aging | Self::FullDisk | Self::Crash
            | Self::Fuzz => &[Product, CHAOS],
            Self::ClusterTests => &[Product, BINARY_TESTS, Under(&["docs/runbooks/rebuild.md"])],
            Self::Bank | Self::Vault => &[Product, BINARY_TESTS],
            Self::NewerPostgres => &[Product, Under(&["crates/banking/sql-projection/", "crates/engine/journal-postgres/",
                "crates/cluster/postgres-failover/", "testing/harness/", ".config/"])],
            Self::Simulate => &[Product, Under(&["testing/simulator/", "testing/ledger-model/"])],
            Self::Guide => &[Product, E2E, Under(e2e::guide::PAGES), Under(&["crates/shanraq-client/examples/"])],
            Self::Schemathesis => &[Product, E2E],
            Self::Libraries => &[BuildSettings, API, E2E, LIBRARIES],
            Self::Clients => &[BuildSettings, API, E2E, Under(&["testing/e2e/clients/"])],
            Self::Dashboards => &[Under(&["deploy/", "testing/e2e/python/"])],
            Self::Workflows => &[Under(&[".github/"])],
            Self::Playbook => &[Under(&["deploy/ansible/"])],
            Self::Chart => &[BuildSettings, Under(&["deploy/", "crates/deployment/", "crates/cli/command-line/",
                "testing/e2e/deployment-forms/", "docs/reference/deployment-forms.md"])],
        }
    }

    /// Builds what the step would otherwise build when it starts, where the compiler could starve another step's cluster.
    pub fn build(self, targets: &Targets) -> Result<()> {
        let with_shanraq = |tool| {
            binary::under_test()
                .and_then(|_| binary::build_debug(tool))
                .map(drop)
        };
        match self {
            Self::Build
            | Self::Tools
            | Self::Services
            | Self::Format
            | Self::Edges
            | Self::Documents
            | Self::Crates
            | Self::Dashboards
            | Self::Playbook
            | Self::Workflows
            | Self::Sbom
            | Self::Doctests => Ok(()),
            Self::Test => targets.build_tests(),
            Self::Lint => targets.build_all(),
            Self::ClusterTests | Self::Bank | Self::Vault => tier::binary_tests().build_tests(),
            Self::NewerPostgres => tier::postgres_version_tests().build_tests(),
            Self::Clients | Self::Guide | Self::Up | Self::Schemathesis | Self::Chart => {
                binary::under_test().map(drop)
            }
            Self::RegionFailover | Self::Scale | Self::Aging | Self::FullDisk | Self::Crash => {
                with_shanraq("checks")
            }
            Self::Failover => with_shanraq("campaign"),
            Self::Libraries => binary::under_test()
                .and_then(|_| e2e::libraries::build_rust_driver())
                .map(drop),
            Self::Fuzz => binary::build_debug("checks").map(drop),
            Self::Simulate => binary::build_debug("simulator").map(drop),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use clap::ValueEnum as _;

    #[test]
    fn every_input_exists() {
        for step in Step::value_variants() {
            crate::inputs::assert_paths_exist(step.inputs());
        }
    }
}
