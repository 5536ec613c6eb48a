//! Performance budgets: reads the limits in `benchmarks/budgets.toml` and checks the reports of `shanraq
//! bench` against them.
//!
//! This module measures nothing itself, so only metrics in a workload's report can have a budget.

use anyhow::{Context, Result, bail, ensure};
use serde::{Deserialize, Serialize};
use serde_json::Value;
use std::fmt;
use std::path::Path;
use tooling::binary;
use tooling::process::{capture, format_command, workspace_root};

/// The contents of `benchmarks/budgets.toml`.
#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
struct Budgets {
    budget: Vec<Budget>,
}

/// A limit on one metric. Exactly one of `at_least` and `at_most` must be set.
#[derive(Clone, Debug, Deserialize)]
#[serde(deny_unknown_fields)]
struct Budget {
    /// A workload of `shanraq tools bench`.
    workload: String,
    /// A field of the workload's report. Dots select nested fields.
    figure: String,
    /// The minimum allowed value.
    at_least: Option<f64>,
    /// The maximum allowed value.
    at_most: Option<f64>,
}

/// A lower or upper bound.
#[derive(Clone, Copy, Debug, PartialEq, Serialize)]
#[serde(rename_all = "snake_case")]
enum Limit {
    AtLeast(f64),
    AtMost(f64),
}

/// A budget together with the measured value.
#[derive(Debug, Serialize)]
struct Verdict {
    workload: String,
    figure: String,
    /// `None` if the report lacks the metric.
    measured: Option<f64>,
    #[serde(flatten)]
    limit: Limit,
    kept: bool,
}

impl Budgets {
    fn read() -> Result<Self> {
        let path = workspace_root().join("benchmarks/budgets.toml");
        let text =
            std::fs::read_to_string(&path).with_context(|| format!("cannot read {}", path.display()))?;
        Self::parse(&text).with_context(|| format!("{} is invalid", path.display()))
    }

    fn parse(text: &str) -> Result<Self> {
        let budgets: Self = toml::from_str(text)?;
        for budget in &budgets.budget {
            budget.limit()?;
        }
        Ok(budgets)
    }

    /// The distinct workloads in file order, filtered by `only`. Every name in `only` must have a budget.
    fn workloads(&self, only: &[String]) -> Result<Vec<&str>> {
        let mut names: Vec<&str> = Vec::new();
        for budget in &self.budget {
            if !names.contains(&budget.workload.as_str()) {
                names.push(&budget.workload);
            }
        }
        if let Some(unknown) = only.iter().find(|name| !names.contains(&name.as_str())) {
            bail!(
                "--only: {unknown} has no budget; choose from {}",
                names.join(", ")
            );
        }
        names.retain(|name| only.is_empty() || only.iter().any(|wanted| wanted == name));
        Ok(names)
    }

    /// Checks a workload's report against its budgets.
    fn evaluate(&self, workload: &str, report: &Value) -> Result<Vec<Verdict>> {
        let budgets = self.budget.iter().filter(|budget| budget.workload == workload);
        budgets.map(|budget| budget.evaluate(report)).collect()
    }
}

impl Budget {
    fn limit(&self) -> Result<Limit> {
        match (self.at_least, self.at_most) {
            (Some(limit), None) => Ok(Limit::AtLeast(limit)),
            (None, Some(limit)) => Ok(Limit::AtMost(limit)),
            _ => bail!(
                "{} {}: exactly one of at_least and at_most is required",
                self.workload,
                self.figure
            ),
        }
    }

    fn evaluate(&self, report: &Value) -> Result<Verdict> {
        let limit = self.limit()?;
        let field = self
            .figure
            .split('.')
            .try_fold(report, |inner, name| inner.get(name));
        let measured = field.and_then(Value::as_f64);
        let is_met = match limit {
            Limit::AtLeast(limit) => measured.is_some_and(|measured| measured >= limit),
            Limit::AtMost(limit) => measured.is_some_and(|measured| measured <= limit),
        };
        Ok(Verdict {
            workload: self.workload.clone(),
            figure: self.figure.clone(),
            measured,
            limit,
            kept: is_met,
        })
    }
}

impl fmt::Display for Verdict {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let measured = self
            .measured
            .map_or_else(|| "no such metric".to_owned(), format_number);
        let limit = match self.limit {
            Limit::AtLeast(limit) => format!(">= {}", format_number(limit)),
            Limit::AtMost(limit) => format!("<= {}", format_number(limit)),
        };
        let status = if self.kept { "ok" } else { "FAILED" };
        write!(
            f,
            "{:<12} {:<30} {measured:>16} {limit:>16}  {status}",
            self.workload, self.figure
        )
    }
}

/// Formats a number, omitting the decimals if it is large.
fn format_number(number: f64) -> String {
    if number.abs() >= 1_000.0 {
        format!("{number:.0}")
    } else {
        format!("{number:.3}")
    }
}

/// Runs the workloads in sequence and checks each against its budgets.
///
/// # Errors
/// If a budget is violated, a workload fails, or responses were unexpected.
pub fn run(only: &[String], folder: &Path, seed: u64, json: bool) -> Result<()> {
    let budgets = Budgets::read()?;
    let workloads = budgets.workloads(only)?;
    let binary = binary::candidate()?;
    let mut verdicts = Vec::new();
    for workload in workloads {
        eprintln!("measuring {workload}");
        let report = measure(&binary, workload, folder, seed)?;
        let results = budgets.evaluate(workload, &report)?;
        if !json {
            results.iter().for_each(|verdict| println!("{verdict}"));
        }
        verdicts.extend(results);
    }
    if json {
        println!("{}", serde_json::to_string_pretty(&verdicts)?);
    }
    let violated = verdicts.iter().filter(|verdict| !verdict.kept).count();
    ensure!(
        violated == 0,
        "{violated} of {} budgets are violated",
        verdicts.len()
    );
    Ok(())
}

fn measure(binary: &Path, workload: &str, folder: &Path, seed: u64) -> Result<Value> {
    let mut bench = binary::isolated(binary);
    bench
        .args(["tools", "bench", "--json", "--workload", workload, "--directory"])
        .arg(folder)
        .arg(format!("--seed={seed}"));
    let output = capture(&mut bench)?;
    serde_json::from_str(&output).with_context(|| format!("`{}` printed no JSON", format_command(&bench)))
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    const TWO_BUDGETS: &str = r#"
        [[budget]]
        workload = "batch"
        figure = "transfers_per_second"
        at_least = 400_000
        [[budget]]
        workload = "history"
        figure = "newest_100.p99_us"
        at_most = 5_000.5
    "#;

    fn is_within_budget(workload: &str, report: &Value) -> bool {
        let verdicts = Budgets::parse(TWO_BUDGETS)
            .unwrap()
            .evaluate(workload, report)
            .unwrap();
        assert_eq!(verdicts.len(), 1);
        verdicts[0].kept
    }

    #[test]
    fn a_metric_beyond_its_limit_violates_the_budget() {
        assert!(is_within_budget(
            "batch",
            &json!({"transfers_per_second": 400_000})
        ));
        assert!(!is_within_budget(
            "batch",
            &json!({"transfers_per_second": 399_999.9})
        ));
        let history = |p99: f64| json!({"newest_100": {"p99_us": p99}});
        assert!(is_within_budget("history", &history(5_000.5)));
        assert!(!is_within_budget("history", &history(5_000.6)));
    }

    #[test]
    fn a_missing_metric_violates_the_budget() {
        assert!(!is_within_budget("history", &json!({"p99_us": 1.0})));
        assert!(!is_within_budget(
            "batch",
            &json!({"transfers_per_second": "fast"})
        ));
    }

    #[test]
    fn a_budget_with_no_limit_two_limits_or_an_unknown_key_is_rejected() {
        for text in [
            TWO_BUDGETS.replace("at_least = 400_000", ""),
            TWO_BUDGETS.replace("at_least = 400_000", "at_least = 1\nat_most = 2"),
            TWO_BUDGETS.replace("at_least", "at_leats"),
        ] {
            assert!(Budgets::parse(&text).is_err(), "{text}");
        }
    }

    #[test]
    fn only_names_workloads_that_have_budgets() {
        let budgets = Budgets::parse(TWO_BUDGETS).unwrap();
        assert_eq!(budgets.workloads(&[]).unwrap(), ["batch", "history"]);
        assert_eq!(budgets.workloads(&["history".into()]).unwrap(), ["history"]);
        let error = budgets.workloads(&["histroy".into()]).unwrap_err().to_string();
        assert!(error.contains("histroy") && error.contains("batch"), "{error}");
    }

    #[test]
    fn the_projects_budgets_are_well_formed() {
        let budgets = Budgets::read().unwrap();
        for name in ["batch", "open-100k", "growth", "engine"] {
            assert!(budgets.workloads(&[name.to_owned()]).is_ok(), "{name}");
        }
    }
}
