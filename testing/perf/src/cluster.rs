//! `cargo xtask bench --cluster`: compares whole clusters in alternating runs.
//!
//! Each run is `checks cluster-bench` of `testing/chaos`, because `xtask` must not link the test harness.

use crate::bench::command_line;
use crate::rounds::{alternate, median};
use anyhow::{Context, Result};
use serde::Serialize;
use serde_json::{Value, json};
use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use tooling::binary;
use tooling::kernel::KernelTuning;
use tooling::machine::Machine;

/// Short enough that a run of five minutes spans many partitions.
const PARTITION_SPAN: &str = "--partition-s=20";

#[derive(clap::Args)]
pub struct ClusterOptions {
    /// Alternate with a cluster of this `shanraq`. The measured binary generates the load for both.
    #[arg(long, value_name = "BINARY", requires = "cluster")]
    baseline: Option<PathBuf>,
    /// Runs of each cluster. The table shows their medians.
    #[arg(long, default_value_t = 3, value_parser = clap::value_parser!(u32).range(1..), requires = "cluster")]
    rounds: u32,
    /// Number of transfers in the cluster's `batch-random`.
    #[arg(long, default_value_t = 1_000_000, requires = "cluster")]
    batch_transfers: u64,
    /// Also time the operations of the REST API at the client.
    #[arg(long, requires = "cluster")]
    pub operations: bool,
    /// Also alternate with this machine's own TCP and write-back settings, and with PostgreSQL's defaults.
    #[arg(long, requires = "cluster")]
    defaults: bool,
    /// Instead, sustain `real-payments` with every control on. `--batch-transfers` sets their number.
    #[arg(long, requires = "cluster", conflicts_with_all = ["operations", "defaults"])]
    sustained: bool,
    /// Further flags of the sustained load, such as `--variant overload`.
    #[arg(last = true, requires = "sustained")]
    load_arguments: Vec<String>,
    /// Use this `checks` binary instead of building it.
    #[arg(long, value_name = "BINARY", requires = "cluster")]
    checks: Option<PathBuf>,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Tuning {
    Rendered,
    DefaultKernel,
    DefaultPostgres,
}

#[derive(Serialize)]
struct Variant {
    name: &'static str,
    binary: PathBuf,
    #[serde(skip)]
    tuning: Tuning,
    runs: Vec<Value>,
    failed_runs: u32,
}

impl Variant {
    fn new(name: &'static str, binary: &Path, tuning: Tuning) -> Result<Self> {
        let binary = binary
            .canonicalize()
            .with_context(|| format!("cannot find {}", binary.display()))?;
        Ok(Self {
            name,
            binary,
            tuning,
            runs: Vec::new(),
            failed_runs: 0,
        })
    }

    fn median(&self, section: &str, figure: &str) -> Option<f64> {
        median(self.runs.iter().filter_map(|run| run[section][figure].as_f64()))
    }
}

/// The command for one run of a cluster of `server`.
pub fn run_command(checks: &Path, server: &Path, load: &Path) -> Command {
    let mut command = Command::new(checks);
    command.args(["cluster-bench", "--load"]).arg(load);
    command
        .env("CARGO_BIN_EXE_shanraq", server)
        .stderr(Stdio::inherit());
    command
}

pub fn run(options: &ClusterOptions, candidate: &Path, seed: u64, is_json: bool) -> Result<()> {
    // The harness puts a cluster there.
    let machine = Machine::detect(Path::new("/tmp"))?;
    anyhow::ensure!(
        machine.file_system != "tmpfs",
        "the cluster runs in /tmp, which is a tmpfs; mount a disk there"
    );
    let mut variants = vec![Variant::new("candidate", candidate, Tuning::Rendered)?];
    let load = variants[0].binary.clone();
    if let Some(baseline) = &options.baseline {
        variants.push(Variant::new("baseline", baseline, Tuning::Rendered)?);
    }
    if options.defaults {
        variants.push(Variant::new("default kernel", candidate, Tuning::DefaultKernel)?);
        variants.push(Variant::new(
            "default postgres",
            candidate,
            Tuning::DefaultPostgres,
        )?);
    }
    let checks = match &options.checks {
        Some(path) => path.clone(),
        None => binary::build_debug("checks")?,
    };
    let outputs = alternate(options.rounds, &variants, |variant| {
        eprintln!("measuring: {}", variant.name);
        let _kernel = (variant.tuning != Tuning::DefaultKernel)
            .then(KernelTuning::apply)
            .transpose()?;
        let mut command = run_command(&checks, &variant.binary, &load);
        command.arg(format!("--transfers={}", options.batch_transfers));
        command.arg(format!("--seed={seed}"));
        command.args(options.operations.then_some("--operations"));
        command.args((variant.tuning == Tuning::DefaultPostgres).then_some("--default-postgres"));
        if options.sustained {
            // Release 0.4.0 has no such setting.
            command.args((variant.name == "candidate").then_some(PARTITION_SPAN));
            command.args(["--sustained", "--"]).args(&options.load_arguments);
        }
        let output = command.output().context("cannot start `checks`")?;
        eprint!("{}", String::from_utf8_lossy(&output.stdout));
        Ok(output)
    })?;
    for (variant, outputs) in variants.iter_mut().zip(outputs) {
        for output in outputs {
            // A failed run still counts with whatever it has measured.
            let report = serde_json::from_slice::<Value>(&output.stdout).ok();
            variant.failed_runs += u32::from(!output.status.success() || report.is_none());
            variant.runs.extend(report);
        }
    }
    if is_json {
        println!(
            "{:#}",
            json!({ "machine": machine, "command": command_line(), "variants": variants })
        );
    } else {
        println!("machine   {machine}\ncommand   {}", command_line());
        print_table(&variants);
    }
    let failed_runs: u32 = variants.iter().map(|variant| variant.failed_runs).sum();
    anyhow::ensure!(
        failed_runs == 0,
        "{failed_runs} runs failed, so the results are partial"
    );
    Ok(())
}

fn print_table(variants: &[Variant]) {
    let runs = || variants.iter().flat_map(|variant| &variant.runs);
    let format = |value: Option<f64>| value.map_or_else(|| "-".to_owned(), |value| format!("{value:.2}"));
    let (candidate, others) = variants.split_first().expect("the candidate is always measured");
    for section in keys(runs()) {
        print!("\n{section:<42} {:>16}", candidate.name);
        for other in others {
            print!(" {:>16} {:>14}", other.name, "candidate/this");
        }
        println!();
        for figure in keys(runs().map(|run| &run[section])) {
            let ours = candidate.median(section, figure);
            print!("  {figure:<40} {:>16}", format(ours));
            for other in others {
                let theirs = other.median(section, figure);
                let ratio = ours
                    .zip(theirs)
                    .map(|(ours, theirs)| ours / theirs)
                    .filter(|it| it.is_finite());
                print!(" {:>16} {:>14}", format(theirs), format(ratio));
            }
            println!();
        }
    }
}

fn keys<'a>(objects: impl Iterator<Item = &'a Value>) -> BTreeSet<&'a str> {
    objects
        .filter_map(Value::as_object)
        .flat_map(|it| it.keys())
        .map(String::as_str)
        .collect()
}
