//! Validates the dashboards against Grafana's official types, and lints our Python code. A separate cluster
//! test runs the dashboards' queries against a live Prometheus.

use anyhow::{Context, Result};
use e2e::real_services;
use std::path::PathBuf;
use std::process::Command;
use tooling::process::{run, workspace_root};
use tooling::python;

/// The dashboards, which `shanraq cluster render` copies unchanged.
const DASHBOARD_DIRECTORY: &str = "deploy/grafana";

const VALIDATION_SCRIPT: &str = "testing/tooling/python/dashboards.py";

pub fn check() -> Result<()> {
    let files = std::fs::read_dir(workspace_root().join(DASHBOARD_DIRECTORY))
        .with_context(|| format!("cannot read {DASHBOARD_DIRECTORY}"))?;
    let files = files
        .map(|file| Ok(file?.path()))
        .collect::<Result<Vec<PathBuf>>>()?;
    let tool = |name: &str| -> Result<Command> {
        let mut command = Command::new(python::DASHBOARDS.tool_path(name)?);
        command
            .current_dir(workspace_root())
            .env("PYTHONPYCACHEPREFIX", tooling::python::bytecode_cache());
        Ok(command)
    };
    run(tool("ruff")?.args([
        "check",
        "--no-cache",
        "testing/tooling/python",
        real_services::SCRIPTS,
    ]))?;
    run(tool("mypy")?.args([
        "--strict",
        "--cache-dir=/dev/null",
        VALIDATION_SCRIPT,
        real_services::SCRIPTS,
    ]))?;
    // The packages that these two scripts read their data from are not installed here.
    let generators =
        ["screening_words", "ordinary_payments"].map(|it| format!("testing/tooling/python/{it}.py"));
    run(tool("mypy")?
        .args(["--strict", "--cache-dir=/dev/null", "--ignore-missing-imports"])
        .args(generators))?;
    run(tool("python")?.arg(VALIDATION_SCRIPT).args(files))
}
