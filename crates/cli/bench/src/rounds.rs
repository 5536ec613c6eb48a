//! Compares two configurations in alternating runs, so that noise affects both equally.

use crate::{BenchArgs, BenchReport, workloads};
use anyhow::{Context, Result};

/// Runs per configuration. The median is reported.
pub const ROUNDS: usize = 3;

/// Returns the median of an odd number of values.
pub fn median(mut values: Vec<f64>) -> f64 {
    values.sort_by(f64::total_cmp);
    values[values.len() / 2]
}

/// A compared figure, and the report's names for its median without the feature, its median with it, and their ratio.
pub type Figure<'a> = (fn(&BenchReport) -> f64, [&'a str; 3]);

/// Returns the report of the last run with the feature, extended with the comparison.
pub async fn alternate(
    args: &BenchArgs,
    [without, with]: [BenchArgs; 2],
    rounds: usize,
    figures: &[Figure<'_>],
) -> Result<BenchReport> {
    let (mut runs_without, mut runs_with) = (Vec::new(), Vec::new());
    for _ in 0..rounds {
        runs_without.push(workloads::run(&without).await?);
        runs_with.push(workloads::run(&with).await?);
    }
    let mut comparison = Vec::new();
    for (figure, names) in figures {
        let [without, with] =
            [&runs_without, &runs_with].map(|runs| median(runs.iter().map(figure).collect()));
        comparison.extend(names.iter().zip([without, with, with / without]));
    }
    let errors = runs_without.iter().chain(&runs_with).map(|run| run.errors).sum();
    let mut report = runs_with.pop().context("no benchmark round ran")?;
    (report.errors, report.command) = (errors, workloads::command_to_repeat(args));
    report.extra.extend(
        comparison
            .into_iter()
            .map(|(name, value)| ((*name).to_owned(), value.into())),
    );
    Ok(report)
}
