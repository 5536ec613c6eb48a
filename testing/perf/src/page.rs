//! `cargo xtask bench --page`: takes the measurements of `benchmarks/page.toml` with one binary, and writes them into the
//! benchmarks page and its chart.

mod chart;
mod template;

use anyhow::{Context, Result, ensure};
use serde::Deserialize;
use serde_json::{Value, json};
use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Instant;
use tooling::binary;
use tooling::machine::Machine;
use tooling::process::{capture, format_command, target_folder, workspace_root};

const PLAN: &str = "benchmarks/page.toml";
const PAGE: &str = "docs/reference/benchmarks.md";
const CHART: &str = "docs/images/throughput-latency.svg";
/// A curve ends at the first rate whose median latency exceeds this.
const SATURATED_P50_US: f64 = 1e6;

#[derive(clap::Args)]
pub struct PageOptions {
    /// Screen real payments against this list, or this directory of OFAC's files. May be repeated. Default: an invented list.
    #[arg(long = "list", value_name = "FILE", requires = "page")]
    lists: Vec<PathBuf>,
    /// Build the names of real payments from this file, which has one full name per line. Default: invented words.
    #[arg(long, value_name = "FILE", requires = "page")]
    names: Option<PathBuf>,
    /// Measure nothing, and write the page again from the reports of the last run.
    #[arg(long, requires = "page", conflicts_with_all = ["lists", "names"])]
    render_only: bool,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Plan {
    /// The arguments of `shanraq tools bench`, by the name of the report.
    node: BTreeMap<String, String>,
    /// The same for `cargo xtask bench`.
    xtask: BTreeMap<String, String>,
    curves: Vec<Curve>,
    /// The template of each generated block of the page.
    blocks: BTreeMap<String, String>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Curve {
    label: String,
    arguments: String,
    /// Each offered rate, in ascending order, with the further arguments that offer it.
    points: Vec<(f64, String)>,
}

struct Runner<'a> {
    options: &'a PageOptions,
    binary: PathBuf,
    folder: &'a Path,
}

pub fn run(options: &PageOptions, folder: &Path, machine: &Machine) -> Result<()> {
    let (root, plan) = (workspace_root(), Plan::read()?);
    let saved = target_folder().join("benchmark-reports.json");
    if !options.render_only {
        let runner = Runner {
            options,
            binary: binary::candidate()?,
            folder,
        };
        // Nothing may compile between the measurements.
        binary::build_debug("checks")?;
        fs::write(&saved, format!("{:#}", runner.measure_all(&plan, machine)?))?;
    }
    let reports = fs::read(&saved).with_context(|| format!("cannot read {}", saved.display()))?;
    let reports: Value = serde_json::from_slice(&reports)?;
    let page = template::fill_blocks(&fs::read_to_string(root.join(PAGE))?, &plan.blocks, &reports)
        .with_context(|| format!("the page is unchanged; the reports are in {}", saved.display()))?;
    let series = Vec::<chart::Series>::deserialize(&reports["curves"])?;
    fs::write(root.join(CHART), chart::draw(&series)?)?;
    fs::write(root.join(PAGE), page)?;
    println!("wrote {PAGE} and {CHART}");
    Ok(())
}

impl Plan {
    fn read() -> Result<Self> {
        toml::from_str(&fs::read_to_string(workspace_root().join(PLAN))?)
            .with_context(|| format!("{PLAN} is invalid"))
    }
}

impl Runner<'_> {
    /// A measurement that fails has no report, and does not stop the others.
    fn measure_all(&self, plan: &Plan, machine: &Machine) -> Result<Value> {
        let started = Instant::now();
        let mut reports = json!({ "run": self.describe(machine)? });
        let on_a_node = plan.node.iter().map(|(name, it)| (name, self.bench(it)));
        let by_xtask = plan.xtask.iter().map(|(name, it)| (name, self.xtask(it)));
        for (name, command) in on_a_node.chain(by_xtask) {
            reports[name] = report_of(command).unwrap_or_default();
        }
        reports["curves"] = json!(Vec::from_iter(plan.curves.iter().map(|it| self.sweep(it))));
        reports["run"]["minutes"] = json!(started.elapsed().as_secs().div_ceil(60));
        Ok(reports)
    }

    fn describe(&self, machine: &Machine) -> Result<Value> {
        let version = capture(binary::isolated(&self.binary).arg("--version"))?;
        let file_names = |paths: &[PathBuf], default: &str| -> Result<String> {
            let mut names = Vec::new();
            for path in paths {
                ensure!(path.exists(), "{} does not exist", path.display());
                names.push(format!("`{}`", path.file_name().unwrap_or_default().display()));
            }
            Ok(if names.is_empty() {
                default.to_owned()
            } else {
                names.join(", ")
            })
        };
        Ok(json!({
            "version": version.lines().next(),
            "machine": machine,
            "lists": file_names(&self.options.lists, "an invented list")?,
            "names": file_names(self.options.names.as_slice(), "invented words")?,
        }))
    }

    fn sweep(&self, curve: &Curve) -> chart::Series {
        let mut points = Vec::new();
        for (rate, arguments) in &curve.points {
            let report = report_of(self.bench(&format!("{} {arguments}", curve.arguments)));
            let latency = |it: Value| Some((it["p50_us"].as_f64()?, it["p99_us"].as_f64()?));
            let Some((p50_us, p99_us)) = report.and_then(latency).filter(|it| it.0 <= SATURATED_P50_US)
            else {
                break;
            };
            points.push(chart::Point {
                rate: *rate,
                p50_us,
                p99_us,
            });
        }
        chart::Series {
            label: curve.label.clone(),
            points,
        }
    }

    fn bench(&self, arguments: &str) -> Command {
        let mut command = binary::isolated(&self.binary);
        command
            .args(["tools", "bench", "--json", "--directory"])
            .arg(self.folder);
        command.args(arguments.split(' '));
        if arguments.contains("real-payments") {
            self.add_lists(&mut command);
        }
        command
    }

    fn xtask(&self, arguments: &str) -> Command {
        let mut command = binary::xtask();
        if binary::supplied().is_none() {
            command.arg("--binary").arg(&self.binary);
        }
        command
            .args(["tools", "bench", "--json"])
            .args(arguments.split(' '));
        if arguments.contains("--sustained") {
            self.add_lists(command.arg("--"));
        }
        command
    }

    fn add_lists(&self, command: &mut Command) {
        for list in &self.options.lists {
            command.arg("--list").arg(list);
        }
        if let Some(names) = &self.options.names {
            command.arg("--names").arg(names);
        }
    }
}

fn report_of(mut command: Command) -> Option<Value> {
    eprintln!("$ {}", format_command(&command));
    let report = capture(&mut command).and_then(|output| Ok(serde_json::from_str(&output)?));
    report.inspect_err(|error| eprintln!("failed: {error:#}")).ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_page_has_a_place_for_every_block_of_the_plan() {
        let page = fs::read_to_string(workspace_root().join(PAGE)).unwrap();
        let blocks = Plan::read().unwrap().blocks.into_keys();
        let blank = blocks.map(|name| (name, String::new())).collect();
        template::fill_blocks(&page, &blank, &Value::Null).unwrap();
    }
}
