//! Installs pinned packages from conda-forge, on machines that have `micromamba`.

use crate::installed;
use crate::process::{find_program, run};
use anyhow::Result;
use std::path::PathBuf;
use std::process::Command;

/// A conda package and its dependencies.
pub struct Package {
    /// The installation directory in the tool cache.
    pub folder: &'static str,
    /// The package name and version.
    pub spec: &'static str,
}

/// An S3-compatible object store. Its binary is `weed`.
pub const OBJECT_STORE: Package = Package {
    folder: "seaweedfs",
    spec: "seaweedfs=4.18",
};
/// A key provider. Its license is source-available, so it is used only by tests and never shipped.
pub const VAULT: Package = Package {
    folder: "vault",
    spec: "vault=1.21.4",
};
/// The test runner.
pub const NEXTEST: Package = Package {
    folder: "nextest",
    spec: "cargo-nextest=0.9.132",
};
/// A newer PostgreSQL than Debian's.
pub const NEWER_POSTGRES: Package = Package {
    folder: "newer-postgres",
    spec: "postgresql=18.6",
};

/// An Elasticsearch-compatible log store, including its Java runtime.
pub const LOG_STORE: Package = Package {
    folder: "opensearch",
    spec: "opensearch=3.5.0",
};

/// The linter of GitHub workflows.
pub const ACTIONLINT: Package = Package {
    folder: "actionlint",
    spec: "actionlint=1.7.12",
};

/// The generator of the manual's site.
pub const MDBOOK: Package = Package {
    folder: "mdbook",
    spec: "mdbook=0.5.2",
};
/// Draws the site's diagrams.
pub const MDBOOK_MERMAID: Package = Package {
    folder: "mdbook-mermaid",
    spec: "mdbook-mermaid=0.17.0",
};

impl Package {
    /// Returns the package's `bin` directory, installing the pinned version if necessary. Returns `None`
    /// without `micromamba`.
    pub fn bin_directory(&self) -> Result<Option<PathBuf>> {
        if find_program("micromamba").is_none() {
            return Ok(None);
        }
        let folder = installed::install_once(self.folder, self.spec, |folder| {
            let mut install = Command::new("micromamba");
            install.args([
                "create",
                "--yes",
                "--quiet",
                "--channel",
                "conda-forge",
                "--prefix",
            ]);
            run(install.arg(folder).arg(self.spec))
        })?;
        Ok(Some(folder.join("bin")))
    }
}
