//! Runs Schemathesis, which sends requests generated from the OpenAPI specification to a running node.

use anyhow::Result;
use std::process::Command;
use tooling::binary;
use tooling::node::Node;
use tooling::process::{run as run_command, workspace_root};
use tooling::python;

/// Options of the Schemathesis run.
#[derive(clap::Args)]
pub struct Options {
    /// Number of requests generated for each operation and phase.
    #[arg(long, default_value_t = 500, value_parser = clap::value_parser!(u32).range(1..))]
    pub examples: u32,
    /// Seed for generating the requests.
    #[arg(long, default_value_t = 1)]
    pub seed: u64,
    /// Test only the operations on this path, for example `/v1/accounts`.
    #[arg(long)]
    pub path: Option<String>,
}

/// Starts a node, runs Schemathesis against it and stops it.
pub fn run(options: &Options) -> Result<()> {
    let node = Node::start(&binary::under_test()?)?;
    // Schemathesis leaves files in its working directory.
    let folder = tempfile::tempdir()?;
    let mut schemathesis = Command::new(python::SCHEMATHESIS.tool_path("schemathesis")?);
    schemathesis.current_dir(folder.path());
    schemathesis
        .env("PYTHONPYCACHEPREFIX", tooling::python::bytecode_cache())
        .env(
            "SCHEMATHESIS_HOOKS",
            workspace_root().join("testing/tooling/python/hooks.py"),
        );
    schemathesis
        .arg("--config-file")
        .arg(workspace_root().join("testing/tooling/python/schemathesis.toml"));
    schemathesis
        .arg("run")
        .arg(format!("http://{}/openapi.json", node.address));
    schemathesis.args([
        "--checks=all",
        "--wait-for-schema=10",
        "--no-color",
        "--continue-on-failure",
    ]);
    schemathesis.arg(format!("--max-examples={}", options.examples));
    schemathesis.arg(format!("--seed={}", options.seed));
    // A schema cannot express every reason for a rejection: a page token that was never issued, unbalanced
    // postings, inverted time bounds, an omitted id without an Idempotency-Key, or an integer written as
    // 80.0.
    schemathesis.arg("--exclude-checks=positive_data_acceptance");
    // Generation and response times depend on the machine's other load.
    schemathesis.arg("--max-response-time=120");
    schemathesis.arg("--suppress-health-check=too_slow,filter_too_much");
    if let Some(path) = &options.path {
        schemathesis.arg(format!("--include-path={path}"));
    }
    run_command(&mut schemathesis)?;
    node.stop()
}
