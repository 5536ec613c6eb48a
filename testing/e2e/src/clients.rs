//! Generates clients from the OpenAPI specification, compiles them, and runs the sample program for each
//! language in `testing/e2e/clients`. Each program creates accounts, makes a transfer and reads a balance. It
//! runs against three real nodes: one without authentication, and two that require TLS and an API key, which
//! comes from a file or from the environment.
//!
//! Everything in `target/clients` is regenerated on each run, except downloads and build artifacts.

use crate::secured_node::SecuredNode;
use anyhow::{Context, Result};
use std::ffi::OsString;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;
use tooling::binary;
use tooling::node::Node;
use tooling::process::{run as run_command, target_folder, workspace_root};
use tooling::{python, toolchains};

/// The inputs and directories for generating the clients.
struct ClientGenerator {
    /// The URL of the node's `/openapi.json`.
    spec_url: String,
    /// The nodes to test against.
    targets: Vec<NodeTarget>,
    /// The Python environment that contains the tools.
    tools: PathBuf,
    /// A `PATH` with every toolchain on it.
    path: OsString,
    /// The parent of the per-language directories.
    folder: PathBuf,
}

/// The connection settings for one node.
pub struct NodeTarget {
    /// The node's URL, passed to the sample program as its argument.
    pub url: String,
    /// Environment variables with the API key and the CA bundle.
    pub environment: Vec<(&'static str, OsString)>,
}

/// Starts the nodes, generates each client, and runs its sample program against every node.
pub fn run() -> Result<()> {
    let tools = python::CLIENTS.ensure_installed()?;
    let shanraq = binary::under_test()?;
    let node = Node::start(&shanraq)?;
    let secured = [SecuredNode::start(&shanraq)?, SecuredNode::start(&shanraq)?];
    let url = format!("http://{}", node.address);
    let generator = ClientGenerator {
        spec_url: format!("{url}/openapi.json"),
        targets: vec![
            NodeTarget {
                url,
                environment: Vec::new(),
            },
            secured[0].target_with_key_file(),
            secured[1].target_with_env_key()?,
        ],
        tools,
        path: toolchains::search_path()?,
        folder: target_folder().join("clients"),
    };
    generator.test_go_client()?;
    generator.test_typescript_client()?;
    generator.test_python_client()?;
    for secured_node in secured {
        secured_node.stop()?;
    }
    node.stop()
}

impl ClientGenerator {
    /// Builds a command for a tool, to run in a language's directory. Extends `PATH`, because some tools
    /// start others by name.
    fn tool_command(&self, name: &str, folder: &Path) -> Result<Command> {
        let path = [self.tools.join("bin")]
            .into_iter()
            .chain(std::env::split_paths(&self.path));
        let mut command = Command::new(name);
        command
            .current_dir(folder)
            .env("PATH", std::env::join_paths(path)?);
        Ok(command)
    }

    /// Prepares a language's directory with the current sample sources. `generated` names the generated
    /// output of an earlier run, which is removed.
    fn prepare_directory(&self, language: &str, generated: &str) -> Result<PathBuf> {
        let folder = self.folder.join(language);
        fs::create_dir_all(&folder)?;
        let generated = folder.join(generated);
        if generated.is_dir() {
            fs::remove_dir_all(&generated)?;
        } else if generated.exists() {
            fs::remove_file(&generated)?;
        }
        let sources = workspace_root().join("testing/e2e/clients").join(language);
        for file in fs::read_dir(&sources).with_context(|| format!("cannot read {}", sources.display()))? {
            let file = file?;
            fs::copy(file.path(), folder.join(file.file_name()))?;
        }
        Ok(folder)
    }

    /// Runs a sample program against every node.
    fn run_sample(&self, program: impl Fn() -> Result<Command>) -> Result<()> {
        for target in &self.targets {
            let mut command = program()?;
            command.env_remove("SHANRAQ_KEY").env_remove("SHANRAQ_KEY_FILE");
            run_command(command.arg(&target.url).envs(target.environment.iter().cloned()))?;
        }
        Ok(())
    }

    fn test_go_client(&self) -> Result<()> {
        let folder = self.prepare_directory("go", "shanraq")?;
        run_command(
            self.tool_command("openapi-generator-cli", &folder)?
                .args(["generate", "-g", "go", "-o", "shanraq", "--package-name", "shanraq", "-i"])
                .arg(&self.spec_url)
                .arg("--additional-properties=withGoMod=false")
                .arg("--global-property=models,apis,supportingFiles,modelTests=false,apiTests=false,modelDocs=false,apiDocs=false")
                // The optimizing compiler costs more than it saves in so short a run.
                .env("JDK_JAVA_OPTIONS", "-XX:TieredStopAtLevel=1")
                .env("JAVA_OPTS", "-Dlog.level=warn"),
        )?;
        let go = |arguments: &[&str]| {
            let mut command = self.tool_command("go", &folder)?;
            // Download no other Go version, and ignore this machine's Go settings.
            let settings = [("GOTOOLCHAIN", "local"), ("GOFLAGS", ""), ("GOENV", "off")];
            command.args(arguments).envs(settings);
            Ok(command)
        };
        run_command(&mut go(&["vet", "./..."])?)?;
        self.run_sample(|| go(&["run", "."]))
    }

    fn test_typescript_client(&self) -> Result<()> {
        let folder = self.prepare_directory("typescript", "shanraq.ts")?;
        let node = |script: &Path| {
            let mut command = self.tool_command("node", &folder)?;
            command.arg(script);
            anyhow::Ok(command)
        };
        let lock_file = fs::read(folder.join("package-lock.json"))?;
        let installed_lock = folder.join("node_modules/installed.json");
        if fs::read(&installed_lock).ok().as_ref() != Some(&lock_file) {
            run_command(self.tool_command("npm", &folder)?.args([
                "ci",
                "--no-audit",
                "--no-fund",
                "--ignore-scripts",
            ]))?;
            fs::write(&installed_lock, lock_file)?;
        }
        run_command(
            node(Path::new("node_modules/openapi-typescript/bin/cli.js"))?
                .arg(&self.spec_url)
                .args(["--output", "shanraq.ts"]),
        )?;
        run_command(&mut node(Path::new("node_modules/typescript/bin/tsc"))?)?;
        self.run_sample(|| node(Path::new("main.js")))
    }

    fn test_python_client(&self) -> Result<()> {
        const PACKAGE: &str = "shanraq_ledger_client";
        let folder = self.prepare_directory("python", PACKAGE)?;
        run_command(
            self.tool_command("openapi-python-client", &folder)?
                .args([
                    "generate",
                    "--meta",
                    "none",
                    "--fail-on-warning",
                    "--config",
                    "openapi-python-client.yml",
                    "--output-path",
                    PACKAGE,
                    "--url",
                ])
                .arg(&self.spec_url),
        )?;
        run_command(self.tool_command("mypy", &folder)?.args(["--strict", "main.py"]))?;
        self.run_sample(|| {
            let mut python = self.tool_command("python", &folder)?;
            python.arg("main.py");
            Ok(python)
        })
    }
}
