//! Installs Python tools into separate virtual environments. The tools are pinned with hashes in
//! `testing/tooling/python`.

use crate::installed;
use crate::process::{capture, run, workspace_root};
use crate::toolchains::Toolchain;
use anyhow::{Context, Result};
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

/// Tools that are installed together.
pub struct Tools {
    /// The environment's directory in the tool cache.
    folder: &'static str,
    /// The requirements file with hashes, generated from the `.in` file next to it by
    /// `uv pip compile --only-binary :all: --generate-hashes --no-header --no-annotate`.
    requirements: &'static str,
}

/// Generates requests from the OpenAPI specification.
pub const SCHEMATHESIS: Tools = Tools {
    folder: "python",
    requirements: "testing/tooling/python/requirements.txt",
};
/// Generates and compiles clients from the OpenAPI specification.
pub const CLIENTS: Tools = Tools {
    folder: "python-clients",
    requirements: "testing/tooling/python/clients.txt",
};
/// Audits the binary's dependencies.
pub const DEPENDENCY_AUDIT: Tools = Tools {
    folder: "crates",
    requirements: "testing/tooling/python/crates.txt",
};
/// Grafana's official dashboard types.
pub const DASHBOARDS: Tools = Tools {
    folder: "python-dashboards",
    requirements: "testing/tooling/python/dashboards.txt",
};
/// Validates objects against the published Kubernetes schemas, and lints the Ansible playbook.
pub const MANIFESTS: Tools = Tools {
    folder: "python-manifests",
    requirements: "testing/tooling/python/manifests.txt",
};
/// `moto_server`, the fallback if no real S3-compatible store is available.
pub const OBJECT_STORE: Tools = Tools {
    folder: "object-store",
    requirements: "testing/tooling/python/store.txt",
};
/// Reads the Parquet export.
pub const DUCKDB: Tools = Tools {
    folder: "python-duckdb",
    requirements: "testing/tooling/python/duckdb.txt",
};

impl Tools {
    /// Returns the environment's directory, installing the pinned tools if necessary.
    pub fn ensure_installed(&self) -> Result<PathBuf> {
        let requirements = workspace_root().join(self.requirements);
        let pinned_versions = fs::read_to_string(&requirements)
            .with_context(|| format!("cannot read {}", self.requirements))?;
        // An environment works only with the Python that created it.
        let python = capture(Toolchain::Python.command("python3")?.arg("--version"))?;
        installed::install_once(self.folder, &(python + &pinned_versions), |folder| {
            install(folder, &requirements)
        })
    }

    /// The path of a tool.
    pub fn tool_path(&self, name: &str) -> Result<PathBuf> {
        Ok(self.ensure_installed()?.join("bin").join(name))
    }
}

/// The value for `PYTHONPYCACHEPREFIX`. It keeps compiled modules between runs, and out of the checkout.
pub fn bytecode_cache() -> PathBuf {
    installed::tools_folder().join("python-bytecode")
}

fn install(folder: &Path, requirements: &Path) -> Result<()> {
    run(Toolchain::Python
        .command("python3")?
        .args(["-m", "venv"])
        .arg(folder))?;
    let mut pip = Command::new(folder.join("bin/python"));
    pip.args([
        "-m",
        "pip",
        "install",
        "--quiet",
        // Most modules are never imported.
        "--no-compile",
        "--require-hashes",
        "--only-binary=:all:",
        "-r",
    ]);
    run(pip.arg(requirements))
}
