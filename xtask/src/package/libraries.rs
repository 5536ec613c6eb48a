//! Packages the five client libraries, each in the form that its language's tools install from a file.

use super::{pack, packages_directory, unpack};
use anyhow::Result;
use std::path::Path;
use std::process::Command;
use tooling::process::{run, target_folder, workspace_root};

const VERSION: &str = env!("CARGO_PKG_VERSION");
/// The Rust client, and what it is compiled from. Its crates inherit settings from the root manifest.
const RUST_SOURCES: &str = "Cargo.toml LICENSE NOTICE crates/shanraq-client crates/shanraq-connect crates/shanraq-ledger \
    crates/shanraq-toml-file crates/shanraq-wire";

/// Builds the packages from `source`, which is a disposable copy of the repository.
pub fn build(source: &Path) -> Result<()> {
    let shell = Shell::new()?;
    shell.run(
        &source.join("clients/python"),
        r#"source tools.sh; cp ../../LICENSE ../../NOTICE .
        python -m pip wheel --quiet --no-build-isolation --no-deps --wheel-dir "$PACKAGES" ."#,
    )?;
    shell.run(
        &source.join("clients/typescript"),
        r#"npm ci --silent; npm pack --silent
        cp "shanraq-$VERSION.tgz" "$PACKAGES/shanraq-client-$VERSION-npm.tgz""#,
    )?;
    shell.run(&source.join("clients/java"), r#"mvn --batch-mode --quiet -Dmaven.test.skip package
        cp "target/shanraq-client-$VERSION.jar" "$PACKAGES"; cp pom.xml "$PACKAGES/shanraq-client-$VERSION.pom""#)?;
    // Go and Rust are distributed as source.
    shell.run(source, "mkdir shanraq-go; cp clients/go/{go.mod,README.md,*.go} LICENSE NOTICE shanraq-go; rm shanraq-go/*_test.go")?;
    shell.run(
        source,
        &format!("mkdir shanraq-rust; cp --recursive --parents {RUST_SOURCES} shanraq-rust"),
    )?;
    for language in ["go", "rust"] {
        pack(
            &source.join(format!("shanraq-{language}")),
            &source_archive(language),
        )?;
    }
    Ok(())
}

/// Installs each package into a new project outside the checkout, and compiles or loads it there.
pub fn test() -> Result<()> {
    let (shell, project) = (Shell::new()?, tempfile::tempdir()?);
    let project = project.path();
    for language in ["go", "rust"] {
        unpack(&packages_directory().join(source_archive(language)), project)?;
    }
    shell.run(project, r#"cargo new --quiet --vcs=none application; cd application; cp "$ROOT/Cargo.lock" .
        cargo add --quiet --path ../shanraq-rust/crates/shanraq-client; cargo add --quiet tokio --features macros,rt-multi-thread
        cp ../shanraq-rust/crates/shanraq-client/examples/pay.rs src/main.rs; cargo check --quiet --target-dir "$TARGET/packaged-client""#)?;
    shell.run(
        project,
        r#"python3 -m venv venv; venv/bin/pip install --quiet "$PACKAGES"/*.whl
        venv/bin/python -c 'from shanraq import Client'"#,
    )?;
    shell.run(
        project,
        r#"npm install --silent --prefix . "$PACKAGES"/*-npm.tgz
        node --input-type=module --eval 'import { Client } from "shanraq"'"#,
    )?;
    shell.run(
        project,
        r#"mkdir go; cd go; cp "$ROOT"/clients/go/examples/first/*.go .; go mod init application
        go mod edit -require shanraq@v0.0.0 -replace shanraq=../shanraq-go; go build"#,
    )?;
    shell.run(project, r#"mvn --batch-mode --quiet install:install-file -Dfile="$PACKAGES/shanraq-client-$VERSION.jar" \
            -DpomFile="$PACKAGES/shanraq-client-$VERSION.pom"
        cp "$ROOT"/clients/java/examples/{pom.xml,FirstTransfer.java} .; mvn --batch-mode --quiet dependency:copy-dependencies
        javac -cp 'target/dependency/*' FirstTransfer.java"#)
}

fn source_archive(language: &str) -> String {
    format!("shanraq-client-{VERSION}-{language}.tar.gz")
}

/// Runs scripts with every language's toolchain on the path.
struct Shell {
    path: std::ffi::OsString,
}

impl Shell {
    fn new() -> Result<Self> {
        Ok(Self {
            path: tooling::toolchains::search_path()?,
        })
    }

    fn run(&self, directory: &Path, script: &str) -> Result<()> {
        let mut bash = Command::new("bash");
        bash.args(["-euo", "pipefail", "-c", script])
            .current_dir(directory);
        bash.env("PATH", &self.path)
            .env("VERSION", VERSION)
            .env("PACKAGES", packages_directory());
        run(bash.env("ROOT", workspace_root()).env("TARGET", target_folder()))
    }
}
