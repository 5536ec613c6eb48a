//! Builds the client libraries in `clients`, runs their tutorials and the conformance suite, and runs the
//! recipes and the marketplace example.

use crate::guide;
use anyhow::{Context, Result, ensure};
use std::ffi::OsString;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;
use tooling::binary;
use tooling::node::Node;
use tooling::process::{capture, run as run_command, workspace_root};
use tooling::{python, toolchains};

/// The directories in `clients` that have a `build.sh`. The Rust client is built with the workspace.
const LANGUAGES: &[&str] = &["python", "typescript", "go", "java"];
const SUITE: &str = "clients/conformance";
const RECIPES: &str = "docs/recipes";

/// Checks every library, even after one has failed.
pub fn run() -> Result<()> {
    let shanraq = binary::under_test()?;
    let folder = tempfile::Builder::new().prefix("shanraq-libraries-").tempdir()?;
    let checks = Checks {
        path: toolchains::search_path()?,
        shanraq,
    };
    let rust_driver = build_rust_driver()?;
    let mut results = vec![
        ("the suite's lints", checks.lint_suite()),
        ("rust", checks.run_suite("rust", &rust_driver)),
    ];
    for &language in LANGUAGES {
        results.push((
            language,
            checks.test_library(language, &folder.path().join(language)),
        ));
    }
    results.push((
        "the recipes",
        checks.run_recipes(&folder.path().join("python/venv/bin/python")),
    ));
    results.push(("the marketplace example", checks.run_marketplace()));
    let failures: Vec<String> = results
        .into_iter()
        .filter_map(|(name, result)| Some(format!("{name}: {:#}", result.err()?)))
        .collect();
    ensure!(failures.is_empty(), "{}", failures.join("\n"));
    Ok(())
}

/// Builds the program through which the conformance suite calls the Rust client.
pub fn build_rust_driver() -> Result<PathBuf> {
    binary::build_example("conformance_driver")
}

struct Checks {
    shanraq: PathBuf,
    /// A `PATH` with every toolchain on it.
    path: OsString,
}

impl Checks {
    /// Builds a command that runs in the checkout's root, without the developer's own Shanraq settings.
    fn command(&self, program: &Path) -> Command {
        let mut command = Command::new(program);
        for (name, _) in std::env::vars_os() {
            if name.to_string_lossy().starts_with("SHANRAQ_") {
                command.env_remove(name);
            }
        }
        command
            .current_dir(workspace_root())
            .env("PATH", &self.path)
            .env("PYTHONPYCACHEPREFIX", tooling::python::bytecode_cache());
        command
    }

    fn lint_suite(&self) -> Result<()> {
        let configuration = format!("--config={SUITE}/ruff.toml");
        let runs: [(&str, &[&str]); 3] = [
            ("ruff", &["format", "--check", "--no-cache", &configuration]),
            ("ruff", &["check", "--no-cache", &configuration]),
            ("mypy", &["--strict", "--cache-dir=/dev/null"]),
        ];
        for (tool, arguments) in runs {
            let mut command = self.command(&python::CLIENTS.tool_path(tool)?);
            run_command(command.args(arguments).args([SUITE, "clients/openapi_subset.py"]))?;
        }
        Ok(())
    }

    fn test_library(&self, language: &str, out: &Path) -> Result<()> {
        guide::check_excerpts(&format!("clients/{language}/README.md"))?;
        fs::create_dir_all(out)?;
        let build = workspace_root().join("clients").join(language).join("build.sh");
        run_command(self.command(&build).arg(out))?;
        let node = Node::start(&self.shanraq)?;
        let mut tutorial = self.command(&out.join("tutorial"));
        run_command(tutorial.current_dir(out).env("SHANRAQ_ADDRESS", &node.address))?;
        node.stop()?;
        if language == "python" {
            self.run_suite("python-asyncio", &out.join("driver-asyncio"))?;
        }
        self.run_suite(language, &out.join("driver"))
    }

    fn run_suite(&self, name: &str, driver: &Path) -> Result<()> {
        let mut suite = self.command(&workspace_root().join(SUITE).join("run.py"));
        suite.args(["--seed", "1", "--binary"]).arg(&self.shanraq);
        run_command(suite.arg(format!("--driver={name}={}", driver.display())))
    }

    /// Runs each page's Python blocks in order, as separate programs, against a node of its own.
    fn run_recipes(&self, python: &Path) -> Result<()> {
        for entry in fs::read_dir(workspace_root().join(RECIPES))? {
            let page = format!("{RECIPES}/{}", entry?.file_name().display());
            guide::check_excerpts(&page)?;
            let text = fs::read_to_string(workspace_root().join(&page))?;
            let mut programs = guide::fenced_blocks(&text);
            programs.retain(|block| block.language == "python");
            ensure!(!programs.is_empty(), "{page} has no Python program");
            let node = Node::start(&self.shanraq)?;
            for program in programs {
                let mut command = self.command(python);
                // Without -E, the variable PYTHONOPTIMIZE could disable the assertions.
                command.args(["-E", "-c", &program.text]);
                capture(command.env("SHANRAQ_ADDRESS", &node.address)).with_context(|| page.clone())?;
            }
            node.stop()?;
            println!("{page} passed");
        }
        Ok(())
    }

    fn run_marketplace(&self) -> Result<()> {
        let mut marketplace = self.command(&workspace_root().join("examples/marketplace/run.sh"));
        run_command(marketplace.env("SHANRAQ_BINARY", &self.shanraq))
    }
}
