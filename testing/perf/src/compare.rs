//! Compares the candidate binary's performance with that of an earlier version.
//!
//! Machines are noisy, so the versions run in pairs, and only the ratio within a pair counts. The current version
//! generates the load for both servers.

pub(crate) mod commands;

use crate::replicated;
use crate::rounds::{alternate, median};
use anyhow::{Context, Result, ensure};
use clap::builder::PossibleValuesParser;
use serde_json::{Value, json};
use std::fmt;
use std::path::{Path, PathBuf};
use tooling::binary;
use tooling::earlier_release::{self, LAST_RELEASE};
use tooling::process::{capture, format_command};

const THROUGHPUT: &str = "transfers_per_second";
const SERVER_CPU: &str = "cpu_seconds_per_million";
const INSTRUCTIONS: &str = "instructions_per_transfer";

/// How many times a scenario's rounds may run.
const SERIES_MAX: u32 = 4;

/// One load, and the figures of its report that are compared. Only throughput can fail the comparison.
struct Scenario {
    name: &'static str,
    /// For `shanraq tools bench`.
    arguments: &'static str,
    figures: &'static [&'static str],
    is_default: bool,
}

impl Scenario {
    /// Whether a low throughput fails the comparison.
    fn is_checked(&self) -> bool {
        self.figures.contains(&THROUGHPUT) && self.name != ALL_CONTROLS
    }
}

#[rustfmt::skip]
const SCENARIOS: &[Scenario] = &[
    Scenario { name: "engine", arguments: "--workload engine", figures: &[THROUGHPUT], is_default: true },
    Scenario { name: "batch", arguments: "--workload batch", figures: &[THROUGHPUT, "p50_us", "p99_us"], is_default: true },
    Scenario { name: "calls", arguments: "--workload calls --transfers 2000000", figures: &[THROUGHPUT], is_default: true },
    Scenario { name: "single", arguments: "--workload single --transfers 10000", figures: &[THROUGHPUT, SERVER_CPU], is_default: true },
    Scenario { name: "unary", arguments: "--workload unary --transfers 50000", figures: &[THROUGHPUT, SERVER_CPU], is_default: true },
    Scenario { name: "rest", arguments: "--workload rest --transfers 50000", figures: &[THROUGHPUT, SERVER_CPU], is_default: true },
    Scenario { name: "real-payments", arguments: "--workload real-payments --accounts 100000 --transfers 300000", figures: &[THROUGHPUT, SERVER_CPU], is_default: false },
    Scenario { name: IMPORT, arguments: "", figures: &[THROUGHPUT], is_default: false },
    Scenario { name: RESTORE, arguments: "", figures: &[THROUGHPUT], is_default: false },
    Scenario { name: "batch-random", arguments: "--workload batch-random", figures: &[THROUGHPUT], is_default: false },
    Scenario { name: "named-payments", arguments: "--workload batch --named-payments", figures: &[THROUGHPUT, SERVER_CPU], is_default: false },
    Scenario { name: ALL_CONTROLS, arguments: "--workload batch", figures: &[THROUGHPUT], is_default: false },
    Scenario { name: "open-100k", arguments: "--workload open-100k --seconds 10", figures: &["p50_us", "p99_us"], is_default: false },
    Scenario { name: REPLICATED, arguments: "--workload open-100k --seconds 10", figures: &["p50_us", "p99_us"], is_default: false },
    Scenario { name: "batch-counted", arguments: "--workload batch --transfers 400000 --instructions", figures: &[INSTRUCTIONS], is_default: false },
    Scenario { name: "rest-counted", arguments: "--workload rest --transfers 10000 --instructions", figures: &[INSTRUCTIONS], is_default: false },
    Scenario { name: "real-counted", arguments: "--workload real-payments --accounts 10000 --transfers 30000 --instructions", figures: &[INSTRUCTIONS], is_default: false },
];

/// Only the current version has its controls on, so the ratio is reported but not checked.
const ALL_CONTROLS: &str = "all-controls";
const IMPORT: &str = "import";
const RESTORE: &str = "restore";
/// The journal is on three PostgreSQL servers.
const REPLICATED: &str = "replicated";

/// Options of the comparison.
#[derive(clap::Args)]
pub struct CompareOptions {
    /// The commit to compare with. Default: the last release.
    #[arg(long, default_value = LAST_RELEASE)]
    from: String,
    /// Compare only these scenarios. By default, those that measure throughput with default settings run.
    #[arg(long, value_delimiter = ',', value_parser = PossibleValuesParser::new(SCENARIOS.iter().map(|it| it.name)))]
    only: Vec<String>,
    /// Compare with this `shanraq` instead of a commit's.
    #[arg(long, value_name = "FILE", value_parser = binary::parse_path, conflicts_with = "from")]
    baseline: Option<PathBuf>,
    /// How many times each version runs each scenario. The versions alternate. While noise hides whether throughput
    /// reaches the minimum, the rounds are repeated, up to four times in all.
    #[arg(long, default_value_t = 8, value_parser = clap::value_parser!(u32).range(1..))]
    rounds: u32,
    /// Minimum acceptable median ratio of new to old throughput.
    #[arg(long, default_value_t = 0.95)]
    at_least: f64,
    /// Directory on a real disk for the servers' files.
    #[arg(long, default_value = "/var/tmp")]
    dir: PathBuf,
}

/// Prints the comparison. Fails if a median ratio of throughput is too low.
pub fn compare(options: &CompareOptions) -> Result<()> {
    let old = options
        .baseline
        .clone()
        .map_or_else(|| earlier_release::binary(&options.from), Ok)?;
    let new = binary::candidate()?;
    let is_selected = |it: &&Scenario| match options.only.is_empty() {
        true => it.is_default,
        false => options.only.iter().any(|name| name == it.name),
    };
    println!(
        "{:<14} {:<24} {:>10} {:>10}  ratio (range), noise, rounds",
        "scenario", "figure", "before", "now"
    );
    let mut too_slow = Vec::new();
    for scenario in SCENARIOS.iter().filter(is_selected) {
        let reports = measure_until_decided(scenario, &old, &new, options)?;
        for &figure in scenario.figures {
            let pairs = values_of(&reports, figure)?;
            let summary = Summary::new(&pairs);
            println!("{:<14} {figure:<24} {summary}, {}", scenario.name, reports.len());
            if figure == THROUGHPUT && scenario.is_checked() && summary.ratio < options.at_least {
                let certainty = if is_decided(&pairs, options.at_least) {
                    "beyond the noise"
                } else {
                    "within the noise; add rounds"
                };
                too_slow.push(format!("{} ({certainty})", scenario.name));
            }
        }
    }
    ensure!(
        too_slow.is_empty(),
        "throughput is below {} times the earlier version's for: {}",
        options.at_least,
        too_slow.join(", ")
    );
    Ok(())
}

/// Returns the old and the new version's report of each round.
fn measure_until_decided(
    scenario: &Scenario,
    old: &Path,
    new: &Path,
    options: &CompareOptions,
) -> Result<Vec<(Value, Value)>> {
    let mut reports = Vec::new();
    for _ in 0..SERIES_MAX {
        let runs = alternate(options.rounds, &[old, new], |server| {
            measure(scenario, new, server, &options.dir)
        })?;
        reports.extend(runs[0].iter().cloned().zip(runs[1].iter().cloned()));
        if !scenario.is_checked() || is_decided(&values_of(&reports, THROUGHPUT)?, options.at_least) {
            break;
        }
    }
    Ok(reports)
}

fn values_of(reports: &[(Value, Value)], figure: &str) -> Result<Vec<(f64, f64)>> {
    let value = |report: &Value| {
        report[figure]
            .as_f64()
            .with_context(|| format!("no {figure} in {report}"))
    };
    reports
        .iter()
        .map(|(old, new)| Ok((value(old)?, value(new)?)))
        .collect()
}

/// A sign test: whether the rounds fall on one side of the minimum by two standard deviations more than chance would have it.
fn is_decided(pairs: &[(f64, f64)], at_least: f64) -> bool {
    let below = pairs.iter().filter(|(old, new)| new / old < at_least).count();
    let above = pairs.len() - below;
    above.abs_diff(below).pow(2) >= 4 * pairs.len()
}

fn measure(scenario: &Scenario, current: &Path, server: &Path, parent: &Path) -> Result<Value> {
    let folder = tempfile::tempdir_in(parent)
        .with_context(|| format!("--dir: cannot write to {}", parent.display()))?;
    match scenario.name {
        IMPORT => Ok(json!({ THROUGHPUT: commands::import(server, folder.path())? })),
        RESTORE => Ok(json!({ THROUGHPUT: commands::restore(server, current, folder.path())? })),
        _ => run_workload(scenario, current, server, folder.path()),
    }
}

fn run_workload(scenario: &Scenario, current: &Path, server: &Path, folder: &Path) -> Result<Value> {
    // The engine runs inside the benchmark's own process.
    let mut bench = binary::isolated(if scenario.name == "engine" {
        server
    } else {
        current
    });
    bench
        .args(["tools", "bench", "--json"])
        .args(scenario.arguments.split(' '));
    bench.arg("--directory").arg(folder);
    if scenario.name != "engine" {
        bench.arg("--server").arg(server);
    }
    if scenario.name == ALL_CONTROLS && server == current {
        bench.arg("--all-controls");
    }
    let journal = (scenario.name == REPLICATED).then(|| replicated::Journal::start(server, folder));
    let journal = journal.transpose()?;
    if let Some(journal) = &journal {
        bench.arg("--config").arg(&journal.node_config);
    }
    let report: Value = serde_json::from_str(&capture(&mut bench)?)?;
    ensure!(
        report["errors"] == 0,
        "`{}` reports errors: {report}",
        format_command(&bench)
    );
    Ok(report)
}

/// One figure over all rounds.
struct Summary {
    /// The medians.
    old: f64,
    new: f64,
    /// The median of the rounds' ratios of new to old, and their range.
    ratio: f64,
    ratio_min: f64,
    ratio_max: f64,
    /// The median change between consecutive runs of the old version, which only the machine causes.
    noise_percent: Option<f64>,
}

impl Summary {
    fn new(pairs: &[(f64, f64)]) -> Self {
        let ratios = || pairs.iter().map(|(old, new)| new / old);
        let changes = pairs.windows(2).map(|it| 100.0 * (it[1].0 / it[0].0 - 1.0).abs());
        Self {
            old: median(pairs.iter().map(|it| it.0)).expect("there is a round"),
            new: median(pairs.iter().map(|it| it.1)).expect("there is a round"),
            ratio: median(ratios()).expect("there is a round"),
            ratio_min: ratios().fold(f64::INFINITY, f64::min),
            ratio_max: ratios().fold(0.0, f64::max),
            noise_percent: median(changes),
        }
    }
}

impl fmt::Display for Summary {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self {
            old,
            new,
            ratio,
            ratio_min,
            ratio_max,
            noise_percent,
        } = self;
        let noise = noise_percent.map_or_else(|| "unknown".to_owned(), |it| format!("{it:.0} %"));
        write!(
            out,
            "{old:>10.0} {new:>10.0}  {ratio:.2} ({ratio_min:.2} to {ratio_max:.2}), {noise}"
        )
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_narrow_majority_of_rounds_decides_neither_a_pass_nor_a_failure() {
        for (fast, slow, expected) in [
            (7, 1, true),
            (1, 7, true),
            (6, 2, false),
            (2, 6, false),
            (12, 4, true),
            (1, 0, false),
        ] {
            let pairs = [vec![(100.0, 96.0); fast], vec![(100.0, 94.0); slow]].concat();
            assert_eq!(is_decided(&pairs, 0.95), expected, "{fast} against {slow}");
        }
    }

    #[test]
    fn a_summary_has_the_median_ratio_its_range_and_the_old_versions_own_variation() {
        let summary = |pairs| {
            Summary::new(pairs)
                .to_string()
                .split_whitespace()
                .collect::<Vec<_>>()
                .join(" ")
        };
        assert_eq!(summary(&[(100.0, 90.0)]), "100 90 0.90 (0.90 to 0.90), unknown");
        assert_eq!(
            summary(&[(100.0, 200.0), (110.0, 110.0), (88.0, 132.0)]),
            "100 132 1.50 (1.00 to 2.00), 10 %"
        );
    }
}
